//! The result at each load of a test whose load varies.
//!
//! In: the planned load, the timelines and the thresholds. Out: a [`Step`] for each plateau or part of a ramp. Steps
//! never change the verdict.

pub mod step;
#[cfg(test)]
mod step_tests;
mod step_times;
pub mod turning_points;

use std::ops::Range;

use protocol::{Interval, Protocol, Timeline};

use crate::load_phase::{LoadPhase, load_phases};
use crate::{Limit, MergedResult, Summary, TestLoad, limit};
use step::{Step, StepDoubt};
use step_times::step_times;

/// Fewer requests neither hold a threshold nor miss it.
const FEWEST_REQUESTS: u64 = 20;
/// If a larger share of its iterations was dropped, a step's load was not sent.
const MOST_DROPPED_SHARE: f64 = 0.05;

/// What the steps are made from.
struct Measured<'a> {
    load: &'a TestLoad,
    timeline: &'a Timeline,
    limits: Vec<WatchedLimit<'a>>,
    /// In seconds after the start.
    stalls: Vec<Range<i64>>,
}

struct WatchedLimit<'a> {
    limit: Limit<'a>,
    /// In [`Summary::thresholds`].
    position: usize,
    /// That of the threshold's script. Its intervals may be shorter than those of the whole test.
    timeline: &'a Timeline,
}

/// Empty for a warm-up, and if the load is constant or unknown.
pub(crate) fn find_steps(summary: &Summary) -> Vec<Step> {
    let Some(load) = &summary.load else {
        return Vec::new();
    };
    let timeline = &summary.merged.live_metrics.timeline;
    let has_requests = timeline
        .intervals
        .iter()
        .any(|interval| interval.requests > 0);
    if summary.kind.is_warm_up() || !has_requests {
        return Vec::new();
    }
    let stalls = summary.events().filter(|event| event.is_stall());
    let stall_times = stalls.map(|stall| stall.time.clone()).collect();
    Measured { load, timeline, limits: watched_limits(summary), stalls: stall_times }.steps()
}

fn watched_limits(summary: &Summary) -> Vec<WatchedLimit<'_>> {
    let mut limits = Vec::new();
    for (position, threshold) in summary.thresholds.iter().enumerate() {
        let merged = summary.merged_for(threshold);
        // A timeline adds up all protocols, but these thresholds are only about HTTP.
        if let Some(limit) = limit(threshold)
            && (limit.metric.request().is_some() || has_only_http(merged))
        {
            limits.push(WatchedLimit { limit, position, timeline: &merged.live_metrics.timeline });
        }
    }
    limits
}

fn has_only_http(merged: &MergedResult) -> bool {
    let is_unused = |protocol| merged.live_metrics.protocols.of(protocol).requests == 0;
    Protocol::ALL
        .into_iter()
        .all(|protocol| protocol == Protocol::Http || is_unused(protocol))
}

impl Measured<'_> {
    fn steps(&self) -> Vec<Step> {
        let shape = &self.load.shape;
        let phases = load_phases(shape);
        let judged = self.timeline.skipped.as_secs_f64()..self.load.end;
        let mut parts = Vec::new();
        for time in step_times(&phases, &judged) {
            let part = LoadPhase::of(shape, time);
            let may_have_backlog = part.is_plateau() && follows_higher_load(&part, &phases);
            if may_have_backlog && let Some(recovery) = self.recovery_in(&part) {
                parts.push(LoadPhase::of(shape, part.time.start..recovery));
                parts.push(LoadPhase::of(shape, recovery..part.time.end));
            } else {
                parts.push(part);
            }
        }
        parts.iter().filter_map(|part| self.step(part)).collect()
    }

    /// When the leading intervals stop missing the thresholds. None if they never begin, or never stop.
    fn recovery_in(&self, plateau: &LoadPhase) -> Option<f64> {
        let Timeline { step: length, intervals, .. } = self.timeline;
        let mut missed = vec![false; self.limits.len()];
        for index in plateau
            .intervals(*length)
            .take_while(|index| *index < intervals.len())
        {
            let seconds = index * length..(index + 1) * length;
            let had_backlog = missed.contains(&true);
            let mut is_judged = false;
            for (watched, is_missed) in self.limits.iter().zip(&mut missed) {
                // An interval without a threshold's requests leaves it as it was.
                if let Some(holds) = watched.limit.holds_in(&sum(watched.timeline, &seconds)) {
                    *is_missed = !holds;
                    is_judged = true;
                }
            }
            if is_judged && !missed.contains(&true) {
                return had_backlog.then_some(seconds.start as f64);
            }
        }
        None
    }

    /// None if no interval lies wholly inside this part.
    fn step(&self, part: &LoadPhase) -> Option<Step> {
        let length = self.timeline.step;
        let intervals = part.intervals(length);
        if intervals.is_empty() {
            return None;
        }
        let seconds = intervals.start * length..intervals.end * length;
        let total = sum(self.timeline, &seconds);
        let mut step = Step::new(part, &total, seconds.len());
        let mut has_unsure_miss = false;
        for WatchedLimit { limit, position, timeline } in &self.limits {
            let own_total = sum(timeline, &seconds);
            let has_enough = limit.metric.requests_in(&own_total) >= FEWEST_REQUESTS;
            match (limit.holds_in(&own_total), has_enough) {
                (Some(true), true) => step.held.push(*position),
                (Some(false), true) => step.missed.push(*position),
                (Some(false), false) => has_unsure_miss = true,
                (Some(true), false) | (None, _) => {}
            }
        }
        if !step.missed.is_empty() {
            step.holds = Some(false);
        } else if let Some(doubt) = self.doubt(part, &total, seconds.len()) {
            step.doubt = Some(doubt);
        } else if step.held.is_empty() || has_unsure_miss {
            step.doubt = Some(StepDoubt::FewRequests);
        } else {
            step.holds = Some(true);
        }
        Some(step)
    }

    /// Why good numbers would not show that the target can take this load.
    fn doubt(
        &self,
        part: &LoadPhase,
        total: &Interval,
        counted_seconds: usize,
    ) -> Option<StepDoubt> {
        let Range { start, end } = part.time;
        let overlaps = |stall: &Range<i64>| (stall.start as f64) < end && start < stall.end as f64;
        // Only a rate's own iterations count, or those of looping VUs would hide its drops.
        let due = part.first.rate.midpoint(part.last.rate) * counted_seconds as f64;
        if end > self.load.incomplete_from {
            Some(StepDoubt::MissingRunner)
        } else if self.stalls.iter().any(overlaps) {
            Some(StepDoubt::Stall)
        } else if due > 0.0 && total.dropped as f64 > MOST_DROPPED_SHARE * due {
            Some(StepDoubt::Dropped)
        } else {
            None
        }
    }
}

fn follows_higher_load(plateau: &LoadPhase, phases: &[LoadPhase]) -> bool {
    let mut earlier = phases
        .iter()
        .filter(|phase| phase.time.end <= plateau.time.start);
    earlier.any(|phase| phase.top().exceeds(plateau.first))
}

/// `seconds`: they begin and end with an interval.
fn sum(timeline: &Timeline, seconds: &Range<usize>) -> Interval {
    let up_to_end = timeline.intervals.iter().take(seconds.end / timeline.step);
    let mut total = Interval::default();
    for interval in up_to_end.skip(seconds.start / timeline.step) {
        total.add_same_runner(interval);
    }
    total
}
