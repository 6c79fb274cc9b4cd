//! What measurements say about the load: its events, missing iterations, exceptions and failures.

mod expected_answers;
mod expected_statuses;
mod failing_runners;
mod failure_limits;
mod many_failures;
mod stalls_of_parts;

use model::StageKind;
use record::{CompletedIterations, RunnerRow, ScenarioRow, ThresholdVerdict};

use super::load_checks::{Levels, LoadFacts, MissingIterations, check_load};
use crate::events::find_events;
use crate::findings::finding::{EmptyThreshold, Finding};
use crate::findings::runner_finding::RunnerFinding;
use crate::merge::scenario_rows::{PartOfLoad, parts_of_load};
use crate::summary::measured::MeasuredStage;
use expected_statuses::{advice_on_statuses, mark_expected_bursts};
use failing_runners::failing_runners;
use many_failures::{failed_checks, failed_requests};
use stalls_of_parts::add_stalls_of_parts;

pub(super) fn measured_doubts(
    measured: &MeasuredStage,
    runners: &[RunnerRow],
    known: &[Finding],
    kind: StageKind,
) -> Vec<Finding> {
    let scenarios: Vec<_> = measured.scenarios.iter().map(|row| row.load).collect();
    let mut events = find_events(
        &measured.merged.live_metrics,
        &scenarios,
        measured.load.as_ref(),
        measured.merged.runners,
    );
    mark_expected_bursts(measured, &mut events);
    add_stalls_of_parts(measured, &mut events);
    let mut findings: Vec<_> = events.into_iter().map(Finding::Event).collect();
    findings.extend(check_load(load_facts(measured, runners, known, kind)));
    findings.extend(advice_on_statuses(measured, &findings));
    findings.extend(failing_runners(measured, runners));
    findings.extend(partial_rows(measured));
    findings
}

fn empty_thresholds(measured: &MeasuredStage) -> Vec<EmptyThreshold> {
    let all = measured.thresholds.iter();
    all.filter(|threshold| threshold.verdict == ThresholdVerdict::NoSamples)
        .map(|threshold| EmptyThreshold {
            script: threshold.script.clone(),
            metric: threshold.metric.clone(),
        })
        .collect()
}

fn load_facts(
    measured: &MeasuredStage,
    runners: &[RunnerRow],
    known: &[Finding],
    kind: StageKind,
) -> LoadFacts {
    let are_exceptions_allowed = measured.thresholds.iter().any(|threshold| {
        measured.means_exceptions(&threshold.metric)
            && threshold.verdict == ThresholdVerdict::Passed
    });
    let unreadable_logs = unreadable_logs(runners, measured);
    let mut failures = vec![failed_checks(measured)];
    failures.extend(failed_requests(measured));
    LoadFacts {
        iterations: missing_iterations(&measured.scenarios, measured.completed_iterations),
        // An abort cuts off all iterations, however young they are.
        stuck_iterations: stuck_iterations(measured, kind).filter(|_| !was_aborted(known)),
        exceptions: measured
            .iterations_that_threw
            .filter(|_| !are_exceptions_allowed),
        are_exceptions_few: false,
        empty_thresholds: empty_thresholds(measured),
        lacks_exceptions: unreadable_logs > 0,
        unreadable_logs,
        failures,
    }
}

pub(crate) fn missing_iterations(
    rows: &[ScenarioRow],
    total: Option<CompletedIterations>,
) -> Levels<MissingIterations> {
    let missing_in = |part: PartOfLoad| MissingIterations {
        // k6 may start one more just as the time ends.
        due: (part.iterations.planned + 1.0) as u64,
        missing: (part.iterations.planned - part.iterations.made) as u64,
        finding: Finding::LoadIncomplete(part),
    };
    let levels = parts_of_load(rows, total).into_iter();
    levels
        .map(|parts| parts.into_iter().map(missing_in).collect())
        .collect()
}

fn stuck_iterations(measured: &MeasuredStage, kind: StageKind) -> Option<u64> {
    // tminus itself ends a warm-up, often in the middle of the first iteration.
    let can_tell = |row: &&ScenarioRow| kind != StageKind::AddedWarmUp || row.load.completed > 0;
    let rows = measured.scenarios.iter().filter(can_tell);
    rows.map(|row| row.load.stuck_iterations())
        .reduce(u64::saturating_add)
}

/// Whether the user or a runner ended the load before its time.
fn was_aborted(findings: &[Finding]) -> bool {
    let is_abort = |finding: &Finding| {
        matches!(
            finding,
            Finding::StageFailed(_)
                | Finding::AbortedFor(_)
                | Finding::Stopped(_)
                | Finding::Runner(_, RunnerFinding::Failed(_))
        )
    };
    findings.iter().any(is_abort)
}

fn unreadable_logs(runners: &[RunnerRow], measured: &MeasuredStage) -> usize {
    let is_unreadable = |row: &&RunnerRow| {
        // The result says anyway what a runner without a complete result lacks.
        let is_unfinished = measured
            .unfinished
            .iter()
            .any(|runner| runner.name == row.runner);
        !is_unfinished
            && row
                .measured
                .as_ref()
                .is_some_and(|own| own.has_unreadable_log)
    };
    runners.iter().filter(is_unreadable).count()
}

fn partial_rows(measured: &MeasuredStage) -> Option<Finding> {
    let mut count = measured
        .merged
        .requests
        .iter()
        .filter(|row| row.is_partial)
        .count();
    for (_script, merged) in measured.merged_by_script() {
        count += merged
            .groups
            .iter()
            .filter(|group| group.requests.is_partial)
            .count();
    }
    (count > 0).then_some(Finding::PartialRows(count))
}
