//! `tminus compare` compares finished runs as `--baseline` does, and changes none of them.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use tminus_tests::{Local, Process, program, project};

fn compare(directory: &Path, arguments: &str, code: i32) -> String {
    let mut command = Command::new(program("tminus"));
    command
        .arg("compare")
        .args(arguments.split(' '))
        .current_dir(directory);
    Process::start(&mut command).ends_with(code)
}

fn read(directory: &Path, file: &str) -> String {
    fs::read_to_string(directory.join(file)).unwrap()
}

fn result(directory: &Path, results: &str) -> Value {
    let text = read(directory, &format!("{results}/summary.json"));
    serde_json::from_str::<Value>(&text).unwrap()["tminus"].take()
}

fn write(directory: &Path, file: &str, content: &str) {
    let path = directory.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

/// A failed stress test with this latency at its second step, in which so many of 1000 requests failed.
fn stress_test(p95: u32, failed: u32) -> String {
    let capacity = if p95 < 500 { 50 } else { 40 };
    let step = |from: u32, rate: u32, p95: u32| json!({"from": from, "to": from + 10, "rate": [rate, rate], "requests": 10 * rate, "goodPerSecond": rate.min(capacity), "p(95)": p95, "holds": p95 < 500});
    let failures =
        json!({"passes": failed, "fails": 1000 - failed, "value": f64::from(failed) / 1e3});
    let interval = json!({"requests": 30, "p(95)": p95});
    let result = json!({
        "metrics": {"http_req_duration": {"p(95)": 60 * capacity}, "http_req_failed": failures},
        "tminus": {
            "subject": "<script>\u{1b}[2J", "stage": "main", "exitCode": 99, "overTime": [interval, interval],
            "steps": [step(0, 30, 185), step(10, 45, p95), step(20, 60, 3000)],
        },
    });
    result.to_string()
}

#[test]
fn a_gain_is_shown_in_each_format_and_its_loss_fails_the_gate() {
    let folder = TempDir::new().unwrap();
    let directory = folder.path();
    write(directory, "old/main/summary.json", &stress_test(2180, 118));
    write(directory, "new/summary.json", &stress_test(215, 4));
    let log = compare(directory, "old new --results both", 0);
    let page = read(directory, "both/report.html");
    let conclusion = "better: throughput at the highest load rose from 40/s to 50/s";
    assert!(log.trim_end().ends_with(conclusion), "{log}");
    for text in [&log, &page, &read(directory, "both/summary.md")] {
        for expected in ["before: old", "11.80%", "2.18s → 215ms", conclusion] {
            assert!(text.contains(expected) && !text.contains('\u{1b}'), "{expected}: {text}");
        }
    }
    assert_eq!(page.matches("<path").count(), 4, "two runs in two charts: {page}");
    assert!(!page.contains("<script"), "{page}");

    // The p(95) of the whole test rose by a quarter.
    compare(directory, "old new --baseline-fail 10%", 0);
    compare(directory, "new old old --results both --baseline-fail 10%", 99);
    assert!(read(directory, "both/junit.xml").contains("<failure"));
    assert_eq!(result(directory, "both")["change"], "worse");

    for refused in ["old missing --results both", "old new --baseline-fail ten --results both"] {
        compare(directory, "old new --results both", 0);
        compare(directory, refused, 64);
        let mut files = fs::read_dir(directory.join("both")).unwrap();
        assert!(files.next().is_none(), "{refused}");
    }
}

#[test]
fn two_searches_are_compared_by_the_load_that_held() {
    let folder = TempDir::new().unwrap();
    let directory = folder.path();
    for (name, holds) in
        [("small", Some(30)), ("similar", Some(32)), ("large", Some(45)), ("dead", None)]
    {
        let metrics =
            holds.map_or(json!({}), |rate| json!({"http_reqs": {"count": 900, "rate": rate}}));
        let limit = json!({"unit": "requests/s", "holds": holds});
        let exit_code = if holds.is_some() { 0 } else { 99 };
        let fields = json!({"stage": "find-limit", "limit": limit, "exitCode": exit_code});
        write(directory, name, &json!({"metrics": metrics, "tminus": fields}).to_string());
    }
    for (arguments, code, expected) in [
        (
            "small large",
            0,
            "better: the highest load that held rose from 30 to 45 requests/s",
        ),
        ("small similar", 0, "no clear change"),
        ("large small --baseline-fail 10%", 99, "worse than before: -33%"),
        // As with --baseline.
        ("small dead --baseline-fail 10%", 99, "worse than before: -100%"),
        ("small dead --baseline-fail 10%", 99, "none"),
        ("dead small --baseline-fail 10%", 64, "no load held"),
        ("small dead", 0, "worse: the highest load that held fell from 30 to 0"),
        ("dead small", 0, "better: the highest load that held rose from 0 to 30"),
    ] {
        let output = compare(directory, arguments, code);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
}

#[test]
fn a_directory_with_both_modes_stands_for_its_measured_run() {
    let folder = TempDir::new().unwrap();
    let directory = folder.path();
    let counted = json!({"metrics": {}, "tminus": {"stage": "main", "startOnly": true, "totals": {"requests": 9}}});
    for (night, p95, failed) in [("before", 215, 4), ("now", 215, 4), ("slow", 900, 400)] {
        write(directory, &format!("{night}/load/summary.json"), &stress_test(p95, failed));
        write(directory, &format!("{night}/burst/summary.json"), &counted.to_string());
    }
    assert!(compare(directory, "before now --baseline-fail 10%", 0).contains("now: now/load"));
    assert!(compare(directory, "before slow --baseline-fail 10%", 99).contains("now: slow/load"));
}

#[test]
fn a_key_of_a_newer_form_is_named_once_and_its_runs_are_still_compared() {
    let folder = TempDir::new().unwrap();
    let directory = folder.path();
    for (file, p95, failed) in [("before.json", 215, 4), ("slow.json", 900, 400)] {
        let mut run: Value = serde_json::from_str(&stress_test(p95, failed)).unwrap();
        run["tminus"]["version"] = "99.0.0".into();
        run["tminus"]["runners"] = json!({"byName": {}});
        write(directory, file, &run.to_string());
    }
    let output = compare(directory, "before.json slow.json --baseline-fail 10%", 99);
    assert_eq!(output.matches("tminus.runners").count(), 1, "{output}");
}

#[test]
fn a_mistake_is_named_and_changes_no_run() {
    let folder = TempDir::new().unwrap();
    let directory = folder.path();
    let runs = ["a/summary.json", "b/main/summary.json", "c/summary.json", "d/main/summary.json"];
    for file in runs {
        write(directory, file, &stress_test(215, 4));
    }
    write(directory, "other/page.html", "<html>");
    write(directory, "other/package.json", "{}");
    write(directory, "other/idle.json", r#"{"metrics": {}}"#);
    for (arguments, expected) in [
        ("a", "<AFTER>"),
        ("a missing", "missing: No such file"),
        ("a other", "other: it has no summary.json"),
        ("other/page.html a", "page.html is left out, because it is not JSON"),
        ("other a", "package.json is left out, because it is not the result of a run"),
        ("a other/package.json", "package.json: it is not the result of a run"),
        ("a .", "it has 4 results"),
        ("a b --results d", "has the result of a run"),
        ("a other/idle.json", "it has no metrics"),
        ("other/idle.json a", "it has no metrics"),
        ("a b --results b", "has the result of a run"),
        ("a b --results c", "has the result of a run"),
        ("a/summary.json b --results new/../a", "has the result of a run"),
    ] {
        let output = compare(directory, arguments, 64);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
    for file in runs {
        assert_eq!(read(directory, file), stress_test(215, 4));
    }
}

/// Those that have a recorded result.
fn releases() -> Vec<String> {
    let released = project().join("tests/released");
    let mut releases = Vec::new();
    for entry in fs::read_dir(&released).unwrap() {
        let name = entry.unwrap().file_name();
        if released.join(&name).join("summary.json").exists() {
            releases.push(name.into_string().unwrap());
        }
    }
    assert!(releases.iter().any(|release| release == "0.9.0"), "{releases:?}");
    releases.sort();
    releases
}

fn assert_can_be_compared(before: &str, after: &str) {
    let results = TempDir::new().unwrap();
    let arguments = format!("{before} {after} --results {}", results.path().display());
    let output = compare(&project().join("tests/released"), &arguments, 0);
    // The terminal leaves out a value that has hardly moved.
    let values = result(results.path(), ".")["baseline"].take();
    let is_p95 =
        |value: &Value| value["metric"] == "http_req_duration" && value["method"] == "p(95)";
    assert!(values.as_array().unwrap().iter().any(is_p95), "{before} {after}: {output}");
}

#[test]
fn each_release_can_be_on_either_side() {
    for [older, newer] in releases().array_windows() {
        assert_can_be_compared(older, newer);
        assert_can_be_compared(newer, older);
    }
}

#[test]
#[ignore = "slow: make test-slow"]
fn any_two_releases_can_be_compared() {
    let releases = releases();
    for before in &releases {
        for after in releases.iter().filter(|after| *after != before) {
            assert_can_be_compared(before, after);
        }
    }
}

#[test]
fn it_finds_what_baseline_found_beside_a_file_that_is_left_out() {
    let local = Local::default();
    let directory = local.directory.path();
    let script = "import { Trend } from 'k6/metrics';
        const queue = new Trend('queue_time', true);
        export default function () { queue.add(400); }";
    write(directory, "queue.js", script);
    let of_handle_summary =
        r#"{"metrics": {"queue_time": {"type": "trend", "values": {"p(99)": 20}}}}"#;
    write(directory, "old/good.json", of_handle_summary);
    write(directory, "old/cut-off.json", r#"{"metr"#);
    let options = "queue.js --baseline old --baseline-fail 10%";
    let output = local.start(&[], options).ends_with(99);
    for expected in
        ["cut-off.json is left out", "worse: p(99) of queue_time rose from 20ms to 400ms"]
    {
        assert!(output.contains(expected), "{output}");
    }

    compare(directory, "old out --baseline-fail 10% --results change", 99);
    for key in ["baseline", "change"] {
        assert_eq!(result(directory, "change")[key], result(directory, "out")[key]);
    }
}

#[test]
fn the_largest_regression_and_each_reason_to_leave_runs_out_are_said_once() {
    let folder = TempDir::new().unwrap();
    let directory = folder.path();
    write(directory, "old/good.json", &stress_test(215, 4));
    for name in ["a", "b", "c"] {
        write(directory, &format!("old/{name}.json"), "[]");
    }
    write(directory, "new.json", &stress_test(2180, 118).replace("3000", "9000"));
    let log = compare(directory, "old new.json --baseline-fail 10%", 99);
    let fact = "99: p(95) at the highest load is worse than before: +200% (and 1 more value)";
    assert!(log.contains(fact) && log.contains("(the same for 2 more)"), "{log}");
    assert_eq!(log.matches("left out").count(), 1, "{log}");
}
