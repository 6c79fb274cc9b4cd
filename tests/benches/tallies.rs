//! What it costs an agent to tally 20 thresholds over time, next to the same test without them.

use std::thread::sleep;
use std::time::Duration;
use std::{fs, thread};

use tminus_tests::{Process, Run, percentile, script, until};

/// Requests per second. In the long test, both agents run at once, and share them.
const RATE: u32 = 4000;
const PAIRS: usize = 5;
const SECONDS_OF_PAIR: u64 = 20;
/// Longer than the 4 minutes after which the intervals begin to grow.
const SECONDS_OF_LONG_TEST: u64 = 300;
/// The unit of the CPU times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

struct Figures {
    microseconds_per_request: f64,
    /// After each tenth of the test, except the last.
    megabytes: Vec<f64>,
}

fn main() {
    let mut growth = Vec::new();
    for _pair in 0..PAIRS {
        let [without, with] = [&[][..], &thresholds()]
            .map(|added| measure(added, SECONDS_OF_PAIR, RATE).microseconds_per_request);
        println!(
            "the agent's CPU time per request: {without:.2} µs without the thresholds, {with:.2} µs with them"
        );
        growth.push(with - without);
    }
    println!("median of the differences: {:+.2} µs", percentile(&growth, 50.0));
    thread::scope(|scope| {
        for (name, added) in [("without them", Vec::new()), ("with them", thresholds())] {
            scope.spawn(move || {
                let megabytes = measure(&added, SECONDS_OF_LONG_TEST, RATE / 2).megabytes;
                println!("the agent's MB after each tenth of {SECONDS_OF_LONG_TEST} s, {name}: {megabytes:.1?}");
            });
        }
    });
}

/// Each request has a sample for each of them.
fn thresholds() -> Vec<String> {
    let mut lines = Vec::new();
    for metric in [
        "http_req_duration",
        "http_req_duration{method:GET}",
        "http_req_waiting",
        "iteration_duration",
    ] {
        for statistic in ["avg", "med", "p(99)", "max"] {
            lines.push(format!("{metric}: {statistic}<60000"));
        }
    }
    for limit in ["0.5", "0.9"] {
        lines.push(format!("checks: rate>{limit}"));
        lines.push(format!("http_req_failed: rate<{limit}"));
    }
    lines
}

fn measure(thresholds: &[String], seconds: u64, rate: u32) -> Figures {
    let run = Run::default();
    let mut options = vec!["--runners", "1", "--lead", "1s", "--wait"];
    options.extend(
        thresholds
            .iter()
            .flat_map(|threshold| ["--threshold", threshold]),
    );
    let mut scheduler = run.start(&options);
    let duration = format!("DURATION={seconds}s");
    let agent =
        run.agent_with(&script("sale.js"), "a", &["VUS=40", &format!("RATE={rate}"), &duration]);
    until("the first request", || run.target.requests("/order").first().copied());
    let count_requests =
        || run.target.requests("/browse").len() + run.target.requests("/order").len();
    let tenth = Duration::from_secs(seconds) / 10;

    sleep(tenth);
    let (early_cpu, early_requests) = (cpu_seconds(&agent), count_requests());
    let mut memory = vec![megabytes(&agent)];
    for _tenth in 2..10 {
        sleep(tenth);
        memory.push(megabytes(&agent));
    }
    let (late_cpu, late_requests) = (cpu_seconds(&agent), count_requests());

    let output = scheduler.ends_with(0);
    // The script has one of its own.
    let all = thresholds.len() + 1;
    assert!(output.contains(&format!("{all} of {all} threshold")), "{output}");
    Figures {
        microseconds_per_request: 1e6 * (late_cpu - early_cpu)
            / (late_requests - early_requests) as f64,
        megabytes: memory,
    }
}

fn cpu_seconds(process: &Process) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).unwrap();
    let (_name, fields) = stat.rsplit_once(") ").unwrap();
    // The times in user and in kernel mode are the 12th and 13th field after the program's name.
    let ticks = fields
        .split(' ')
        .skip(11)
        .take(2)
        .flat_map(str::parse::<f64>);
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

fn megabytes(process: &Process) -> f64 {
    let status = fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap();
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = resident.and_then(|text| text.split_whitespace().next()?.parse::<f64>().ok());
    kilobytes.unwrap() / 1e3
}
