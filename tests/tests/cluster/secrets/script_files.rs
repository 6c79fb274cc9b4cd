//! A script's files reach the pods in Secrets, with the rights of a pipeline.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Job, Process, program};

use super::{MARK, limit_secrets};

const WARNING: &str = "the script's files go into ConfigMaps";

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

/// Runs the script of [`repository`], and checks that it got its files.
fn run_to_end(job: &Job, repository: &TempDir, options: &[&str]) -> String {
    let mut command = Command::new(program("tminus"));
    command
        .args(["run", "login.js", "-n", &job.name, "--ntp", "none", "--lead", "2s"])
        .args(["--requests", "cpu=50m"])
        .args(options)
        .env("KUBECONFIG", &job.kubeconfig_path)
        .current_dir(repository);
    let output = Process::start(&mut command).ends_with(0);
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
    // Without Kueue, nothing suspends this Job.
    let queue = "--pod={metadata: {labels: {kueue.x-k8s.io/queue-name: shop}}}";
    let output = run_to_end(&job, &repository(&job), &[queue, "--env=SHOP=a"]);
    assert!(!output.contains(WARNING), "{output}");
    assert_eq!(owners_of_secrets(&job), "[login]".repeat(4));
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
