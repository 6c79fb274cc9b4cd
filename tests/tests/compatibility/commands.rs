//! Today's `tminus-scheduler` does what released versions do with the command lines of their README and docs.
//!
//! Instead of a cluster, there is a server that forbids everything. Its answer names the Job that a command has asked for. A
//! command that prints this answer has understood its options.

use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Output};
use std::thread;

use serde_json::json;
use tempfile::{NamedTempFile, TempDir};
use tminus_tests::project;
use tminus_tests::target::read_request;

use crate::Version::{self, Today, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8, V0_9, V0_10, V0_11};
use crate::words;

/// What the server answers to a command that asks for the Job `load-test` in the namespace `load-test`.
const LOAD_TEST: &str = "/namespaces/load-test/jobs/load-test is forbidden";
/// What it answers to a command without `-n`, which asks in the namespace `default`.
const LOAD_TEST_IN_DEFAULT: &str = "/namespaces/default/jobs/load-test is forbidden";

/// The columns are the version that a command line is for, the command line, its exit code, and words that are in the first
/// line of its output.
const COMMAND_LINES: [(Version, &str, i32, &str); 49] = [
    // From the documentation of 0.2.0.
    (V0_2, "run -f examples/job.yaml -n load-test", 69, LOAD_TEST),
    (V0_2, "run -f job.yaml -n load-test --results results/", 69, LOAD_TEST),
    (V0_2, "run -f - -n load-test", 69, LOAD_TEST),
    (V0_2, "start --job load-test -n load-test --wait", 69, LOAD_TEST),
    (
        V0_2,
        "start --job load-test -n load-test --wait --results results/",
        69,
        LOAD_TEST,
    ),
    (V0_2, "start --job load-test --wait", 69, LOAD_TEST_IN_DEFAULT),
    (V0_2, "abort --job load-test -n load-test", 69, LOAD_TEST),
    // From the documentation of 0.3.0.
    (
        V0_3,
        "run examples/checkout.js --runners 6 -n load-test -e TARGET=http://target",
        69,
        "/jobs/checkout is forbidden",
    ),
    (
        V0_3,
        "run script.js --runners 6 -n load-test -e TARGET=http://shop -- --vus 20",
        69,
        "/jobs/script is forbidden",
    ),
    (V0_3, "run -f my-job.yaml -n load-test", 69, LOAD_TEST),
    (V0_3, "run -f job.yaml -n load-test --results results/", 69, LOAD_TEST),
    (
        V0_3,
        "run -f job.yaml -n load-test --baseline good/1.json good/2.json --baseline-fail 10%",
        69,
        LOAD_TEST,
    ),
    (
        V0_3,
        "start --job load-test -n load-test --wait --results results/",
        69,
        LOAD_TEST,
    ),
    (V0_3, "start --job load-test --wait", 69, LOAD_TEST_IN_DEFAULT),
    (V0_3, "status --job load-test", 69, LOAD_TEST_IN_DEFAULT),
    (V0_3, "abort --job load-test", 69, LOAD_TEST_IN_DEFAULT),
    (V0_3, "abort --job load-test -n load-test", 69, LOAD_TEST),
    (V0_3, "setup -n load-test", 0, "{"),
    // From the documentation of 0.4.0.
    (
        V0_4,
        "run script.js --runners 6 -n load-test -e TARGET=http://shop -- --tag build=7",
        69,
        "/jobs/script is forbidden",
    ),
    (
        V0_4,
        "run script.js --runners 6 -n load-test -e TARGET=http://shop --find-limit --results results",
        69,
        "/jobs/script is forbidden",
    ),
    (
        V0_4,
        "run -f job.yaml -n load-test --results results --history history",
        69,
        LOAD_TEST,
    ),
    (
        V0_4,
        "run -f job.yaml -n load-test --history history/ --baseline-fail 10%",
        69,
        LOAD_TEST,
    ),
    (V0_4, "setup -n load-test", 0, "{"),
    // From the documentation of 0.5.0.
    (
        V0_5,
        "run examples/checkout.js --runners 6 -n load-test -e TARGET=http://target",
        69,
        "/jobs/checkout is forbidden",
    ),
    (
        V0_5,
        "run -f job.yaml -n load-test --history history/ --baseline-fail 10%",
        69,
        LOAD_TEST,
    ),
    (V0_5, "setup -n load-test", 0, "{"),
    // From the documentation of 0.6.0.
    (
        V0_6,
        "run examples/checkout.js --runners 6 -n load-test -e TARGET=http://target --split",
        69,
        "/jobs/checkout is forbidden",
    ),
    (
        V0_6,
        "run -f job.yaml -n load-test --history history/ --baseline-fail 10%",
        69,
        LOAD_TEST,
    ),
    (V0_6, "setup -n load-test", 0, "{"),
    // From the documentation of 0.7.0.
    (
        V0_7,
        "run examples/checkout.js --runners 6 -n load-test -e TARGET=http://target --warm-up 25%,1m --skip-first 30s",
        69,
        "/jobs/checkout is forbidden",
    ),
    (
        V0_7,
        "run -f job.yaml -n load-test --history history/ --baseline-fail 10% --no-interleave",
        69,
        LOAD_TEST,
    ),
    (V0_7, "setup -n load-test", 0, "{"),
    // From the documentation of 0.8.0.
    (
        V0_8,
        "run examples/checkout.js --runners 6 -n load-test -e TARGET=http://target --split --observe shop",
        69,
        "forbidden",
    ),
    (
        V0_8,
        "run -f job.yaml -n load-test --history history/ --baseline-fail 10%",
        69,
        LOAD_TEST,
    ),
    (V0_8, "setup -n load-test", 0, "{"),
    // From the documentation of 0.9.0.
    (
        V0_9,
        "run -f job.yaml --name load-test -n load-test --results results --history history",
        69,
        LOAD_TEST,
    ),
    (V0_9, "start --job load-test -n load-test --wait", 69, LOAD_TEST),
    (V0_9, "status --job load-test -n load-test --watch", 69, LOAD_TEST),
    // From the documentation of 0.10.0.
    (V0_10, "run -f job.yaml -n load-test --agent none", 69, LOAD_TEST),
    (V0_10, "start --job load-test -n load-test --stage warmup", 69, LOAD_TEST),
    (
        V0_10,
        "start --job load-test -n load-test --wait --split --threshold http_req_duration{name:search}:p(95)<200",
        69,
        LOAD_TEST,
    ),
    // From the documentation of 0.11.0.
    (
        V0_11,
        "start --job job.batch/load-test -n load-test --wait --max-wait 5m",
        69,
        LOAD_TEST,
    ),
    (
        V0_11,
        "run -f job.yaml -n load-test --stop-if-missed http_req_failed:rate<0.1",
        69,
        LOAD_TEST,
    ),
    // Mistakes that are refused without asking the cluster.
    (V0_2, "run -f typo.yaml -n load-test", 64, "typo.yaml"),
    (V0_2, "run -f examples/target.yaml -n load-test", 64, "one Job"),
    (V0_2, "run -f job.yaml -n load-test --min-runners 9", 64, "--min-runners"),
    (V0_2, "start --job load-test --on-lost abort", 64, "need --wait"),
    (V0_3, "run -f examples/target.yaml -n load-test", 64, "one Job"),
    (V0_4, "run -f job.yaml -n load-test --find-limit=90%", 64, "from 0.5% to 50%"),
];

#[test]
fn command_lines_of_released_versions_work() {
    let kubeconfig = start_forbidding_server();
    for (version, line, code, first_line) in COMMAND_LINES {
        // The released program has to pass as well. Otherwise the table would be wrong.
        for program in [version, Today]
            .into_iter()
            .filter(|program| program.is_tested())
        {
            let output =
                run_command_line(program, line, &directory_with_examples(version), &kubeconfig);
            // Only one of them has text here.
            let text = [output.stdout, output.stderr].concat();
            let text = String::from_utf8_lossy(&text);
            let what =
                format!("`{line}` of {version:?}, run by the program of {program:?}: {text}");
            assert_eq!(output.status.code(), Some(code), "{what}");
            // `start` first says how to watch the test.
            let mut lines = text.lines().skip_while(|line| line.ends_with(" --watch"));
            let printed_first = lines.next().unwrap_or_default();
            assert!(printed_first.contains(first_line), "{what}");
        }
    }
}

/// Runs a command line in a directory that has all files it names.
fn run_command_line(
    program: Version,
    line: &str,
    directory: &TempDir,
    kubeconfig: &NamedTempFile,
) -> Output {
    let manifest = File::open(directory.path().join("job.yaml")).unwrap();
    let mut command = Command::new(program.program("tminus-scheduler"));
    command
        .args(words(line))
        .current_dir(directory)
        .stdin(manifest)
        .env("KUBECONFIG", kubeconfig.path())
        // `run` packs the program of the agent before it asks for the Job. No pod will run this one, so any small file will do.
        .env("TMINUS_AGENT", "job.yaml");
    // A proxy on another machine could not reach the server of this test.
    for variable in ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"] {
        command.env_remove(variable);
    }
    let output = command.output();
    output.expect("the program was built before the tests")
}

/// A new directory with all files that the command lines name. `job.yaml` is the example manifest of `version`.
fn directory_with_examples(version: Version) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for name in ["examples", "good"] {
        fs::create_dir(directory.path().join(name)).unwrap();
    }
    let manifest = version.files().join("job.yaml");
    let summary = version.files().join("summary.json");
    let script = project().join("examples/checkout.js");
    let without_job = project().join("examples/target.yaml");
    for (name, content) in [
        ("job.yaml", &manifest),
        ("my-job.yaml", &manifest),
        ("examples/job.yaml", &manifest),
        ("examples/target.yaml", &without_job),
        ("examples/checkout.js", &script),
        ("script.js", &script),
        ("good/1.json", &summary),
        ("good/2.json", &summary),
    ] {
        fs::copy(content, directory.path().join(name)).unwrap();
    }
    directory
}

/// Starts a server that forbids everything, as long as the tests run. Returns a kubeconfig whose cluster it is.
fn start_forbidding_server() -> NamedTempFile {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            thread::spawn(move || forbid_requests(connection));
        }
    });
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": format!("http://{address}")}}],
        "users": [{"name": "test", "user": {}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    });
    let kubeconfig = NamedTempFile::new().unwrap();
    fs::write(&kubeconfig, config.to_string()).unwrap();
    kubeconfig
}

/// Answers each request as the API server of a cluster does if the user has no rights.
fn forbid_requests(connection: TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(connection.try_clone()?);
    let mut writer = connection;
    while let Some((path, _)) = read_request(&mut reader)? {
        let status = json!({
            "apiVersion": "v1",
            "kind": "Status",
            "status": "Failure",
            "reason": "Forbidden",
            "code": 403,
            "message": format!("{path} is forbidden"),
        });
        let status = status.to_string();
        write!(
            writer,
            "HTTP/1.1 403 Forbidden\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{status}",
            status.len()
        )?;
    }
    Ok(())
}
