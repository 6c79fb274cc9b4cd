//! Finds stalls: gaps in the responses during which requests were waiting. A gap alone shows nothing, because all VUs
//! may sleep at once, or wait for a request that is always slow.

use std::ops::Range;
use std::slice;

use protocol::Timeline;
use protocol::measurements::Scenario;

use super::request_series::{RequestSeries, Requests, usual_latency};
use super::{TestEvent, Trouble, intervals_of, seconds_of};
use crate::merge::percentile::median;

const MIN_GAP_SECONDS: usize = 3;
/// In a gap, successes stay below this share of a typical second's.
const QUIET_SHARE: f64 = 0.1;
/// Responses must have flowed for this long around a gap, before and after it together.
const NORMAL_SECONDS: usize = 5;
/// A request was *held* if it took half of the gap or this long, and [`HELD_FACTOR`] times as long as usual.
const CERTAINLY_HELD_MS: f64 = 20_000.0;
const HELD_FACTOR: f64 = 10.0;
/// At least this many requests were held, timed out, or hung.
const MIN_WAITING: f64 = 3.0;
/// Held requests end within this time after a gap.
const RELEASE_SECONDS: i64 = 2;
/// A gap must hold twice as many requests as take that long elsewhere in this much time.
const COMPARED_SECONDS: f64 = 300.0;

/// The successful responses over time, as finely as they are known.
struct Successes {
    counts: Vec<f64>,
    seconds_per_count: usize,
}

/// A time with almost no successes, next to one with a steady flow.
struct Gap {
    /// In seconds after the start.
    time: Range<i64>,
    has_successes: bool,
    /// Whether responses never resumed.
    is_last: bool,
}

/// A series with the latency in ms from which its requests are unusual.
struct Watched<'a> {
    series: &'a RequestSeries<'a>,
    unusual_from: f64,
}

pub fn find_stalls(requests: &Requests, scenarios: &[Scenario]) -> Vec<TestEvent> {
    let timeline = requests.timeline;
    let successes = Successes::from_timeline(timeline);
    let mut gaps = successes.gaps();
    // Responses run out at the end of any test, and the slowest come last.
    gaps.retain(|gap| {
        !gap.is_last
            || scenarios
                .iter()
                .any(|scenario| had_more_to_do(scenario, gap.time.start))
    });
    if gaps.is_empty() {
        return Vec::new();
    }
    let watched = watched_series(requests);
    // One stall must not make another look normal.
    let mut is_elsewhere = vec![true; timeline.intervals.len()];
    for gap in &gaps {
        if count_held(&watched, gap, gap.intervals_with_release(timeline)) >= MIN_WAITING {
            is_elsewhere[gap.intervals_with_release(timeline)].fill(false);
        }
    }
    // From this second on, successes may be those of teardown().
    let end_of_load = scenarios
        .iter()
        .map(|scenario| scenario.end)
        .fold(0.0, f64::max) as usize;
    let last_success = successes.last_before(end_of_load);
    let timeouts =
        last_success.map_or_default(|second| count_last_timeouts(requests, scenarios, second));
    let is_stall = |gap: &Gap| {
        let ends_load = gap.is_last || gap.time.end >= end_of_load as i64;
        has_held_requests(requests, &watched, gap, &is_elsewhere)
            || (ends_load && count_hung(scenarios, gap) + timeouts >= MIN_WAITING)
    };
    gaps.into_iter()
        .filter(is_stall)
        .map(|gap| {
            let has_failures = requests.all.failed_in(&intervals_of(timeline, &gap.time)) > 0.0;
            let trouble =
                Trouble::Stall { has_successes: gap.has_successes, has_failures, script: None };
            TestEvent { trouble, time: gap.time, request: None }
        })
        .collect()
}

fn watched_series<'a>(requests: &'a Requests) -> Vec<Watched<'a>> {
    let all_series = if requests.are_all_named {
        &requests.by_name
    } else {
        slice::from_ref(&requests.all)
    };
    all_series
        .iter()
        .filter_map(|series| {
            let usual = usual_latency(&requests.latencies_of_successes(series))?;
            Some(Watched { series, unusual_from: HELD_FACTOR * usual })
        })
        .collect()
}

fn has_held_requests(
    requests: &Requests,
    watched: &[Watched],
    gap: &Gap,
    is_elsewhere: &[bool],
) -> bool {
    let timeline = requests.timeline;
    let mut held = count_held(watched, gap, gap.intervals_with_release(timeline));
    if !requests.are_all_named {
        held -= count_always_slow(requests, gap);
    }
    let other_intervals = (0..is_elsewhere.len()).filter(|index| is_elsewhere[*index]);
    let test_seconds = (timeline.intervals.len() * timeline.step) as f64;
    let compared_share = f64::min(COMPARED_SECONDS / test_seconds, 1.0);
    let held_elsewhere = compared_share * count_held(watched, gap, other_intervals);
    held >= MIN_WAITING && held > 2.0 * held_elsewhere
}

/// How many of the requests that ended in these intervals took as long as if the gap had held them.
fn count_held(watched: &[Watched], gap: &Gap, intervals: impl Iterator<Item = usize>) -> f64 {
    let mut held = 0.0;
    for index in intervals {
        for Watched { series, unusual_from } in watched {
            held += series.latencies[index].count_above(unusual_from.max(gap.held_from())) as f64;
        }
    }
    held
}

/// Without names over time, any request of a name that mostly takes this long may have been in the gap.
fn count_always_slow(requests: &Requests, gap: &Gap) -> f64 {
    let mut count = 0.0;
    for totals in requests.totals_of_frequent_names() {
        if totals
            .percentile(25.0)
            .is_some_and(|latency| latency > gap.held_from() / 2.0)
        {
            count += totals.latency.count_above(gap.held_from()) as f64;
        }
    }
    count
}

/// Whether the scenario should have started further iterations in a gap that begins at this second.
fn had_more_to_do(scenario: &Scenario, second: i64) -> bool {
    match scenario.planned_end() {
        Some(end) => end >= second as f64 + MIN_GAP_SECONDS as f64,
        None => scenario.dropped > 0,
    }
}

/// How many iterations hung in a gap that lasts until the load ends. Their requests leave no samples, but k6 has to cut
/// off the iterations.
fn count_hung(scenarios: &[Scenario], gap: &Gap) -> f64 {
    let mut hung = 0.0;
    for scenario in scenarios {
        // If no iteration ever ended, they may all be sleeping.
        if had_more_to_do(scenario, gap.time.start) && scenario.completed > 0 {
            hung += scenario.stuck_iterations() as f64;
        }
    }
    hung
}

/// How many requests began once the load's successes had ended, and waited in vain. A timeout ends long after it began,
/// so the usual few of a test also end after its last success.
fn count_last_timeouts(requests: &Requests, scenarios: &[Scenario], last_success: usize) -> f64 {
    let has_load_gone_on = scenarios
        .iter()
        .any(|scenario| had_more_to_do(scenario, last_success as i64));
    if has_load_gone_on {
        requests.timeouts_begun_since(last_success)
    } else {
        0.0
    }
}

impl Successes {
    fn from_timeline(timeline: &Timeline) -> Self {
        if timeline.successes_by_second.is_empty() {
            let counts = timeline
                .intervals
                .iter()
                .map(|interval| interval.successes() as f64);
            return Self { counts: counts.collect(), seconds_per_count: timeline.step };
        }
        let counts = timeline.successes_by_second.iter().copied().map(f64::from);
        Self { counts: counts.collect(), seconds_per_count: 1 }
    }

    /// The last second before this one in which a request succeeded.
    fn last_before(&self, second: usize) -> Option<usize> {
        let mut earlier = self.counts.iter().take(second / self.seconds_per_count);
        let index = earlier.rposition(|count| *count > 0.0)?;
        Some(index * self.seconds_per_count)
    }

    fn gaps(&self) -> Vec<Gap> {
        let mut positive = self.counts.clone();
        positive.retain(|count| *count > 0.0);
        if positive.is_empty() {
            return Vec::new();
        }
        let quiet_below = QUIET_SHARE * median(&positive);
        let is_quiet = |count: &f64| *count < quiet_below;
        let lasts = |counts: usize, seconds| counts * self.seconds_per_count >= seconds;
        // Quiet runs and normal ones alternate.
        let runs: Vec<_> = self
            .counts
            .chunk_by(|one, next| is_quiet(one) == is_quiet(next))
            .collect();
        let mut gaps = Vec::new();
        let mut start = 0;
        for (position, run) in runs.iter().enumerate() {
            let neighbours = runs[..position]
                .last()
                .into_iter()
                .chain(runs.get(position + 1));
            let normal_counts: usize = neighbours.map(|neighbour| neighbour.len()).sum();
            let is_next_to_flow = lasts(normal_counts, NORMAL_SECONDS);
            if is_quiet(&run[0]) && lasts(run.len(), MIN_GAP_SECONDS) && is_next_to_flow {
                gaps.push(Gap {
                    time: seconds_of(&(start..start + run.len()), self.seconds_per_count),
                    has_successes: run.iter().any(|count| *count > 0.0),
                    is_last: position + 1 == runs.len(),
                });
            }
            start += run.len();
        }
        gaps
    }
}

impl Gap {
    /// In ms.
    fn held_from(&self) -> f64 {
        let milliseconds = 1e3 * (self.time.end - self.time.start) as f64;
        CERTAINLY_HELD_MS.min(milliseconds / 2.0)
    }

    /// The intervals in which the requests that it held ended.
    fn intervals_with_release(&self, timeline: &Timeline) -> Range<usize> {
        intervals_of(timeline, &(self.time.start..self.time.end + RELEASE_SECONDS))
    }
}
