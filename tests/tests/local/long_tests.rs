//! In a load of hours, k6 keeps no samples: it writes no summary, and its agent judges the thresholds.

use std::fs;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tminus_tests::{Process, Target, k6, program, script};

/// Two runners that write their logs into the directory `out`.
fn two_runners(script_name: &str, directory: &TempDir) -> Command {
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--runners=2", "--dir=out", "--"])
        .arg(k6())
        .arg("run")
        .arg(script(script_name))
        .current_dir(directory);
    command
}

#[test]
fn a_threshold_on_infinite_samples_fails_a_long_load() {
    let directory = TempDir::new().expect("there is room");
    Process::start(&mut two_runners("infinite.js", &directory)).ends_with(99);
}

#[test]
fn a_long_load_ends_by_its_thresholds_and_has_one_summary() {
    for (most_orders, code, expected) in
        [("1000", 0, "orders of all: 80\n"), ("10", 99, "ended early after")]
    {
        let directory = TempDir::new().expect("there is room");
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
        let mut command = two_runners("long.js", &directory);
        command
            .env("TARGET", &target.url)
            .env("MOST_ORDERS", most_orders);
        let output = Process::start(&mut command).ends_with(code);
        assert!(output.contains(expected), "{output}");

        let log =
            fs::read_to_string(directory.path().join("out/runner-1.log")).expect("it is there");
        assert!(log.contains("k6 keeps no samples"), "{log}");
        assert!(!log.contains("orders of runner-1"), "k6 has written a summary: {log}");
    }
}
