//! How often a runner's arrival rates start an iteration.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::ScriptLoad;
use crate::MAX_OFFSET;

/// Only this many of a script's arrival rates count, the highest first. Each makes the search for offsets slower.
const MAX_RATES: usize = 16;
/// An offset delays all of a runner's scenarios, and those without a rate must start together within this time.
const MAX_OFFSET_BESIDE_OTHER_SCENARIOS: Duration = Duration::from_millis(10);

/// The beat of a runner's arrival rates. Runners with equal `Arrivals` start their iterations at the same moments,
/// unless each has its own offset from the start time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Arrivals {
    /// The time between two iterations, for each arrival rate that offsets are to spread, shortest first. A ramp counts
    /// with its peak.
    pub intervals: Vec<Duration>,
    pub has_ramp: bool,
    /// Whether `intervals` lacks a rate, because its offsets would spread the start of a scenario without a rate. None
    /// in reports from 0.7.0, whose agents list all rates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_bursts: Option<bool>,
    /// Whether iterations do not begin at whole intervals after the offset, for another reason than a ramp.
    pub is_off_beat: bool,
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
        let users_part = load.users_segment().map(|segment| segment.length());
        let part = given_part.or(users_part).unwrap_or(1.0);
        let mut intervals = Vec::new();
        let mut start_time = f64::INFINITY;
        let mut has_ramp = false;
        let mut has_bursts = false;
        let mut is_off_beat = false;
        let must_start_together = load.has_scenario_without_rate();
        for scenario in &load.scenarios {
            let Some(interval) = scenario.period(part) else {
                continue;
            };
            if must_start_together && interval > MAX_OFFSET_BESIDE_OTHER_SCENARIOS {
                has_bursts = true;
                continue;
            }
            intervals.push(interval);
            has_ramp |= scenario.executor.is_ramping_rate();
            is_off_beat |= !is_every_nth_iteration(scenario.share_in_part(part));
            start_time = start_time.min(scenario.start_seconds);
        }
        let segment = load.segment.clone();
        let start_time = Duration::try_from_secs_f64(start_time).unwrap_or_default();
        let has_bursts = Some(has_bursts);
        let mut arrivals =
            Self { intervals, has_ramp, has_bursts, is_off_beat, start_time, segment };
        arrivals.clean();
        arrivals
    }

    /// Offsets are shorter than this: the longest interval, or [`MAX_OFFSET`]. None without an arrival rate.
    pub fn offset_range(&self) -> Option<Duration> {
        Some(MAX_OFFSET.min(*self.intervals.last()?))
    }

    /// Whether these are from an agent that asks for long offsets whatever other scenarios its script has.
    pub fn may_spread_the_start(&self) -> bool {
        self.has_bursts.is_none() && self.offset_range() > Some(MAX_OFFSET_BESIDE_OTHER_SCENARIOS)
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

/// A part of a rate keeps the beat of the whole rate, and leaves iterations out: three quarters are "yes, yes, yes,
/// no". Only a share of 1/N gives equal gaps.
fn is_every_nth_iteration(share: f64) -> bool {
    let n = 1.0 / share;
    (n - n.round()).abs() < 1e-6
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
        for (options, part, milliseconds) in [
            (json!({"scenarios": {"a": per_second}}), None, vec![125]),
            (json!({"scenarios": {"a": per_second}}), Some(0.25), vec![500]),
            (
                json!({"scenarios": {"a": per_second}, "executionSegment": "0:1/2"}),
                None,
                vec![250],
            ),
            (json!({"scenarios": {"a": per_minute, "b": ramp}}), None, vec![20, 2000]),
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

    fn by_rate(rate: u32) -> Value {
        json!({"executor": "constant-arrival-rate", "rate": rate, "duration": "9s", "maxVUs": 4})
    }

    #[test]
    fn offsets_move_a_scenario_without_a_rate_by_at_most_10_ms() {
        let users = json!({"executor": "constant-vus", "vus": 4, "duration": "9s"});
        for (rates, part, range, has_bursts) in [
            ([100, 500], 1.0, Some(10), false),
            ([1, 500], 1.0, Some(2), true),
            ([1, 99], 1.0, None, true),
            ([100, 100], 0.5, None, true),
        ] {
            let scenarios = json!({"a": by_rate(rates[0]), "b": by_rate(rates[1]), "c": users});
            let load = ScriptLoad::of_options(&json!({"scenarios": scenarios}));
            let arrivals = Arrivals::of_script(&load, Some(part));
            assert_eq!(arrivals.offset_range(), range.map(Duration::from_millis), "{rates:?}");
            assert_eq!(arrivals.has_bursts, Some(has_bursts), "{rates:?}");
        }
    }

    #[test]
    fn only_every_nth_iteration_keeps_an_even_beat() {
        let load = ScriptLoad::of_options(&json!({"scenarios": {"a": by_rate(8)}}));
        for (part, is_off_beat) in [(1.0, false), (0.75, true), (0.5, false), (0.1, false)] {
            assert_eq!(Arrivals::of_script(&load, Some(part)).is_off_beat, is_off_beat, "{part}");
        }
    }
}
