//! Whether six runners measure what one k6 with their whole rate measures, at a target with one worker that needs 10 ms.

use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tminus_tests::run::summary;
use tminus_tests::{Local, Process, k6, number, script};

const WORK: Duration = Duration::from_millis(10);

fn main() {
    println!("48 requests/s for 10 s, at a target with one worker that needs {WORK:?}");
    println!("{:46} {:>10}", "", "p(95), ms");
    println!("{:46} {:10.1}", "one plain k6", latency_in_plain_k6());
    for (name, options) in [
        ("six runners", "RATES=8"),
        ("six runners, each with a startTime of i/48 s", "RATES=8 STAGGER=20.833"),
        ("six runners with --split", "RATES=48 --split"),
        ("six runners with --no-interleave", "RATES=8 --no-interleave"),
    ] {
        let output = run(&format!("--runners 6 DURATION=10s {options}"));
        let latency = number(&summary(&output)["metrics"]["http_req_duration"]["p(95)"]);
        println!("{name:46} {latency:10.1}");
    }

    println!("--find-limit for p(95)<35, from a full load of 192 requests/s, in trials of 8 s");
    for (name, options) in [
        ("one runner", "--runners 1 RATES=192"),
        ("six runners", "--runners 6 RATES=32"),
        ("six runners with --no-interleave", "--runners 6 RATES=32 --no-interleave"),
    ] {
        let output = run(&format!("--find-limit P95=35 DURATION=8s {options}"));
        println!("{name:34} {}", summary(&output)["tminus"]["limit"]["answer"]);
    }
}

/// The target only calculates when its worker would be done, so a busy machine does not make it slower.
fn one_worker(_path: &str) -> Duration {
    static FREE_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let mut free_at = FREE_AT.lock().unwrap_or_else(PoisonError::into_inner);
    let now = Instant::now();
    let done_at = free_at.unwrap_or(now).max(now) + WORK;
    *free_at = Some(done_at);
    done_at - now
}

fn run(options: &str) -> String {
    let local = Local::with_latency(one_worker);
    let mut tminus = local.start(&[&script("arrivals.js")], &format!("--output json {options}"));
    tminus.wait_however_long_it_takes();
    tminus.output()
}

fn latency_in_plain_k6() -> f64 {
    let local = Local::with_latency(one_worker);
    let mut command = Command::new(k6());
    command
        .args(["run", "--quiet", "--summary-export", "summary.json"])
        .arg(script("arrivals.js"))
        .envs([("RATES", "48"), ("DURATION", "10s"), ("TARGET", &local.target.url)])
        .current_dir(&local.directory);
    Process::start(&mut command).ends_with(0);
    let json = std::fs::read_to_string(local.directory.path().join("summary.json"));
    let summary = summary(&json.unwrap().replace('\n', ""));
    number(&summary["metrics"]["http_req_duration"]["p(95)"])
}
