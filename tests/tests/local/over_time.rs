//! What the result and the page tell of the time between start and end, against all samples, and of earlier runs.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, k6, program, script, until};

/// Another one for each runner.
fn latency(path: &str) -> Duration {
    let runner = path
        .bytes()
        .last()
        .map_or_default(|runner| u64::from(runner - b'0'));
    Duration::from_millis(10 * runner + if path.contains("slow") { 100 } else { 0 })
}

/// A busy machine would have to add 1.5 s to make it 50% worse.
fn usual(path: &str) -> Duration {
    Duration::from_secs(if path.starts_with("/load/") { 3 } else { 0 })
}

fn slow(path: &str) -> Duration {
    3 * usual(path)
}

fn scheduler(
    directory: &TempDir,
    target: &str,
    runners: &str,
    script_name: &str,
    options: &[&str],
) -> Command {
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--dir", "out", "--lead", "1s", "--runners", runners])
        .args(options);
    command
        .arg("--")
        .arg(k6())
        .arg("run")
        .arg(script(script_name))
        .args(["--out", "json=samples.json"]);
    command
        .env("TARGET", target)
        .env("DURATION", "2s")
        .current_dir(directory);
    command
}

/// When each request ended, in seconds after the start, and how long it took.
fn samples(directory: &Path, start_at: DateTime<Utc>) -> Vec<(f64, f64)> {
    let text = fs::read_to_string(directory.join("samples.json")).unwrap();
    let points = text.lines().filter_map(|line| {
        let line: Value = serde_json::from_str(line).unwrap();
        let is_meant = line["metric"] == "http_req_duration" && line["type"] == "Point";
        let time: DateTime<Utc> = line["data"]["time"].as_str()?.parse().ok()?;
        is_meant
            .then(|| Some(((time - start_at).as_seconds_f64(), line["data"]["value"].as_f64()?)))?
    });
    points.collect()
}

/// How long the requests took that ended in the second after `from`.
fn sorted_times(samples: &[(f64, f64)], from: f64) -> Vec<f64> {
    let within = samples
        .iter()
        .filter(|(at, _took)| (from..from + 1.0).contains(at));
    let mut times: Vec<_> = within.map(|(_at, took)| *took).collect();
    times.sort_by(f64::total_cmp);
    times
}

/// A histogram takes the next higher sample, and in a second with few requests, that is over 1% away.
fn samples_around(sorted: &[f64], percent: f64) -> [f64; 2] {
    [-0.01, 0.01].map(|more| sorted[((percent + more) * sorted.len() as f64).ceil() as usize - 1])
}

#[test]
fn each_moment_has_the_percentiles_of_all_runners() {
    let (directory, target) = (tempfile::tempdir().unwrap(), Target::start("127.0.0.1:0", latency));
    let target = target.unwrap().url;
    let mut output = Process::start(&mut scheduler(
        &directory,
        &target,
        "3",
        "slows-down.js",
        &["--output", "json"],
    ));
    let summary = &summary(&output.ends_with(0))["tminus"];
    let start_at = summary["startAt"].as_str().unwrap().parse().unwrap();
    let samples = samples(directory.path(), start_at);
    let moments = summary["overTime"].as_array().unwrap();
    let counted: u64 = moments
        .iter()
        .filter_map(|it| it["requests"].as_u64())
        .sum();
    assert_eq!(counted, samples.len() as u64);
    let mut compared_seconds = 0;
    for (second, moment) in moments.iter().enumerate().take(7) {
        // k6 sends its figures at any part of a second, so each moment may be a little early or late.
        let windows = [-0.3, 0.0, 0.3].map(|shift| sorted_times(&samples, second as f64 + shift));
        if moment["requests"].as_u64().unwrap_or(0) == 0 {
            // On a busy machine, k6 can stand still for a second. Its own samples must show that.
            assert!(windows.iter().any(Vec::is_empty), "second {second} has lost its requests");
            continue;
        }
        compared_seconds += 1;
        for (method, percent) in [("med", 0.5), ("p(95)", 0.95), ("p(99)", 0.99)] {
            let truths: Vec<_> = windows
                .iter()
                .filter(|times| !times.is_empty())
                .flat_map(|times| samples_around(times, percent))
                .collect();
            let measured = moment[method].as_f64().unwrap();
            let (least, most) = (
                truths.iter().copied().fold(f64::MAX, f64::min),
                truths.iter().copied().fold(0.0, f64::max),
            );
            // A bucket is 9% wide.
            let is_right = (0.9 * least..=1.1 * most).contains(&measured);
            assert!(is_right, "second {second}, {method}: {measured}, and really {truths:?}");
        }
    }
    assert!(compared_seconds > 1, "{moments:?}");
}

#[test]
fn the_page_is_there_while_the_test_runs() {
    let (directory, target) = (tempfile::tempdir().unwrap(), Target::start("127.0.0.1:0", latency));
    let target = target.unwrap();
    let read = |name: &str| {
        fs::read_to_string(directory.path().join("out").join(name)).unwrap_or_default()
    };
    // The page is written every 5 s, and the first figures come after as long.
    let mut run = Process::start(
        scheduler(&directory, &target.url, "2", "slows-down.js", &[]).env("UNTIL_ENOUGH", "yes"),
    );
    until("the figures of a running test", || {
        let page = read("report.html");
        (page.contains("is running")
            && page.contains("http-equiv=\"refresh\"")
            && page.contains("<path"))
        .then_some(())
    });
    assert_eq!(read("summary.json"), "");
    target.end_load();
    run.ends_with(0);
    let page = read("report.html");
    for text in ["slows-down.js", "passed", "POST orders", "GET products", "runner-2"] {
        assert!(page.contains(text), "{text}: {page}");
    }
    assert!(!page.contains("http-equiv=\"refresh\"") && !page.contains("style=\""), "{page}");
    // Nothing of this stays beside a run that fails.
    let mut failing =
        scheduler(&directory, &target.url, "2", "fails-in-init.js", &["--results", "out"]);
    Process::start(&mut failing).ends_with(107);
    assert!(!read("report.html").contains("POST orders"));
}

#[test]
fn outputs_of_the_user_keep_their_figures_and_the_page_has_them_too() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::start("127.0.0.1:0", latency).unwrap();
    let mut command = scheduler(&directory, &target.url, "2", "load.js", &["--output=json"]);
    command
        .args(["--out=experimental-prometheus-rw", "--out=csv=rows.csv"])
        .env("K6_PROMETHEUS_RW_SERVER_URL", format!("{}/write", target.url));
    let summary = summary(&Process::start(&mut command).ends_with(0));
    let mut requests = 0;
    let over_time = summary["tminus"]["overTime"].as_array();
    for interval in over_time.unwrap() {
        requests += interval["requests"].as_u64().unwrap();
        assert!(interval["requests"] == 0 || interval["p(95)"].is_number(), "{interval}");
    }
    // The requests of setup() are not in the load.
    assert!(requests > 40, "{summary:#}");
    assert!(!target.requests("/write").is_empty());
    assert!(
        directory
            .path()
            .join("out/parts/rows.runner-2.csv")
            .exists()
    );
}

#[test]
fn a_target_that_is_down_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let mut output = Process::start(&mut scheduler(
        &directory,
        "http://127.0.0.1:9",
        "1",
        "load.js",
        &["--setup", "k6"],
    ));
    assert!(output.ends_with(0).contains("connection refused"));
}

/// The names of all tests in a file. Those of requests are left out, as each target has another URL.
fn names(junit: &str) -> Vec<&str> {
    let cases = junit.split("<testcase ").skip(1);
    cases
        .filter_map(|case| case.split_once(" time="))
        .map(|(name, _)| name)
        .filter(|name| !name.contains("http://"))
        .collect()
}

#[test]
fn a_run_is_compared_with_earlier_ones() {
    let directory = tempfile::tempdir().unwrap();
    let [usual, slow] =
        [usual, slow].map(|latency| Target::start("127.0.0.1:0", latency).unwrap().url);
    let run = |target: &str, options: &[&str], code| {
        let output = Process::start(&mut scheduler(&directory, target, "1", "load.js", options))
            .ends_with(code);
        let results = directory.path().join("out");
        let junit = fs::read_to_string(results.join("junit.xml")).unwrap();
        fs::copy(results.join("summary.json"), directory.path().join("before.json")).unwrap();
        (output, junit)
    };
    run(&usual, &[], 0);
    let compare = ["--baseline", "before.json", "--baseline-fail", "50%"];
    let (_, same) = run(&usual, &compare, 0);
    let (output, worse) = run(&slow, &compare, 99);
    let (_, better) = run(&usual, &compare, 0);
    assert!(
        output.contains("COMPARED WITH EARLIER RUNS") && output.contains("http_req_duration p(95)"),
        "{output}"
    );
    assert!(worse.contains("<failure"), "{worse}");
    for passed in [same, better] {
        assert_eq!(names(&passed), names(&worse));
        assert!(!passed.contains("<failure"), "{passed}");
    }
    let mut wrong = Process::start(&mut scheduler(
        &directory,
        &usual,
        "1",
        "load.js",
        &["--baseline", "samples.json", "--baseline-fail", "10%"],
    ));
    assert!(wrong.ends_with(64).contains("--baseline"));
}
