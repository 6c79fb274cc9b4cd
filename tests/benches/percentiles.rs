//! How near the percentiles of tminus are to k6's own.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Target, k6, program, script};

fn main() {
    let target = Target::start("127.0.0.1:0", |_| Duration::from_millis(1)).expect("it listens");
    compare_percentiles(&target.url);
}

/// Prints some percentiles of 40,000 requests as k6 has calculated them, and as tminus has.
fn compare_percentiles(target: &str) {
    const STATISTICS: [&str; 5] = ["med", "p(90)", "p(95)", "p(99)", "p(99.9)"];
    let directory = tempfile::tempdir().expect("there is room");
    let status = Command::new(program("tminus"))
        .args(["local", "--runners", "1", "--dir", "results", "--"])
        .arg(k6())
        .args(["run", "--quiet", "--summary-export", "k6.json", "--summary-trend-stats"])
        .arg(STATISTICS.join(","))
        .arg(script("steady.js"))
        .env("TARGET", target)
        .env("K6_NO_USAGE_REPORT", "true")
        .current_dir(&directory)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    assert!(status.expect("it is built").success());
    let latencies = |file: &str| {
        let json = fs::read(directory.path().join(file)).expect("it is written");
        let summary: Value = serde_json::from_slice(&json).expect("it is JSON");
        summary["metrics"]["http_req_duration"].clone()
    };
    let (of_k6, ours) = (latencies("k6.json"), latencies("results/summary.json"));
    println!("\n{:20} {:>12} {:>12} {:>10}", "latency, ms", "k6", "tminus", "off by");
    for statistic in STATISTICS {
        let exact = of_k6[statistic].as_f64().expect("k6 was asked for it");
        let measured = ours[statistic].as_f64().expect("it is there");
        let percent = 100.0 * (measured / exact - 1.0);
        println!("{statistic:20} {exact:>12.4} {measured:>12.4} {percent:>9.3}%");
    }
}
