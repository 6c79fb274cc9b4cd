//! `tminus run` leaves secrets only in the Job's Secrets, and other people's Jobs alone.

mod script_files;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use tempfile::NamedTempFile;
use tminus_tests::job::{kubectl, try_kubectl};
use tminus_tests::{Job, Mode, Process, program, script, test_in_both_modes, until};

test_in_both_modes!(a_password_and_a_token_are_only_in_the_secret);
test_in_both_modes!(typed_values_reach_the_script_unchanged_through_the_secret);

/// Plain words, which no mask takes for a token.
const MARK: &str = "canarybird";

/// `tminus run` in a pipeline. The `job` only provides the namespace, the rights and the target.
fn run(job: &Job, file: &str) -> Command {
    let mut command = run_nothing(job);
    command.arg(script(file));
    command
}

/// The same, still without a script or a manifest.
fn run_nothing(job: &Job) -> Command {
    let mut command = Command::new(program("tminus"));
    command
        .arg("run")
        .args(["-n", &job.name, "--ntp", "10.89.0.1", "--lead", "2s", "--requests", "cpu=50m"])
        .args(["-e", &format!("TARGET={}", job.target.url)])
        .env("KUBECONFIG", &job.kubeconfig_path);
    command
}

/// `line` must succeed. It gets the namespace as `$1`.
fn shell(line: &str, job: &Job) -> String {
    let mut bash = Command::new("bash");
    Process::start(bash.args(["-o", "pipefail", "-c", line, "bash", &job.name])).ends_with(0)
}

fn limit_secrets(job: &Job, max_secrets: usize) {
    let limit = format!("count/secrets={max_secrets}");
    kubectl(&["-n", &job.name, "create", "quota", "few", "--hard", &limit]);
    until("the quota's status", || {
        let used = job.get(&["quota", "few", "-o", "jsonpath={.status.used}"]);
        used.contains("secrets").then_some(())
    });
}

fn assert_no_object_is_marked(job: &Job) {
    let objects = job.get(&["jobs,pods,configmaps,events", "-o", "json"]);
    let marked: Vec<_> = objects.lines().filter(|line| line.contains(MARK)).collect();
    assert!(marked.is_empty(), "{marked:?}");
}

fn a_password_and_a_token_are_only_in_the_secret(mode: Mode) {
    let job = Job::new(mode.choose("secrets", "secrets-start-only"), 1);
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("keys.txt"), format!("token={MARK}-token")).unwrap();
    let mut command = run(&job, "logs-its-login.js");
    command
        .args(mode.option())
        .args(["--runners", "2", "--results", "out/results", "--history", "out/history"])
        .args(["-e", "PASSWORD", "--", "--secret-source", "file=keys.txt"])
        .env("PASSWORD", format!("{MARK}-$(password)"))
        .current_dir(&directory);
    let mut scheduler = Process::start(&mut command);
    let logins = until("a login", || {
        assert!(!scheduler.has_ended(), "{}", scheduler.output());
        Some(job.target.bodies("/load/a")).filter(|bodies| !bodies.is_empty())
    });
    assert_eq!(logins, [format!("{MARK}-$(password) {MARK}-token")].into());

    // The ConfigMaps with the agent exist only during the run.
    assert_no_object_is_marked(&job);
    let unpack = "kubectl -n $1 get configmaps -o jsonpath='{.items[*].binaryData.*}' | tr -d ' ' | base64 -d \
        | tar -tz";
    let files = shell(unpack, &job);
    assert!(files.lines().all(|file| file.starts_with("agents/")), "{files}");

    job.target.end_load();
    scheduler.ends_with(0);
    until("the pods' ends", || {
        let phases = job.get(&["pods", "-o", "jsonpath={.items[*].status.phase}"]);
        (!phases.contains("Running")).then_some(())
    });
    assert_no_object_is_marked(&job);
    let out = directory.path().join("out");
    assert!(out.join("results/main/summary.json").exists());
    assert!(out.join("history/history.html").exists());
    // grep exits with 1 if it finds nothing.
    Process::start(Command::new("grep").args(["-r", MARK]).arg(out)).ends_with(1);

    let pipeline = format!("--kubeconfig={}", job.kubeconfig_path.display());
    for verb in ["get", "list", "watch", "patch", "update"] {
        let question = [&pipeline, "-n", &job.name, "auth", "can-i", verb, "secrets"];
        assert!(try_kubectl(&question).is_err(), "{verb}");
    }
    assert_eq!(job.get(&["secrets", "-o", "name"]).lines().count(), 1);
    kubectl(&["-n", &job.name, "delete", "job", "logs-its-login"]);
    until("the Secrets' end", || {
        job.get(&["secrets", "-o", "name"]).is_empty().then_some(())
    });
}

fn typed_values_reach_the_script_unchanged_through_the_secret(mode: Mode) {
    let job = Job::new(mode.choose("typed", "typed-start-only"), 1);
    // Behind a shell, k6 gets its flags in a variable.
    let shell = "{spec: {containers: [{name: k6, command: [sh, -c, 'k6 run /scripts/posts-its-variables.js'], args: null}]}}";
    let mut printing = run(&job, "posts-its-variables.js");
    printing.args(["--dry-run", "--name", "shell", "--pod", shell]);
    let manifest = NamedTempFile::new().unwrap();
    fs::write(&manifest, printing.output().unwrap().stdout).unwrap();
    let mut behind_shell = run_nothing(&job);
    behind_shell.arg("-f").arg(manifest.path());

    let password = format!("{MARK} \"a\" \\ $$ $(HOME)\n'b'");
    for (path, mut command) in
        [("/plain", run(&job, "posts-its-variables.js")), ("/shell", behind_shell)]
    {
        command
            .args(mode.option())
            .args(["-e", &format!("PASSWORD={password}"), "-e", &format!("CASE={path}")])
            // As a variable of k6's process, this one would end it.
            .args(["-e", "GOMEMLIMIT=invalid", "--", "-e", &format!("POD={MARK}-$(HOSTNAME)")])
            .args(["--secret-source", &format!("mock=token={MARK}")]);
        Process::start(&mut command).ends_with(0);
        assert_eq!(job.target.bodies(&format!("{path}/password")), [password.clone()].into());
        let pod = job
            .target
            .bodies(&format!("{path}/pod"))
            .pop_first()
            .unwrap();
        assert!(
            job.pods()
                .iter()
                .any(|name| pod == format!("{MARK}-{name}")),
            "{pod}"
        );
        assert_no_object_is_marked(&job);
    }
}

#[test]
fn a_passed_output_has_a_file_for_each_pod() {
    let job = Job::new("passed-output", 1);
    // Only a namespace without a Pod Security level allows a volume of the node.
    kubectl(&["label", "namespace", &job.name, "pod-security.kubernetes.io/enforce-"]);
    let samples = tempfile::tempdir().unwrap();
    fs::set_permissions(&samples, Permissions::from_mode(0o777)).unwrap();
    let pod = format!(
        "spec: {{volumes: [{{name: samples, hostPath: {{path: {}}}}}], \
         containers: [{{name: k6, volumeMounts: [{{name: samples, mountPath: /samples}}]}}]}}",
        samples.path().display()
    );
    let mut command = run(&job, "load.js");
    command
        .args(["--runners", "2", "--pod", &pod, "-e", "DURATION=1s", "-e", "K6_OUT"])
        .env("K6_OUT", "json=/samples/$(HOSTNAME).json");
    Process::start(&mut command).ends_with(0);
    for pod in job.pods() {
        assert!(samples.path().join(format!("{pod}.json")).exists(), "{pod}");
    }
    assert_eq!(fs::read_dir(&samples).unwrap().count(), 2);
}

#[test]
fn the_cure_for_a_quota_without_secrets_works() {
    let job = Job::new("no-secrets", 1);
    limit_secrets(&job, 0);
    let output = Process::start(&mut run(&job, "load.js")).ends_with(69);
    assert!(
        output.contains("kubectl edit quota") && output.contains("--dry-run"),
        "{output}"
    );

    let manifest = NamedTempFile::new().unwrap();
    let printed = run(&job, "load.js").arg("--dry-run").output().unwrap();
    fs::write(&manifest, printed.stdout).unwrap();
    let mut command = Command::new(program("tminus"));
    command
        .args(["run", "-n", &job.name, "--lead", "2s", "-f"])
        .arg(manifest.path())
        .env("KUBECONFIG", &job.kubeconfig_path);
    Process::start(&mut command).ends_with(0);
}

#[test]
fn a_pod_with_env_from_must_have_the_variables_of_the_shell() {
    let job = Job::new("env-from", 1);
    kubectl(&[
        "-n",
        &job.name,
        "create",
        "secret",
        "generic",
        "shop",
        "--from-literal=ENOUGH=1",
    ]);
    let pod = "--pod={spec: {containers: [{name: k6, envFrom: [{secretRef: {name: shop}}]}]}}";
    let mut command = run(&job, "load.js");
    command.arg(pod).env("ENOUGH", "1").env("DURATION", "2s");
    let output = Process::start(&mut command).ends_with(64);
    assert!(output.contains("-e DURATION") && output.contains("env -u DURATION"), "{output}");
    assert!(!output.contains("ENOUGH") && job.target.all_requests().is_empty(), "{output}");

    let output = Process::start(command.env_remove("DURATION").arg("--replace")).ends_with(0);
    assert!(!output.contains("ENOUGH"), "{output}");
}

#[test]
fn only_the_terminal_has_the_last_line_of_a_failed_entrypoint() {
    let job = Job::new("last-line", 1);
    let directory = tempfile::tempdir().unwrap();
    let pod = "{spec: {containers: [{name: k6, terminationMessagePolicy: FallbackToLogsOnError, args: null, \
        command: [sh, -c, 'echo no login with $PASSWORD; exit 3; k6 run a.js']}]}}";
    let mut command = run(&job, "load.js");
    command
        .args(["--pod", pod, "-e", "PASSWORD", "--results", "results", "--history", "history"])
        .env("PASSWORD", MARK)
        .current_dir(&directory);
    let output = Process::start(&mut command).ends_with(3);
    assert!(output.contains(&format!("ends with: no login with {MARK}")), "{output}");
    // grep exits with 1 if it finds nothing.
    Process::start(
        Command::new("grep")
            .args(["-r", MARK])
            .arg(directory.path()),
    )
    .ends_with(1);
    let summary = fs::read_to_string(directory.path().join("results/main/summary.md")).unwrap();
    assert!(
        summary.contains("exit code 3") && summary.contains("container k6 failed"),
        "{summary}"
    );
}

#[test]
fn a_script_replaces_only_the_job_of_a_script() {
    let job = Job::new("foreign-job", 1);
    let create = ["create", "job", "load", "--image", "busybox:1", "--", "true"];
    kubectl(&[&["-n", &job.name], &create[..]].concat());
    let uid = || job.get(&["job", "load", "-o", "jsonpath={.metadata.uid}"]);
    let foreign = uid();
    let output = Process::start(run(&job, "load.js").arg("--replace")).ends_with(64);
    assert!(output.contains("another name with --name"), "{output}");
    assert_eq!(uid(), foreign);

    for _build in 0..2 {
        Process::start(run(&job, "load.js").args(["--name", "own"])).ends_with(0);
    }
}
