//! The longest time that a script's test can take, and the most VUs that it can have.

use std::time::Duration;

use serde_json::Value;

use super::planned_load::{scenarios, seconds};

/// k6's default for `gracefulStop`, in seconds.
const DEFAULT_GRACEFUL_STOP: f64 = 30.0;
/// k6's default for `maxDuration`, which stops scenarios with a fixed number of iterations, in seconds.
const DEFAULT_MAX_DURATION: f64 = 600.0;

/// An upper bound for the test's duration, like the "max duration" that k6 prints unless it runs with `--quiet`. None
/// if a scenario runs until a user stops it, or if `options` is null.
///
/// `options`: a script's options, as k6 writes them to an archive.
pub fn longest_load(options: &Value) -> Option<Duration> {
    let mut longest = 0.0_f64;
    for scenario in scenarios(options)? {
        longest = longest.max(latest_end(&scenario)?);
    }
    Duration::try_from_secs_f64(longest).ok()
}

/// How long k6 keeps starting new iterations. None if any scenario has no fixed duration, because it ends after a
/// number of iterations, or when a user stops it.
///
/// `options`: a script's options, as k6 writes them to an archive.
pub fn planned_duration(options: &Value) -> Option<Duration> {
    let mut longest = 0.0_f64;
    for scenario in scenarios(options)? {
        longest = longest.max(planned_end(&scenario)?);
    }
    Duration::try_from_secs_f64(longest).ok()
}

/// How many seconds k6 gives a scenario's iterations to finish before it interrupts them.
pub(super) fn patience(scenario: &Value) -> f64 {
    let at_the_end = seconds(&scenario["gracefulStop"]).unwrap_or(DEFAULT_GRACEFUL_STOP);
    at_the_end.min(seconds(&scenario["gracefulRampDown"]).unwrap_or(f64::INFINITY))
}

/// When a scenario stops starting iterations, in seconds after the start of the test. None if it has no fixed duration.
pub(super) fn planned_end(scenario: &Value) -> Option<f64> {
    let start = seconds(&scenario["startTime"]).unwrap_or(0.0);
    // A ramp has `stages`.
    if let Some(duration) = duration_of_stages(scenario) {
        return Some(start + duration);
    }
    match scenario["executor"].as_str()? {
        "constant-vus" | "constant-arrival-rate" => Some(start + seconds(&scenario["duration"])?),
        "externally-controlled" => {
            let duration = seconds(&scenario["duration"])?;
            // With 0, it runs until a user stops it.
            if duration > 0.0 { Some(start + duration) } else { None }
        }
        // The other executors end after a number of iterations.
        _ => None,
    }
}

/// The latest time at which a scenario's last iteration can finish, in seconds after the start of the test. None if the
/// scenario runs until a user stops it.
fn latest_end(scenario: &Value) -> Option<f64> {
    let graceful_stop = seconds(&scenario["gracefulStop"]).unwrap_or(DEFAULT_GRACEFUL_STOP);
    if let Some(end) = planned_end(scenario) {
        return Some(end + graceful_stop);
    }
    match scenario["executor"].as_str()? {
        "shared-iterations" | "per-vu-iterations" => {
            let start = seconds(&scenario["startTime"]).unwrap_or(0.0);
            // In a script with the top-level options `iterations` and `duration`, the latter acts as `maxDuration`.
            let max_duration = seconds(&scenario["maxDuration"])
                .or(seconds(&scenario["duration"]))
                .unwrap_or(DEFAULT_MAX_DURATION);
            Some(start + max_duration + graceful_stop)
        }
        // The scenario runs until a user stops it, or its executor is unknown.
        _ => None,
    }
}

/// How many seconds all of a scenario's `stages` take together. None if it has no stages.
fn duration_of_stages(scenario: &Value) -> Option<f64> {
    let stages = scenario["stages"].as_array()?;
    if stages.is_empty() {
        return None;
    }
    let mut duration = 0.0;
    for stage in stages {
        duration += seconds(&stage["duration"])?;
    }
    Some(duration)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_kind_of_scenario_has_its_end() {
        let stages = json!([{"duration": "1m0s", "target": 3}, {"duration": "5s", "target": 0}]);
        let by_time = json!({"executor": "constant-vus", "duration": "3s", "gracefulStop": "1s"});
        let by_rate =
            json!({"executor": "constant-arrival-rate", "duration": "3s", "startTime": "1m0s"});
        let by_count =
            json!({"executor": "per-vu-iterations", "maxDuration": "10s", "gracefulStop": "0s"});
        let by_stages = json!({"executor": "ramping-vus", "stages": stages, "gracefulStop": "5s"});
        let by_rates =
            json!({"executor": "ramping-arrival-rate", "stages": stages, "gracefulStop": "5s"});
        let by_others = json!({"executor": "externally-controlled", "duration": "0s"});
        for (options, expected) in [
            (json!({}), Some(630)),
            (json!({"stages": []}), Some(630)),
            (json!({"iterations": 5, "duration": "20s", "stages": []}), Some(50)),
            (json!({"vus": 2, "duration": "3s", "scenarios": null}), Some(33)),
            (json!({"stages": stages}), Some(95)),
            (json!({"scenarios": {"a": by_time}}), Some(4)),
            (json!({"scenarios": {"a": by_rate, "b": by_time}}), Some(93)),
            (json!({"scenarios": {"a": by_count}}), Some(10)),
            (json!({"scenarios": {"a": by_stages}}), Some(70)),
            (json!({"scenarios": {"a": by_rates}}), Some(70)),
            (json!({"scenarios": {"a": by_time, "b": by_others}}), None),
            (Value::Null, None),
        ] {
            let expected = expected.map(Duration::from_secs);
            assert_eq!(longest_load(&options), expected, "{options}");
        }
    }

    #[test]
    fn a_load_that_ends_by_time_has_a_duration() {
        for (options, expected) in [
            (json!({"vus": 2, "duration": "3s"}), Some(3)),
            (json!({"stages": [{"duration": "1m0s", "target": 3}]}), Some(60)),
            (json!({"iterations": 5, "duration": "20s"}), None),
        ] {
            let expected = expected.map(Duration::from_secs);
            assert_eq!(planned_duration(&options), expected, "{options}");
        }
    }
}
