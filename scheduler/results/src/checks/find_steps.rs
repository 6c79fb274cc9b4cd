//! Finds the result at each load of a test whose load varies.
//!
//! In: the planned load, the timeline and the thresholds' courses. Out: a [`Step`] for each plateau or part of a ramp.
//! `step_times` cuts the test, and `step_marks` judges each part. Steps never change the verdict.

mod partial_hang;
mod step_functions;
mod step_marks;
#[cfg(test)]
mod step_tests;
mod step_times;

use std::ops::Range;

use model::StageKind;
use protocol::measurements::LoadShape;
use record::{MIN_SAMPLES_OF_STEP, Step};

use crate::findings::finding::Finding;
use crate::merge::load_phase::{LoadPhase, load_phases};
use crate::steps::load_limit::LoadLimit;
use crate::summary::measured::MeasuredStage;
use step_functions::{functions_in, functions_of_steps};
use step_marks::StepJudge;
use step_times::StepTimes;

/// A little more than a mark needs, because the target may give way below the average pace.
const SAMPLES_OF_SHORTEST_STEP: f64 = 30.0;

/// Returns the steps, and the [coarser steps](MeasuredStage::coarser_steps). Both are empty for a warm-up, for a pack of tests,
/// and if the load is constant or unknown.
pub(crate) fn find_steps(
    measured: &MeasuredStage,
    findings: &[Finding],
    kind: StageKind,
) -> (Vec<Step>, Vec<Step>) {
    let Some(load) = &measured.load else {
        return (Vec::new(), Vec::new());
    };
    if kind.is_warm_up() || !has_anything_over_time(measured) {
        return (Vec::new(), Vec::new());
    }
    let phases = load_phases(&load.shape);
    let skipped = measured.merged.skipped().as_secs_f64();
    let times = StepTimes::new(&phases, skipped..load.end, shortest_seconds(measured, load.end));
    if times.is_pack_of_tests(&measured.scenarios) {
        return (Vec::new(), Vec::new());
    }
    let all_parts = parts_at(&load.shape, times.usual());
    let Some(functions) = functions_of_steps(&all_parts, &measured.scenarios) else {
        return (Vec::new(), Vec::new());
    };
    let steps_at = |times| {
        let mut parts = parts_at(&load.shape, times);
        parts.retain(|part| functions.contains(&functions_in(part, &measured.scenarios)));
        parts
    };
    let mut judge = StepJudge::new(measured, findings, load);

    let mut parts: Vec<_> = steps_at(times.usual())
        .into_iter()
        .flat_map(|part| cut_at_recovery(part, &phases, &load.shape, &judge))
        .collect();
    judge.adapt_to(&parts);
    if let Some(plateau) = first_broken_plateau(&parts, &judge) {
        let on_way_up = steps_at(times.for_ramp_up_to(plateau.time.start));
        let samples: u64 = on_way_up.iter().map(|part| judge.samples_in(part)).sum();
        if samples >= MIN_SAMPLES_OF_STEP * on_way_up.len() as u64 {
            parts.extend(on_way_up);
        }
        parts.sort_by(|one, other| one.time.start.total_cmp(&other.time.start));
        judge.adapt_to(&parts);
    }
    (judge.steps(&parts), judge.steps(&steps_at(times.coarser())))
}

/// How long a step must be to have enough samples for a mark, at the test's average pace.
fn shortest_seconds(measured: &MeasuredStage, end_of_load: f64) -> f64 {
    let total = measured.merged.live_metrics.timeline.total();
    let samples = total.requests.max(total.iterations).max(1);
    SAMPLES_OF_SHORTEST_STEP * end_of_load / samples as f64
}

fn has_anything_over_time(measured: &MeasuredStage) -> bool {
    let intervals = &measured.merged.live_metrics.timeline.intervals;
    let has_requests = intervals.iter().any(|interval| interval.requests > 0);
    let mut thresholds = measured.thresholds.iter();
    has_requests || thresholds.any(|threshold| threshold.course.is_some())
}

fn parts_at(shape: &LoadShape, times: Vec<Range<f64>>) -> Vec<LoadPhase> {
    let parts = times.into_iter().map(|time| LoadPhase::new(shape, time));
    parts.collect()
}

/// Keeps the backlog of a higher load apart from the rest of a plateau.
fn cut_at_recovery(
    part: LoadPhase,
    phases: &[LoadPhase],
    shape: &LoadShape,
    judge: &StepJudge,
) -> Vec<LoadPhase> {
    let mut earlier = phases
        .iter()
        .filter(|phase| phase.time.end <= part.time.start);
    let follows_higher_load = earlier.any(|phase| phase.top().exceeds(part.first));
    if part.is_plateau()
        && follows_higher_load
        && let Some(recovery) = judge.recovery_in(&part)
    {
        return parts_at(shape, vec![part.time.start..recovery, recovery..part.time.end]);
    }
    vec![part]
}

/// The first plateau above the load that held at which the target gave way.
fn first_broken_plateau<'a>(parts: &'a [LoadPhase], judge: &StepJudge) -> Option<&'a LoadPhase> {
    let steps = judge.steps(parts);
    let limit = LoadLimit::from_steps(&steps)?;
    let is_broken = |step: Step| step.has_given_way() && limit.is_above(&step, limit.held());
    let mut plateaus = parts.iter().filter(|part| part.is_plateau());
    plateaus.find(|plateau| judge.step(plateau).is_some_and(is_broken))
}
