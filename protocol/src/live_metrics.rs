//! Measurements that k6's summary does not contain: when requests finished, which ones were slow, and why some failed.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem;

use serde::{Deserialize, Serialize};

use crate::{FEW_NAMES, Interval, LoggedErrors, Timeline};

/// How many request names, and how many failure reasons, are kept for all runners together. Each runner reports at most
/// 100, but these may all differ between runners, for example if the URLs contain IDs.
const MOST_NAMES: usize = 500;
/// The name under which the request names or failure reasons that are not kept are added up.
pub const OTHERS: &str = "others";

/// The metrics that k6 sent to the agent while it ran, added up.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LiveMetrics {
    pub timeline: Timeline,
    /// The totals for each request name, such as `GET /orders`. Each `Interval` here covers the whole test.
    pub requests: BTreeMap<String, Interval>,
    /// How many requests failed for each reason, such as `GET /orders: status 503`.
    pub failures: BTreeMap<String, u64>,
    /// The errors in k6's log. Empty in results up to version 0.6.0.
    pub errors: LoggedErrors,
    /// Warnings about the runner, which `tminus` prints after its name, such as `was short of memory: raise its limit`.
    /// [`Shortage`](crate::Shortage) parses them. Version 0.4.0 also warns here about incomplete metrics.
    #[serde(rename = "lacked")]
    pub remarks: Vec<String>,
}

impl LiveMetrics {
    /// Adds up the metrics of several runners.
    pub fn of_all<'a>(runners: impl Iterator<Item = &'a Self>) -> Self {
        // `remarks` stays empty, because each remark is about a single runner.
        let mut all = Self::default();
        let mut timelines = Vec::new();
        let mut errors = Vec::new();
        for runner in runners {
            timelines.push(&runner.timeline);
            errors.push(&runner.errors);
            for (name, totals) in &runner.requests {
                let sum = all.requests.entry(name.clone()).or_default();
                sum.add_other_runner(totals);
            }
            for (reason, count) in &runner.failures {
                let sum = all.failures.entry(reason.clone()).or_default();
                *sum = sum.saturating_add(*count);
            }
        }
        merge_rare_entries(&mut all.requests);
        merge_rare_entries(&mut all.failures);
        all.timeline = Timeline::of_all(&timelines);
        all.errors = LoggedErrors::of_all(errors);
        if all.requests.len() > FEW_NAMES {
            // Drop the latencies by name, because they may be incomplete: a runner stops recording them as soon as it
            // has seen more than `FEW_NAMES` request names.
            for interval in &mut all.timeline.intervals {
                interval.by_name.clear();
            }
        }
        all
    }

    /// The reasons why requests failed, each with the number of these requests, the most frequent one first.
    pub fn failures(&self) -> Vec<(&String, u64)> {
        let mut failures = Vec::new();
        for (reason, count) in &self.failures {
            failures.push((reason, *count));
        }
        failures.sort_by_key(|(_, count)| Reverse(*count));
        failures
    }
}

/// What is counted for one request name, or for one failure reason.
trait Tally: Default {
    fn request_count(&self) -> u64;
    fn merge(&mut self, other: &Self);
}

impl Tally for Interval {
    fn request_count(&self) -> u64 {
        self.requests
    }

    fn merge(&mut self, other: &Self) {
        // Despite its name, this simply adds up two intervals, including their VUs.
        self.add_other_runner(other);
    }
}

impl Tally for u64 {
    fn request_count(&self) -> u64 {
        *self
    }

    fn merge(&mut self, other: &Self) {
        *self = self.saturating_add(*other);
    }
}

/// Keeps the [`MOST_NAMES`] entries with the most requests, and adds up the rest under [`OTHERS`].
fn merge_rare_entries<V: Tally>(entries: &mut BTreeMap<String, V>) {
    if entries.len() <= MOST_NAMES {
        return;
    }
    let mut by_frequency: Vec<(String, V)> = mem::take(entries).into_iter().collect();
    by_frequency.sort_by_key(|(_name, value)| Reverse(value.request_count()));
    let rare = by_frequency.split_off(MOST_NAMES);
    // `mem::take` emptied the map. Put the frequent entries back.
    entries.extend(by_frequency);
    let others = entries.entry(OTHERS.to_owned()).or_default();
    for (_name, value) in &rare {
        others.merge(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_runners_with_names_of_their_own_have_few_names_together() {
        let mut runners = Vec::new();
        for runner in 0..1000 {
            let mut metrics = LiveMetrics::default();
            for number in 0..100 {
                let requests = if runner == 7 { 9 } else { 1 };
                let interval = Interval { requests, ..Interval::default() };
                let name = format!("GET /orders/{runner}-{number}");
                metrics.failures.insert(name.clone(), requests);
                metrics.requests.insert(name, interval);
            }
            runners.push(metrics);
        }
        let all = LiveMetrics::of_all(runners.iter());
        assert_eq!(all.requests.len(), MOST_NAMES + 1);
        assert_eq!(all.failures.len(), MOST_NAMES + 1);
        let mut requests = 0;
        for interval in all.requests.values() {
            requests += interval.requests;
        }
        assert_eq!(requests, 999 * 100 + 900);
        assert_eq!(all.failures.values().sum::<u64>(), requests);
        assert_eq!(all.requests["GET /orders/7-99"].requests, 9);
    }
}
