//! `--history` keeps the results of runs, compares with them, and shows how a test has changed.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::{k6, program, project, script};

/// Runs a script with `--history`, and returns its `summary.json`. `iterations`: as many are made.
fn run(directory: &Path, iterations: &str) -> Value {
    let output = Command::new(program("tminus"))
        .args(["local", "--runners", "1", "--dir", "out", "--history", "history"])
        .args(["--baseline-fail", "50%", "--output", "json", "--"])
        .arg(k6())
        .args(["run", "--iterations", iterations])
        .arg(script("script_output").join("is-silent.js"))
        .current_dir(directory)
        .env("K6_NO_USAGE_REPORT", "true")
        .stdin(Stdio::null())
        .output()
        .expect("the program is there");
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&output.stderr)))
}

#[test]
fn earlier_runs_are_kept_and_compared() {
    let directory = TempDir::new().expect("there is room");
    let history = directory.path().join("history");
    fs::create_dir(&history).expect("there is room");
    // Results of earlier versions may be put there, by any name. This one is of another test.
    let released = project().join("tests/released/0.3.0/summary.json");
    fs::copy(released, history.join("of 0.3.0.json")).expect("there is room");
    fs::write(history.join("something else.json"), "[1]").expect("there is room");

    let first = run(directory.path(), "20");
    assert_eq!(first["tminus"]["baseline"], Value::Array(Vec::new()));
    let verdict = first["tminus"]["verdict"].as_str().expect("it is a text");
    assert!(
        verdict.starts_with("passed, but") && verdict.contains("compared nothing"),
        "{verdict}"
    );
    assert!(verdict.contains("the earlier runs are of other tests"), "{verdict}");
    assert!(
        first["tminus"]["notes"]
            .to_string()
            .contains("something else.json"),
        "{first}"
    );
    let second = run(directory.path(), "20");
    let compared = second["tminus"]["baseline"]
        .as_array()
        .expect("it is a list");
    assert!(!compared.is_empty(), "{second}");

    let mut runs = 0;
    for file in fs::read_dir(&history).expect("it is there") {
        let name = file
            .expect("it is there")
            .file_name()
            .into_string()
            .expect("it is UTF-8");
        runs += usize::from(name.ends_with("-main.json"));
    }
    assert_eq!(runs, 2);
    let page = fs::read_to_string(history.join("history.html")).expect("it is there");
    assert!(page.contains("is-silent.js") && page.contains("2 runs since"), "{page}");
    assert!(history.join("report.css").exists());
}
