//! The result names events, iterations that hung, and exceptions, and stays silent about what is normal.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, Process, number, script};

fn read(local: &Local, file: &str) -> String {
    fs::read_to_string(local.directory.path().join("out").join(file)).unwrap()
}

fn result(local: &Local) -> Value {
    let mut summary: Value = serde_json::from_str(&read(local, "summary.json")).unwrap();
    summary["tminus"].take()
}

#[test]
fn a_burst_of_failures_is_named_with_its_request_in_each_file() {
    let local = Local::default();
    local
        .start(&[&script("verdict/fails-for-a-while.js")], "--runners 2")
        .ends_with(0);
    let result = result(&local);
    let mut events = result["events"].as_array().into_iter().flatten();
    let burst = events
        .find(|event| event["kind"] == "failures")
        .unwrap_or(&Value::Null);
    assert_eq!(burst["request"], "GET pay", "{result}");
    assert!(number(&burst["from"]) < number(&burst["to"]), "{burst}");
    let sentence = burst["text"].as_str().unwrap();
    for file in ["summary.md", "report.html"] {
        assert!(read(&local, file).contains(sentence), "{file}: {sentence}");
    }
}

#[test]
fn only_iterations_that_waited_in_vain_count_as_hung() {
    let local =
        Local::with_latency(|path| Duration::from_secs(if path == "/hangs" { 50 } else { 0 }));
    local
        .start(&[&script("verdict/is-cut-off.js")], "--runners 1")
        .ends_with(0);
    let result = result(&local);
    let [hangs, thinks] = [0, 1].map(|index| &result["scenarios"][index]);
    assert_eq!([&hangs["interrupted"], &hangs["stuck"]], [2, 2], "{hangs}");
    assert_eq!([&thinks["interrupted"], &thinks["stuck"]], [2, 0], "{thinks}");
}

#[test]
fn a_threshold_on_exceptions_fails_a_script_that_throws() {
    for (name, options, code, verdict) in [
        ("three-requests.js", "--runners 2", 0, "passed"),
        ("verdict/throws.js", "--runners 1", 99, "failed"),
        ("verdict/throws.js", "--runners 2 K6_LOG_OUTPUT=none", 99, "not-evaluated"),
        ("verdict/has-own-exceptions-metric.js", "--runners 2", 0, "passed"),
    ] {
        let local = Local::default();
        let mut command = local.command(&[&script(name)], options);
        Process::start(command.args(["--threshold", "script_exceptions: count==0"]))
            .ends_with(code);
        let result = result(&local);
        let mut thresholds = result["thresholds"].as_array().into_iter().flatten();
        let added = thresholds.find(|threshold| threshold["metric"] == "script_exceptions");
        assert_eq!(
            added.map(|threshold| &threshold["verdict"]),
            Some(&verdict.into()),
            "{name}: {result}"
        );
    }
}

#[test]
fn a_threshold_on_exceptions_that_cannot_work_is_refused_before_the_load() {
    for threshold in ["script_exceptions: rate==0", "script_exceptions{scenario:a}: count==0"] {
        let local = Local::default();
        let mut command = local.command(&[&script("three-requests.js")], "--runners 2");
        let output = Process::start(command.args(["--threshold", threshold])).ends_with(104);
        assert!(output.contains("cannot be evaluated: exceptions "), "{output}");
        assert!(local.target.is_idle(), "{output}");
    }
}
