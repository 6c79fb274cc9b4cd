//! Files with passwords and keys: which of them `run` refuses, and that its advice works.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use tminus_tests::{Process, k6};

use super::api_server::{ApiServer, Trouble};
use super::{directory_with_k6, files_in, packed_files, scheduler};

const LOGIN: &str = r#"{"user": "admin", "password": "marked"}"#;
const MOUNT: &str = "--pod={spec: {volumes: [{name: keys, secret: {secretName: keys}}], \
                     containers: [{name: k6, volumeMounts: [{name: keys, mountPath: /keys}]}]}}";

pub fn directory_with(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    directory
}

#[test]
fn a_file_that_git_ignores_is_searched_before_it_goes_into_a_config_map() {
    let with_k6 = directory_with_k6();
    let home = directory_with(&[
        (".gitconfig", "[core]\n\texcludesfile = ~/ignored\n"),
        ("ignored", "mine.json"),
    ]);
    let repository = directory_with(&[
        (".git/info/exclude", "local.json"),
        (".gitignore", "credentials.json\nusers.json"),
        ("credentials.json", LOGIN),
        ("local.json", LOGIN),
        ("mine.json", LOGIN),
        ("committed.json", LOGIN),
        ("users.json", &format!("[{LOGIN}]")),
    ]);
    for (file, is_refused) in [
        ("credentials.json", true),
        ("local.json", true),
        ("mine.json", true),
        ("committed.json", false),
        ("users.json", false),
    ] {
        let code = format!("open('./{file}'); export default () => {{}}");
        fs::write(repository.path().join("main.js"), code).unwrap();
        for directory_on_path in [Some(&with_k6), None] {
            let server = ApiServer::start(Trouble::None, None);
            server.forbid_secrets();
            let mut command = scheduler("main.js", repository.path(), directory_on_path, &server);
            command
                .env("HOME", home.path())
                .env_remove("GIT_CONFIG_GLOBAL");
            if is_refused {
                let output = Process::start(&mut command).ends_with(64);
                assert!(output.contains(&format!("{file}, which git ignores")), "{output}");
                assert!(!output.contains("marked") && !output.contains("Copy"), "{output}");
                assert!(output.contains("would be sent in a Secret, but"), "{output}");
                assert!(server.job().is_none() && server.config_maps().is_empty());
                command.args(["--allow-file", file]);
            }
            let output = Process::start(&mut command).ends_with(69);
            assert!(files_in(&server.config_maps()).contains(&file.to_owned()), "{output}");
        }
    }
}

#[test]
fn a_script_or_an_archive_that_git_ignores_is_still_code() {
    let code = "export default () => {\n  const token = 'a' + __VU;\n}";
    let repository = directory_with(&[
        (".git/config", ""),
        (".gitignore", "*"),
        ("main.js", code),
        ("test", code),
    ]);
    let mut archive = Command::new(k6());
    Process::start(
        archive
            .args(["archive", "main.js"])
            .current_dir(&repository),
    )
    .ends_with(0);
    for script in ["main.js", "test", "archive.tar"] {
        let server = ApiServer::start(Trouble::None, None);
        server.forbid_secrets();
        let mut command = scheduler(script, repository.path(), None, &server);
        let output = Process::start(&mut command).ends_with(69);
        assert_eq!(files_in(&server.config_maps()), [script], "{output}");
    }
}

#[test]
fn lines_may_end_in_a_carriage_return_alone() {
    let directory = directory_with(&[
        ("main.js", "open('./.env'); export default () => {}"),
        (".env", "USER=admin\rPASSWORD=marked\r"),
    ]);
    let server = ApiServer::start(Trouble::None, None);
    let mut command = scheduler("main.js", directory.path(), None, &server);
    let output = Process::start(&mut command).ends_with(64);
    assert!(output.contains("(PASSWORD)"), "{output}");
}

#[test]
fn a_key_stays_here_once_the_user_follows_the_advice() {
    let with_k6 = directory_with_k6();
    for code in [
        "open(__ENV.KEY || './client.key')",
        "import { env } from './config.js'; open(env('KEY', './client.key'))",
    ] {
        let directory = directory_with(&[
            ("main.js", &format!("{code}; open('./client.crt'); export default () => {{}}")),
            ("config.js", "export const env = (name, fallback) => __ENV[name] ?? fallback"),
            ("client.key", "-----BEGIN PRIVATE KEY-----"),
            ("client.crt", "-----BEGIN CERTIFICATE-----"),
        ]);
        for directory_on_path in [Some(&with_k6), None] {
            let server = ApiServer::start(Trouble::None, None);
            let run = || scheduler("main.js", directory.path(), directory_on_path, &server);
            let refusal = Process::start(run().arg("--dry-run")).ends_with(64);
            assert!(refusal.contains("-e KEY=/keys/client.key"), "{refusal}");

            let mut command = run();
            command.args([MOUNT, "-e", "KEY=/keys/client.key"]);
            let output = Process::start(&mut command).ends_with(69);
            let mut files = packed_files(&server);
            files.retain(|file| !file.ends_with(".js"));
            assert_eq!(files, ["client.crt"], "{output}");
            assert!(!output.contains("incomplete"), "{output}");

            let printed = Process::start(command.arg("--dry-run")).ends_with(0);
            assert!(!printed.contains("PRIVATE KEY"), "{printed}");
            assert!(!printed.contains("not be able to load"), "{printed}");
        }
    }
}
