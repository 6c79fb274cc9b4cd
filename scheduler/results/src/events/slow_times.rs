//! Finds the times in which requests took far longer than usual for their names: those that ended, and one that stayed.

use std::ops::Range;
use std::slice;

use protocol::LatencyHistogram;
use protocol::measurements::Scenario;

use super::load_growth::has_load_grown;
use super::request_series::{Requests, lowest_percentile, sum_of, usual_latency};
use super::scored_stretches::stretches;
use super::{Medians, TestEvent, Trouble, intervals_of, seconds_of};

/// A request is *slow* if it takes this many times as long as usual, and this much longer.
const SLOW_FACTOR: f64 = 2.0;
const NOTICEABLE_MS: f64 = 100.0;
/// In a slow time, more than this share of the requests are slow.
const MOST: f64 = 0.7;
const LEAST_SCORE: f64 = 4.0;
const SHORTEST_SECONDS: usize = 4;
/// A slow time has ended if less than this share of the requests after it are slow, and there are enough of those.
const FEW: f64 = 0.25;
const FEWEST_REQUESTS_AFTER: u64 = 10;
/// Fewer requests say nothing about a name.
const FEWEST_REQUESTS_OF_NAME: u64 = 3;
/// A lasting rise begins where latencies pass this multiple of their lowest median.
const FIRST_RISE_FACTOR: f64 = 1.2;

/// The requests of one name, by the interval in which they began. Latencies are in ms.
struct Name<'a> {
    name: &'a str,
    latencies: Vec<LatencyHistogram>,
    usual: f64,
    lowest_median: f64,
}

struct SlowTime {
    intervals: Range<usize>,
    has_ended: bool,
}

/// Empty without names, because a change in the mix of requests would look the same.
pub fn find_slow_times(requests: &Requests, scenarios: &[Scenario]) -> Vec<TestEvent> {
    let timeline = requests.timeline;
    let mut names = names(requests);
    let mut events = Vec::new();
    let mut times_of_all = slow_times(&names, timeline.step);
    times_of_all.retain(|time| are_all_raised(&names, &time.intervals));
    for time in &times_of_all {
        events.extend(event(&names, time, requests, scenarios));
    }
    for name in &mut names {
        for time in &times_of_all {
            let seconds = seconds_of(&time.intervals, timeline.step);
            let with_edges = intervals_of(timeline, &(seconds.start - 1..seconds.end + 1));
            name.latencies[with_edges].fill(LatencyHistogram::default());
        }
        let alone = slice::from_ref(name);
        for time in slow_times(alone, timeline.step) {
            events.extend(event(alone, &time, requests, scenarios));
        }
    }
    events
}

fn names<'a>(requests: &Requests<'a>) -> Vec<Name<'a>> {
    let mut names = Vec::new();
    for series in &requests.by_name {
        let mut latencies =
            by_start(&requests.latencies_of_successes(series), requests.timeline.step);
        for (latency, is_explained) in latencies.iter_mut().zip(&requests.is_explained) {
            if *is_explained {
                *latency = LatencyHistogram::default();
            }
        }
        if let Some(name) = series.name
            && let Some(usual) = usual_latency(&latencies)
            && let Some(lowest_median) = lowest_percentile(&latencies, 50.0)
        {
            names.push(Name { name, latencies, usual, lowest_median });
        }
    }
    names
}

/// Moves each request from the interval in which it ended to the one in which it probably began.
fn by_start(by_end: &[LatencyHistogram], step: usize) -> Vec<LatencyHistogram> {
    let mut moved = vec![LatencyHistogram::default(); by_end.len()];
    for (index, latency) in by_end.iter().enumerate() {
        for (bucket, count) in &latency.0 {
            let intervals = LatencyHistogram::middle_of(*bucket) / 1e3 / step as f64;
            let start = index.saturating_sub(intervals.round() as usize);
            let sum = moved[start].0.entry(*bucket).or_default();
            *sum = sum.saturating_add(*count);
        }
    }
    moved
}

/// The times in which most requests of these names together were slow.
fn slow_times(names: &[Name], step: usize) -> Vec<SlowTime> {
    let scores = scores(names, |name| name.slow_from());
    let found = stretches(&scores, 0..scores.len(), LEAST_SCORE);
    let mut times = Vec::new();
    let mut unended_start = None;
    for (position, stretch) in found.iter().enumerate() {
        let start = *unended_start.get_or_insert(stretch.start);
        let next_start = found
            .get(position + 1)
            .map_or(scores.len(), |next| next.start);
        if has_recovered(names, &(stretch.end..next_start)) {
            times.push(SlowTime { intervals: start..stretch.end, has_ended: true });
            unended_start = None;
        }
    }
    if let Some(start) = unended_start {
        let last = (start..scores.len()).rfind(|index| count(names, &(*index..index + 1)) > 0);
        times.push(SlowTime { intervals: start..last.unwrap_or(start) + 1, has_ended: false });
    }
    times.retain(|time| time.intervals.len() * step >= SHORTEST_SECONDS);
    times
}

/// `bad_from`: the latency above which a request counts as bad.
fn scores(names: &[Name], bad_from: impl Fn(&Name) -> f64) -> Vec<f64> {
    let mut scores = vec![0.0; names.first().map_or(0, |name| name.latencies.len())];
    for name in names {
        for (score, latency) in scores.iter_mut().zip(&name.latencies) {
            *score += latency.count_above(bad_from(name)) as f64 - MOST * latency.count() as f64;
        }
    }
    scores
}

fn has_recovered(names: &[Name], after: &Range<usize>) -> bool {
    let requests = count(names, after);
    let mut slow = 0.0;
    for name in names {
        slow += name.latency_in(after).count_above(name.slow_from()) as f64;
    }
    let are_few_slow = slow < FEW * requests as f64;
    requests >= FEWEST_REQUESTS_AFTER && (are_few_slow || !are_all_raised(names, after))
}

/// Whether most requests of each name took longer than usual.
fn are_all_raised(names: &[Name], intervals: &Range<usize>) -> bool {
    telling_names(names, intervals).into_iter().all(|name| {
        let latency = name.latency_in(intervals);
        latency.count_above(name.usual) as f64 >= MOST * latency.count() as f64
    })
}

/// The names that can show a rise in these intervals: they have requests, and are not always slower than the others
/// are now.
fn telling_names<'a>(names: &'a [Name], intervals: &Range<usize>) -> Vec<&'a Name<'a>> {
    let median = latency_in(names, intervals)
        .percentile(50.0)
        .unwrap_or_default();
    let mut telling = Vec::from_iter(names);
    telling.retain(|name| name.latency_in(intervals).count() >= FEWEST_REQUESTS_OF_NAME);
    telling.retain(|name| name.lowest_median <= 2.0 * median);
    telling
}

/// None for a lasting rise that more load explains.
fn event(
    names: &[Name],
    time: &SlowTime,
    requests: &Requests,
    scenarios: &[Scenario],
) -> Option<TestEvent> {
    let (concerned, request) = match telling_names(names, &time.intervals)[..] {
        [only] if requests.by_name.len() > 1 => (slice::from_ref(only), Some(only.name.to_owned())),
        _ => (names, None),
    };
    let mut intervals = time.intervals.clone();
    let trouble = if time.has_ended {
        Trouble::Slow(medians(concerned, &intervals)?)
    } else {
        intervals.start = first_rise(concerned, intervals.start);
        if has_load_grown(requests.timeline, scenarios, &intervals) {
            return None;
        }
        Trouble::Slowing(medians(concerned, &last_part(concerned, &intervals))?)
    };
    Some(TestEvent { trouble, time: seconds_of(&intervals, requests.timeline.step), request })
}

/// Where a rise began that had made most requests slow by the interval `slow_at`.
fn first_rise(names: &[Name], slow_at: usize) -> usize {
    let scores = scores(names, |name| FIRST_RISE_FACTOR * name.lowest_median);
    let mut first = slow_at;
    let mut sum = 0.0;
    let mut best_sum = 0.0;
    for index in (0..slow_at).rev() {
        sum += scores[index];
        if sum > best_sum {
            first = index;
            best_sum = sum;
        }
    }
    first
}

/// The last intervals that have a tenth of the requests in these, and enough for a median.
fn last_part(names: &[Name], intervals: &Range<usize>) -> Range<usize> {
    let wanted = (count(names, intervals) / 10).max(FEWEST_REQUESTS_AFTER);
    let start = intervals
        .clone()
        .rfind(|start| count(names, &(*start..intervals.end)) >= wanted);
    start.unwrap_or(intervals.start)..intervals.end
}

/// The median in these intervals, and in the best part of the test. None if they are too close to show the rise.
fn medians(names: &[Name], intervals: &Range<usize>) -> Option<Medians> {
    let all_intervals = 0..names.first()?.latencies.len();
    let together =
        Vec::from_iter(all_intervals.map(|index| latency_in(names, &(index..index + 1))));
    let usual = lowest_percentile(&together, 50.0)?;
    let raised = latency_in(names, intervals).percentile(50.0)?;
    (raised > FIRST_RISE_FACTOR * usual).then_some(Medians { usual, raised })
}

fn latency_in(names: &[Name], intervals: &Range<usize>) -> LatencyHistogram {
    sum_of(
        names
            .iter()
            .flat_map(|name| &name.latencies[intervals.clone()]),
    )
}

fn count(names: &[Name], intervals: &Range<usize>) -> u64 {
    latency_in(names, intervals).count()
}

impl Name<'_> {
    fn slow_from(&self) -> f64 {
        f64::max(SLOW_FACTOR * self.usual, self.usual + NOTICEABLE_MS)
    }

    fn latency_in(&self, intervals: &Range<usize>) -> LatencyHistogram {
        sum_of(&self.latencies[intervals.clone()])
    }
}
