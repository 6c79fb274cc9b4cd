//! Measurements that k6's summary does not contain: when requests finished, which ones were slow, and why some failed.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::mem;

use serde::{Deserialize, Serialize};

use super::timeline::names_over_time::most_frequent_names;
use crate::{Failure, Interval, LoggedErrors, Protocol, ProtocolCounts, Timeline};

/// How many request names, and how many failure reasons, are kept for all runners together. Each runner reports at most
/// 100, but these may all differ between runners, for example if the URLs contain the names of products.
const MAX_NAMES: usize = 500;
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
    pub failures: BTreeMap<Failure, u64>,
    /// When the first request failed for each of these reasons, in seconds after the start time.
    pub first_failures: BTreeMap<Failure, f64>,
    /// The same requests by protocol.
    pub protocols: ProtocolCounts,
    /// The errors in k6's log.
    pub errors: LoggedErrors,
}

impl LiveMetrics {
    /// Adds up the metrics of several runners.
    pub fn from_runners<'a>(runners: impl Iterator<Item = &'a Self>) -> Self {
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
            for (reason, first_at) in &runner.first_failures {
                let earliest = all
                    .first_failures
                    .entry(reason.clone())
                    .or_insert(*first_at);
                *earliest = earliest.min(*first_at);
            }
            for protocol in Protocol::ALL {
                all.protocols.add(protocol, runner.protocols.get(protocol));
            }
        }
        let count = |totals: &Interval| totals.requests;
        let slowness = |totals: &Interval| totals.percentile(95.0).unwrap_or_default();
        for totals in take_unimportant_names(&mut all.requests, MAX_NAMES, count, slowness) {
            let others = all.requests.entry(OTHERS.to_owned()).or_default();
            others.add_other_runner(&totals);
        }
        all.keep_frequent_failures(MAX_NAMES);
        all.timeline = Timeline::from_runners(&timelines);
        all.errors = LoggedErrors::from_runners(errors);
        all
    }

    /// Leaves as many names in the timeline as a runner reports.
    pub fn keep_frequent_names(&mut self) {
        self.timeline
            .keep_names(&most_frequent_names(&[&self.timeline]));
    }

    /// The reasons why requests failed, each with the number of these requests, the most frequent one first.
    pub fn failures(&self) -> Vec<(&Failure, u64)> {
        let mut failures: Vec<_> = self
            .failures
            .iter()
            .map(|(reason, count)| (reason, *count))
            .collect();
        failures.sort_by_key(|(_, count)| Reverse(*count));
        failures
    }

    /// Keeps the most frequent failure reasons, and adds up the rest under [`OTHERS`].
    pub fn keep_frequent_failures(&mut self, most_kept: usize) {
        let mut by_frequency: Vec<_> = mem::take(&mut self.failures).into_iter().collect();
        by_frequency.sort_by_key(|(_reason, count)| Reverse(*count));
        for (rank, (reason, count)) in by_frequency.into_iter().enumerate() {
            let kept_reason = if rank < most_kept {
                reason
            } else {
                Failure::from(OTHERS.to_owned())
            };
            let sum = self.failures.entry(kept_reason).or_default();
            *sum = sum.saturating_add(count);
        }
        self.first_failures
            .retain(|reason, _| self.failures.contains_key(reason));
    }
}

/// Removes and returns all entries but `most_kept`. Half of those that stay are the most frequent, and the other half
/// are the slowest of the rest.
///
/// `slowness`: in ms.
pub fn take_unimportant_names<V>(
    entries: &mut BTreeMap<String, V>,
    most_kept: usize,
    count: impl Fn(&V) -> u64,
    slowness: impl Fn(&V) -> f64,
) -> Vec<V> {
    if entries.len() <= most_kept {
        return Vec::new();
    }
    let others = entries.remove_entry(OTHERS);
    let mut ranked: Vec<_> = mem::take(entries).into_iter().collect();
    ranked.sort_by_key(|(_name, entry)| Reverse(count(entry)));
    ranked[most_kept / 2..].sort_by_cached_key(|(_name, entry)| {
        // Use whole µs, because `f64` cannot be a sort key.
        Reverse((1e3 * slowness(entry)) as u64)
    });
    let unimportant = ranked.split_off(most_kept);
    entries.extend(ranked);
    entries.extend(others);
    unimportant
        .into_iter()
        .map(|(_name, entry)| entry)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LatencyHistogram;

    #[test]
    fn a_thousand_runners_with_names_of_their_own_have_few_names_together() {
        let mut runners = Vec::new();
        for runner in 0..1000 {
            let mut metrics = LiveMetrics::default();
            for number in 0..100 {
                let requests = if runner == 7 { 9 } else { 1 };
                let mut interval = Interval { requests, ..Interval::default() };
                let milliseconds = if runner == 999 { 400.0 } else { 1.0 };
                interval
                    .latency
                    .count_in(LatencyHistogram::bucket_of(milliseconds));
                let name = format!("GET /orders/{runner}-{number}");
                metrics.failures.insert(name.clone().into(), requests);
                metrics.requests.insert(name, interval);
            }
            runners.push(metrics);
        }
        let all = LiveMetrics::from_runners(runners.iter());
        assert_eq!(all.requests.len(), MAX_NAMES + 1);
        assert_eq!(all.failures.len(), MAX_NAMES + 1);
        let mut requests = 0;
        for interval in all.requests.values() {
            requests += interval.requests;
        }
        assert_eq!(requests, 999 * 100 + 900);
        assert_eq!(all.failures.values().sum::<u64>(), requests);
        assert_eq!(all.requests["GET /orders/7-99"].requests, 9);
        assert!(all.requests.contains_key("GET /orders/999-99"), "it is rare, but slow");
    }
}
