//! A runner that is killed during its load has no result. What it had reported until then still counts.

use std::fs;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, k6, program, script, until};

/// `local` with two runners, of which all requests of the second one fail.
fn start(directory: &TempDir, target: &Target) -> Process {
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--runners=2", "--output=json", "--dir=out", "--"])
        .arg(k6())
        .args(["run", "--quiet"])
        .arg(script("verdict/fails-and-is-killed.js"))
        .env("TARGET", &target.url)
        // The runners share a directory there.
        .env("TMPDIR", directory.path())
        .current_dir(directory);
    Process::start(&mut command)
}

/// The agent of a runner that this scheduler has started.
fn agent(scheduler: &Process, runner: &str) -> Option<Pid> {
    for process in fs::read_dir("/proc").ok()?.flatten() {
        let read = |file: &str| fs::read_to_string(process.path().join(file)).unwrap_or_default();
        let is_child = read("status").contains(&format!("PPid:\t{}\n", scheduler.id()));
        if is_child && read("cmdline").contains(&format!("\0{runner}\0")) {
            return process
                .file_name()
                .to_str()?
                .parse()
                .ok()
                .map(Pid::from_raw);
        }
    }
    None
}

/// How many failed requests a runner has reported so far.
fn reported_failures(directory: &TempDir, runner: &str) -> Option<u64> {
    for file in fs::read_dir(directory.path()).ok()?.flatten() {
        let report = file.path().join(format!("run/reports/main.{runner}"));
        if let Ok(report) = fs::read(report) {
            let report: Value = serde_json::from_slice(&report).ok()?;
            return report["failedRequests"].as_u64();
        }
    }
    None
}

#[test]
fn the_failures_of_a_killed_runner_stay_in_the_result() {
    let directory = TempDir::new().unwrap();
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
    let mut scheduler = start(&directory, &target);
    until("failed requests", || {
        let failures = reported_failures(&directory, "runner-2")?;
        (failures > 30).then_some(())
    });
    let killed = agent(&scheduler, "runner-2").unwrap();
    kill(killed, Signal::SIGKILL).unwrap();
    target.end_load();

    let summary = summary(&scheduler.ends_with(137));
    let failed = &summary["metrics"]["http_req_failed"];
    assert!(failed["passes"].as_u64() > Some(30), "{failed}");
    assert!(failed["thresholds"]["rate<0.1"] == true, "{failed}");
    assert_eq!(summary["tminus"]["unfinished"][0]["runner"], "runner-2");
    // These are the checks of the other runner.
    let check = &summary["root_group"]["checks"]["there is an answer"];
    assert!(check["passes"].as_u64() > Some(30), "{check}");

    let read = |file: &str| fs::read_to_string(directory.path().join("out").join(file));
    let junit = read("junit.xml").unwrap();
    assert!(junit.contains(r#"<skipped message="100.00% (without runner-2)"/>"#), "{junit}");
    for file in ["report.html", "summary.md"] {
        let text = read(file).unwrap();
        assert!(text.contains("without the last samples of runner-2"), "{text}");
    }
}
