//! Compares the iterations that the script plans with those that the runners completed.
//!
//! A scenario *plans* a number of iterations if its executor fixes that number, as `constant-arrival-rate` does. With
//! an executor such as `constant-vus`, the iterations are *unplanned*.

use protocol::{Kind, RunnerResult};
use serde::Serialize;

use crate::merge::{merged_value, metric_kind};

/// The load counts as complete if at least this share of the planned iterations completed. It is not 100%, because the
/// last iterations may not end in time.
pub const COMPLETE_SHARE: f64 = 0.99;

/// The iterations of all runners together.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct CompletedIterations {
    /// How many iterations the script plans.
    pub planned: f64,
    /// How many planned iterations completed.
    pub made: f64,
    /// The share of planned iterations that must complete (`--min-load`). None if any share is enough.
    #[serde(rename = "minShare")]
    pub required_share: Option<f64>,
}

impl CompletedIterations {
    /// Adds up the iterations of all runners. None if the script has no planned iterations.
    ///
    /// `wanted`: how many runners there should be. Some of them may have no result.
    pub fn of_all(runners: &[&RunnerResult], wanted: usize) -> Option<Self> {
        let mut reported_planned = 0.0;
        let mut runners_with_plan = 0;
        let mut has_unplanned_iterations = false;
        let mut made_by_runners_with_plan = 0.0;
        // A runner that was killed has not reported how many iterations it planned, but may have completed some.
        let mut made_by_runners_without_plan = 0.0;
        for runner in runners {
            let iterations = counter_value(&[runner], "iterations");
            if let Some(plan) = runner.planned {
                reported_planned += plan.iterations;
                runners_with_plan += 1;
                // The "other" scenarios are those that do not plan a number of iterations.
                has_unplanned_iterations |= plan.has_other_scenarios;
                made_by_runners_with_plan += iterations;
            } else {
                made_by_runners_without_plan += iterations;
            }
        }
        // All runners plan the same load, so extrapolate: if only 2 of 3 reported their plan, multiply the sum by 3/2.
        let planned = reported_planned * wanted as f64 / f64::from(runners_with_plan.max(1));
        // The number is 0 if no runner plans any iterations, and can be anything if a result is damaged.
        let is_plan_valid = planned.is_finite() && planned >= 1.0;
        if !is_plan_valid {
            return None;
        }

        if has_unplanned_iterations {
            // k6 has a single count for planned and unplanned iterations, so that count is too high here. Cap it at the
            // planned iterations minus the dropped ones. This works because k6 only ever drops planned iterations.
            let dropped = counter_value(runners, "dropped_iterations");
            let planned_and_not_dropped = (reported_planned - dropped).max(0.0);
            made_by_runners_with_plan = made_by_runners_with_plan.min(planned_and_not_dropped);
            // For a runner that reported no plan, there is no such cap, so its iterations do not count.
            made_by_runners_without_plan = 0.0;
        }
        // Round, because the runners' shares can be fractions: three thirds of 100 may add up to 99.99999999999999.
        let planned = planned.round();
        let made = (made_by_runners_with_plan + made_by_runners_without_plan).round();
        Some(Self { planned, made: made.clamp(0.0, planned), required_share: None })
    }

    /// Adds the iterations of another script, and keeps this `required_share`.
    pub fn plus(self, other: Self) -> Self {
        Self {
            planned: self.planned + other.planned,
            made: self.made + other.made,
            ..self
        }
    }

    /// The share of planned iterations that completed.
    pub fn made_share(self) -> f64 {
        self.made / self.planned
    }

    pub fn is_complete(self) -> bool {
        self.made_share() >= COMPLETE_SHARE
    }

    /// Whether this is less than `--min-load` requires.
    pub fn is_too_small(self) -> bool {
        self.required_share
            .is_some_and(|required_share| self.made_share() < required_share)
    }
}

/// The value of a Counter over all runners. 0 if no runner has it.
fn counter_value(runners: &[&RunnerResult], counter: &str) -> f64 {
    if metric_kind(runners, counter) != Some(Kind::Counter) {
        return 0.0;
    }
    merged_value(runners, counter, "count").map_or(0.0, |count| count.value)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_plan_is_that_of_all_runners() {
        // A runner with 30 iterations.
        let runner = |planned: f64, has_other_scenarios: bool, dropped: u64| -> RunnerResult {
            let result = json!({
                "planned": {"iterations": planned, "has_other_scenarios": has_other_scenarios},
                "metrics": {
                    "iterations": {"count": 30, "rate": 3},
                    "dropped_iterations": {"count": dropped, "rate": 3},
                },
            });
            serde_json::from_value(result).expect("it is a result")
        };
        let without_plan = RunnerResult { planned: None, ..runner(0.0, false, 0) };
        for (runners, wanted, expected) in [
            (vec![runner(100.0, false, 70), runner(100.0, false, 70)], 2, Some((200.0, 60.0))),
            // One runner was lost.
            (vec![runner(30.0, false, 0)], 2, Some((60.0, 30.0))),
            // Most iterations are from a scenario without a plan.
            (vec![runner(20.0, true, 15)], 1, Some((20.0, 5.0))),
            (vec![runner(20.0, true, 0)], 1, Some((20.0, 20.0))),
            // The iterations without a plan do not replace those of a lost runner.
            (vec![runner(20.0, true, 0)], 2, Some((40.0, 20.0))),
            (vec![runner(20.0, true, 0), without_plan.clone()], 2, Some((40.0, 20.0))),
            (vec![without_plan], 1, None),
            (vec![], 1, None),
            // Three runners share 90 iterations, and their parts are not exact.
            (vec![runner(29.999, false, 0); 3], 3, Some((90.0, 90.0))),
        ] {
            let load = CompletedIterations::of_all(&Vec::from_iter(&runners), wanted);
            assert_eq!(load.map(|load| (load.planned, load.made)), expected);
        }
    }
}
