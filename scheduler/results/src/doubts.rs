//! Finds what k6 lets pass, but what can make a result worthless: missing load, exceptions and failures. Each script
//! is looked at by itself too, because a small one hides in the sum.

use model::StageKind;
use protocol::{Protocol, checks};

use crate::scenario_rows::incomplete_parts;
use crate::{Finding, MergedResult, Outage, Summary, ThresholdVerdict, Workload};

/// A few failed requests are normal. From this share on, they are worth a warning.
pub const MANY_FAILED_REQUESTS: f64 = 0.01;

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
    findings.extend(Outage::find(&summary.merged.live_metrics.timeline).map(Finding::Outage));
    findings.extend(missing_load(summary));
    findings.extend(exceptions(summary));
    findings.extend(failed_checks(summary));
    findings.extend(failed_requests(summary));
    let mut without_samples = summary.thresholds.clone();
    without_samples.retain(|threshold| threshold.verdict == ThresholdVerdict::NoSamples);
    if !without_samples.is_empty() {
        findings.push(Finding::NoSamples(without_samples));
    }
    findings
}

fn missing_load(summary: &Summary) -> Vec<Finding> {
    let parts = incomplete_parts(&summary.scenarios, summary.completed_iterations);
    let mut findings = Vec::from_iter(parts.into_iter().map(Finding::LoadIncomplete));
    let mut interrupted: u64 = 0;
    let mut stuck: u64 = 0;
    for row in &summary.scenarios {
        interrupted = interrupted.saturating_add(row.load.interrupted);
        stuck = stuck.saturating_add(row.load.stuck_iterations());
    }
    // tminus itself ends a warm-up that has a time.
    let is_planned = summary.kind == StageKind::AddedWarmUp && stuck == 0;
    if interrupted > 0 && !is_planned {
        findings.push(Finding::Interrupted(interrupted));
    }
    if stuck > 0 {
        findings.push(Finding::Stuck(stuck));
    }
    findings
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
    if count > 0 {
        findings.push(Finding::Exceptions { count, are_all_counted: runners == 0 });
    }
    if runners > 0 {
        findings.push(Finding::UnreadableLogs { runners });
    }
    findings
}

/// None if no check failed, or if a threshold sets how many may.
fn failed_checks(summary: &Summary) -> Option<Finding> {
    let mut failed: u64 = 0;
    let mut all: u64 = 0;
    for check in checks(&summary.merged.root_group) {
        failed = failed.saturating_add(check.fails);
        all = all.saturating_add(check.total());
    }
    let is_worth_warning = failed > 0 && !summary.has_threshold_on("checks");
    is_worth_warning.then_some(Finding::FailedChecks { failed, all })
}

/// A finding for each protocol in which many requests failed: in all runners together, or else in single scripts.
fn failed_requests(summary: &Summary) -> Vec<Finding> {
    let mut findings = Vec::new();
    for protocol in Protocol::ALL {
        let rate = protocol.failure_metric();
        // A threshold decides how many requests may fail.
        if rate.is_some_and(|rate| summary.has_threshold_on(rate)) {
            continue;
        }
        if let Some(finding) = many_failures(&summary.merged, None, protocol) {
            findings.push(finding);
            continue;
        }
        for script in &summary.scripts {
            let own_thresholds = summary.thresholds_of(Some(&script.name));
            let mut own_metrics = own_thresholds.iter().map(|threshold| &threshold.metric);
            let is_limited = own_metrics.any(|name| Some(name.as_str()) == rate);
            if !is_limited {
                findings.extend(many_failures(&script.merged, Some(&script.name), protocol));
            }
        }
    }
    findings
}

fn many_failures(
    merged: &MergedResult,
    script: Option<&str>,
    protocol: Protocol,
) -> Option<Finding> {
    let attempts = merged.live_metrics.protocols.of(protocol);
    if attempts.failed_share()? < MANY_FAILED_REQUESTS {
        return None;
    }
    let script = script.map(str::to_owned);
    Some(Finding::FailedRequests {
        script,
        protocol,
        failed: attempts.failed,
        all: attempts.requests,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::{Verdict, samples};

    #[test]
    fn the_failed_requests_of_a_small_script_do_not_hide_in_the_sum() {
        let requests = |failed: u64, good: u64, thresholds| {
            let rate =
                json!({"passes": failed, "fails": good, "value": 0, "thresholds": thresholds});
            json!({"http_req_failed": rate})
        };
        for (pay, expected) in [
            (requests(0, 3, json!({})), Verdict::Passed),
            (requests(3, 0, json!({})), Verdict::Doubtful),
            (requests(1, 2, json!({"rate<0.5": false})), Verdict::Passed),
        ] {
            let outcome = samples::outcome_of_scripts(vec![
                samples::finished("browse", 0, requests(0, 1000, json!({}))),
                samples::finished("pay", 0, pay.clone()),
            ]);
            assert_eq!(samples::summary(&outcome).verdict(), expected, "{pay}");
        }
    }
}
