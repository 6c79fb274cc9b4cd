//! The merged result, against all samples that the k6 of each runner has written.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, k6, number, percentile, program, script};

/// Slower for one runner than for the other, and orders take longer.
fn latency(path: &str) -> Duration {
    let usual = path
        .bytes()
        .last()
        .map_or_default(|runner| u64::from(runner - b'0'))
        * 4;
    let order = if path.starts_with("/order") { 15 } else { 0 };
    Duration::from_millis(usual + order)
}

/// The values of a metric, sorted, from the files that `--out json` has written.
fn samples(directory: &Path, metric: &str, tag: &str) -> Vec<f64> {
    let mut samples = Vec::new();
    for runner in 1..=3 {
        let file = directory.join(format!("parts/samples.runner-{runner}.json"));
        let lines = fs::read_to_string(file).unwrap();
        let points = lines.lines().filter_map(|line| {
            let line: Value = serde_json::from_str(line).unwrap();
            let is_meant = line["metric"] == metric && line["type"] == "Point";
            let kind = &line["data"]["tags"]["kind"];
            (is_meant && (tag.is_empty() || kind == tag)).then(|| line["data"]["value"].as_f64())?
        });
        samples.extend(points);
    }
    samples.sort_by(f64::total_cmp);
    samples
}

/// Three runners. `enough`: the requests that a threshold wants.
fn run(directory: &Path, enough: &str, code: i32) -> Value {
    let target = Target::start("127.0.0.1:0", latency).unwrap();
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--runners", "3", "--output", "json", "--dir"])
        .arg(directory);
    command
        .arg("--")
        .arg(k6())
        .arg("run")
        .arg(script("shop.js"));
    command.args(["--out", "json=samples.json", "--summary-export", "own.json"]);
    command
        .env("TARGET", &target.url)
        .env("ENOUGH", enough)
        .current_dir(directory);
    summary(&Process::start(&mut command).ends_with(code))
}

#[test]
fn the_merged_result_matches_all_samples() {
    let directory = tempfile::tempdir().unwrap();
    // No runner alone makes so many.
    let summary = run(directory.path(), "700", 0);
    let metrics = &summary["metrics"];
    for (metric, tag) in [("http_req_duration", ""), ("http_req_duration{kind:order}", "order")] {
        let all = samples(directory.path(), "http_req_duration", tag);
        assert_eq!(metrics[metric]["count"], all.len(), "{metric}");
        assert_eq!(metrics[metric]["min"], all[0]);
        assert_eq!(metrics[metric]["max"], all[all.len() - 1]);
        let thresholds = summary["tminus"]["thresholds"].as_array().unwrap();
        let thresholds = thresholds.iter().filter(|it| it["metric"] == metric);
        let mut judged = 0;
        for threshold in thresholds {
            let method = threshold["method"].as_str().unwrap();
            let p = method.trim_matches(|char: char| !char.is_ascii_digit());
            let truth = percentile(&all, p.parse().unwrap());
            let bounds: Vec<_> = (0..3).map(|n| number(&threshold["measured"][n])).collect();
            assert!(bounds[0] - 1e-5 <= truth && truth <= bounds[2] + 1e-5, "{truth}: {threshold}");
            judged += 1;
        }
        assert_eq!(judged, 4, "{summary}");
    }
    let counts = [("http_reqs", ""), ("orders", ""), ("http_reqs{kind:nobody}", "nobody")];
    for (metric, tag) in counts {
        let all = samples(directory.path(), metric.split('{').next().unwrap_or_default(), tag);
        assert_eq!(metrics[metric]["count"], all.iter().sum::<f64>(), "{metric}");
    }
    let curve = summary["tminus"]["requests"]["counts"].as_array().unwrap();
    let sum: u64 = curve.iter().filter_map(Value::as_u64).sum();
    assert_eq!(metrics["http_reqs"]["count"], sum);
    // Each runner has also written what its user has asked for.
    let own = fs::read(directory.path().join("parts/own.runner-2.json")).unwrap();
    let own: Value = serde_json::from_slice(&own).unwrap();
    let fields = own["metrics"]["http_req_duration"]
        .as_object()
        .map(serde_json::Map::len);
    assert_eq!(fields, Some(7), "six columns and the thresholds");
}

#[test]
fn a_threshold_that_fails_over_all_fails_the_run() {
    let directory = tempfile::tempdir().unwrap();
    run(directory.path(), "1000000", 99);
    for file in ["report.html", "junit.xml", "summary.json"] {
        assert!(directory.path().join(file).is_file(), "{file}");
    }
}
