//! Evaluates how a runner that generated load has ended.

use chrono::{DateTime, Utc};
use model::{RunnerEnd, RunnerState, StageOutcome, Status};
use protocol::{ExitMeaning, RunnerResult, StartPlan};
use record::Threshold;

use crate::findings::runner_finding::{AbortingThreshold, Loss, RunnerFinding};
use crate::merge::describe_runner::{late_tolerance, too_late_by, was_aborted_because_of_another};
use crate::merge::merged_result::MergedResult;
use crate::thresholds::{confirms_failed_threshold, failed_aborting_thresholds};

/// If a threshold with abortOnFail stopped at most this many runners, each one's message shows when it stopped, and at
/// which value. With more runners, the messages omit that, so that they are identical and can be shown as one line.
const MAX_RUNNERS_WITH_DETAILS: usize = 2;

/// Evaluates a runner that generated load.
///
/// Returns only the runner's first problem, so the most important checks come first: how the runner ended, whether it
/// started late, and whether it has a result.
///
/// `result`: what the runner measured, or why that is unknown.
pub fn assess_end(
    runner: &RunnerState,
    plan: &StartPlan,
    outcome: &StageOutcome,
    result: &Result<RunnerResult, String>,
) -> Option<RunnerFinding> {
    if runner.status.is_lost() {
        return Some(RunnerFinding::Lost(assess_loss(runner, plan, outcome, result.is_ok())));
    }
    // Without measurements, k6's own error names the threshold.
    if runner.ended_by_threshold() && !plan.is_start_only {
        let shows_details = count_ended_by_threshold(outcome) <= MAX_RUNNERS_WITH_DETAILS;
        return Some(early_end(result, shows_details));
    }
    if let Status::Ended(end) = &runner.status
        && end.meaning() != ExitMeaning::Passed
        && !failed_only_by_thresholds(end, result)
    {
        return Some(RunnerFinding::Failed(end.clone()));
    }

    if let Some(lateness) = too_late_by(runner, plan, outcome) {
        // Until this runner started, the target got less load than intended.
        return Some(RunnerFinding::Late { seconds: lateness.as_seconds_f64() });
    }

    if let Err(why) = result
        && !plan.is_start_only
    {
        return Some(RunnerFinding::NoResult(why.clone()));
    }
    None
}

/// Whether a runner ended with an error only because a threshold failed for it, and its result contains that threshold.
///
/// The runner then has no problem: the threshold is evaluated over all runners, and may pass there.
fn failed_only_by_thresholds(end: &RunnerEnd, result: &Result<RunnerResult, String>) -> bool {
    match result {
        Ok(result) => {
            end.meaning() == ExitMeaning::ThresholdFailed && confirms_failed_threshold(result)
        }
        Err(_) => false,
    }
}

/// Counts the runners that get the finding of [`early_end`]: a threshold with abortOnFail stopped them, and they
/// were neither lost nor aborted because of another runner.
fn count_ended_by_threshold(outcome: &StageOutcome) -> usize {
    let mut count = 0;
    for runner in &outcome.runners {
        if runner.ended_by_threshold()
            && runner.has_started(outcome.plan.as_ref())
            && !runner.status.is_lost()
            && !was_aborted_because_of_another(runner, outcome)
        {
            count += 1;
        }
    }
    count
}

/// The finding for a runner that a threshold with abortOnFail stopped.
///
/// - `result`: what this runner measured, or why that is unknown.
/// - `shows_details`: whether to include the time and the measured value.
fn early_end(result: &Result<RunnerResult, String>, shows_details: bool) -> RunnerFinding {
    let mut seconds = None;
    let mut thresholds = Vec::new();
    if let Ok(result) = result {
        let only_this_runner = MergedResult::new(&[result]);
        seconds = shows_details.then_some(only_this_runner.load_seconds);
        for threshold in failed_aborting_thresholds(result) {
            let Threshold { metric, statistic, expression, judged_value, .. } = threshold;
            let value =
                shows_details.then(|| only_this_runner.format(&metric, &statistic, judged_value));
            thresholds.push(AbortingThreshold { metric, expression, value });
        }
    }
    RunnerFinding::EndedByThreshold { seconds, thresholds }
}

/// None unless the runner asked its k6 to resume in time, and k6 answered too late.
pub fn late_resume(runner: &RunnerState, outcome: &StageOutcome) -> Option<RunnerFinding> {
    let plan = outcome.plan.as_ref()?;
    let start = runner.reported_start()?;
    // A runner that is alone may ask at any time.
    let due_at = if outcome.count_started() > 1 {
        runner.due_at(plan)
    } else {
        start.at
    };
    let delay = start.confirmed_at? - due_at;
    let is_late = delay > late_tolerance(plan) && too_late_by(runner, plan, outcome).is_none();
    is_late.then_some(RunnerFinding::ResumedLate { seconds: delay.as_seconds_f64() })
}

/// When a lost runner was killed, or else when it last reported. None if both are unknown.
fn time_of_loss(runner: &RunnerState) -> Option<DateTime<Utc>> {
    if let Status::Lost(last_report_at) = &runner.status {
        return Some(*last_report_at);
    }
    // `AlreadyStarted` is the end of a restarted container, long after the one that was killed.
    if let Status::Ended(end) = &runner.status
        && end.meaning() != ExitMeaning::AlreadyStarted
        && let Some(killed_at) = runner.ended_at()
    {
        return Some(killed_at);
    }
    let last_report = runner.report.as_ref()?;
    last_report.clock.written_at
}

/// Evaluates a lost runner: one that was killed, or stopped reporting.
fn assess_loss(
    runner: &RunnerState,
    plan: &StartPlan,
    outcome: &StageOutcome,
    has_result: bool,
) -> Loss {
    let mut seconds = 0;
    if let Some(lost_at) = time_of_loss(runner) {
        // The last report may predate the start time.
        let since_start = lost_at - runner.clock_ahead.unwrap_or_default() - plan.start_at;
        seconds = since_start.num_seconds().max(0);
    }
    // All runners of a script generate an equal load.
    let runners_of_script = outcome.wanted_for(runner.script.as_deref());
    Loss {
        status: runner.status.clone(),
        seconds_after_start: seconds,
        script: runner.script.clone(),
        percent_of_load: 100.0 / runners_of_script.max(1) as f64,
        had_teardown: plan.runner_for_teardown.as_ref() == Some(&runner.name),
        has_result,
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;
    use std::sync::Arc;

    use protocol::{Report, StageName, exit};

    use super::*;
    use crate::fixtures;

    #[test]
    fn a_runner_is_lost_when_it_is_killed_and_not_when_its_restart_is_refused() {
        let second = |second| Some(fixtures::start_at() + TimeDelta::seconds(second));
        for (code, node_ahead, lost_at) in [
            (exit::SIGKILLED, 0, second(26)),
            (exit::SIGKILLED, 30, second(26)),
            (exit::ALREADY_STARTED, 0, second(9)),
        ] {
            let end = RunnerEnd { code, reason: None, at: second(26 + node_ahead) };
            let mut runner = fixtures::with_status("a", Status::Ended(end));
            let mut report = Report::new(&StageName::main(), &runner.name);
            report.clock.written_at = second(9);
            report.clock.correction_milliseconds = Some(-1000 * node_ahead);
            runner.report = Some(Arc::new(report));
            assert_eq!(time_of_loss(&runner), lost_at, "{code}");
        }
    }
}
