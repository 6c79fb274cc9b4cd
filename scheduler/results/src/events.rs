//! Finds what happened during a test that its totals hide: stalls, bursts of failures, and slow times.
//!
//! Silence is better than a false alarm. So each rule compares a time with the rest of the same test, request name by
//! request name, because a script's own rhythm and its mix of requests can look like any of these events.

#[cfg(test)]
mod event_tests;
mod failure_bursts;
mod lasting_rises;
mod load_growth;
mod message_stalls;
mod named_latencies;
mod request_series;
mod scored_stretches;
#[cfg(test)]
mod simulated_test;
mod slow_times;
mod stalls;

use std::ops::Range;

use protocol::measurements::Scenario;
use protocol::{Attempts, LiveMetrics, Timeline};
use record::summary_file::EventFields;

use crate::merge::percentile::median;
use crate::merge::test_load::TestLoad;
use failure_bursts::find_failure_bursts;
use lasting_rises::find_lasting_rises;
use message_stalls::find_message_stalls;
use named_latencies::{leave_out_events, names};
use request_series::Requests;
use slow_times::find_slow_times;
use stalls::find_stalls;

pub(crate) use failure_bursts::MIN_FAILURES as FEWEST_FAILURES_OF_BURST;
pub use message_stalls::{Unanswered, unanswered_times};
pub(crate) use named_latencies::far_above;

/// If the runners waited for a CPU for this share of an event's time, they may have caused it themselves.
const LONG_CPU_WAIT_SHARE: f64 = 0.25;

/// Something that happened during a test.
#[derive(Debug, Clone, PartialEq)]
pub struct TestEvent {
    pub trouble: Trouble,
    /// In seconds after the start.
    pub time: Range<i64>,
    /// A name such as `GET /orders`. None for all requests.
    pub request: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Trouble {
    /// Responses stopped while requests were waiting.
    Stall {
        /// Whether a few requests still succeeded.
        has_successes: bool,
        /// Whether requests failed meanwhile, for instance by a timeout.
        has_failures: bool,
        /// If only one script stalled, its position in [`MeasuredStage::scripts`](crate::MeasuredStage::scripts).
        script: Option<usize>,
    },
    /// The stall of WebSockets or gRPC streams: messages stopped arriving while the script went on sending.
    Unanswered {
        sent: u64,
        /// As for [`Stall`](Self::Stall).
        script: Option<usize>,
    },
    /// Far more requests failed than in the rest of the test.
    Failures {
        attempts: Attempts,
        /// Whether `attempts` has the requests of all names, even if the event is about one.
        counts_all_names: bool,
        /// Whether the script expects their statuses.
        is_expected: bool,
    },
    /// Latencies rose, and came back down.
    Slow(Medians),
    /// Latencies rose and stayed high, although the load did not grow. Its start may be seconds late.
    Slowing(Medians),
}

/// The median latency without and with a trouble, in ms.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Medians {
    pub usual: f64,
    pub raised: f64,
}

impl Trouble {
    /// Its name in JSON and in charts.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stall { .. } | Self::Unanswered { .. } => EventFields::STALL,
            Self::Failures { .. } => "failures",
            Self::Slow(_) => "slow",
            Self::Slowing(_) => "slowing",
        }
    }
}

impl TestEvent {
    /// Whether it makes the verdict amber.
    pub fn is_warning(&self) -> bool {
        self.is_stall() || matches!(self.trouble, Trouble::Failures { is_expected: false, .. })
    }

    pub fn is_stall(&self) -> bool {
        matches!(self.trouble, Trouble::Stall { .. } | Trouble::Unanswered { .. })
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        self.time.start < other.time.end && other.time.start < self.time.end
    }
}

/// The events in the order of time, except those that ended within `--skip-first`.
///
/// `runners`: how many runners `live` adds up.
pub fn find_events(
    live: &LiveMetrics,
    scenarios: &[Scenario],
    load: Option<&TestLoad>,
    runners: usize,
) -> Vec<TestEvent> {
    let timeline = &live.timeline;
    let had_cpu = |event: &TestEvent| !was_short_of_cpu(timeline, &event.time, runners);
    let mut requests = Requests::new(live);

    // Each rule ignores the times that the rules before it explain.
    let mut events = find_stalls(&requests, scenarios);
    events.retain(had_cpu);
    requests.leave_out(&events);

    for stall in find_message_stalls(timeline, scenarios) {
        if had_cpu(&stall) && !events.iter().any(|known| known.overlaps(&stall)) {
            events.push(stall);
        }
    }

    let bursts = find_failure_bursts(&requests);
    let mut names = names(&requests, &bursts);
    events.extend(bursts);

    let slow_times = find_slow_times(&names, &requests);
    leave_out_events(&mut names, &slow_times, timeline);
    for name in &mut names {
        name.leave_out(after_load(timeline, scenarios));
    }
    let rises = find_lasting_rises(&names, &requests, scenarios, load);
    events.extend(slow_times.into_iter().chain(rises).filter(had_cpu));

    events.retain(|event| event.time.end as f64 > timeline.skipped.as_secs_f64());
    events.sort_by_key(|event| event.time.start);
    events
}

/// The intervals in which k6 only waits for its last iterations. The slow ones remain, so they are not typical.
fn after_load(timeline: &Timeline, scenarios: &[Scenario]) -> Range<usize> {
    let count = timeline.intervals.len();
    let ends = scenarios
        .iter()
        .map(|scenario| scenario.planned_end().unwrap_or(scenario.end));
    let end = ends.reduce(f64::max).unwrap_or(f64::INFINITY);
    let first = (end / timeline.step as f64).round() as usize;
    first.min(count)..count
}

/// A paused k6 looks like a stall, and a busy one like a slow target.
fn was_short_of_cpu(timeline: &Timeline, time: &Range<i64>, runners: usize) -> bool {
    let waits: Vec<_> = timeline
        .intervals
        .iter()
        .map(|interval| interval.milliseconds_without_cpu as f64 / 1e3)
        .collect();
    // A runner books a pause in the second before it.
    let covering = intervals_of(timeline, &(time.start - 1..time.end));
    let seconds = (time.end - time.start + 1) as f64;
    let waited: f64 = waits[covering.clone()].iter().sum();
    // Long intervals reach beyond the event, and the runners waited as much as usual there.
    let intervals_beyond = covering.len() as f64 - seconds / timeline.step as f64;
    let waited_beyond = intervals_beyond.max(0.0) * median(&waits);
    waited - waited_beyond >= LONG_CPU_WAIT_SHARE * seconds * runners as f64
}

/// The indexes of the intervals that overlap these seconds.
fn intervals_of(timeline: &Timeline, time: &Range<i64>) -> Range<usize> {
    let count = timeline.intervals.len();
    let first = time.start.max(0) as usize / timeline.step;
    let after_last = (time.end.max(0) as usize).div_ceil(timeline.step);
    first.min(count)..after_last.min(count)
}

/// The same with the seconds in which an event began and ended.
fn intervals_around(timeline: &Timeline, time: &Range<i64>) -> Range<usize> {
    intervals_of(timeline, &(time.start - 1..time.end + 1))
}

/// The seconds that these intervals cover.
fn seconds_of(intervals: &Range<usize>, step: usize) -> Range<i64> {
    (intervals.start * step) as i64..(intervals.end * step) as i64
}
