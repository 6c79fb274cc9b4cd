//! How well `--find-limit` finds a limit that is known, and how well a ramp of k6 does that ends with the first threshold
//! that fails. `TMINUS_ROUNDS` says how often, or else five times.

use std::env;
use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tminus_tests::{Limited, Overload, k6, program, script};

/// How many requests per second the target can answer in time.
const LIMIT: f64 = 170.0;
/// How far an answer may be off.
const CLOSE: f64 = 0.05;
/// The ramp of ramp.js: so many requests per second more in each second.
const RAMP: f64 = 4.0;

/// What one search has found.
struct Found {
    requests_per_second: f64,
    seconds: f64,
}

fn main() {
    let rounds = env::var("TMINUS_ROUNDS").ok();
    let rounds = rounds.and_then(|rounds| rounds.parse().ok()).unwrap_or(5);
    let steady = Limited::new(LIMIT, Overload::Queue);
    let stops = (Duration::from_mins(1), Duration::from_millis(1500));
    let with_stops = Limited { stops: Some(stops), ..steady };

    let mut searches = Vec::new();
    let mut searches_with_stops = Vec::new();
    let mut ramps = Vec::new();
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}");
        searches.push(search(steady));
        searches_with_stops.push(search(with_stops));
        ramps.push(ramp(steady));
    }

    println!("A target that can answer {LIMIT} requests per second in time, trials of 10 s");
    println!("{:44} {:>18} {:>11} {:>8}", "", "found, requests/s", "within 5%", "time, s");
    print_row("--find-limit", &searches);
    print_row("--find-limit, with a stop of 1.5 s a minute", &searches_with_stops);
    print_row("k6's ramp with abortOnFail", &ramps);
}

/// Searches with two runners.
fn search(target: Limited) -> Found {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--runners", "2", "--find-limit", "--dir", "out", "--"])
        .arg(k6())
        .arg("run")
        .arg(script("limit.js"))
        .env("DURATION", "10s");
    let seconds = run(&mut command, target, &directory);
    let summary = read(&directory.path().join("out/summary.json"));
    let holds = &summary["tminus"]["limit"]["holds"];
    eprintln!("{}", summary["tminus"]["limit"]["answer"]);
    Found { requests_per_second: holds.as_f64().unwrap_or_default(), seconds }
}

/// Raises the load until k6 ends, and returns the rate at that time.
fn ramp(target: Limited) -> Found {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(k6());
    command
        .args(["run", "--quiet", "--summary-export", "out.json"])
        .arg(script("ramp.js"))
        .env("K6_NO_USAGE_REPORT", "true");
    let seconds = run(&mut command, target, &directory);
    let summary = read(&directory.path().join("out.json"));
    // k6 writes how many requests there were, and how many in a second. So it tells how long they took.
    let requests = &summary["metrics"]["http_reqs"];
    let count = requests["count"].as_f64().unwrap_or_default();
    let rate = requests["rate"].as_f64().unwrap_or(f64::NAN);
    Found { requests_per_second: RAMP * count / rate, seconds }
}

/// Runs a command against the target, and returns how many seconds it took.
fn run(command: &mut Command, target: Limited, directory: &tempfile::TempDir) -> f64 {
    let url = target.start("127.0.0.1:0").unwrap();
    let began = Instant::now();
    let status = command
        .env("TARGET", url)
        .current_dir(directory)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    status.unwrap();
    began.elapsed().as_secs_f64()
}

fn read(file: &std::path::Path) -> Value {
    let json = fs::read(file).unwrap();
    serde_json::from_slice(&json).unwrap()
}

fn print_row(name: &str, found: &[Found]) {
    let mut rates: Vec<f64> = found
        .iter()
        .map(|found| found.requests_per_second)
        .collect();
    rates.sort_by(f64::total_cmp);
    let close = rates
        .iter()
        .filter(|rate| (**rate - LIMIT).abs() <= CLOSE * LIMIT)
        .count();
    let longest = found.iter().map(|found| found.seconds).fold(0.0, f64::max);
    let range = match rates[..] {
        [only] => format!("{only:.0}"),
        [least, .., most] => format!("{least:.0} to {most:.0}"),
        [] => String::new(),
    };
    println!(
        "{name:44} {range:>18} {:>11} {longest:>8.0}",
        format!("{close} of {}", rates.len())
    );
}
