//! Load tests in the pods of a real cluster, with the manifests and images that are shipped.

use std::fs;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tminus_tests::job::kubectl;
use tminus_tests::run::summary;
use tminus_tests::{Job, Logins, Process, SkewedClock, number, program, project, until};

const START: [&str; 2] = ["start", "--wait"];

#[test]
fn all_stages_start_at_once_in_each_pod_and_nothing_outlives_the_job() {
    let name = "all";
    // No runner alone makes so many requests, and that must fail neither its pod nor the next stage.
    let enough = "name: ENOUGH, value: '100'}\n            - {name: K6_ITERATIONS, value: '50'}\n            \
                  - {name: DURATION";
    let job = Job::new(name, 60).with("name: DURATION", enough);
    job.create();
    let mut scheduler = job.scheduler(&["start", "--wait", "--output", "json"]);
    let output = scheduler.ends_with(0);
    // The first requests are those of the warm-up.
    let seen = job.target.spread().as_secs_f64() * 1e3;
    let stages = output.lines().filter(|line| line.starts_with('{'));
    let stages = stages.map(|line| serde_json::from_str(line).unwrap());
    let stages: Vec<Value> = stages.collect();
    let names: Vec<_> = stages
        .iter()
        .map(|stage| &stage["tminus"]["stage"])
        .collect();
    assert_eq!(names, ["warmup", "main"]);
    for stage in &stages {
        assert_eq!(stage["tminus"]["started"], 6, "{output}");
    }
    let said = number(&stages[0]["tminus"]["spread"]["answered"]);
    assert!(seen <= said, "{seen} ms, {output}");
    for pod in job.pods() {
        assert!(!job.target.requests(&format!("/load/{pod}")).is_empty(), "{pod}");
    }
    kubectl(&["-n", name, "wait", "--for=condition=Complete", "--timeout=60s", "job", name]);
    let status = job.scheduler(&["status"]).ends_with(0);
    for part in ["main: start time", "6 runners on ", ": finished"] {
        assert!(status.contains(part), "{status}");
    }
    // A second call shows the result again, but does not pass with it.
    let again = job
        .scheduler(&["start", "--wait", "--stage=main", "--output=json"])
        .ends_with(78);
    assert_eq!(summary(&again)["tminus"]["startAt"], stages[1]["tminus"]["startAt"]);
    kubectl(&["-n", name, "delete", "job", name]);
    until("the Leases and the ConfigMap to go with their Job", || {
        let left = job.get(&["leases,configmaps", "-o", "name"]);
        (!left.contains("tminus-")).then_some(())
    });
}

#[test]
fn pods_without_an_index_take_turns() {
    // A busy machine can bunch the requests of any one test, but pods that take no turns always send them in bursts.
    let mut shares = (1..=3).map(share_in_bursts_without_index);
    assert!(shares.any(|share| share < 0.3), "the requests came in bursts three times");
}

fn share_in_bursts_without_index(attempt: u32) -> f64 {
    let job = Job::new(&format!("turns-{attempt}"), 4)
        .without_warm_up()
        .with("completionMode: Indexed", "")
        .with("backoffLimitPerIndex:", "backoffLimit:");
    let script = fs::read_to_string(project().join("tests/scripts/arrivals.js"));
    let patch = json!({"data": {"script.js": script.unwrap()}}).to_string();
    kubectl(&[
        "-n",
        &job.name,
        "patch",
        "configmap",
        &format!("{}-script", job.name),
        "--patch",
        &patch,
    ]);
    job.create();
    job.scheduler(&START).ends_with(0);
    job.target.share_in_bursts("/1", 6.0)
}

#[test]
fn a_plain_job_is_run_by_one_command() {
    let job = Job::new("run", 1);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("job.yaml");
    let example = fs::read_to_string(project().join("examples/job.yaml")).unwrap();
    let example = example
        .replace("http://target", &job.target.url)
        .replace("env: [", "env: [{name: TMINUS_NTP, value: 10.89.0.1}, ")
        .replace("vus: 10,", "vus: 3,")
        .replace("duration: '30s'", "iterations: 9");
    fs::write(&file, example).unwrap();
    let run = |options: &[&str]| {
        let file = file.to_string_lossy();
        job.command(&[&["run", "--output", "json", "-f", &file], options].concat())
    };
    let split = summary(&run(&["--split"]).ends_with(0));
    assert_eq!(split["metrics"]["iterations"]["count"], 9);
    // A Job that is over or aborted is replaced, and one that runs is not.
    let mut again = run(&["--lead", "30s"]);
    job.wait_for(3, "main", "armed");
    let refused = run(&[]).ends_with(64);
    assert!(refused.contains("--replace"), "{refused}");
    again.signal(Signal::SIGTERM);
    again.ends_with(76);
    assert_eq!(summary(&run(&[]).ends_with(0))["metrics"]["iterations"]["count"], 27);
}

#[test]
fn the_scripts_own_report_comes_back_from_the_cluster() {
    let job = Job::new("report", 1);
    let results = tempfile::tempdir().unwrap();
    let script = project().join("tests/scripts/handle_summary/report.js");
    let options = ["--runners", "3", "--ntp", "10.89.0.1", "--setup", "once"];
    let (script, directory) = (script.to_string_lossy(), results.path().to_string_lossy());
    let run = ["run", &*script, "--results", &*directory];
    // Its thresholds fail.
    let output = job.command(&[&run[..], &options].concat()).ends_with(99);
    assert!(output.contains("18 iterations of all"), "{output}");
    let files = results.path().join("main/handleSummary");
    assert_eq!(fs::read(files.join("bytes.bin")).unwrap(), [255, 255, 0]);
    let data = fs::read(files.join("data.json")).unwrap();
    let data: Value = serde_json::from_slice(&data).unwrap();
    assert_eq!(data["metrics"]["orders"]["values"]["count"], 36);
    assert_eq!(data.get("setup_data"), None);
    assert_eq!(fs::read(files.join("user.txt")).unwrap(), b"a");
}

#[test]
fn a_job_that_cannot_start_ends_the_wait_with_the_cause() {
    let cases = [
        // This registry refuses at once. Looking up a public one takes each pod a different time, and gives each its own line.
        (
            "no-image",
            "image: tminus-k6:1",
            "image: 127.0.0.1:9/tminus-k6:typo",
            75,
            "tminus-k6:typo",
        ),
        (
            "no-agent",
            "image: tminus-k6:1",
            "image: grafana/k6:2.2.0",
            75,
            "without tminus-agent",
        ),
        (
            "no-time",
            "TMINUS_NTP, value: 10.89.0.1",
            "TMINUS_NTP, value: 10.89.0.1:9",
            71,
            "no NTP server responds",
        ),
        (
            "no-entry",
            "args: [run,",
            "command: [k6]\n          args: [run,",
            64,
            "remove its `command:`",
        ),
        ("no-script", "/scripts/script.js", "/scripts/typo.js", 255, "typo.js"),
        (
            "no-config",
            "configMap: {name: no-config",
            "configMap: {name: typo",
            75,
            "not found",
        ),
        ("no-run", "name: TMINUS_RUN", "name: SOMETHING_ELSE", 64, "TMINUS_RUN"),
        (
            "no-rights",
            "serviceAccountName: tminus-agent",
            "serviceAccountName: default",
            69,
            "serviceAccountName: tminus-agent",
        ),
    ];
    // Starting all their pods at once would stall the node for the other tests too.
    for some in cases.chunks(3) {
        let runs = some.iter().map(|(name, text, instead, code, says)| {
            let job = Job::new(name, 3).with(text, instead);
            job.create();
            (job.scheduler(&START), job, code, says)
        });
        for (mut scheduler, job, code, says) in runs.collect::<Vec<_>>() {
            let output = scheduler.ends_with(*code);
            assert!(output.contains(says), "{}: {output}", job.name);
            assert!(output.lines().count() < 20, "{}: {output}", job.name);
        }
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn a_clock_at_which_the_certificate_is_not_valid_is_named() {
    let year = 365.0 * 86_400.0;
    for (ahead, says) in [(-year, "is valid only from"), (20.0 * year, "expired at")] {
        let clock = SkewedClock::ahead_by(ahead);
        let mut status = clock.command(&program("tminus"));
        let output = Process::start(status.args(["status", "--job", "any"])).ends_with(69);
        assert!(
            output.contains("this machine's clock says") && output.contains(says),
            "{output}"
        );
    }
}

#[test]
fn a_pipeline_that_lacks_a_right_is_told_so() {
    let job = Job::new("no-update", 3).without_warm_up();
    let without_update = r#"[{"op": "replace", "path": "/rules/0/verbs", "value": ["get", "list", "watch", "create"]}]"#;
    let patch = ["patch", "role", "tminus-scheduler", "--type=json", "-p", without_update];
    kubectl(&[&["-n", &job.name], &patch[..]].concat());
    job.create();
    let output = job.scheduler(&START).ends_with(69);
    assert!(output.contains("cannot update resource"), "{output}");
    // Nobody can tell the runners that they wait in vain.
    let failed = ["wait", "--for=condition=Failed", "--timeout=60s", "job", &job.name];
    kubectl(&[&["-n", &job.name], &failed[..]].concat());
}

#[test]
fn a_pod_that_is_missing_is_named_with_the_reason() {
    let job = Job::new("quota", 3);
    kubectl(&["-n", &job.name, "create", "quota", "few", "--hard=pods=2"]);
    job.create();
    let scheduler = job.scheduler(&START);
    until("the reason", || scheduler.output().contains("exceeded quota").then_some(()));
    kubectl(&["-n", &job.name, "delete", "job", &job.name]);
    let mut scheduler = scheduler;
    let output = scheduler.ends_with(75);
    assert!(output.contains(" was deleted"), "{output}");
}

#[test]
fn a_cancelled_pipeline_ends_the_load() {
    let job = Job::new("cancelled", 60);
    job.create();
    let mut scheduler = job.scheduler(&["start", "--wait", "--stage", "warmup"]);
    job.wait_for(6, "warmup", "running");
    scheduler.signal(Signal::SIGTERM);
    let output = scheduler.ends_with(76);
    assert!(output.contains("stopping 6 runners"), "{output}");
    assert!(
        job.pods()
            .iter()
            .all(|pod| !job.target.requests(&format!("/teardown/{pod}")).is_empty())
    );
}

/// A Job that makes load until `Target::end_load` is called.
fn job_until_enough(name: &str) -> Job {
    Job::new(name, 1).with("DURATION, value: 1s", "DURATION, value: until-enough")
}

/// The node's processes are those of this machine.
fn kill_container(pod: &str) {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let agent = processes.filter_map(|process| {
        let read = |file: &str| fs::read(process.path().join(file)).unwrap_or_default();
        let (line, variables) = (read("cmdline"), read("environ"));
        let is_ours = line.starts_with(b"/usr/local/bin/tminus-agent")
            && String::from_utf8_lossy(&variables).contains(&format!("HOSTNAME={pod}"));
        is_ours.then(|| process.file_name().to_str()?.parse().ok())?
    });
    // It has a child of the same name, which ends k6 with it.
    let agent = Pid::from_raw(agent.min().unwrap());
    kill(agent, Signal::SIGKILL).unwrap();
}

#[test]
fn a_container_that_is_started_again_makes_no_second_load() {
    let job = job_until_enough("restarted")
        .with("restartPolicy: Never", "restartPolicy: OnFailure")
        .with("backoffLimitPerIndex: 0", "backoffLimit: 6")
        .with("podFailurePolicy:", "# ")
        .with("rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget, status: 'True'}]}]", "");
    job.create();
    let mut scheduler = job.scheduler(&["start", "--wait", "--stage", "warmup"]);
    job.wait_for(6, "warmup", "running");
    let pod = &job.pods()[0];
    // Of an indexed Job, the last part of a pod's name is not in its host name.
    kill_container(pod.rsplit_once('-').map_or(pod, |(host, _)| host));
    until("the refusal of the container that was started again", || {
        let codes = job.get(&["pod", pod, "-o", "jsonpath={.status..exitCode}"]);
        codes.contains("77").then_some(())
    });
    job.target.end_load();
    let output = scheduler.ends_with(78);
    assert!(output.contains(pod) && output.contains("OnFailure"), "{output}");
    assert_eq!(job.target.requests(&format!("/setup/{pod}")).len(), 1);
}

/// What the scheduler says of a run that loses a pod during its warm-up.
fn output_without_a_pod(name: &str, codes: &[i32], lose: fn(&Job, &str)) -> String {
    let job = job_until_enough(name);
    job.create();
    let mut scheduler = job.scheduler(&START);
    job.wait_for(6, "warmup", "running");
    let pod = &job.pods()[0];
    lose(&job, pod);
    until("the end of the pod", || (!job.pods().contains(pod)).then_some(()));
    job.target.end_load();
    let code = scheduler.code();
    assert!(codes.contains(&code), "{code}: {}", scheduler.output());
    scheduler.output()
}

#[test]
fn a_pod_that_is_not_replaced_is_not_waited_for() {
    // The warm-up lacks a runner, or the main stage does.
    let output = output_without_a_pod("deleted", &[75, 78], |job, pod| {
        kubectl(&["-n", &job.name, "delete", "pod", pod]);
    });
    assert!(output.contains("pod deleted, and the Job does not replace it"), "{output}");
}

#[test]
fn a_pod_that_was_evicted_is_replaced() {
    let output = output_without_a_pod("evicted", &[0], |job, pod| {
        job.evict(pod).expect("nothing protects it");
    });
    assert!(output.contains("pod evicted from its node"), "{output}");
    assert!(output.contains("a runner missed the warm-up"), "{output}");
    // The one that replaces it takes part in main.
    assert!(output.contains("main: 6 of 6 runners"), "{output}");
}

#[test]
fn no_pod_comes_back_after_the_end_of_the_run() {
    let job = Job::new("gone", 60)
        .without_warm_up()
        .with("parallelism: 6", "parallelism: 1")
        .with("completions: 6", "completions: 1");
    job.create();
    let mut scheduler = job.scheduler(&START);
    job.wait_for(1, "main", "running");
    job.evict(&job.pods()[0]).expect("nothing protects it");
    let output = scheduler.ends_with(78);
    assert!(output.contains("pod evicted from its node"), "{output}");
    until("the end of the Job", || {
        let job = job.get(&["job", &job.name, "-o", "jsonpath={.status.conditions[*].type}"]);
        job.contains("Failed").then_some(())
    });
}

/// Kueue suspends a Job, resumes it, and suspends it again if another one is more important.
#[test]
fn a_job_runs_when_its_queue_lets_it_even_if_the_login_has_ended_by_then() {
    let mut job = Job::new("queued", 2)
        .without_warm_up()
        .with("metadata: {", "metadata: {labels: {kueue.x-k8s.io/queue-name: shop}, ")
        .with("parallelism: 6", "suspend: true\n  parallelism: 2")
        .with(
            "restartPolicy: Never",
            "restartPolicy: Never\n      schedulingGates: [{name: test}]",
        )
        .with("completions: 6", "completions: 2");
    let logins = Logins::new("queued-pipeline", "tminus-scheduler");
    job.kubeconfig_path = logins.kubeconfig();
    job.create();
    let suspend = |suspend: bool| {
        let change = format!(r#"{{"spec": {{"suspend": {suspend}}}}}"#);
        kubectl(&["-n", &job.name, "patch", "job", &job.name, "-p", &change]);
    };
    let mut scheduler = job.scheduler(&START);
    until("the queue", || {
        scheduler
            .output()
            .contains("in the queue shop")
            .then_some(())
    });
    assert_eq!(logins.count(), 1);
    logins.end();
    until("another login", || (logins.count() == 2).then_some(()));

    let resume = |scheduled_pods: usize| {
        suspend(false);
        until("the pods", || (job.pods().len() == 2).then_some(()));
        for pod in &job.pods()[..scheduled_pods] {
            kubectl(&[
                "-n",
                &job.name,
                "patch",
                "pod",
                pod,
                "-p",
                r#"{"spec": {"schedulingGates": null}}"#,
            ]);
        }
    };
    // With both pods, the test could start before the Job is suspended again.
    resume(1);
    job.wait_for(1, "main", "starting");
    suspend(true);
    until("the end of the pods", || job.pods().is_empty().then_some(()));
    resume(2);
    let output = scheduler.ends_with(0);
    assert!(output.contains("2 of 2 runners"), "{output}");
    assert_eq!(logins.count(), 2, "{output}");
}

#[test]
fn a_deleted_job_leaves_the_figures_up_to_then() {
    let job = Job::new("deleted-job", 60).without_warm_up();
    job.create();
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().to_string_lossy();
    let mut scheduler = job.scheduler(&["start", "--wait", "--results", &results]);
    let page = || fs::read_to_string(directory.path().join("main/report.html")).unwrap_or_default();
    until("the first figures", || page().contains("<svg").then_some(()));
    kubectl(&["-n", &job.name, "delete", "job", &job.name, "--wait=false"]);
    let output = scheduler.ends_with(78);
    assert!(output.contains(" was deleted") && output.contains("http_reqs"), "{output}");
    assert!(output.contains("only its requests, failures, latencies"), "{output}");
    assert!(page().contains("<svg"), "{}", page());
}
