//! Fills in a runner's row from its state and its result.

use chrono::{DateTime, TimeDelta, Utc};
use model::{RunnerState, StageOutcome, Status};
use protocol::{
    ClockReference, ExitMeaning, FailureCause, RunnerResult, Shortage, Start, StartPlan,
};
use record::{MeasuredByRunner, RunnerRow};

use crate::merge::merged_result::all_requests;

/// `outcome`: what is known about the runner's stage.
pub fn runner_row(runner: &RunnerState, outcome: &StageOutcome) -> RunnerRow {
    let has_started = runner.has_started(outcome.plan.as_ref());
    let status = if has_started {
        runner.status.to_string()
    } else {
        runner.status.text_if_not_started()
    };
    let mut row = RunnerRow {
        runner: runner.name.clone(),
        cluster: runner.cluster.clone(),
        node: runner.node.clone(),
        script: runner.script.clone(),
        has_started,
        may_have_bypassed_agent: runner.may_have_bypassed_agent(),
        has_sent_load: has_started && !runner.has_setup_failed(),
        offset: runner.offset().as_secs_f64() * 1e3,
        status,
        has_problem: has_problem(runner, outcome),
        is_local: outcome.share_a_clock,
        ..RunnerRow::default()
    };
    if let Some(start) = runner.reported_start() {
        row.clock_error = clock_error(&start, outcome.plan.as_ref());
        row.clock_reference = start.clock_error.map(|_| start.clock_reference);
        row.clock_correction = Some(start.clock_correction_microseconds as f64 / 1e3);
    }
    if let Some(start) = runner.reported_start()
        && let Some(plan) = &outcome.plan
    {
        row.resumed = start
            .confirmed_at
            .map(|at| milliseconds_after_start(at, plan) - row.offset);
        let k6_resumed_at = start.confirmed_at.unwrap_or(start.at);
        let running_since = start.running_since.unwrap_or(k6_resumed_at);
        row.behind_plan = Some(milliseconds_after_start(running_since, plan) - row.offset);
        let load_began_at = start.load_began_at.unwrap_or(k6_resumed_at);
        row.lateness = Some(milliseconds_after_start(load_began_at, plan));
        if let Some(answered_at) = start.answered_at {
            row.first_answer = Some(milliseconds_after_start(answered_at, plan));
        }
    }
    if let Status::Ended(end) = &runner.status {
        row.exit_code = Some(end.code);
    }
    row
}

/// `seconds_per_interval`: the length of each interval in `waits_for_cpu`. Pass the length that the merged time
/// series uses, so that both line up.
pub fn measured_by_runner(
    result: &RunnerResult,
    shortages: &[Shortage],
    seconds_per_interval: usize,
) -> MeasuredByRunner {
    let mut measured = MeasuredByRunner {
        cpu_use: result.cpu_use,
        missing_metrics: result.missing_metrics.clone(),
        has_unreadable_log: result.exceptions.is_none(),
        ..MeasuredByRunner::default()
    };
    let requests = all_requests(&[result]);
    if requests.requests > 0 {
        measured.requests = Some(requests.requests as f64);
        measured.attempts = requests.attempts();
        measured.p95 = requests.p95();
    }
    if let Some(live) = &result.live {
        measured.kept_out = live.count_failures(may_depend_on_sender);
    }
    if shortages.contains(&Shortage::WaitedForCpu)
        && let Some(live) = &result.live
    {
        // If the runner's own intervals are shorter than `seconds_per_interval`, neighbouring ones are merged.
        let timeline = live.timeline.with_step(seconds_per_interval);
        for interval in timeline.intervals {
            let seconds_waited = interval.milliseconds_without_cpu as f64 / 1e3;
            let percent = 100.0 * seconds_waited / seconds_per_interval as f64;
            measured.waits_for_cpu.push(percent.min(100.0));
        }
    }
    measured
}

/// Whether a request got no response, or the response of a firewall or a proxy: Forbidden, Proxy Authentication
/// Required, or gRPC's PERMISSION_DENIED. Any other status would be the same for every runner.
fn may_depend_on_sender(cause: FailureCause) -> bool {
    matches!(cause, FailureCause::NoResponse | FailureCause::Status(403 | 407 | 7))
}

/// In milliseconds. A runner does not know that others have measured another API server than its own.
fn clock_error(start: &Start, plan: Option<&StartPlan>) -> Option<f64> {
    let mut seconds = start.clock_error?.as_secs_f64();
    if start.clock_reference == ClockReference::ApiServer {
        seconds += plan
            .map_or_default(StartPlan::server_distance)
            .as_seconds_f64();
    }
    Some(seconds * 1e3)
}

/// How long after the start time something happened. `plan` contains the start time that `tminus` published.
fn milliseconds_after_start(time: DateTime<Utc>, plan: &StartPlan) -> f64 {
    (time - plan.start_at).as_seconds_f64() * 1e3
}

/// Whether the status of a runner shows a problem.
fn has_problem(runner: &RunnerState, outcome: &StageOutcome) -> bool {
    if was_aborted_because_of_another(runner, outcome) {
        return false;
    }
    match &runner.status {
        // The runner cannot become ready, stopped reporting, or is not one of the test's runners.
        Status::Stuck(_) | Status::Lost(_) | Status::Unexpected => true,
        Status::Ended(end) => {
            let has_started = runner.has_started(outcome.plan.as_ref());
            let ended_before_test = !has_started;
            ended_before_test || end.meaning().is_failure()
        }
        // These are the normal steps up to the test. An `Armed` runner is waiting for the start time.
        Status::Waiting(_) | Status::Ready | Status::Armed | Status::Running => false,
    }
}

/// Whether a runner was aborted because another one was lost or failed.
pub fn was_aborted_because_of_another(runner: &RunnerState, outcome: &StageOutcome) -> bool {
    let Status::Ended(end) = &runner.status else {
        return false;
    };
    // `aborted_for` is set only if a runner caused the abort, not if the user did.
    let has_runner_caused_abort = outcome.aborted_for.is_some();
    end.meaning() == ExitMeaning::Aborted && has_runner_caused_abort
}

/// How much later than it was due a runner told its paused k6 to start. None if it did not report its start.
pub fn lateness(runner: &RunnerState, plan: &StartPlan) -> Option<TimeDelta> {
    let start = runner.reported_start()?;
    Some(start.at - runner.due_at(plan))
}

/// How much later than it was due a runner started. None unless the runner started too late.
pub fn too_late_by(
    runner: &RunnerState,
    plan: &StartPlan,
    outcome: &StageOutcome,
) -> Option<TimeDelta> {
    let lateness = lateness(runner, plan)?;
    // A runner that is alone cannot fall behind any others.
    let has_other_runners = outcome.count_started() > 1;
    let is_late = has_other_runners && lateness > late_tolerance(plan);
    is_late.then_some(lateness)
}

/// How long after the start time a runner may start without being late.
pub fn late_tolerance(plan: &StartPlan) -> TimeDelta {
    // A damaged plan may have a time that is too long for a `TimeDelta`.
    TimeDelta::from_std(plan.late_tolerance).unwrap_or(TimeDelta::MAX)
}
