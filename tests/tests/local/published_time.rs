//! Holds the target's first request against the published start time.

use std::time::Instant;

use chrono::{DateTime, TimeDelta, Utc};
use tminus_tests::Run;
use tminus_tests::run::summary;

/// Runs a test with two runners. Returns how long after the start time the target got its first request.
///
/// # Panics
/// If a runner began before that time.
fn delay_of_first_request() -> TimeDelta {
    let run = Run::default();
    let options = "--runners 2 --lead 1s --wait --output json";
    let mut scheduler = run.start(&options.split(' ').collect::<Vec<_>>());
    let _agents = ["a", "b"].map(|name| run.agent(name, &["DURATION=1s"]));
    let output = scheduler.ends_with(0);
    let result = &summary(&output)["tminus"];
    let start_at = result["startAt"].as_str().unwrap();
    let start_at: DateTime<Utc> = start_at.parse().unwrap();

    // k6 needs some milliseconds for its first request, which could hide an early start.
    for runner in ["a", "b"] {
        let start = run.report_of(runner).and_then(|report| report.start);
        let resumed_at = start.unwrap().at;
        assert!(resumed_at >= start_at, "{runner} resumed k6 at {resumed_at}: {output}");
    }
    let loads = run.target.loads();
    assert_eq!(loads.len(), 2, "{output}");
    let first_request = loads.values().flatten().min().unwrap();
    let delay = latest_time_of(*first_request) - start_at;
    assert!(delay >= TimeDelta::zero(), "{delay}: {output}");
    delay
}

fn latest_time_of(instant: Instant) -> DateTime<Utc> {
    // In this order, a pause between the two readings can only make the time later.
    let ago = instant.elapsed();
    Utc::now() - ago
}

#[test]
fn no_request_comes_before_the_start_time() {
    delay_of_first_request();
}

/// `make test` runs this by itself, because other tests would take the CPUs.
mod alone {
    use super::*;

    const MAX_DELAY: TimeDelta = TimeDelta::milliseconds(25);
    const MAX_ROUNDS: usize = 25;

    /// A busy machine can delay a start, but never hasten one. So the best start shows what tminus does.
    #[test]
    fn the_first_request_comes_right_after_the_start_time() {
        let mut delays = Vec::new();
        for _round in 0..MAX_ROUNDS {
            let delay = delay_of_first_request();
            if delay < MAX_DELAY {
                return;
            }
            delays.push(delay.num_milliseconds());
        }
        panic!("the first requests came so many ms after the start time: {delays:?}");
    }
}
