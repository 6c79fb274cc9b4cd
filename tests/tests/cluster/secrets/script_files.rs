//! A script's files reach the pods in Secrets, with the rights of a pipeline.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use tempfile::TempDir;
use tminus_tests::job::{apply_policy, try_kubectl};
use tminus_tests::{Job, Process, program, until};

use super::{MARK, limit_secrets};

const WARNING: &str = "the script's files go into ConfigMaps";
/// Without Kueue, nothing suspends such a Job.
const QUEUE: &str = "--pod={metadata: {labels: {kueue.x-k8s.io/queue-name: shop}}}";

/// A script that posts a password from a file that git ignores. Its other file needs three Secrets.
fn repository(job: &Job) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let script = format!(
        "import http from 'k6/http';
         import {{ password }} from './secrets.js';
         const upload = open('./upload.bin', 'b');
         export default () => {{ http.post('{}/login', `${{password}} ${{upload.byteLength}}`) }};",
        job.target.url
    );
    let random: Vec<u8> = (0..1_000_000).map(|_| rand::random()).collect();
    for (name, content) in [
        (".gitignore", b"secrets.js".to_vec()),
        ("secrets.js", format!("export const password = '{MARK}'").into_bytes()),
        ("upload.bin", random),
        ("login.js", script.into_bytes()),
    ] {
        fs::write(directory.path().join(name), content).unwrap();
    }
    directory
}

fn start(job: &Job, repository: &TempDir, options: &[&str]) -> Process {
    let mut command = Command::new(program("tminus"));
    command
        .args(["run", "login.js", "-n", &job.name, "--ntp", "none", "--lead", "2s"])
        .args(["--requests", "cpu=50m"])
        .args(options)
        .env("KUBECONFIG", &job.kubeconfig_path)
        .current_dir(repository);
    Process::start(&mut command)
}

/// Runs the script of [`repository`], and checks that it got its files.
fn run_to_end(job: &Job, repository: &TempDir, options: &[&str]) -> String {
    let output = start(job, repository, options).ends_with(0);
    assert_eq!(job.target.bodies("/login"), [format!("{MARK} 1000000")].into());
    output
}

/// The name of each Secret's owner.
fn owners_of_secrets(job: &Job) -> String {
    job.get(&[
        "secrets",
        "-o",
        "jsonpath={range .items[*]}[{.metadata.ownerReferences[0].name}]{end}",
    ])
}

#[test]
fn pods_that_a_queue_starts_at_once_wait_for_their_secrets() {
    let job = Job::new("files-in-queue", 1);
    let output = run_to_end(&job, &repository(&job), &[QUEUE, "--env=SHOP=a"]);
    assert!(!output.contains(WARNING), "{output}");
    assert_eq!(owners_of_secrets(&job), "[login]".repeat(3));
    assert_eq!(deadline(&job), "");
}

/// Empty if there is none, or no Job.
fn deadline(job: &Job) -> String {
    job.get(&["jobs", "-o", "jsonpath={.items[*].spec.activeDeadlineSeconds}"])
}

#[test]
fn pods_in_a_queue_do_not_wait_forever_for_a_run_that_was_killed() {
    let job = Job::new("killed-in-queue", 1);
    // `run` waits a while for room for its second Secret.
    limit_secrets(&job, 1);
    let repository = repository(&job);
    let run = start(&job, &repository, &[QUEUE]);
    until("the first Secret", || (owners_of_secrets(&job) == "[login]").then_some(()));
    run.signal(Signal::SIGKILL);
    assert_eq!(deadline(&job), "600");
}

#[test]
fn a_quota_with_room_for_only_some_secrets_gets_config_maps() {
    let job = Job::new("files-beyond-quota", 1);
    limit_secrets(&job, 1);
    let output = run_to_end(&job, &repository(&job), &["--env=SHOP=a"]);
    assert_eq!(output.matches(WARNING).count(), 1, "{output}");
    assert_eq!(owners_of_secrets(&job), "[login]");
}

#[test]
fn a_policy_that_checks_only_pods_gets_config_maps() {
    let job = Job::new("files-and-policy", 1);
    let name = &job.name;
    apply_policy(&format!(
        r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{name: {name}}}
spec:
  matchConstraints:
    resourceRules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods, configmaps]}}]
  validations:
    - expression: >-
        request.kind.kind == 'ConfigMap' ? object.metadata.name != 'probe'
        : object.spec.volumes.all(v, !has(v.projected) || v.projected.sources.all(s, !has(s.secret)))
      message: pods may not mount Secrets
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{name: {name}}}
spec:
  policyName: {name}
  validationActions: [Deny]
  matchResources: {{namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {name}}}}}}}
"#
    ));
    until("the policy", || {
        let probe = ["-n", name, "create", "configmap", "probe", "--dry-run=server"];
        try_kubectl(&probe)
            .err()
            .filter(|error| error.contains("may not mount"))
    });
    let output = run_to_end(&job, &repository(&job), &[]);
    assert_eq!(output.matches(WARNING).count(), 1, "{output}");
    assert!(output.contains("pods may not mount Secrets"), "{output}");
}

#[test]
fn a_run_gets_the_room_in_a_quota_that_its_old_job_had() {
    let job = Job::new("files-in-quota", 1);
    limit_secrets(&job, 3);
    let repository = repository(&job);
    for _build in 0..2 {
        let output = run_to_end(&job, &repository, &[]);
        assert!(!output.contains(WARNING), "{output}");
        assert_eq!(owners_of_secrets(&job), "[login]".repeat(3));
    }
}

#[test]
fn a_namespace_without_secrets_gets_config_maps() {
    let job = Job::new("files-in-maps", 1);
    limit_secrets(&job, 0);
    let output = run_to_end(&job, &repository(&job), &[]);
    assert_eq!(output.matches(WARNING).count(), 1, "{output}");
    let left = job.get(&["configmaps", "-o", "name"]);
    assert!(!left.contains("-tminus-"), "{left}");
}
