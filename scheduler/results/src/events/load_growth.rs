//! Tells whether a test asked for more load while its latencies rose. That they do so then is no news.

use std::ops::Range;

use protocol::measurements::Scenario;
use protocol::{Interval, Timeline};

use crate::merge::load_phase::{Load, LoadPhase, load_phases};
use crate::merge::test_load::TestLoad;

/// From this factor on, the load has grown.
const GROWTH_FACTOR: f64 = 1.2;
/// A rate is measured over this many intervals.
const RATE_INTERVALS: usize = 5;

/// For each load that is planned as a plateau, the intervals of all plateaus that have it.
pub fn times_of_equal_load(
    timeline: &Timeline,
    scenarios: &[Scenario],
    load: Option<&TestLoad>,
) -> Vec<Vec<Range<usize>>> {
    // A late runner adds load that is in no plan, and so does a later scenario with a number of iterations.
    let Some(load) = load.filter(|load| load.incomplete_from > 0.0) else {
        return Vec::new();
    };
    let mut plateaus = load_phases(&load.shape);
    plateaus.retain(LoadPhase::is_plateau);
    for scenario in scenarios
        .iter()
        .filter(|scenario| scenario.planned_seconds.is_none())
    {
        plateaus.retain(|plateau| {
            !(plateau.time.start + 1.0..plateau.time.end).contains(&scenario.start)
        });
    }
    let mut by_load: Vec<(Load, Vec<Range<usize>>)> = Vec::new();
    for plateau in plateaus {
        let intervals = plateau.intervals(timeline.step);
        match by_load.iter_mut().find(|(load, _)| *load == plateau.first) {
            Some((_, times)) => times.push(intervals),
            None => by_load.push((plateau.first, vec![intervals])),
        }
    }
    by_load.into_iter().map(|(_load, times)| times).collect()
}

pub fn has_load_grown(timeline: &Timeline, scenarios: &[Scenario], during: &Range<usize>) -> bool {
    let intervals = &timeline.intervals;
    // Under an arrival rate, slow responses raise the VUs. Among looping VUs, they lower the rate.
    let has_looping_vus = scenarios
        .iter()
        .any(|scenario| scenario.looping_vus.is_some());
    let has_only_looping_vus = has_looping_vus
        && scenarios
            .iter()
            .all(|scenario| scenario.looping_vus.is_some());
    (has_looping_vus && have_vus_grown(intervals, during))
        || (!has_only_looping_vus && has_rate_grown(intervals, during))
}

fn have_vus_grown(intervals: &[Interval], during: &Range<usize>) -> bool {
    // k6 first counts its VUs after a second.
    let before = intervals[during.start.saturating_sub(2)..]
        .iter()
        .map(|interval| interval.vus)
        .find(|vus| *vus > 0);
    let highest = intervals[during.clone()]
        .iter()
        .map(|interval| interval.vus)
        .max();
    highest.unwrap_or(0) as f64 >= GROWTH_FACTOR * before.unwrap_or(0) as f64
}

fn has_rate_grown(intervals: &[Interval], during: &Range<usize>) -> bool {
    let first = during.start.saturating_sub(RATE_INTERVALS);
    let before = due_rate(intervals, first..intervals.len().min(first + RATE_INTERVALS));
    // The load may fall again at the end.
    let middle = during.start.midpoint(during.end);
    let highest = f64::max(
        due_rate(intervals, during.start..middle),
        due_rate(intervals, middle..during.end),
    );
    highest >= GROWTH_FACTOR * before
}

/// How many iterations were due per interval: those that ended or were dropped, and those that are still running.
fn due_rate(intervals: &[Interval], within: Range<usize>) -> f64 {
    let mut due = vus_at(intervals, within.end) - vus_at(intervals, within.start);
    for interval in &intervals[within.clone()] {
        due += interval.iterations as f64 + interval.dropped as f64;
    }
    due / within.len().max(1) as f64
}

/// How many VUs were active when this interval began. Intervals have their highest number, so the lower one is closer.
fn vus_at(intervals: &[Interval], index: usize) -> f64 {
    let before = intervals[..index]
        .last()
        .map_or_default(|interval| interval.vus);
    let after = intervals.get(index).map_or(before, |interval| interval.vus);
    before.min(after) as f64
}
