//! The load that all runners planned together, and for how long they kept to it.

use chrono::TimeDelta;
use model::{RunnerState, StageOutcome, Status};
use protocol::measurements::LoadShape;
use protocol::{ExitMeaning, RunnerResult};

use crate::merge::describe_runner::lateness;

/// An abort reaches all runners within this time.
const ABORT_SECONDS: f64 = 3.0;
/// A runner that started this late was at another point of its plan than the others.
const OUT_OF_STEP: TimeDelta = TimeDelta::seconds(1);

/// Times are in seconds after the start.
#[derive(Debug, Clone)]
pub struct TestLoad {
    pub shape: LoadShape,
    /// When the plan was over, or the test was aborted.
    pub end: f64,
    /// Whether `end` is the time of an abort.
    pub was_cut_short: bool,
    /// From this time on, the timeline lacks some of a runner's load. Infinite if the timeline is complete.
    pub incomplete_from: f64,
}

/// A runner that started.
struct Participant<'a> {
    runner: &'a RunnerState,
    result: Option<&'a RunnerResult>,
}

impl TestLoad {
    /// Adds up the plans of all scripts. None if any script's plan is unknown.
    pub(crate) fn new(outcome: &StageOutcome, results: &[RunnerResult]) -> Option<Self> {
        let plan = outcome.plan.as_ref()?;
        let mut shapes = Vec::new();
        let mut early_ends = Vec::new();
        let mut last_end = 0.0_f64;
        let mut incomplete_from = f64::INFINITY;
        for script in outcome.script_names() {
            let participants = participants(outcome, script, results);
            let shape = shape_of_script(&participants, outcome.wanted_for(script))?;
            let planned_end = shape.times().pop().unwrap_or(0.0);
            for participant in &participants {
                let early_end = participant.stopped_at().filter(|end| *end < planned_end);
                early_ends.extend(early_end);
                last_end = last_end.max(early_end.unwrap_or(planned_end));
                let is_late =
                    lateness(participant.runner, plan).is_some_and(|delay| delay >= OUT_OF_STEP);
                // The intervals of a runner with a wrong clock are in no timeline.
                if is_late || participant.runner.clock_ahead.is_some() {
                    incomplete_from = 0.0;
                }
            }
            shapes.push(shape);
        }
        let mut end = last_end;
        for early_end in early_ends {
            if early_end >= last_end - ABORT_SECONDS {
                end = end.min(early_end);
            } else {
                incomplete_from = incomplete_from.min(early_end);
            }
        }
        let shape = LoadShape::sum(&shapes)?;
        let was_cut_short = shape
            .times()
            .pop()
            .is_some_and(|planned_end| end < planned_end);
        Some(Self { shape, end, was_cut_short, incomplete_from })
    }
}

fn participants<'a>(
    outcome: &'a StageOutcome,
    script: Option<&str>,
    results: &'a [RunnerResult],
) -> Vec<Participant<'a>> {
    outcome
        .runners
        .iter()
        .filter(|runner| script.is_none() || runner.script.as_deref() == script)
        .filter(|runner| runner.has_started(outcome.plan.as_ref()))
        .map(|runner| Participant {
            runner,
            result: results.iter().find(|result| result.runner == runner.name),
        })
        .collect()
}

/// Lost runners report no shape, but plan the same as the others.
fn shape_of_script(participants: &[Participant], wanted: usize) -> Option<LoadShape> {
    let known: Vec<_> = participants.iter().filter_map(Participant::shape).collect();
    if known.is_empty() {
        return None;
    }
    // A pod that replaces another adds no load.
    let factor = participants.len().min(wanted) as f64 / known.len() as f64;
    Some(LoadShape::sum(known)?.scaled(factor))
}

impl Participant<'_> {
    fn shape(&self) -> Option<&LoadShape> {
        self.result?.load_shape.as_ref()
    }

    /// When the runner's measurements end. None if k6 ended by itself, which k6 does early if nothing more is due.
    fn stopped_at(&self) -> Option<f64> {
        let Some(result) = self.result else {
            return Some(0.0);
        };
        let has_ended_normally = match &self.runner.status {
            // The last responses can mend the threshold that aborted k6, and the runner then reports no abort.
            Status::Ended(end) if end.meaning() == ExitMeaning::ThresholdFailed => {
                result.aborting_thresholds.is_empty()
            }
            Status::Ended(end) => end.meaning() == ExitMeaning::Passed,
            _ => false,
        };
        let is_partial = result.scenarios.is_empty();
        let was_stopped = !has_ended_normally || self.runner.ended_by_threshold() || is_partial;
        was_stopped.then(|| result.load_seconds())
    }
}
