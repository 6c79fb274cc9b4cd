//! The requests of a test by name and interval, and how long each name usually takes.

use std::collections::BTreeSet;
use std::ops::Range;

use protocol::{Interval, LatencyHistogram, LiveMetrics, OTHERS, Timeline};

use super::{TestEvent, intervals_around};

/// The names stand for all requests, or all failures, if they cover this share. A lost runner reports none.
const NAMED_SHARE: f64 = 0.99;
/// To find its usual latency, a name's requests are divided into this many consecutive parts.
const PARTS: u64 = 5;
/// A median needs fewer requests, and a shorter part has less of a gradual rise in it.
const PARTS_FOR_MEDIAN: u64 = 10;
const MIN_REQUESTS_OF_PART: u64 = 10;
/// If this share of an interval's requests failed, its latencies say little, because failures are often quick.
const MANY_FAILURES: f64 = 0.2;
/// A request that got no response after about a second or more has timed out, whatever its tags.
const LONG_WAIT_MS: f64 = 900.0;
/// A target that locks up also holds the requests that began up to this long before.
const SECONDS_IN_FLIGHT: usize = 1;

pub struct Requests<'a> {
    pub timeline: &'a Timeline,
    /// The totals of the whole test by name, also of the names that `by_name` lacks.
    totals: Vec<&'a Interval>,
    pub all: RequestSeries<'a>,
    /// The most frequent names.
    pub by_name: Vec<RequestSeries<'a>>,
    /// Whether `by_name` has all requests.
    pub are_all_named: bool,
    /// Whether `by_name` has the failures too. It may not if a test has many names.
    pub has_named_failures: bool,
    /// How many requests of the whole test timed out according to their tag `error`.
    named_timeouts: u64,
    /// For each interval, whether an event has explained it.
    pub is_explained: Vec<bool>,
}

/// The requests of one name, or all together, by the interval in which they ended.
pub struct RequestSeries<'a> {
    /// None for all requests together.
    pub name: Option<&'a str>,
    pub requests: Vec<f64>,
    pub failed: Vec<f64>,
    pub latencies: Vec<LatencyHistogram>,
}

impl<'a> Requests<'a> {
    pub fn new(live: &'a LiveMetrics) -> Self {
        let timeline = &live.timeline;
        let names: BTreeSet<_> = timeline
            .intervals
            .iter()
            .flat_map(|interval| interval.by_name.keys())
            .collect();
        let by_name: Vec<_> = names
            .into_iter()
            .map(|name| RequestSeries::for_name(name, timeline))
            .collect();
        let all = RequestSeries::for_all(timeline);
        let named_requests: f64 = by_name.iter().flat_map(|series| &series.requests).sum();
        let named_failures: f64 = by_name.iter().flat_map(|series| &series.failed).sum();
        let are_all_named = named_requests >= NAMED_SHARE * all.requests.iter().sum::<f64>();
        let are_failures_named = named_failures >= NAMED_SHARE * all.failed.iter().sum::<f64>();
        let single_names = live.requests.iter().filter(|(name, _)| *name != OTHERS);
        let timeouts = live
            .failures
            .iter()
            .filter(|(failure, _count)| failure.is_timeout());
        Self {
            timeline,
            named_timeouts: timeouts
                .map(|(_failure, count)| *count)
                .fold(0, u64::saturating_add),
            totals: single_names.map(|(_name, totals)| totals).collect(),
            all,
            has_named_failures: are_failures_named && are_all_named,
            are_all_named,
            by_name,
            is_explained: vec![false; timeline.intervals.len()],
        }
    }

    /// Marks the times of these events as explained, with the seconds in which they began and ended.
    pub fn leave_out(&mut self, events: &[TestEvent]) {
        for TestEvent { time, .. } in events {
            let intervals = intervals_around(self.timeline, time);
            self.is_explained[intervals].fill(true);
        }
    }

    /// How many requests began at about this second or later, and timed out. All of these numbers are upper bounds: a
    /// timeline counts timeouts together with refused connections, and has only the interval in which a request ended.
    pub fn timeouts_begun_since(&self, second: usize) -> f64 {
        let Timeline { step, intervals, .. } = self.timeline;
        let mut unanswered = 0.0;
        let mut long_waits = 0.0;
        let first_later_interval = second / step + 1;
        for (index, interval) in intervals.iter().enumerate().skip(first_later_interval) {
            // A request that ended in this interval, and took longer than this, began before `second`.
            let end_of_interval = (index + 1) * step;
            let max_wait_seconds = end_of_interval + SECONDS_IN_FLIGHT - second;
            let begun_earlier = interval.latency.count_above(1e3 * max_wait_seconds as f64);
            let begun_since = interval.unanswered.saturating_sub(begun_earlier);
            let slow_requests = interval.latency.count_above(LONG_WAIT_MS);
            unanswered += begun_since as f64;
            long_waits += begun_since.min(slow_requests) as f64;
        }
        // Only the tag `error` shows the timeout of a connection attempt, whose duration is 0.
        let known_by_tag = unanswered.min(self.named_timeouts as f64);
        known_by_tag.max(long_waits)
    }

    /// The whole test's totals of each name that has enough requests to show what is normal for it.
    pub fn totals_of_frequent_names(&self) -> impl Iterator<Item = &Interval> {
        let enough = 3;
        self.totals
            .iter()
            .copied()
            .filter(move |totals| totals.requests >= enough)
    }

    /// How many requests of a series failed in an interval. If that is unknown, they failed as often as all others.
    pub fn failures_of(&self, series: &RequestSeries, index: usize) -> f64 {
        let share = self.timeline.intervals[index].failed_share();
        let estimate = if self.has_named_failures {
            0.0
        } else {
            share * series.requests[index]
        };
        series.failed[index].max(estimate)
    }

    /// The latencies of a series, without the intervals in which many requests failed.
    pub fn latencies_of_successes(&self, series: &RequestSeries) -> Vec<LatencyHistogram> {
        let mut latencies = series.latencies.clone();
        for (index, latency) in latencies.iter_mut().enumerate() {
            if self.failures_of(series, index) > MANY_FAILURES * series.requests[index] {
                *latency = LatencyHistogram::default();
            }
        }
        latencies
    }
}

impl<'a> RequestSeries<'a> {
    fn for_all(timeline: &Timeline) -> Self {
        let intervals = || timeline.intervals.iter();
        Self {
            name: None,
            requests: intervals()
                .map(|interval| interval.requests as f64)
                .collect(),
            failed: intervals().map(|interval| interval.failed as f64).collect(),
            latencies: intervals()
                .map(|interval| interval.latency.clone())
                .collect(),
        }
    }

    fn for_name(name: &'a str, timeline: &Timeline) -> Self {
        let latencies: Vec<_> = timeline
            .intervals
            .iter()
            .map(|interval| interval.by_name.get(name).cloned().unwrap_or_default())
            .collect();
        let requests = latencies
            .iter()
            .map(|latency| latency.count() as f64)
            .collect();
        let failed = timeline
            .intervals
            .iter()
            .map(|interval| interval.failed_by_name.get(name).copied().unwrap_or(0) as f64)
            .collect();
        Self { name: Some(name), requests, failed, latencies }
    }

    pub fn requests_in(&self, intervals: &Range<usize>) -> f64 {
        self.requests[intervals.clone()].iter().sum()
    }

    pub fn failed_in(&self, intervals: &Range<usize>) -> f64 {
        self.failed[intervals.clone()].iter().sum()
    }
}

/// The latency in ms that three quarters of the requests kept in the best part of the test. None without requests.
pub fn usual_latency(latencies: &[LatencyHistogram]) -> Option<f64> {
    lowest_percentile(latencies, 75.0, PARTS)
}

/// The median in the best part of the test.
pub fn lowest_median(latencies: &[LatencyHistogram]) -> Option<f64> {
    lowest_percentile(latencies, 50.0, PARTS_FOR_MEDIAN)
}

/// The lowest value that a percentile has in any of this many consecutive parts of the requests.
fn lowest_percentile(latencies: &[LatencyHistogram], percent: f64, parts: u64) -> Option<f64> {
    let all = sum_of(latencies);
    let part_size = (all.count() / parts).max(MIN_REQUESTS_OF_PART);
    let mut lowest = all.percentile(percent)?;
    // Parts end with an interval, so the last one is too small. Going backwards too gives the end a part of its own.
    let forwards: Vec<_> = latencies
        .iter()
        .filter(|latency| !latency.0.is_empty())
        .collect();
    let backwards: Vec<_> = forwards.iter().copied().rev().collect();
    for intervals in [forwards, backwards] {
        let mut part = LatencyHistogram::default();
        for latency in intervals {
            part.add(latency);
            if part.count() >= part_size {
                lowest = lowest.min(part.percentile(percent)?);
                part = LatencyHistogram::default();
            }
        }
    }
    Some(lowest)
}

pub fn sum_of<'a>(latencies: impl IntoIterator<Item = &'a LatencyHistogram>) -> LatencyHistogram {
    let mut sum = LatencyHistogram::default();
    for latency in latencies {
        sum.add(latency);
    }
    sum
}
