//! What a scenario planned, and what became of its iterations. A script's load is the sum of its scenarios, and a
//! test's load is the sum of its scripts.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, RunnerResult, is_zero};
use crate::report::clean::{clean_count, clean_number};

/// Scenarios by name.
pub type Scenarios = BTreeMap<String, Scenario>;

/// The name of a script's scenarios together, if a runner cannot tell them apart.
pub const ALL_SCENARIOS: &str = "";

/// A scenario that ends this much before its time was stopped.
pub const EARLY_END_SECONDS: f64 = 0.1;

/// One scenario, in one runner or in several together. Times are in seconds after the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Scenario {
    pub start: f64,
    /// For how long it starts iterations. None if it ends after a number of them.
    pub planned_seconds: Option<f64>,
    /// How many iterations it plans. None if its VUs run as many as they can.
    pub planned: Option<f64>,
    /// How many of `planned` are due just when the time is over. It is chance whether k6 starts them.
    #[serde(skip_serializing_if = "is_zero")]
    pub due_at_end: f64,
    /// How many VUs it plans at most. None for an arrival rate, whose load does not depend on them.
    pub looping_vus: Option<f64>,
    /// Its average VUs or arrival rate, as a share of the highest: 0.5 for a ramp from zero, and 1 without a ramp. None
    /// before 0.9.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub average_of_peak: Option<f64>,
    /// Its VUs or arrival rate when all scenarios of its script have the most of them, as a share of its highest. None
    /// before 0.24, and if it ends after a number of iterations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub share_at_top: Option<f64>,

    /// When its last iteration ended, or its time was over.
    pub end: f64,
    /// How many requests finished.
    pub requests: u64,
    pub completed: u64,
    /// Iterations that never began, because no VU was free or the time was over.
    pub dropped: u64,
    /// Those of `dropped` that found no free VU while k6 could still add one. That is no overload.
    #[serde(rename = "droppedForNewVUs")]
    pub dropped_for_new_vus: u64,
    /// How many VUs k6 added to `preAllocatedVUs`, at most. It drops one iteration for each, and more if that is slow.
    #[serde(rename = "addedVUs")]
    pub added_vus: u64,
    /// Iterations that began, but were cut off. k6 has no samples of the requests that they were waiting for.
    pub interrupted: u64,
    /// Iterations that are in no other count because of `--skip-first`.
    pub skipped: u64,
    /// Those of `interrupted` that hung.
    pub stuck: u64,
    /// Whether iterations were interrupted, but none of them hung.
    pub has_long_iterations: bool,
}

impl Scenario {
    /// Adds another runner's part of this scenario, or another scenario.
    pub fn add(&mut self, other: &Self) {
        let add_known = |a: Option<f64>, b: Option<f64>| Some(a? + b?);
        let planned_ends = self.planned_end().zip(other.planned_end());
        self.stuck = self
            .stuck_iterations()
            .saturating_add(other.stuck_iterations());
        self.start = self.start.min(other.start);
        self.planned_seconds = planned_ends.map(|(a, b)| a.max(b) - self.start);
        self.planned = add_known(self.planned, other.planned);
        self.due_at_end += other.due_at_end;
        self.looping_vus = add_known(self.looping_vus, other.looping_vus);
        self.average_of_peak = self.average_of_peak.or(other.average_of_peak);
        self.share_at_top = self.share_at_top.or(other.share_at_top);
        self.end = self.end.max(other.end);
        self.requests = self.requests.saturating_add(other.requests);
        self.completed = self.completed.saturating_add(other.completed);
        self.dropped = self.dropped.saturating_add(other.dropped);
        self.dropped_for_new_vus = self
            .dropped_for_new_vus
            .saturating_add(other.dropped_for_new_vus);
        self.added_vus = self.added_vus.saturating_add(other.added_vus);
        self.interrupted = self.interrupted.saturating_add(other.interrupted);
        self.skipped = self.skipped.saturating_add(other.skipped);
        self.has_long_iterations |= other.has_long_iterations;
    }

    /// Multiplies what is planned, for example to include runners that could not report their part.
    pub fn scale_plan(&mut self, factor: f64) {
        self.planned = self.planned.map(|planned| planned * factor);
        self.due_at_end *= factor;
        self.looping_vus = self.looping_vus.map(|vus| vus * factor);
    }

    /// How many of the planned iterations belong to the judged part of the test.
    pub fn judged_plan(&self) -> Option<f64> {
        let planned = (self.planned? - self.skipped as f64).max(0.0);
        let due = self.completed as f64 + self.dropped as f64 + self.interrupted as f64;
        let never_due = (planned - due).clamp(0.0, self.due_at_end.round());
        Some(planned - never_due)
    }

    /// How many of these iterations belong to the judged plan. k6 may start one more just as the time ends, which makes
    /// up for no dropped one, and for none of another scenario.
    pub fn within_plan(&self, iterations: u64) -> f64 {
        let not_dropped = self.judged_plan().unwrap_or(0.0) - self.dropped as f64;
        not_dropped.max(0.0).min(iterations as f64)
    }

    /// Whether any of its iterations became due. With a small part of the load, k6 may give it no VU.
    pub fn has_run(&self) -> bool {
        [self.completed, self.dropped, self.interrupted, self.skipped, self.requests] != [0; 5]
    }

    /// When it stops starting iterations.
    pub fn planned_end(&self) -> Option<f64> {
        Some(self.start + self.planned_seconds?)
    }

    /// How long its last iterations went on after that, in seconds.
    pub fn overrun(&self) -> f64 {
        self.planned_end()
            .map_or_default(|planned_end| (self.end - planned_end).max(0.0))
    }

    /// For how many seconds it started iterations.
    pub fn sending_seconds(&self) -> f64 {
        self.end - self.overrun() - self.start
    }

    /// How many of the interrupted iterations hung.
    pub fn stuck_iterations(&self) -> u64 {
        self.stuck.min(self.interrupted)
    }

    /// How many iterations of an arrival rate are known to have been under way as usual when its planned end cut them off.
    /// If no iteration ever completed, nothing shows what is usual.
    pub fn cut_by_planned_end(&self) -> u64 {
        let has_reached_end = self
            .planned_end()
            .is_some_and(|planned_end| self.end >= planned_end - EARLY_END_SECONDS);
        if self.planned.is_some() && has_reached_end && self.completed > 0 {
            self.interrupted - self.stuck_iterations()
        } else {
            0
        }
    }

    /// How fast its iterations were worked off: 0.5 if that took twice as long as starting them.
    pub fn pace(&self) -> f64 {
        // The time for which k6 waited in vain for a response says nothing about the others.
        if self.interrupted > 0 || self.overrun() == 0.0 {
            return 1.0;
        }
        self.sending_seconds() / (self.end - self.start)
    }

    pub(crate) fn clean(&mut self) {
        let optional = [&mut self.planned_seconds, &mut self.planned, &mut self.looping_vus];
        for number in optional.into_iter().flatten() {
            *number = clean_number(*number).max(0.0);
        }
        self.due_at_end = clean_number(self.due_at_end).max(0.0);
        for share in [&mut self.average_of_peak, &mut self.share_at_top] {
            *share = share.map(|share| clean_number(share).clamp(0.0, 1.0));
        }
        self.start = clean_number(self.start).max(0.0);
        self.end = clean_number(self.end).max(self.start);
        for count in [
            &mut self.requests,
            &mut self.completed,
            &mut self.dropped,
            &mut self.interrupted,
            &mut self.skipped,
        ] {
            *count = clean_count(*count);
        }
        self.dropped_for_new_vus = self.dropped_for_new_vus.min(self.dropped);
        self.added_vus = self.added_vus.min(self.dropped_for_new_vus);
    }
}

impl RunnerResult {
    /// A Counter's value. 0 if the runner has no such Counter.
    pub fn count_of(&self, counter: &str) -> u64 {
        let metric = self.metrics.get(counter);
        let counter = metric.filter(|metric| metric.kind() == Kind::Counter);
        counter
            .and_then(|counter| counter.get("count"))
            .unwrap_or(0.0) as u64
    }
}

/// The highest rate that scenarios reach together. Only those that run at the same time add up.
///
/// `count`: what a scenario sent in all. It counts as spread evenly over its time.
pub fn peak_rate(scenarios: &[Scenario], count: impl Fn(&Scenario) -> f64) -> f64 {
    let mut peak = 0.0_f64;
    for first in scenarios {
        // Look at the middle of each scenario, because those that follow each other overlap by some milliseconds.
        let moment = first.start + seconds_of_rate(first) / 2.0;
        let mut rate = 0.0;
        for scenario in scenarios {
            let seconds = seconds_of_rate(scenario);
            if (scenario.start..scenario.start + seconds).contains(&moment) {
                rate += count(scenario) / seconds;
            }
        }
        peak = peak.max(rate);
    }
    peak
}

/// A single request that takes 5 ms is not a load of 200 requests/s, so a number of iterations counts for at least 1 s.
fn seconds_of_rate(scenario: &Scenario) -> f64 {
    match scenario.planned_seconds {
        Some(_) => scenario.sending_seconds(),
        None => scenario.sending_seconds().max(1.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_iteration_at_the_very_end_is_planned_only_if_k6_started_it() {
        for (completed, dropped, expected) in
            [(56, 0, 56.0), (55, 0, 55.0), (54, 1, 55.0), (40, 0, 54.0)]
        {
            let ramp = Scenario {
                planned: Some(60.0),
                due_at_end: 2.0,
                skipped: 4,
                completed,
                dropped,
                ..Scenario::default()
            };
            assert_eq!(ramp.judged_plan(), Some(expected), "{ramp:?}");
        }
    }

    #[test]
    fn only_scenarios_at_the_same_time_add_up() {
        let timed = |start: f64, seconds: f64, overrun: f64, requests: u64| Scenario {
            start,
            planned_seconds: Some(seconds),
            end: start + seconds + overrun,
            requests,
            ..Scenario::default()
        };
        let counted = Scenario { end: 4.0, requests: 100, ..Scenario::default() };
        for (scenarios, expected) in [
            (vec![], 0.0),
            (vec![Scenario::default()], 0.0),
            // A request that hangs does not make the load smaller.
            (vec![timed(0.0, 10.0, 30.0, 400)], 40.0),
            // A threshold stopped it after half of its time.
            (vec![timed(0.0, 10.0, -5.0, 200)], 40.0),
            (vec![timed(0.0, 2.01, 0.0, 12), timed(2.0, 2.0, 0.0, 120)], 60.0),
            (vec![timed(0.0, 10.0, 0.0, 100), timed(8.0, 2.0, 0.0, 120)], 70.0),
            (vec![timed(0.0, 10.0, 0.0, 100), counted], 35.0),
            (
                vec![timed(0.0, 10.0, 0.0, 100), Scenario { end: 0.005, requests: 1, ..counted }],
                11.0,
            ),
        ] {
            let rate = peak_rate(&scenarios, |scenario| scenario.requests as f64);
            assert_eq!(rate, expected, "{scenarios:?}");
        }
    }

    #[test]
    fn an_extra_iteration_is_not_planned_and_makes_up_for_no_dropped_one() {
        for (completed, dropped, expected) in
            [(96, 2, 94.0), (66, 32, 64.0), (50, 1, 50.0), (98, 0, 96.0), (0, 98, 0.0)]
        {
            let scenario =
                Scenario { planned: Some(96.0), completed, dropped, ..Scenario::default() };
            assert_eq!(scenario.judged_plan(), Some(96.0), "{scenario:?}");
            assert_eq!(scenario.within_plan(completed), expected, "{scenario:?}");
        }
    }
}
