//! When a script's iterations begin: how often its arrival rates start one, and when the first is due.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::planned_load::{execution_segment, scenarios, seconds, share_of_scenario};
use crate::MAX_OFFSET;

/// Only this many of a script's arrival rates count, the highest first. Each makes the search for offsets slower.
const MAX_RATES: usize = 16;

/// The beat of a runner's arrival rates. Runners with equal `Arrivals` start their iterations at the same moments,
/// unless each has its own offset from the start time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Arrivals {
    /// The time between two iterations, for each arrival rate, shortest first. A ramp counts with its peak.
    pub intervals: Vec<Duration>,
    pub has_ramp: bool,
    /// The earliest `startTime` of these scenarios. A script may give each runner another one.
    #[serde(skip_serializing_if = "Duration::is_zero")]
    pub start_time: Duration,
    /// The execution segment that the user set. k6 itself interleaves runners whose segments differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub segment: Option<String>,
}

impl Arrivals {
    /// Reads a script's options, as k6 writes them to an archive.
    ///
    /// `given_part`: the part of the script's load that this runner generates, such as 0.25. Defaults to the script's
    /// `executionSegment`, or else to the whole load.
    pub fn of_script(options: &Value, given_part: Option<f64>) -> Self {
        let part = given_part.or(execution_segment(options)).unwrap_or(1.0);
        let mut intervals = Vec::new();
        let mut start_time = f64::INFINITY;
        let mut has_ramp = false;
        for scenario in scenarios(options).unwrap_or_default() {
            let share = share_of_scenario(&scenario, part);
            // The conversion fails for a rate of 0, which starts no iterations.
            if let Some(rate) = peak_rate(&scenario)
                && let Ok(interval) = Duration::try_from_secs_f64(1.0 / (rate * share))
            {
                intervals.push(interval);
                has_ramp |= scenario["executor"] == "ramping-arrival-rate";
                start_time = start_time.min(seconds(&scenario["startTime"]).unwrap_or(0.0));
            }
        }
        let segment = options["executionSegment"].as_str().map(str::to_owned);
        let start_time = Duration::try_from_secs_f64(start_time).unwrap_or_default();
        let mut arrivals = Self { intervals, has_ramp, start_time, segment };
        arrivals.clean();
        arrivals
    }

    /// Offsets are shorter than this: the longest interval, or [`MAX_OFFSET`]. None without an arrival rate.
    pub fn offset_range(&self) -> Option<Duration> {
        Some(MAX_OFFSET.min(*self.intervals.last()?))
    }

    /// Whether offsets can spread these arrivals for the whole test. They suit only a ramp's peak, and cannot fill an
    /// interval that is longer than [`MAX_OFFSET`].
    pub fn can_be_even(&self) -> bool {
        !self.has_ramp
            && self
                .intervals
                .iter()
                .all(|interval| *interval <= MAX_OFFSET)
    }

    /// Sorts the intervals, and makes them safe to divide by.
    pub(crate) fn clean(&mut self) {
        self.intervals.retain(|interval| !interval.is_zero());
        self.intervals.sort();
        self.intervals.dedup();
        self.intervals.truncate(MAX_RATES);
    }
}

/// The most iterations per second that a scenario starts. None if it has no arrival rate.
fn peak_rate(scenario: &Value) -> Option<f64> {
    let time_unit = seconds(&scenario["timeUnit"]).unwrap_or(1.0);
    let peak = match scenario["executor"].as_str()? {
        "constant-arrival-rate" => scenario["rate"].as_f64()?,
        "ramping-arrival-rate" => {
            let mut peak = scenario["startRate"].as_f64().unwrap_or(0.0);
            for stage in scenario["stages"].as_array()? {
                peak = peak.max(stage["target"].as_f64()?);
            }
            peak
        }
        _ => return None,
    };
    Some(peak / time_unit)
}

/// How long after k6 is resumed its first iteration is due. None if only k6 knows that: the test begins with a ramp
/// from zero, or has an execution segment.
///
/// `options`: a script's options, as k6 writes them to an archive.
pub fn first_iteration_due(options: &Value) -> Option<Duration> {
    if execution_segment(options).is_some() {
        return None;
    }
    let mut first_start = f64::INFINITY;
    let mut first_iteration = f64::INFINITY;
    for scenario in scenarios(options)? {
        let start = seconds(&scenario["startTime"]).unwrap_or(0.0);
        first_start = first_start.min(start);
        if begins_with_iteration(&scenario) {
            first_iteration = first_iteration.min(start);
        }
    }
    let may_ramp_come_first = first_start < first_iteration;
    if may_ramp_come_first {
        return None;
    }
    Duration::try_from_secs_f64(first_iteration).ok()
}

/// Whether a scenario runs an iteration as soon as it starts.
fn begins_with_iteration(scenario: &Value) -> bool {
    // The top-level option `stages` is a ramp that begins with `vus`.
    let has_vus = scenario["vus"] != 0;
    match scenario["executor"].as_str().unwrap_or_default() {
        "constant-vus" | "shared-iterations" | "per-vu-iterations" => has_vus,
        "constant-arrival-rate" => true,
        "ramping-vus" => scenario["startVUs"] != 0,
        // `ramping-arrival-rate` waits for one interval, even if it has a `startRate`.
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_arrival_rate_has_its_interval() {
        let per_second = json!({"executor": "constant-arrival-rate", "rate": 8, "maxVUs": 4});
        let per_minute =
            json!({"executor": "constant-arrival-rate", "rate": 30, "timeUnit": "1m0s"});
        let ramp = json!({"executor": "ramping-arrival-rate", "startRate": 2, "stages": [{"target": 50}, {"target": 0}]});
        let idle = json!({"executor": "ramping-arrival-rate", "stages": [{"target": 0}]});
        let users = json!({"executor": "constant-vus", "vus": 4});
        for (options, part, milliseconds) in [
            (json!({"scenarios": {"a": per_second}}), None, vec![125]),
            (json!({"scenarios": {"a": per_second}}), Some(0.25), vec![500]),
            (
                json!({"scenarios": {"a": per_second}, "executionSegment": "0:1/2"}),
                None,
                vec![250],
            ),
            (
                json!({"scenarios": {"a": per_minute, "b": ramp, "c": users}}),
                None,
                vec![20, 2000],
            ),
            (json!({"scenarios": {"a": per_second, "b": per_second}}), None, vec![125]),
            (json!({"scenarios": {"a": idle}}), None, vec![]),
            (json!({"vus": 2, "duration": "3s"}), None, vec![]),
            (Value::Null, None, vec![]),
        ] {
            let expected = Vec::from_iter(milliseconds.into_iter().map(Duration::from_millis));
            assert_eq!(Arrivals::of_script(&options, part).intervals, expected, "{options}");
        }
    }

    #[test]
    fn a_part_of_the_rate_is_that_of_whole_vus() {
        // The last column is what k6 prints as "max VUs".
        for (vus, part, own_vus) in [
            (4, 1.0 / 16.0, 1),
            (2, 1.0 / 16.0, 1),
            (1, 1.0 / 4.0, 0),
            (17, 1.0 / 16.0, 1),
            (100, 3.0 / 17.0, 18),
            (5, 1.0 / 2.0, 3),
            (4, 1.0 / 2.0, 2),
            (5, 3.0 / 4.0, 4),
            (10, 5.0 / 7.0, 7),
            (7, 1.0, 7),
        ] {
            let share = share_of_scenario(&json!({"preAllocatedVUs": vus}), part);
            assert_eq!(share, f64::from(own_vus) / f64::from(vus), "{part} of {vus} VUs");
        }
    }

    #[test]
    fn the_first_iteration_is_due_when_the_first_scenario_starts() {
        let later = json!({"executor": "constant-vus", "startTime": "4s"});
        let ramp = json!({"executor": "ramping-vus", "startVUs": 0});
        let rate = json!({"executor": "constant-arrival-rate"});
        for (options, seconds) in [
            (json!({}), Some(0)),
            (json!({"scenarios": {"a": later}}), Some(4)),
            (json!({"scenarios": {"a": later, "b": rate}}), Some(0)),
            (json!({"scenarios": {"a": ramp, "b": rate}}), Some(0)),
            (json!({"scenarios": {"a": ramp, "b": later}}), None),
            (json!({"vus": 0, "stages": [{"duration": "1s", "target": 3}]}), None),
            (json!({"executionSegment": "1/2:1"}), None),
            (Value::Null, None),
        ] {
            let expected = seconds.map(Duration::from_secs);
            assert_eq!(first_iteration_due(&options), expected, "{options}");
        }
    }
}
