//! With `--start-only`, each k6 is as without tminus. Without it, measuring must not surprise anyone.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tminus_tests::{
    Local, Mode, Process, Run, as_with_enough_cpu, k6, k6_has, program, script, test_in_both_modes,
    write_program,
};

test_in_both_modes!(no_junit_case_passes_without_waiting);

fn run(options: &str, code: i32) -> (Local, String) {
    let local = Local::default();
    let output = local
        .start(&[&script("own-verdict.js")], &format!("--runners 2 {options}"))
        .ends_with(code);
    (local, output)
}

#[test]
fn each_k6_has_its_own_summary_and_the_result_has_only_totals() {
    let (local, output) = run("--start-only", 0);
    assert!(
        as_with_enough_cpu(&output).contains("✓ passed: k6 succeeded in 2 of 2 runners"),
        "{output}"
    );
    for (what, count) in
        [("setup", 2), ("plain", 6), ("teardown", 2), ("summary/3", 2), ("summary/6", 0)]
    {
        assert_eq!(local.target.requests(&format!("/main/{what}")).len(), count, "{what}");
    }
    let last_load = local.target.requests("/main/plain").into_iter().max();
    assert!(last_load < local.target.requests("/main/teardown").into_iter().min());

    let out = local.directory.path().join("out");
    let read = |name: &str| fs::read_to_string(out.join(name)).unwrap();
    for name in ["summary.md", "report.html", "junit.xml"] {
        assert!(read(name).contains("each resumed within"), "{name}");
        assert_eq!(read(name).contains("requests"), name != "junit.xml", "{name}");
    }
    let result: Value = serde_json::from_str(&read("summary.json")).unwrap();
    assert_eq!(result["tminus"]["startOnly"], true);
    assert_eq!(result["tminus"]["protocols"], Value::Null);
}

#[test]
fn a_test_that_never_started_has_no_numbers_and_names_a_log() {
    let local = Local::default();
    let mut command = Command::new(program("tminus"));
    command.args(["local", "--runners", "2", "--start-only", "--dir", "Monday's logs", "--"]);
    command
        .arg(k6())
        .arg("run")
        .arg(script("fails-in-setup.js"));
    let output = Process::start(command.current_dir(&local.directory)).ends_with(107);
    let json = fs::read(local.directory.path().join("Monday's logs/summary.json")).unwrap();
    let result = &serde_json::from_slice::<Value>(&json).unwrap()["tminus"];
    assert_eq!(result["startOnly"], true);
    assert_eq!(result["tested"]["scripts"][0], "fails-in-setup.js");
    assert!(!result.to_string().contains("no account"), "{result}");
    for key in ["protocols", "requests", "shortOfCpu"] {
        assert_eq!(result.get(key), Some(&Value::Null), "{key}");
    }
    let printed = output
        .lines()
        .find(|line| line.starts_with("  cat "))
        .unwrap();
    Process::start(
        Command::new("sh")
            .args(["-c", printed])
            .current_dir(&local.directory),
    )
    .ends_with(0);
}

#[test]
fn run_warns_that_the_files_of_a_summary_stay_in_the_pods() {
    for (name, mode, warns) in [
        ("own-verdict.js", Mode::StartOnly, true),
        ("own-verdict.js", Mode::Measuring, false),
        ("load.js", Mode::StartOnly, false),
    ] {
        let mut command = Command::new(program("tminus"));
        command
            .args(["run", "--dry-run"])
            .arg(script(name))
            .args(mode.option());
        let output = Process::start(&mut command).ends_with(0);
        assert_eq!(output.contains("stay in the pods"), warns, "{name}: {output}");
    }
}

fn no_junit_case_passes_without_waiting(mode: Mode) {
    let run = Run::default();
    let _agents = ["a", "b"].map(|name| run.agent(name, &[]));
    let results = run.directory.path().join("my results");
    let mut options =
        vec!["--runners", "2", "--lead", "1s", "--results", results.to_str().unwrap()];
    options.extend(mode.option());
    let output = run.start(&options).ends_with(0);
    let skipped_cases = || {
        fs::read_to_string(results.join("main/junit.xml"))
            .unwrap()
            .matches("<skipped")
            .count()
    };
    assert_eq!(skipped_cases(), 1);

    let advised = output
        .lines()
        .find(|line| line.ends_with(" --wait"))
        .unwrap();
    Process::start(run.join(Command::new("sh")).args(["-c", advised])).ends_with(0);
    assert_eq!(skipped_cases(), 0);
}

#[test]
fn each_k6_judges_its_own_thresholds() {
    for (options, code, expected) in [
        ("NEEDED=>3", 99, "runner-1, runner-2: thresholds on metrics 'iterations'"),
        ("NEEDED=<4", 0, "✓ passed"),
        ("ABORTS=runner-2", 99, "runner-2: thresholds on metrics 'http_reqs"),
        ("--warm-up 50%", 0, "✓ warm-up: passed"),
        ("--warm-up 100% ABORTS=runner-2", 99, "the main test did not run"),
    ] {
        let (_local, output) = run(&format!("--start-only {options}"), code);
        assert!(as_with_enough_cpu(&output).contains(expected), "{options}: {output}");
    }
}

#[test]
fn an_option_that_needs_measurements_is_refused_before_the_load() {
    for option in [
        "--threshold checks:rate>0",
        "--find-limit",
        "--min-load 90%",
        "--skip-first 1s",
        "--stop-if-missed http_req_failed:rate<0.1",
    ] {
        let (local, output) = run(&format!("--start-only {option}"), 64);
        assert!(output.contains("needs measurements"), "{output}");
        assert!(local.target.all_requests().is_empty(), "{option}");
    }
}

#[test]
fn a_wrapper_around_k6_gets_no_output_and_no_signal() {
    let local = Local::default();
    let wrapper = local.directory.path().join("bin/k6");
    fs::remove_file(&wrapper).unwrap();
    write_program(
        &wrapper,
        // A signal would end the shell without this trap.
        format!("#!/bin/sh\ntrap 'echo \"$*\" >>calls' EXIT\n'{}' \"$@\"\n", k6().display()),
    );
    local
        .start(&[&script("own-verdict.js")], "--runners 2 --start-only")
        .ends_with(0);
    let calls = fs::read_to_string(local.directory.path().join("calls")).unwrap();
    assert_eq!(calls.matches("--linger=true").count(), 2, "{calls}");
    assert!(!calls.contains("csv="), "{calls}");
}

#[test]
fn a_threshold_that_only_the_sum_decides_says_so() {
    for (options, code, expected) in [
        ("NEEDED=>3", 0, Some("iterations count>3 holds")),
        ("NEEDED=<4", 99, Some("iterations count<4 fails")),
        ("NEEDED=>2", 0, None),
        ("--threshold iterations:count>5", 0, None),
        ("--split -- --vus 2 --iterations 4", 0, None),
    ] {
        let (_local, output) = run(options, code);
        let note = output.lines().find_map(|line| {
            line.strip_prefix("! ")?
                .split_once(" only because tminus adds up")
        });
        assert_eq!(note.map(|(threshold, _advice)| threshold), expected, "{options}: {output}");
    }
}

#[test]
fn a_summary_that_is_turned_off_is_not_made_for_all_runners_either() {
    let is_v2 = k6_has("--summary-mode=disabled in place of --no-summary", [2, 0]);
    let flag = if is_v2 { "-- --summary-mode disabled" } else { "-- --no-summary" };
    // k6 v2 ignores the variable.
    for (options, summaries) in [(flag, 0), ("K6_NO_SUMMARY=true", usize::from(is_v2))] {
        let (local, _output) = run(options, 0);
        assert_eq!(local.target.requests("/main/summary/6").len(), summaries, "{options}");
    }
}
