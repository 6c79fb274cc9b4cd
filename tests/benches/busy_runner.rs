//! What k6 pays for tminus at its limit: 1,000 VUs send requests as fast as they can, alone and with tminus, in turn.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::cost::{Measured, median};
use tminus_tests::{Target, number};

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
        alone.push(measure(Measured::K6Alone));
        with_tminus.push(measure(Measured::K6InTminus));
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

fn measure(measured: Measured) -> Figures {
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
    let directory = tempfile::tempdir().expect("there is room");
    let options = ["--summary-export=k6.json", "--vus=1000", &format!("--duration={SECONDS}s")];
    let cost = measured.run("busy.js", &options, &target.url, directory.path());

    let json = fs::read(directory.path().join("k6.json")).expect("it is written");
    let summary: Value = serde_json::from_slice(&json).expect("it is JSON");
    Figures {
        megabytes: cost.megabytes,
        extra_seconds: cost.seconds - SECONDS,
        requests_per_second: number(&summary["metrics"]["http_reqs"]["rate"]),
    }
}
