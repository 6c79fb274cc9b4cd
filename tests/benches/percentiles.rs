//! How near the merged percentiles of six unlike runners are to those of all their samples.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, number, percentile, script};

const STATISTICS: [(&str, f64); 5] = [
    ("med", 50.0),
    ("p(90)", 90.0),
    ("p(95)", 95.0),
    ("p(99)", 99.0),
    ("p(99.9)", 99.9),
];

fn main() {
    let local = Local::with_latency(latency);
    let names = STATISTICS.map(|(name, _percent)| name).join(",");
    let mut command = local.command(&[&script("unlike-runners.js")], "--runners 6");
    command.args(["--", "--out", "csv=samples.csv", "--summary-trend-stats", &names]);
    let output = command.env("K6_NO_USAGE_REPORT", "true").output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");

    let read = |file| fs::read_to_string(local.directory.path().join(file)).unwrap();
    let summary: Value = serde_json::from_str(&read("out/summary.json")).unwrap();
    let samples = latencies(&read("samples.csv"));
    assert_eq!(summary["metrics"]["http_reqs"]["count"], samples.len());

    println!("\n{} requests of six runners", samples.len());
    println!("{:20} {:>12} {:>12} {:>10}", "latency, ms", "all samples", "tminus", "off by");
    for (name, percent) in STATISTICS {
        let exact = percentile(&samples, percent);
        let merged = number(&summary["metrics"]["http_req_duration"][name]);
        let error = 100.0 * (merged / exact - 1.0);
        println!("{name:20} {exact:>12.4} {merged:>12.4} {error:>9.3}%");
    }
}

/// `/wait/1500` takes 1,500 µs.
fn latency(path: &str) -> Duration {
    let microseconds = path.trim_start_matches("/wait/").parse();
    Duration::from_micros(microseconds.unwrap())
}

/// The samples of `http_req_duration` in k6's CSV output, whose rows begin with the metric, the time and the value.
fn latencies(csv: &str) -> Vec<f64> {
    let mut samples = Vec::new();
    for row in csv.lines() {
        if let ["http_req_duration", _time, value, ..] = row.split(',').collect::<Vec<_>>()[..] {
            samples.push(value.parse().unwrap());
        }
    }
    samples
}
