//! Whether a runner's samples were in time, have the right times, and fit into its memory.

use chrono::TimeDelta;
use model::RunnerState;
use protocol::{RunnerResult, StartPlan, Tallies};

use crate::findings::runner_finding::RunnerFinding;

/// What there is to say about the clock, the lag and the time series of a runner that has started.
pub fn findings_about_timing(runner: &RunnerState) -> Vec<RunnerFinding> {
    let mut findings = Vec::new();
    if let Some(ahead) = runner.clock_ahead {
        findings.push(RunnerFinding::WrongClock { seconds_ahead: ahead.as_seconds_f64() });
    }
    let Some(report) = &runner.report else {
        return findings;
    };
    let measured = runner.measured();
    let clock_steps = measured.and_then(|numbers| numbers.clock_steps);
    findings.extend(clock_steps.map(RunnerFinding::ClockSet));
    // If the overload ended the test, the runner's end says so.
    if report.was_overloaded() && !report.ended_by_overload() {
        findings.push(RunnerFinding::Overloaded { lag_seconds: report.longest_lag().as_secs() });
    }
    if measured.is_some_and(|numbers| numbers.has_many_series) {
        findings.push(RunnerFinding::ManySeries);
    }
    findings
}

/// None unless the runner was lost for a part of the test, and came back.
pub fn finding_about_absences(runner: &RunnerState, plan: &StartPlan) -> Option<RunnerFinding> {
    let start_by_its_clock = plan.start_at + runner.clock_ahead.unwrap_or_default();
    let times: Vec<_> = runner
        .absences
        .iter()
        .filter_map(|absence| {
            let from = (absence.start - start_by_its_clock).num_seconds();
            let to = (absence.end - start_by_its_clock).num_seconds();
            (to > 0).then_some(from.max(0)..to)
        })
        .collect();
    (!times.is_empty()).then_some(RunnerFinding::Absent { times })
}

/// Corrects the result of a runner that took another moment for the start time, because its clock is `ahead`.
pub fn correct_times(result: &mut RunnerResult, ahead: TimeDelta) {
    for tallies in result.all_tallies() {
        *tallies = Tallies::default();
    }
    let Some(live) = &mut result.live else {
        return;
    };
    // Its intervals do not line up with those of the others, and may be far longer.
    live.timeline.intervals.clear();
    live.timeline.step = 1;
    for first_at in live.first_failures.values_mut() {
        *first_at -= ahead.as_seconds_f64();
    }
    for error in &mut live.errors.most_frequent {
        error.first_at -= ahead.as_seconds_f64();
    }
}
