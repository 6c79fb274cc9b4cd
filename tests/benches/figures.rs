//! What k6 pays when tminus runs it: its CPU, its memory and its time, alone and with tminus, in turn. How many
//! requests a CPU makes, with what tminus itself needs. And how near the percentiles of tminus are to k6's own.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use tminus_tests::cost::{Cost, Measured, median};
use tminus_tests::{Target, k6, program, script};

struct Test {
    script: &'static str,
    requests: f64,
    rounds: usize,
}

const TESTS: [Test; 2] = [
    Test { script: "steady.js", requests: 40_000.0, rounds: 5 },
    Test { script: "large.js", requests: 6_000.0, rounds: 3 },
];

fn main() {
    let target = Target::start("127.0.0.1:0", |_| Duration::from_millis(1)).expect("it listens");
    for Test { script, requests, rounds } in TESTS {
        let mut alone = Vec::new();
        let mut with_tminus = Vec::new();
        for _ in 0..rounds {
            alone.push(measure(Measured::K6Alone, script, &target.url));
            with_tminus.push(measure(Measured::K6InTminus, script, &target.url));
        }
        println!(
            "\n{script:20} {:>17} {:>11} {:>10}",
            "CPU a request, µs", "memory, MB", "time, s"
        );
        for (name, costs) in [("k6 alone", alone), ("with tminus", with_tminus)] {
            let cpu = median(&costs, |cost| cost.cpu_microseconds) / requests;
            let memory = median(&costs, |cost| cost.megabytes);
            let seconds = median(&costs, |cost| cost.seconds);
            println!("{name:20} {cpu:>17.0} {memory:>11.0} {seconds:>10.1}");
        }
    }
    compare_throughput();
    compare_percentiles(&target.url);
}

/// Prints how many requests are made in a second of CPU time. With tminus, that of its agent and its scheduler counts
/// as well.
fn compare_throughput() {
    const ROUNDS: usize = 5;
    let mut alone = Vec::new();
    let mut with_tminus = Vec::new();
    for _ in 0..ROUNDS {
        alone.push(requests_per_cpu_second(Measured::K6Alone));
        with_tminus.push(requests_per_cpu_second(Measured::K6AndTminus));
    }
    println!("\n{:20} {:>24}", "busy.js", "requests a second of CPU");
    for (name, rates) in [("k6 alone", alone), ("with tminus", with_tminus)] {
        println!("{name:20} {:>24.0}", median(&rates, |rate| *rate));
    }
}

fn requests_per_cpu_second(measured: Measured) -> f64 {
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
    let cost = measure(measured, "busy.js", &target.url);
    target.requests("/orders").len() as f64 / (cost.cpu_microseconds / 1e6)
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

fn measure(measured: Measured, script_name: &str, target: &str) -> Cost {
    let directory = tempfile::tempdir().expect("there is room");
    measured.run(script_name, &[], target, directory.path())
}
