//! A command runs one script as several tests, and each is compared with its own earlier runs.

use std::fs;

use serde_json::Value;
use tminus_tests::{Local, Mode, Process, k6, test_in_both_modes, write_program};

test_in_both_modes!(
    the_flag_scenario_tells_tests_apart,
    a_test_keeps_its_history_if_the_one_before_it_never_starts,
    a_test_that_may_be_a_retry_or_the_next_one_is_not_compared,
    a_test_that_each_build_retries_has_a_history,
    a_retry_continues_the_history_of_its_first_attempt,
    a_retry_in_a_loop_does_not_take_the_history_of_the_next_test,
);

/// It records its own times, so that they name the test.
const SCRIPT: &str = "import { Trend } from 'k6/metrics';
    const answer = new Trend('answer_time', true);
    export function setup() { if (__ENV.DOWN === __ENV.TEST) throw new Error('down'); }
    export default () => answer.add({ browse: 5, search: 100, pay: 900 }[__ENV.TEST]);";

fn shop() -> Local {
    let local = Local::default();
    fs::write(local.directory.path().join("shop.js"), SCRIPT).unwrap();
    local
}

/// Runs a command with a history. Returns the time that each of its tests was compared with.
fn build(local: &Local, options: &str, line: &str, code: i32) -> Vec<Option<f64>> {
    let directory = local.directory.path();
    fs::write(directory.join("load.sh"), line).unwrap();
    let options = format!("--runners 2 --history history --results results {options}");
    let mut command = local.command(&[], &options);
    Process::start(command.args(["--", "sh", "load.sh"])).ends_with(code);
    let results = directory.join("results");
    let mut files: Vec<_> = (1..)
        .map(|test| results.join(format!("test-{test}/summary.json")))
        .take_while(|file| file.exists())
        .collect();
    if files.is_empty() {
        files.push(results.join("summary.json"));
    }
    let texts = files.iter().map(|file| fs::read_to_string(file).unwrap());
    texts.map(|text| time_before(&text)).collect()
}

fn time_before(summary: &str) -> Option<f64> {
    let result: Value = serde_json::from_str(summary).unwrap();
    let mut rows = result["tminus"]["baseline"].as_array()?.iter();
    rows.find(|row| row["metric"] == "answer_time")?["before"][1].as_f64()
}

fn the_flag_scenario_tells_tests_apart(mode: Mode) {
    let local = shop();
    // The k6 of these tests may be older than that flag.
    let newer_k6 = format!(
        r#"#!/bin/sh
        for word; do
            shift
            case $word in --scenario=*) ;; *) set -- "$@" "$word" ;; esac
        done
        exec '{}' "$@""#,
        k6().display()
    );
    let path = local.directory.path().join("bin/k6");
    fs::remove_file(&path).unwrap();
    write_program(&path, newer_k6);
    let build = |tests: &str, flag: &str| {
        let line = format!("for test in {tests}; do TEST=$test k6 run {flag} shop.js; done");
        build(&local, &mode.with(""), &line, 0)
    };
    // As in a result of a release that did not know the flag.
    assert_eq!(build("browse pay", ""), [None, None]);
    assert_eq!(build("browse pay", "--scenario=$test"), [Some(5.0), Some(900.0)]);
    assert_eq!(build("search pay browse", "--scenario=$test"), [None, Some(900.0), Some(5.0)]);
}

fn a_test_keeps_its_history_if_the_one_before_it_never_starts(mode: Mode) {
    let local = shop();
    let line = "for test in browse pay; do k6 run -e TEST=$test shop.js; done";
    let build = |variable| build(&local, &mode.with(variable), line, 0);
    assert_eq!(build(""), [None, None]);
    assert_eq!(build("DOWN=browse").last(), Some(&Some(900.0)));
    assert_eq!(build(""), [Some(5.0), Some(900.0)]);
}

fn a_test_that_may_be_a_retry_or_the_next_one_is_not_compared(mode: Mode) {
    let local = shop();
    let directory = local.directory.path();
    let read = |file: &str| fs::read_to_string(directory.join(file)).unwrap();
    let line = "for test in pay browse; do
            TEST=$test DOWN=$FIRST k6 run shop.js || TEST=$test k6 run shop.js
        done";
    let build = |options| build(&local, &mode.with(options), line, 0);
    assert_eq!(build(""), [None, None]);
    fs::rename(directory.join("results"), directory.join("first")).unwrap();
    for options in ["FIRST=pay", "FIRST=pay --baseline first --baseline-fail 10%"] {
        assert_eq!(build(options), [None, None, None]);
        let result: Value = serde_json::from_str(&read("results/summary.json")).unwrap();
        let verdict = result["tminus"]["verdict"].as_str().unwrap();
        assert!(verdict.contains("not certain which test"), "{verdict}");
    }
    assert!(!read("history/history.csv").contains("no. 3"));
    assert_eq!(build(""), [Some(900.0), Some(5.0)]);
}

fn a_test_that_each_build_retries_has_a_history(mode: Mode) {
    let local = shop();
    let line = "DOWN=$TEST k6 run shop.js || k6 run shop.js";
    let build = |variable| build(&local, &mode.with(variable), line, 0);
    assert_eq!(build("TEST=browse"), [None, None]);
    assert_eq!(build("TEST=pay"), [None, Some(5.0)]);
}

fn a_retry_in_a_loop_does_not_take_the_history_of_the_next_test(mode: Mode) {
    let local = shop();
    let script = SCRIPT.replace("__ENV.DOWN === __ENV.TEST", "state === 'down'");
    fs::write(
        local.directory.path().join("shop.js"),
        format!("const state = open('state'); {script}"),
    )
    .unwrap();
    let line = "printf $STATE >state
        for TEST in browse pay; do
            export TEST
            k6 run shop.js || { printf up >state && k6 run shop.js; }
        done";
    let build = |variable| build(&local, &mode.with(variable), line, 0);
    assert_eq!(build("STATE=up"), [None, None]);
    assert_eq!(build("STATE=down")[1..], [Some(5.0), Some(900.0)]);
}

fn a_retry_continues_the_history_of_its_first_attempt(mode: Mode) {
    let local = shop();
    let line = "DOWN=$FIRST k6 run shop.js || k6 run shop.js";
    let build = |variables| build(&local, &mode.with(variables), line, 0);
    assert_eq!(build("TEST=browse"), [None]);
    assert_eq!(build("TEST=pay FIRST=pay").last(), Some(&Some(5.0)));
    // The median of both.
    assert_eq!(build("TEST=search FIRST=search").last(), Some(&Some(452.5)));
    assert_eq!(build("TEST=pay"), [Some(100.0)]);
}
