//! How often a runner's arrival rates start an iteration.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::ScriptLoad;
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
    /// `given_part`: the part of the script's load that this runner generates, such as 0.25. Defaults to the script's
    /// `executionSegment`, or else to the whole load.
    pub fn of_script(load: &ScriptLoad, given_part: Option<f64>) -> Self {
        let part = given_part.or(load.share_of_segment()).unwrap_or(1.0);
        let mut intervals = Vec::new();
        let mut start_time = f64::INFINITY;
        let mut has_ramp = false;
        for scenario in &load.scenarios {
            if let Some(interval) = scenario.period(part) {
                intervals.push(interval);
                has_ramp |= scenario.executor.is_ramping_rate();
                start_time = start_time.min(scenario.start_seconds);
            }
        }
        let segment = load.segment.clone();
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_arrival_rate_has_its_interval() {
        let per_second =
            json!({"executor": "constant-arrival-rate", "rate": 8, "duration": "9s", "maxVUs": 4});
        let per_minute = json!({"executor": "constant-arrival-rate", "rate": 30, "duration": "9s", "timeUnit": "1m0s"});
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
            let load = ScriptLoad::of_options(&options);
            assert_eq!(Arrivals::of_script(&load, part).intervals, expected, "{options}");
        }
    }
}
