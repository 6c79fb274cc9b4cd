//! The requests of several runners: all together, by name, and by scenario.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protocol::measurements::RequestSums;
use protocol::{
    Attempts, Interval, Metric, OTHERS, Protocol, ProtocolCounts, RunnerResult,
    take_unimportant_names,
};

use crate::merge::merge_metrics::trend_value;
use crate::merge::percentile::exact_percentile;

/// How many scenarios, and how many groups, are kept for all runners together. Each runner may have others.
const MAX_ROWS: usize = 500;
/// With fewer requests than this, a high p(95) may be chance.
const ENOUGH_REQUESTS: u64 = 5;

/// The requests that have something in common, such as the name `GET /orders`.
#[derive(Debug, Clone, Default)]
pub struct RequestRow {
    pub name: String,
    pub requests: u64,
    pub failed: u64,
    /// None if the row has no requests.
    pub latency: Option<Latency>,
    /// Whether a runner with too many names may have counted some of these requests as [`OTHERS`].
    pub is_partial: bool,
}

/// All times are in ms.
#[derive(Debug, Clone, Copy)]
pub struct Latency {
    /// None if only a histogram is known.
    pub average: Option<f64>,
    pub median: f64,
    pub p90: f64,
    pub p95: f64,
    pub p99: f64,
    pub max: f64,
}

impl Latency {
    fn new(average: Option<f64>, percentile: impl Fn(f64) -> Option<f64>) -> Option<Self> {
        Some(Self {
            average,
            median: percentile(50.0)?,
            p90: percentile(90.0)?,
            p95: percentile(95.0)?,
            p99: percentile(99.0)?,
            max: percentile(100.0)?,
        })
    }

    /// The latency of all samples of these Trends together. None if the Trends have no samples.
    pub(super) fn from_trends(trends: &[&Metric]) -> Option<Self> {
        let mut with_samples = trends.to_vec();
        with_samples.retain(|trend| trend.has_samples());
        if with_samples.is_empty() {
            return None;
        }
        let average = trend_value(&with_samples, "avg").map(|average| average.value);
        if with_samples.iter().any(|trend| trend.samples.is_empty()) {
            return Self::new(average, |percent| {
                Some(trend_value(&with_samples, &format!("p({percent})"))?.value)
            });
        }
        // Sort only once, because a thousand runners have 200,000 samples for each row.
        let mut samples: Vec<_> = with_samples
            .iter()
            .flat_map(|trend| &trend.samples)
            .copied()
            .collect();
        samples.sort_by(f64::total_cmp);
        Self::new(average, |percent| Some(exact_percentile(samples.clone(), percent)))
    }
}

impl RequestRow {
    pub(super) fn from_sums(name: &str, parts: &[&RequestSums]) -> Self {
        let mut attempts = Attempts::default();
        for sums in parts {
            attempts.add(sums.attempts());
        }
        let durations: Vec<_> = parts.iter().map(|sums| &sums.durations).collect();
        Self::new(name, attempts, Latency::from_trends(&durations))
    }

    fn new(name: &str, Attempts { requests, failed }: Attempts, latency: Option<Latency>) -> Self {
        Self { name: name.to_owned(), requests, failed, latency, is_partial: false }
    }

    pub fn attempts(&self) -> Attempts {
        Attempts { requests: self.requests, failed: self.failed }
    }

    /// Whether the row has so few requests that their latencies may be chance.
    pub fn is_rare(&self) -> bool {
        self.requests < ENOUGH_REQUESTS
    }

    pub fn median(&self) -> Option<f64> {
        Some(self.latency?.median)
    }

    pub fn p95(&self) -> Option<f64> {
        Some(self.latency?.p95)
    }
}

pub fn counts_by_protocol(runners: &[&RunnerResult]) -> ProtocolCounts {
    let mut counts = ProtocolCounts::default();
    for runner in runners {
        for protocol in Protocol::ALL {
            counts.add(protocol, runner.attempts(protocol));
        }
    }
    counts
}

/// The requests of all protocols together.
pub fn all_requests(runners: &[&RunnerResult]) -> RequestRow {
    let mut attempts = Attempts::default();
    let mut durations = Vec::new();
    for runner in runners {
        for protocol in Protocol::ALL {
            attempts.add(runner.attempts(protocol));
            durations.extend(runner.durations(protocol));
        }
    }
    RequestRow::new("", attempts, Latency::from_trends(&durations))
}

/// A row for each request name, the slowest first. Names with only a few requests come after the others, and names with
/// one request come last.
///
/// `totals_by_name`: the totals of all runners together.
pub fn rows_by_name(
    totals_by_name: &BTreeMap<String, Interval>,
    runners: &[&RunnerResult],
) -> Vec<RequestRow> {
    let mut rows: Vec<_> = totals_by_name
        .iter()
        .map(|(name, totals)| named_row(name, totals, runners))
        .collect();
    rows.sort_by(|one, other| {
        other
            .p95()
            .unwrap_or(0.0)
            .total_cmp(&one.p95().unwrap_or(0.0))
    });
    rows.sort_by_key(|row| Reverse((!row.is_rare(), row.requests > 1)));
    rows
}

fn named_row(name: &str, totals: &Interval, runners: &[&RunnerResult]) -> RequestRow {
    let durations: Vec<_> = runners
        .iter()
        .filter_map(|runner| runner.request_durations.get(name))
        .collect();
    // Killed runners and very large results only have the coarser histogram.
    let latency = if count_samples(&durations) == totals.requests {
        Latency::from_trends(&durations)
    } else {
        Latency::new(None, |percent| totals.percentile(percent))
    };
    let attempts = Attempts { requests: totals.requests, failed: totals.failed };
    let is_partial = runners.iter().any(|runner| {
        runner
            .live
            .iter()
            .any(|live| runner.may_lack_samples(&live.requests, name))
    });
    RequestRow { is_partial, ..RequestRow::new(name, attempts, latency) }
}

pub fn rows_by_scenario(runners: &[&RunnerResult]) -> Vec<RequestRow> {
    let breakdowns = runners.iter().flat_map(|runner| &runner.breakdown);
    let sums = breakdowns.flat_map(|breakdown| &breakdown.scenarios);
    parts_by_name(sums, |sums| Some(&sums.durations))
        .into_iter()
        .map(|(name, parts)| RequestRow::from_sums(&name, &parts))
        .collect()
}

/// Collects what the runners report under each name. Beyond [`MAX_ROWS`], the unimportant names become [`OTHERS`].
///
/// `trend_of`: the samples that show how frequent and how slow a name is.
pub(super) fn parts_by_name<'a, T>(
    named_parts: impl Iterator<Item = (&'a String, &'a T)>,
    trend_of: fn(&T) -> Option<&Metric>,
) -> BTreeMap<String, Vec<&'a T>> {
    let mut by_name: BTreeMap<String, Vec<&T>> = BTreeMap::new();
    for (name, part) in named_parts {
        by_name.entry(name.clone()).or_default().push(part);
    }
    let trends =
        |parts: &Vec<&'a T>| -> Vec<_> { parts.iter().copied().filter_map(trend_of).collect() };
    let count = |parts: &Vec<&'a T>| count_samples(&trends(parts));
    let slowness = |parts: &Vec<&'a T>| {
        trend_value(&trends(parts), "avg").map_or_default(|average| average.value)
    };
    for parts in take_unimportant_names(&mut by_name, MAX_ROWS, count, slowness) {
        by_name.entry(OTHERS.to_owned()).or_default().extend(parts);
    }
    by_name
}

pub(super) fn count_samples(trends: &[&Metric]) -> u64 {
    trend_value(trends, "count").map_or_default(|count| count.value as u64)
}

#[cfg(test)]
mod tests {
    use protocol::LatencyHistogram;

    use super::*;

    #[test]
    fn requests_that_are_slow_by_chance_do_not_hide_those_that_always_are() {
        let mut totals_by_name = BTreeMap::new();
        for (name, requests, milliseconds) in
            [("once", 1, 900.0), ("twice", 2, 800.0), ("quick", 90, 5.0), ("slow", 20, 300.0)]
        {
            let totals: &mut Interval = totals_by_name.entry(name.to_owned()).or_default();
            for _ in 0..requests {
                totals.count_request(milliseconds, LatencyHistogram::bucket_of(milliseconds));
            }
        }
        let names: Vec<_> = rows_by_name(&totals_by_name, &[])
            .into_iter()
            .map(|row| row.name)
            .collect();
        assert_eq!(names, ["slow", "quick", "twice", "once"]);
    }
}
