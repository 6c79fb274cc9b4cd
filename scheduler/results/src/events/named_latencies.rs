//! The latencies of each request name over time, compared with what is usual for that name.

use std::ops::Range;
use std::slice;

use protocol::{LatencyHistogram, Timeline};

use super::request_series::{RequestSeries, Requests, lowest_median, sum_of, usual_latency};
use super::{Medians, TestEvent, intervals_around};

/// A latency is far above another if it is this many times as long, and this much longer.
pub const SLOW_FACTOR: f64 = 2.0;
pub const NOTICEABLE_MS: f64 = 100.0;
/// A smaller rise does not show.
pub const VISIBLE_FACTOR: f64 = 1.2;
/// The share of the requests that counts as most of them.
pub const CLEAR_MAJORITY: f64 = 0.7;
pub const MIN_FOR_MEDIAN: u64 = 10;
/// Fewer requests say nothing about a name.
const MIN_REQUESTS_OF_NAME: u64 = 3;
/// Of this many names, one may look normal by chance while all are slow.
const NAMES_PER_EXCEPTION: usize = 10;

/// The requests of one name, by the interval in which they began. Latencies are in ms.
#[derive(Clone)]
pub struct Name<'a> {
    name: &'a str,
    latencies: Vec<LatencyHistogram>,
    /// Those of `latencies` that may be the timeouts of a burst of failures.
    timeouts: Vec<LatencyHistogram>,
    pub usual: f64,
    pub lowest_median: f64,
}

/// Leaves out the times that are explained. A burst of failures does not explain why requests were slow in it.
pub fn names<'a>(requests: &Requests<'a>, bursts: &[TestEvent]) -> Vec<Name<'a>> {
    let mut is_in_burst = vec![false; requests.is_explained.len()];
    for burst in bursts {
        is_in_burst[intervals_around(requests.timeline, &burst.time)].fill(true);
    }
    let all_series = requests.by_name.iter();
    all_series
        .filter_map(|series| Name::new(series, requests, &is_in_burst))
        .collect()
}

impl<'a> Name<'a> {
    fn new(series: &RequestSeries<'a>, requests: &Requests, is_in_burst: &[bool]) -> Option<Self> {
        let mut by_end = requests.latencies_of_successes(series);
        let mut timeouts = vec![LatencyHistogram::default(); by_end.len()];
        let in_bursts = || (0..is_in_burst.len()).filter(|index| is_in_burst[*index]);
        for index in in_bursts() {
            by_end[index] = LatencyHistogram::default();
        }
        let without_bursts = by_start(&by_end, requests);
        let usual = usual_latency(&without_bursts)?;
        for index in in_bursts() {
            // A histogram does not say which requests failed. They may be the quickest, or the slowest.
            let latency = &series.latencies[index];
            let failed = requests.failures_of(series, index).round() as u64;
            let slow = latency.count_above(far_above(usual));
            let successes = latency.count().saturating_sub(failed);
            by_end[index] = slowest(latency, successes.max(slow));
            timeouts[index] = slowest(&by_end[index], failed);
        }
        Some(Self {
            name: series.name?,
            latencies: by_start(&by_end, requests),
            timeouts: by_start(&timeouts, requests),
            usual,
            lowest_median: lowest_median(&without_bursts)?,
        })
    }

    /// As if it had no requests outside these times. None if it has none within them.
    pub fn within(&self, times: &[Range<usize>]) -> Option<Self> {
        let mut part = self.clone();
        for index in 0..self.latencies.len() {
            if !times.iter().any(|time| time.contains(&index)) {
                part.leave_out(index..index + 1);
            }
        }
        part.usual = usual_latency(&part.latencies)?;
        part.lowest_median = lowest_median(&part.latencies)?;
        Some(part)
    }

    pub fn leave_out(&mut self, intervals: Range<usize>) {
        self.latencies[intervals.clone()].fill(LatencyHistogram::default());
        self.timeouts[intervals].fill(LatencyHistogram::default());
    }

    pub fn latency_in(&self, intervals: &Range<usize>) -> LatencyHistogram {
        sum_of(&self.latencies[intervals.clone()])
    }

    pub fn timeouts_in(&self, intervals: &Range<usize>) -> LatencyHistogram {
        sum_of(&self.timeouts[intervals.clone()])
    }
}

/// Takes the times of these events out of the names that they are about.
pub fn leave_out_events(names: &mut [Name], events: &[TestEvent], timeline: &Timeline) {
    for name in names {
        for event in events {
            if event
                .request
                .as_ref()
                .is_none_or(|request| request == name.name)
            {
                name.leave_out(intervals_around(timeline, &event.time));
            }
        }
    }
}

/// The lowest latency that is far above this one.
pub fn far_above(milliseconds: f64) -> f64 {
    f64::max(SLOW_FACTOR * milliseconds, milliseconds + NOTICEABLE_MS)
}

fn slowest(latency: &LatencyHistogram, mut wanted: u64) -> LatencyHistogram {
    let mut slowest = LatencyHistogram::default();
    for (bucket, count) in latency.0.iter().rev() {
        let taken = wanted.min(*count);
        if taken > 0 {
            slowest.0.insert(*bucket, taken);
        }
        wanted -= taken;
    }
    slowest
}

/// Moves each request from the interval in which it ended to the one in which it probably began, unless that is
/// explained.
fn by_start(by_end: &[LatencyHistogram], requests: &Requests) -> Vec<LatencyHistogram> {
    let mut moved = vec![LatencyHistogram::default(); by_end.len()];
    for (index, latency) in by_end.iter().enumerate() {
        for (bucket, count) in &latency.0 {
            let intervals =
                LatencyHistogram::middle_of(*bucket) / 1e3 / requests.timeline.step as f64;
            let start = index.saturating_sub(intervals.round() as usize);
            if !requests.is_explained[start] {
                let sum = moved[start].0.entry(*bucket).or_default();
                *sum = sum.saturating_add(*count);
            }
        }
    }
    moved
}

/// Whether most requests of each name took longer than usual.
pub fn are_all_raised(names: &[Name], intervals: &Range<usize>) -> bool {
    let telling = telling_names(names, intervals);
    let mut exceptions = 0;
    for name in &telling {
        let latency = name.latency_in(intervals);
        if (latency.count_above(name.usual) as f64) < CLEAR_MAJORITY * latency.count() as f64 {
            exceptions += 1;
        }
    }
    exceptions <= telling.len() / NAMES_PER_EXCEPTION
}

/// The names that an event in these intervals is about, and its [`TestEvent::request`].
pub fn concerned_names<'a>(
    names: &'a [Name],
    intervals: &Range<usize>,
    requests: &Requests,
) -> (&'a [Name<'a>], Option<String>) {
    match telling_names(names, intervals)[..] {
        [only] if requests.by_name.len() > 1 => (slice::from_ref(only), Some(only.name.to_owned())),
        _ => (names, None),
    }
}

/// The names that can show a rise in these intervals: they have requests, and are not always slower than the others
/// are now.
fn telling_names<'a>(names: &'a [Name], intervals: &Range<usize>) -> Vec<&'a Name<'a>> {
    let median = latency_in(names, intervals)
        .percentile(50.0)
        .unwrap_or_default();
    names
        .iter()
        .filter(|name| name.latency_in(intervals).count() >= MIN_REQUESTS_OF_NAME)
        .filter(|name| name.lowest_median <= 2.0 * median)
        .collect()
}

/// `bad_from`: the latency above which a request counts as bad.
pub fn scores(names: &[Name], bad_from: impl Fn(&Name) -> f64) -> Vec<f64> {
    let mut scores = vec![0.0; names.first().map_or_default(|name| name.latencies.len())];
    for name in names {
        for (score, latency) in scores.iter_mut().zip(&name.latencies) {
            *score += latency.count_above(bad_from(name)) as f64
                - CLEAR_MAJORITY * latency.count() as f64;
        }
    }
    scores
}

/// The median in these intervals, and in the best part of the test. None if they are too close to show the rise.
pub fn medians(names: &[Name], intervals: &Range<usize>) -> Option<Medians> {
    let all_intervals = 0..names.first()?.latencies.len();
    let together: Vec<_> = all_intervals
        .map(|index| latency_in(names, &(index..index + 1)))
        .collect();
    let usual = lowest_median(&together)?;
    let raised = latency_in(names, intervals).percentile(50.0)?;
    (raised > VISIBLE_FACTOR * usual).then_some(Medians { usual, raised })
}

fn latency_in(names: &[Name], intervals: &Range<usize>) -> LatencyHistogram {
    sum_of(
        names
            .iter()
            .flat_map(|name| &name.latencies[intervals.clone()]),
    )
}

pub fn count(names: &[Name], intervals: &Range<usize>) -> u64 {
    latency_in(names, intervals).count()
}
