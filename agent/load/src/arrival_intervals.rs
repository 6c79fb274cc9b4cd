//! Finds how often a script's arrival rates start an iteration in one runner.

use std::time::Duration;

use protocol::measurements::{Arrivals, MAX_OFFSET_BESIDE_OTHER_SCENARIOS};

use crate::ScriptLoad;

impl ScriptLoad {
    /// `given_part`: the part of the script's load that this runner generates, such as 0.25. Defaults to the script's
    /// `executionSegment`, or else to the whole load.
    pub fn arrivals(&self, given_part: Option<f64>) -> Arrivals {
        let users_part = self.users_segment().map(|segment| segment.length());
        let part = given_part.or(users_part).unwrap_or(1.0);
        let mut intervals = Vec::new();
        let mut start_time = f64::INFINITY;
        let mut has_ramp = false;
        let mut has_bursts = false;
        let mut is_off_beat = false;
        let must_start_together = self.has_scenario_without_rate();
        for scenario in &self.scenarios {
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
        let segment = self.segment.clone();
        let start_time = Duration::try_from_secs_f64(start_time).unwrap_or_default();
        let mut arrivals =
            Arrivals { intervals, has_ramp, has_bursts, is_off_beat, start_time, segment };
        arrivals.clean();
        arrivals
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
            let expected: Vec<_> = milliseconds
                .into_iter()
                .map(Duration::from_millis)
                .collect();
            let load = ScriptLoad::from_options(&options);
            assert_eq!(load.arrivals(part).intervals, expected, "{options}");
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
            let load = ScriptLoad::from_options(&json!({"scenarios": scenarios}));
            let arrivals = load.arrivals(Some(part));
            assert_eq!(arrivals.offset_range(), range.map(Duration::from_millis), "{rates:?}");
            assert_eq!(arrivals.has_bursts, has_bursts, "{rates:?}");
        }
    }

    #[test]
    fn only_every_nth_iteration_keeps_an_even_beat() {
        let load = ScriptLoad::from_options(&json!({"scenarios": {"a": by_rate(8)}}));
        for (part, is_off_beat) in [(1.0, false), (0.75, true), (0.5, false), (0.1, false)] {
            assert_eq!(load.arrivals(Some(part)).is_off_beat, is_off_beat, "{part}");
        }
    }
}
