//! What k6 pays for tminus at its limit: 1,000 VUs send requests as fast as they can, alone and with tminus, in turn.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Target, k6, number, program, script};

const ROUNDS: usize = 3;
const SECONDS: f64 = 15.0;

struct Figures {
    megabytes: f64,
    /// How much longer than the test k6 ran, including its start.
    extra_seconds: f64,
    requests_per_second: f64,
}

fn main() {
    let mut alone = Vec::new();
    let mut with_tminus = Vec::new();
    for _ in 0..ROUNDS {
        alone.push(measure(false));
        with_tminus.push(measure(true));
    }
    println!(
        "\n{:20} {:>11} {:>14} {:>11}",
        "1,000 busy VUs", "memory, MB", "extra time, s", "requests/s"
    );
    for (name, rounds) in [("k6 alone", alone), ("with tminus", with_tminus)] {
        let memory = median(&rounds, |figures| figures.megabytes);
        let extra = median(&rounds, |figures| figures.extra_seconds);
        let rate = median(&rounds, |figures| figures.requests_per_second);
        println!("{name:20} {memory:>11.0} {extra:>14.1} {rate:>11.0}");
    }
}

fn measure(with_tminus: bool) -> Figures {
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
    let directory = tempfile::tempdir().expect("there is room");
    let mut command = Command::new(program("measured"));
    if with_tminus {
        command = Command::new(program("tminus"));
        command
            .args(["local", "--runners", "1", "--"])
            .arg(program("measured"));
    }
    let status = command
        .arg(k6())
        .args(["run", "--quiet", "--summary-export=k6.json", "--vus=1000"])
        .arg(format!("--duration={SECONDS}s"))
        .arg(script("busy.js"))
        .env("TARGET", &target.url)
        .env("K6_NO_USAGE_REPORT", "true")
        .env("MEASURED", directory.path().join("cost"))
        .current_dir(&directory)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    assert!(status.expect("it is built").success());

    let read = |name| fs::read_to_string(directory.path().join(name)).expect("it is written");
    // The last line is for the test, because `k6 archive` has run before.
    let costs = read("cost");
    let cost = Vec::from_iter(costs.lines().last().expect("k6 has run").split(' '));
    let thousands = |figure: &str| figure.parse::<f64>().expect("it is a number") / 1e3;
    let summary: Value = serde_json::from_str(&read("k6.json")).expect("it is JSON");
    Figures {
        megabytes: thousands(cost[1]),
        extra_seconds: thousands(cost[2]) - SECONDS,
        requests_per_second: number(&summary["metrics"]["http_reqs"]["rate"]),
    }
}

fn median(rounds: &[Figures], figure: fn(&Figures) -> f64) -> f64 {
    let mut figures = Vec::from_iter(rounds.iter().map(figure));
    figures.sort_by(f64::total_cmp);
    figures[figures.len() / 2]
}
