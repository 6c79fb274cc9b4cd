//! teardown() runs after the load of all runners, and its failure is that of the test, as in one big k6.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tminus_tests::{Local, Process, Target, k6, k6_has, program, script};

struct Run {
    scheduler: Process,
    target: Target,
    _directory: TempDir,
}

impl Run {
    /// `variable`: for the script, such as `END=throw`.
    fn start(options: &[&str], variable: &str) -> Self {
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
        let directory = TempDir::new().expect("there is room");
        let mut command = Command::new(program("tminus"));
        command
            .args(["local", "--runners", "2", "--lead", "1s", "--late-tolerance", "1m"])
            .args(options)
            .arg("--")
            .arg(k6())
            .args(["run", "-e", variable])
            .arg(script("teardown.js"))
            .env("TARGET", &target.url)
            .current_dir(&directory);
        Self { scheduler: Process::start(&mut command), target, _directory: directory }
    }

    fn times(&self, what: &str) -> Vec<Instant> {
        let of_runner = |runner| self.target.requests(&format!("/{what}/runner-{runner}"));
        (1..=2).flat_map(of_runner).collect()
    }
}

#[test]
fn it_waits_for_the_load_of_all_runners_or_the_result_says_so() {
    for (setup, teardowns, waits) in [("early", 2, true), ("once", 1, true), ("k6", 2, false)] {
        let mut run = Run::start(&["--setup", setup], "END=");
        let output = run.scheduler.ends_with(0);
        assert_eq!(run.times("teardown").len(), teardowns, "{setup}: {output}");
        let is_last = run.times("teardown").iter().min() > run.times("load").iter().max();
        assert!(is_last || !waits, "{setup}: {output}");
        assert_eq!(output.contains("teardown() did not wait"), !waits, "{setup}: {output}");
        assert!(output.contains("build b-42 in all"), "{setup}: {output}");
    }
}

#[test]
fn its_failure_has_the_exit_code_of_k6() {
    let mut cases = vec![
        ("early", "END=throw", 107, "3 orders were lost"),
        ("once", "END=abort", 108, "3 orders were lost"),
        ("early", "END=timeout", 101, "timed out"),
        ("early", "END=reject", 255, "3 orders were lost"),
        ("k6", "END=throw", 107, "3 orders were lost"),
    ];
    if k6_has("exec.test.fail()", [1, 0]) {
        cases.push(("once", "END=fail", 110, "3 orders were lost"));
    }
    for (setup, variable, code, reason) in cases {
        let mut run = Run::start(&["--setup", setup], variable);
        let output = run.scheduler.ends_with(code);
        assert!(output.contains(reason), "{setup} {variable}: {output}");
    }
}

#[test]
fn its_error_and_that_of_setup_take_no_secrets_into_the_result() {
    let mut cases = vec![("", "//shop/?key=… for guest")];
    if k6_has("k6/secrets", [1, 0]) {
        cases.push(("K6_SECRET_SOURCE=mock=key=hunter2", "the error is hidden"));
    }
    for (variables, says) in cases {
        for function in ["setup", "teardown"] {
            let local = Local::default();
            let options = format!("--runners 2 --late-tolerance 1m IN={function} {variables}");
            local
                .start(&[&script("leaks-in-setup.js")], &options)
                .ends_with(255);
            for file in ["summary.md", "summary.json", "junit.xml", "report.html"] {
                let text = fs::read_to_string(local.directory.path().join("out").join(file));
                let text = text.expect("it is written");
                assert!(text.contains(says) && !text.contains("hunter2"), "{options}: {text}");
            }
        }
    }
}

#[test]
fn a_runner_that_waits_for_it_still_aborts_the_others() {
    let mut run = Run::start(&[], "LOAD=abort");
    let output = run.scheduler.ends_with(108);
    assert!(run.times("load").is_empty(), "{output}");
    assert_eq!(run.times("teardown").len(), 2, "{output}");
}
