//! Finds what k6 lets pass, but what can make a result worthless: events, missing load, exceptions and failures.

mod expected_answers;
mod expected_statuses;
mod failing_runners;
mod many_failures;
mod stalls_of_parts;

use model::StageKind;

use crate::events::find_events;
use crate::merge::scenario_rows::incomplete_parts;
use crate::{Finding, RunnerFinding, Summary, ThresholdVerdict, Workload};
use expected_statuses::{advice_on_statuses, mark_expected_bursts};
use failing_runners::failing_runners;
use many_failures::{failed_checks, failed_requests};
use stalls_of_parts::add_stalls_of_parts;

/// In the order in which a verdict names them.
pub(crate) fn doubts(summary: &Summary) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(start_at) = summary.start_at.filter(|_| summary.is_old) {
        findings.push(Finding::OldResult(start_at));
    }
    if let Some(target) = &summary.target {
        findings.extend(target.notes.iter().cloned().map(Finding::TargetNotObserved));
        let mut workloads = target.workloads_and_containers();
        if workloads.any(Workload::was_disrupted) {
            findings.push(Finding::TargetDisrupted);
        }
    }
    let scenarios: Vec<_> = summary.scenarios.iter().map(|row| row.load).collect();
    let mut events = find_events(
        &summary.merged.live_metrics,
        &scenarios,
        summary.load.as_ref(),
        summary.merged.runners,
    );
    mark_expected_bursts(summary, &mut events);
    add_stalls_of_parts(summary, &mut events);
    findings.extend(events.into_iter().map(Finding::Event));
    findings.extend(missing_load(summary));
    findings.extend(exceptions(summary));
    findings.extend(failed_checks(summary));
    findings.extend(failed_requests(summary));
    findings.extend(advice_on_statuses(summary, &findings));
    findings.extend(failing_runners(summary));
    findings.extend(partial_rows(summary));
    let mut without_samples = summary.thresholds.clone();
    without_samples.retain(|threshold| threshold.verdict == ThresholdVerdict::NoSamples);
    if !without_samples.is_empty() {
        findings.push(Finding::NoSamples(without_samples));
    }
    findings
}

fn missing_load(summary: &Summary) -> Vec<Finding> {
    let parts = incomplete_parts(&summary.scenarios, summary.completed_iterations);
    let mut findings: Vec<_> = parts.into_iter().map(Finding::LoadIncomplete).collect();
    if !findings.is_empty() {
        findings.extend(unjudged_interruptions(summary));
    }
    let mut stuck: u64 = 0;
    for row in &summary.scenarios {
        // tminus itself ends a warm-up, often in the middle of the first iteration.
        let is_too_short_to_tell =
            summary.kind == StageKind::AddedWarmUp && row.load.completed == 0;
        if !is_too_short_to_tell {
            stuck = stuck.saturating_add(row.load.stuck_iterations());
        }
    }
    // An abort cuts off all iterations, however young they are.
    if stuck > 0 && !was_aborted(summary) {
        findings.push(Finding::Stuck(stuck));
    }
    findings
}

fn unjudged_interruptions(summary: &Summary) -> Option<Finding> {
    let mut count: u64 = 0;
    for row in summary
        .scenarios
        .iter()
        .filter(|row| row.load.may_hide_hangs)
    {
        count = count.saturating_add(row.load.seemingly_cut_by_planned_end());
    }
    (count > 0).then_some(Finding::UnjudgedInterruptions(count))
}

/// Whether the user or a runner ended the load before its time.
fn was_aborted(summary: &Summary) -> bool {
    let is_abort = |finding: &Finding| {
        matches!(
            finding,
            Finding::StageFailed(_)
                | Finding::AbortedFor(_)
                | Finding::Stopped(_)
                | Finding::Runner(_, RunnerFinding::Failed(_))
        )
    };
    summary.findings.iter().any(is_abort)
}

fn exceptions(summary: &Summary) -> Vec<Finding> {
    let mut runners = 0;
    for row in &summary.runners {
        // The result says anyway what a runner without a complete result lacks.
        let is_unfinished = summary
            .unfinished
            .iter()
            .any(|runner| runner.name == row.runner);
        if let Some(measured) = &row.measured
            && measured.has_unreadable_log
            && !is_unfinished
        {
            runners += 1;
        }
    }
    let mut findings = Vec::new();
    let count = summary.iterations_that_threw.unwrap_or_default();
    let are_allowed = summary.thresholds.iter().any(|threshold| {
        summary.means_exceptions(&threshold.metric) && threshold.verdict == ThresholdVerdict::Passed
    });
    if count > 0 && !are_allowed {
        findings.push(Finding::Exceptions { count, are_all_counted: runners == 0 });
    }
    if runners > 0 {
        findings.push(Finding::UnreadableLogs { runners });
    }
    findings
}

fn partial_rows(summary: &Summary) -> Option<Finding> {
    let mut count = summary
        .merged
        .requests
        .iter()
        .filter(|row| row.is_partial)
        .count();
    for (_script, merged) in summary.merged_by_script() {
        count += merged
            .groups
            .iter()
            .filter(|group| group.requests.is_partial)
            .count();
    }
    (count > 0).then_some(Finding::PartialRows(count))
}
