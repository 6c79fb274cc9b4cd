//! What k6 pays when tminus runs it: its CPU, its memory and its time, alone and with tminus, in turn. How many
//! requests a CPU makes, with what tminus itself needs. And how near the percentiles of tminus are to k6's own.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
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

/// What one k6 has cost.
#[derive(Clone, Copy)]
struct Cost {
    cpu_microseconds: f64,
    memory_kilobytes: f64,
    milliseconds: f64,
}

fn main() {
    let target = Target::start("127.0.0.1:0", |_| Duration::from_millis(1)).expect("it listens");
    for Test { script, requests, rounds } in TESTS {
        let mut alone = Vec::new();
        let mut with_tminus = Vec::new();
        for _ in 0..rounds {
            alone.push(measure(false, script, &target.url));
            with_tminus.push(measure(true, script, &target.url));
        }
        println!(
            "\n{script:20} {:>17} {:>11} {:>10}",
            "CPU a request, µs", "memory, MB", "time, s"
        );
        for (name, costs) in [("k6 alone", alone), ("with tminus", with_tminus)] {
            let cpu = median(&costs, |cost| cost.cpu_microseconds) / requests;
            let memory = median(&costs, |cost| cost.memory_kilobytes / 1e3);
            let seconds = median(&costs, |cost| cost.milliseconds / 1e3);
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
        alone.push(requests_per_cpu_second(&[]));
        with_tminus.push(requests_per_cpu_second(&["local", "--runners", "1", "--"]));
    }
    println!("\n{:20} {:>24}", "busy.js", "requests a second of CPU");
    for (name, mut rates) in [("k6 alone", alone), ("with tminus", with_tminus)] {
        rates.sort_by(f64::total_cmp);
        println!("{name:20} {:>24.0}", rates[rates.len() / 2]);
    }
}

/// `of_tminus`: the words that stand between `tminus` and the command of k6. Empty for k6 alone.
fn requests_per_cpu_second(of_tminus: &[&str]) -> f64 {
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
    let directory = tempfile::tempdir().expect("there is room");
    let cost_file = directory.path().join("cost");
    let mut command = Command::new(program("measured"));
    if !of_tminus.is_empty() {
        command.arg(program("tminus")).args(of_tminus);
    }
    run(command.arg(k6()), "busy.js", &target.url, &cost_file);
    let cost = read_cost(&cost_file);
    target.requests("/orders").len() as f64 / (cost.cpu_microseconds / 1e6)
}

/// Runs a script. `command`: all before `run`.
fn run(command: &mut Command, script_name: &str, target: &str, cost_file: &Path) {
    let status = command
        .args(["run", "--quiet"])
        .arg(script(script_name))
        .env("TARGET", target)
        .env("K6_NO_USAGE_REPORT", "true")
        .env("MEASURED", cost_file)
        .current_dir(cost_file.parent().expect("it is in a directory"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    assert!(status.expect("it is built").success());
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

fn median(costs: &[Cost], figure: fn(&Cost) -> f64) -> f64 {
    let mut figures: Vec<f64> = costs.iter().map(figure).collect();
    figures.sort_by(f64::total_cmp);
    figures[figures.len() / 2]
}

fn measure(with_tminus: bool, script_name: &str, target: &str) -> Cost {
    let directory = tempfile::tempdir().expect("there is room");
    let cost_file = directory.path().join("cost");
    let mut command = Command::new(program("measured"));
    if with_tminus {
        command = Command::new(program("tminus"));
        command
            .args(["local", "--runners", "1", "--"])
            .arg(program("measured"));
    }
    run(command.arg(k6()), script_name, target, &cost_file);
    read_cost(&cost_file)
}

/// The cost of the last command, as `k6 archive` has run before.
fn read_cost(file: &Path) -> Cost {
    let lines = fs::read_to_string(file).expect("it is written");
    let last_line = lines.lines().last().expect("k6 has run");
    let mut figures = Vec::new();
    for figure in last_line.split(' ') {
        figures.push(figure.parse().expect("it is a number"));
    }
    let [cpu_microseconds, memory_kilobytes, milliseconds] = figures[..] else {
        panic!("{last_line}");
    };
    Cost { cpu_microseconds, memory_kilobytes, milliseconds }
}
