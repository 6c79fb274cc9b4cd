//! Load tests as people have them run unchanged, on a cluster where nothing was prepared.

mod archive;
mod edges;
mod returned_files;

use std::fs;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;
use tminus_tests::job::{apply_policy, kubectl, try_kubectl};
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, program, project, until};

const NODE: &str = "10.89.0.1";

/// `tminus run`, as somebody who may do everything.
fn run(options: &[&str]) -> Process {
    let mut command = Command::new(program("tminus"));
    // Without a request, a pod gets almost no CPU time while those of other tests are busy.
    command.env("TMINUS_REQUESTS", "cpu=50m");
    Process::start(
        command
            .args(["run", "--ntp", NODE, "--lead", "2s", "--output", "json"])
            .args(options),
    )
}

#[test]
fn any_manifest_that_runs_k6_runs_unchanged() {
    let target = Target::start(&format!("{NODE}:0"), |_| Duration::ZERO).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let jobs = project().join("tests/jobs");
    let script = fs::read_to_string(jobs.join("script.yaml")).unwrap();
    let file = directory.path().join("script.yaml");
    fs::write(&file, script.replace("http://target", &target.url)).unwrap();
    let script = file.to_string_lossy();
    // With the number of runners, and options.
    let all: [(&str, usize, &[&str]); 13] = [
        ("command", 3, &["--runners", "3"]),
        ("command-args", 1, &[]),
        ("args", 2, &["--runners", "2", "--split"]),
        ("shell", 1, &[]),
        ("octal", 1, &[]),
        ("locked-down", 2, &["--runners", "2"]),
        ("own-account", 1, &[]),
        ("generate-name", 1, &[]),
        ("cronjob", 1, &[]),
        ("entrypoint", 1, &[]),
        ("init", 1, &[]),
        ("exported", 2, &["--runners", "2"]),
        ("testrun", 3, &[]),
    ];
    for some in all.chunks(4) {
        let runs = some.iter().map(|(name, runners, options)| {
            let manifest = jobs.join(format!("{name}.yaml"));
            let namespace = if *name == "exported" {
                "default".to_owned()
            } else {
                format!("jobs-{name}")
            };
            if namespace != "default" {
                kubectl(&["create", "namespace", &namespace]);
            }
            let files = ["-f", &script, "-f", &manifest.to_string_lossy(), "-n", &namespace];
            (name, runners, namespace.clone(), run(&[&files[..], options].concat()))
        });
        for (name, runners, namespace, mut run) in runs.collect::<Vec<_>>() {
            let summary = summary(&run.ends_with(0));
            assert_eq!(summary["tminus"]["started"], *runners, "{name}: {summary}");
            assert!(
                summary["metrics"]["checks"]["passes"].as_u64() > Some(50),
                "{name}: {summary}"
            );
            let left = kubectl(&["-n", &namespace, "get", "configmaps", "-o", "name"]);
            assert!(!left.contains("-tminus-"), "{name} leaves the agent behind: {left}");
            if namespace != "default" {
                kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
            }
        }
    }
}

#[test]
fn several_scripts_run_as_one_load_test() {
    let target = Target::start(&format!("{NODE}:0"), |_| Duration::ZERO).unwrap();
    kubectl(&["create", "namespace", "mix"]);
    let scripts = ["search.js", "checkout.js"].map(|name| tminus_tests::script("mix").join(name));
    let scripts = scripts.each_ref().map(|script| script.to_str().unwrap());
    let variable = format!("TARGET={}", target.url);
    let options = ["-n", "mix", "--runners", "search=1,checkout=2"];
    let run_scripts = [&scripts[..], &["-e", &variable], &options].concat();

    let output = run(&[&run_scripts[..], &["-e", "ORDERS=21"]].concat()).ends_with(99);
    assert!(output.contains("20 searches") && output.contains("20 orders"), "{output}");
    let status = Command::new(program("tminus"))
        .args(["status", "-n", "mix", "--job", "search", "--job", "checkout"])
        .output()
        .unwrap();
    let status = String::from_utf8_lossy(&status.stdout);
    assert!(status.contains("checkout-1-") && status.contains("search-0-"), "{status}");

    // The Job whose own thresholds hold leads to the whole test.
    let mut again = Command::new(program("tminus"));
    again.args(["start", "--wait", "-n", "mix", "--job", "search"]);
    let output = Process::start(&mut again).ends_with(99);
    assert!(output.contains("3 of 3 runners") && output.contains("old result"), "{output}");

    // The same as a manifest with two Jobs.
    let manifest = run(&[&run_scripts[..], &["--dry-run"]].concat()).ends_with(0);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("mix.yaml");
    fs::write(&file, manifest).unwrap();
    let file = file.to_string_lossy();
    let result = summary(&run(&["-f", &file, "-n", "mix"]).ends_with(0));
    assert_eq!(result["tminus"]["subject"], "Jobs checkout, search in mix");
    let scripts = result["tminus"]["scripts"].as_array().unwrap();
    for (script, name, started) in [(&scripts[0], "checkout", 2), (&scripts[1], "search", 1)] {
        assert_eq!(script["script"], name);
        assert_eq!(script["started"], started);
        assert_eq!(script["requests"], 20);
    }
    // One of them can run alone.
    let alone = summary(&run(&["-f", &file, "-n", "mix", "--job", "search"]).ends_with(0));
    assert_eq!(alone["tminus"]["subject"], "Job search in mix");
    kubectl(&["delete", "namespace", "mix", "--wait=false"]);
}

#[test]
fn an_abort_of_one_job_stops_the_others_of_its_run_without_the_scheduler() {
    let target = Target::start(&format!("{NODE}:0"), |_| Duration::ZERO).unwrap();
    kubectl(&["create", "namespace", "abort-mix"]);
    let directory = tempfile::tempdir().unwrap();
    let [one, other] = ["one.js", "other.js"].map(|name| {
        let file = directory.path().join(name);
        fs::copy(tminus_tests::script("load.js"), &file).unwrap();
        file.to_string_lossy().into_owned()
    });
    let variable = format!("TARGET={}", target.url);
    let options = ["-n", "abort-mix", "--runners", "1", "-e", &variable, "-e", "DURATION=10m"];
    let scheduler = run(&[&[&*one, &*other], &options[..]].concat());
    until("the start", || scheduler.output().contains("starts at").then_some(()));
    scheduler.signal(Signal::SIGKILL);

    let mut mistaken = Command::new(program("tminus"));
    mistaken.args(["abort", "-n", "abort-mix", "--job", "load-test"]);
    let output = Process::start(&mut mistaken).ends_with(69);
    assert!(output.contains("tminus abort --job one -n abort-mix"), "{output}");

    let mut abort = Command::new(program("tminus"));
    Process::start(abort.args(["abort", "-n", "abort-mix", "--job", "one"])).ends_with(0);
    for job in ["job/one", "job/other"] {
        until(&format!("the abort in {job}"), || {
            let log = kubectl(&["-n", "abort-mix", "logs", job, "-c", "k6"]);
            log.contains("the run was aborted").then_some(())
        });
    }
    kubectl(&["delete", "namespace", "abort-mix", "--wait=false"]);
}

#[test]
fn a_script_warms_up_in_its_own_pods_and_skips_its_beginning() {
    let latency = |path: &str| Duration::from_secs(if path.ends_with("/slow") { 2 } else { 0 });
    let target = Target::start(&format!("{NODE}:0"), latency).unwrap();
    create_strict_namespace("warm");
    let script = project().join("tests/scripts/cold-target.js");
    let options = format!(
        "--runners 2 -n warm -e TARGET={} -e COLD_ITERATIONS=4 --warm-up 25%,3s --skip-first 2s",
        target.url
    );
    let mut words = vec![script.to_str().unwrap()];
    words.extend(options.split(' '));
    words.extend(["--pod", "metadata: {labels: {team: shop}}"]);
    let output = run(&words).ends_with(0);
    assert_eq!(summary(&output)["tminus"]["stage"], "warm-up");
    let warm_up = target.requests("/warm-up/slow");
    let cold = target.requests("/main/slow");
    assert!((1..16).contains(&warm_up.len()), "{output}");
    assert!(warm_up.iter().max() < cold.iter().min());
    assert_eq!(
        kubectl(&["get", "pods", "-n", "warm", "-o", "name"])
            .lines()
            .count(),
        2
    );
}

#[test]
fn what_cannot_run_is_refused_before_there_are_pods() {
    let job = |name: &str| {
        project()
            .join("tests/jobs")
            .join(name)
            .to_string_lossy()
            .into_owned()
    };
    for (files, options, says) in [
        (vec!["template.yaml"], &["-n", "a"][..], "the placeholder ${TEAM}"),
        (
            vec!["exported.yaml"],
            &["-n", "other"],
            "the namespace default, but -n specifies other",
        ),
        (vec!["script.yaml"], &["-n", "a"], "found 0"),
        (vec!["args.yaml"], &["--job", "arg"], "has no load test arg: found 1: args"),
        (vec!["edges/helm.yaml"], &[], "the placeholder {{ .Name }}"),
        (vec!["edges/typo.yaml"], &[], "`spec.paralellism`"),
        (
            vec!["edges/number.yaml"],
            &[],
            "containers[0].env[0].value: invalid type: integer `8080`",
        ),
        (
            vec!["edges/deployment.yaml"],
            &[],
            "found 0, but the Deployment load: make it a Job",
        ),
        (vec!["edges/kustomized"], &[], "edges/kustomized | tminus run -f -`"),
        (
            vec!["edges/kustomized/kustomization.yaml"],
            &[],
            "edges/kustomized | tminus run",
        ),
    ] {
        let files: Vec<_> = files
            .into_iter()
            .flat_map(|file| ["-f".to_owned(), job(file)])
            .collect();
        let files: Vec<&str> = files.iter().map(String::as_str).collect();
        let output = run(&[&files[..], options].concat()).ends_with(64);
        assert!(output.contains(says), "{files:?}: {output}");
    }
}

/// Creates a namespace with policies as companies have them.
fn create_strict_namespace(name: &str) {
    kubectl(&["create", "namespace", name]);
    until("the certificate for pods, which the policies would refuse", || {
        try_kubectl(&["-n", name, "get", "configmap", "kube-root-ca.crt"]).ok()
    });
    apply_policy(include_str!("../../jobs/strict-policy.yaml"));
    kubectl(&["label", "namespace", name, "policy=strict"]);
    until("the policies to count", || {
        let forbidden = ["create", "configmap", "no-label", "--dry-run=server"];
        try_kubectl(&[&["-n", name], &forbidden[..]].concat()).err()
    });
}

#[test]
fn a_script_needs_no_manifest_and_runs_where_policies_are_strict() {
    let target = Target::start(&format!("{NODE}:0"), |_| Duration::ZERO).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, content: &str| {
        fs::create_dir_all(directory.path().join(name).parent().unwrap()).unwrap();
        fs::write(directory.path().join(name), content).unwrap();
    };
    write("lib/shop.js", "export { default } from 'k6/http';");
    write("users.json", r#"["ann", "ben"]"#);
    write(
        "tests/Check Out.js",
        "import http from '../lib/shop.js';
         const users = JSON.parse(open(__ENV.USERS));
         export default () => { http.get(`${__ENV.TARGET}/load/${users[__ITER % 2]}`); };",
    );
    write("smoke.json", r#"{"iterations": 10}"#);
    let config = directory
        .path()
        .join("smoke.json")
        .to_string_lossy()
        .into_owned();
    let script = directory.path().join("tests/Check Out.js");
    let variable = format!("TARGET={}", target.url);
    let options = [
        "--pod",
        "metadata: {labels: {team: shop}}",
        "--runners",
        "6",
        "-n",
        "script",
        "-e",
        &variable,
        "-e",
        "USERS=../users.json",
        "--",
        "--config",
        &config,
    ];
    let start = || run(&[&[&*script.to_string_lossy()], &options[..]].concat());
    // It may be misspelt, so it is not created.
    assert!(
        start()
            .ends_with(69)
            .contains(r#"namespaces "script" not found"#)
    );
    create_strict_namespace("script");
    let output = start().ends_with(0);
    assert!(output.contains("ServiceAccount tminus-agent, Role tminus-agent"), "{output}");
    let summary = summary(&output);
    assert_eq!(summary["tminus"]["started"], 6, "{summary}");
    assert_eq!(summary["metrics"]["http_reqs"]["count"], 60, "{summary}");
    assert_eq!(target.requests("/load/ben").len(), 30);
    kubectl(&["delete", "namespace", "script", "--wait=false"]);
}
