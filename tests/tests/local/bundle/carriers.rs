//! A script's files travel in Secrets, or in ConfigMaps if the cluster refuses those.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Process, program};

use super::api_server::{ApiServer, Trouble};
use super::secret_files::directory_with;
use super::{files_in, packed_agents, parts_in, scheduler};

const WARNING: &str = "the script's files go into ConfigMaps";

type AddObstacle = fn(&ApiServer);

/// What a dry run shows, and a part of the message about it.
const OBSTACLES: [(AddObstacle, &str); 3] = [
    (ApiServer::forbid_secrets, "--rights-only"),
    (ApiServer::forbid_secret_volumes, "the policy denied"),
    (|server| server.add_quota(0), "kubectl edit quota -n test"),
];

/// Git ignores two of the script's files. One has a password, and one only seems to.
fn repository() -> TempDir {
    directory_with(&[
        (".git/config", ""),
        (".gitignore", "secrets.js\nseed.json"),
        ("main.js", "import './secrets.js'; open('./seed.json'); export default () => {}"),
        ("plain.js", "export default () => {}"),
        ("secrets.js", "export const password = 'marked'"),
        ("seed.json", r#"{"projectKey": "SHOP"}"#),
    ])
}

#[test]
fn the_files_and_the_values_share_one_secret_that_the_job_owns() {
    let repository = repository();
    for options in [&[][..], &["--start-only", "--warm-up=25%"]] {
        let server = ApiServer::start(Trouble::None, None);
        server.add_quota(1);
        let mut command = scheduler("main.js", repository.path(), None, &server);
        let output = Process::start(command.args(options)).ends_with(69);
        assert!(!output.contains(WARNING), "{output}");
        assert_eq!(packed_agents(&server), ["agents/any"]);
        assert_eq!(server.config_maps().len(), 1);

        let secrets = server.secrets();
        assert_eq!(files_in(&secrets), ["main.js", "secrets.js", "seed.json"], "{output}");
        let job = server.job().unwrap();
        for secret in &secrets {
            assert_eq!(secret["metadata"]["ownerReferences"][0]["uid"], job["metadata"]["uid"]);
            assert!(
                job.to_string()
                    .contains(secret["metadata"]["name"].as_str().unwrap())
            );
        }
    }
}

#[test]
fn the_checksum_in_the_job_does_not_follow_from_the_files() {
    let repository = repository();
    let [first, second] = [(); 2].map(|()| {
        let server = ApiServer::start(Trouble::None, None);
        Process::start(&mut scheduler("main.js", repository.path(), None, &server)).ends_with(69);
        let job = server.job().unwrap();
        let variables = job["spec"]["template"]["spec"]["initContainers"][0]["env"]
            .as_array()
            .unwrap();
        let checksum = variables
            .iter()
            .find(|variable| variable["name"] == "FILES_SHA256");
        checksum.unwrap()["value"].clone()
    });
    assert_ne!(first, second);
}

#[test]
fn a_dry_run_still_searches_what_git_ignores() {
    let repository = repository();
    let server = ApiServer::start(Trouble::None, None);
    let mut command = scheduler("main.js", repository.path(), None, &server);
    let output = Process::start(command.arg("--dry-run")).ends_with(64);
    assert!(output.contains("seed.json, which git ignores"), "{output}");
}

#[test]
fn a_cluster_that_refuses_secrets_gets_config_maps_and_one_warning() {
    let repository = repository();
    for (add_obstacle, says) in OBSTACLES {
        let server = ApiServer::start(Trouble::None, None);
        add_obstacle(&server);
        // It has no `-e`, whose value would need a Secret too.
        let mut command = Command::new(program("tminus"));
        command
            .args(["run", "plain.js", "-n", "test", "--ntp", "none", "--agent", "plain.js"])
            .env("KUBECONFIG", server.kubeconfig.path())
            .current_dir(&repository);
        let output = Process::start(&mut command).ends_with(69);
        assert_eq!(output.matches(WARNING).count(), 1, "{output}");
        assert!(output.contains(says) && output.contains("created the Job"), "{output}");
        assert_eq!(files_in(&server.config_maps()), ["plain.js"], "{output}");
        assert_eq!(server.config_maps().len(), 1);
        assert!(server.secrets().is_empty());
        let job = server.job().unwrap().to_string();
        assert!(!job.contains(r#""secret":"#), "{job}");
    }
}

#[test]
fn a_file_that_needs_a_secret_is_refused_before_the_old_job_is_replaced() {
    let repository = repository();
    for (add_obstacle, says) in OBSTACLES {
        let server = ApiServer::start(Trouble::None, None);
        add_obstacle(&server);
        server.add_old_job("main");
        let mut command = scheduler("main.js", repository.path(), None, &server);
        let output = Process::start(command.arg("--replace")).ends_with(64);
        assert!(output.contains("seed.json") && output.contains(says), "{output}");
        assert_eq!(server.job().unwrap_or_default()["metadata"]["uid"], "old", "{output}");
    }
}

#[test]
fn a_quota_with_room_for_only_some_secrets_gets_config_maps() {
    let script = "open('./upload.bin'); export default () => {}";
    let directory = directory_with(&[("main.js", script)]);
    let random: Vec<u8> = (0..600_000).map(|_| rand::random()).collect();
    fs::write(directory.path().join("upload.bin"), random).unwrap();
    let server = ApiServer::start(Trouble::None, None);
    server.add_quota(1);
    let mut command = scheduler("main.js", directory.path(), None, &server);
    let output = Process::start(&mut command).ends_with(69);
    assert_eq!(output.matches(WARNING).count(), 1, "{output}");
    assert!(
        output.contains("delete old ones") && output.contains("created the Job"),
        "{output}"
    );
    assert_eq!(files_in(&server.config_maps()), ["main.js", "upload.bin"], "{output}");
    // This one has the value of `-e`.
    assert_eq!(server.secrets().len(), 1);
    assert!(parts_in(&server.secrets()).is_empty());
}
