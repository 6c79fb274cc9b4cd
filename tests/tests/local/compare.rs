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
    fs::read_to_string(directory.join(file)).expect("it is there")
}

fn write(directory: &Path, file: &str, content: &str) {
    let path = directory.join(file);
    fs::create_dir_all(path.parent().expect("it is in the directory")).expect("there is room");
    fs::write(path, content).expect("there is room");
}

/// A failed stress test with this latency at its second step, in which so many of 1000 requests failed.
fn stress_test(p95: u32, failed: u32) -> String {
    let step = |from: u32, rate: u32, p95: u32| json!({"from": from, "to": from + 10, "rate": [rate, rate], "p(95)": p95, "holds": p95 < 500});
    let failures =
        json!({"passes": failed, "fails": 1000 - failed, "value": f64::from(failed) / 1e3});
    let interval = json!({"requests": 30, "p(95)": p95});
    let result = json!({
        "metrics": {"http_req_duration": {"p(95)": 3000}, "http_req_failed": failures},
        "tminus": {
            "subject": "<script>\u{1b}[2J", "stage": "main", "exitCode": 99, "overTime": [interval, interval],
            "steps": [step(0, 30, 185), step(10, 45, p95), step(20, 60, 3000)],
        },
    });
    result.to_string()
}

#[test]
fn a_gain_is_shown_in_each_format_and_its_loss_fails_the_gate() {
    let folder = TempDir::new().expect("there is room");
    let directory = folder.path();
    write(directory, "old/main/summary.json", &stress_test(2180, 118));
    write(directory, "new/summary.json", &stress_test(215, 4));
    let log = compare(directory, "old new --results both", 0);
    let page = read(directory, "both/report.html");
    for text in [&log, &page, &read(directory, "both/summary.md")] {
        for expected in ["before: old", "11.80%", "2.18s → 215ms", "rose from 30 iter./s to 45"] {
            assert!(text.contains(expected) && !text.contains('\u{1b}'), "{expected}: {text}");
        }
    }
    assert_eq!(page.matches("<path").count(), 4, "two runs in two charts: {page}");
    assert!(!page.contains("<script"), "{page}");

    compare(directory, "new old old --results both --baseline-fail 10%", 99);
    assert!(read(directory, "both/junit.xml").contains("<failure"));
}

#[test]
fn a_mistake_is_named_and_changes_no_run() {
    let folder = TempDir::new().expect("there is room");
    let directory = folder.path();
    let runs = ["a/summary.json", "b/main/summary.json", "c/summary.json"];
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
        ("other/page.html a", "page.html: it is not JSON"),
        ("a other/package.json b", "package.json: it is not the result of a run"),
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

#[test]
fn each_release_can_be_on_either_side() {
    let released = project().join("tests/released");
    for minor in 2..=8 {
        for arguments in [format!("0.{minor}.0 0.8.0"), format!("0.8.0 0.{minor}.0")] {
            let output = compare(&released, &arguments, 0);
            assert!(output.contains("http_req_duration p(95)"), "{arguments}: {output}");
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
    write(directory, "good.json", r#"{"metrics": {"queue_time": {"p(99)": 20}}}"#);
    write(directory, "cut-off.json", r#"{"metr"#);
    let options = "queue.js --baseline good.json cut-off.json --baseline-fail 10%";
    let output = local.start(&[], options).ends_with(99);
    assert!(output.contains("cut-off.json is left out"), "{output}");

    let compared = compare(directory, "good.json out --baseline-fail 10% --output json", 99);
    let differences = |text: &str| {
        serde_json::from_str::<Value>(text).expect("it is JSON")["tminus"]["baseline"].take()
    };
    assert_eq!(differences(&compared), differences(&read(directory, "out/summary.json")));
}
