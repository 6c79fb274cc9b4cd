//! One rule for failed requests and checks: from 1% on, they are worth a warning, unless a threshold sets how many may
//! fail. Each script, scenario and check is looked at by itself, because a small one hides in the sum.

use protocol::measurements::ALL_SCENARIOS;
use protocol::{Attempts, Protocol, checks};

use super::expected_answers::are_grpc_failures_expected;
use crate::failures::allowed_failures::{
    CHECKS, allowing_thresholds, are_many_failed, covered_attempts, is_limited,
};
use crate::{Finding, MergedResult, Summary};

/// A finding about all checks together, or else about each single one.
pub fn failed_checks(summary: &Summary) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut of_all = Attempts::default();
    for (script, merged) in summary.merged_by_script() {
        if is_limited(summary, script, CHECKS, None) {
            continue;
        }
        for check in checks(&merged.root_group) {
            let attempts = Attempts { requests: check.total(), failed: check.fails };
            of_all.add(attempts);
            if are_many_failed(attempts) {
                findings.push(Finding::FailedCheck {
                    script: script.map(str::to_owned),
                    name: check.name(),
                    failed: check.fails,
                    all: check.total(),
                });
            }
        }
    }
    if are_many_failed(of_all) {
        return vec![Finding::FailedChecks { failed: of_all.failed, all: of_all.requests }];
    }
    findings
}

/// For each protocol, a finding about all runners together, or else about single scripts, or else single scenarios. A sum
/// is named only if no threshold allows any of its failures.
pub fn failed_requests(summary: &Summary) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut other_protocols = Vec::new();
    for protocol in Protocol::ALL {
        let mut unlimited: u64 = 0;
        for (script, merged) in summary.merged_by_script() {
            unlimited =
                unlimited.saturating_add(unlimited_failures(summary, script, merged, protocol));
        }
        let attempts = summary.merged.live_metrics.protocols.get(protocol);
        if are_many_failed(attempts) && unlimited == attempts.failed {
            findings.push(failed_requests_of(None, protocol, attempts));
        } else {
            other_protocols.push(protocol);
        }
    }
    for (script, merged) in summary.merged_by_script() {
        let mut with_few_failures = Vec::new();
        for protocol in other_protocols.iter().copied() {
            let attempts = merged.live_metrics.protocols.get(protocol);
            let unlimited = unlimited_failures(summary, script, merged, protocol);
            if unlimited == 0 {
                continue;
            }
            if are_many_failed(attempts) && unlimited == attempts.failed {
                findings.push(failed_requests_of(script.map(str::to_owned), protocol, attempts));
            } else {
                with_few_failures.push(protocol);
            }
        }
        findings.extend(failing_scenarios(summary, script, merged, &with_few_failures));
    }
    findings
}

/// How many of a script's requests failed without a threshold that sets how many may, and without being expected.
pub(super) fn unlimited_failures(
    summary: &Summary,
    script: Option<&str>,
    merged: &MergedResult,
    protocol: Protocol,
) -> u64 {
    let are_expected =
        protocol == Protocol::Grpc && are_grpc_failures_expected(summary, script, merged);
    if are_expected || are_requests_limited(summary, script, protocol, None) {
        return 0;
    }
    let mut failed = merged.live_metrics.protocols.get(protocol).failed;
    if failures_limited_by_tags(summary, script, merged, protocol) >= failed {
        return 0;
    }
    for row in &merged.scenarios {
        if are_requests_limited(summary, script, protocol, Some(&row.name)) {
            failed = failed.saturating_sub(row.failed);
        }
    }
    failed
}

/// At least this many failures are under a threshold such as `http_req_failed{name:login}: rate<0.3`.
fn failures_limited_by_tags(
    summary: &Summary,
    script: Option<&str>,
    merged: &MergedResult,
    protocol: Protocol,
) -> u64 {
    let Some(rate) = protocol.failure_metric() else {
        return 0;
    };
    let limited: Vec<_> = allowing_thresholds(summary, script, rate)
        .into_iter()
        .map(|threshold| {
            let count = |field| merged.value(&threshold.metric, field).unwrap_or(0.0);
            let requests = (count("passes") + count("fails")) as u64;
            (threshold.metric.as_str(), Attempts { requests, failed: count("passes") as u64 })
        })
        .collect();
    covered_attempts(&limited).failed
}

/// `protocols`: those whose failures no finding and no threshold covers.
fn failing_scenarios(
    summary: &Summary,
    script: Option<&str>,
    merged: &MergedResult,
    protocols: &[Protocol],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for row in merged
        .scenarios
        .iter()
        .filter(|row| row.name != ALL_SCENARIOS)
    {
        // A scenario's row adds up all protocols, so only the uncovered failures count, if they are fewer.
        let mut uncovered = Attempts::default();
        for protocol in protocols.iter().copied() {
            if !are_requests_limited(summary, script, protocol, Some(&row.name)) {
                uncovered.add(merged.live_metrics.protocols.get(protocol));
            }
        }
        if are_many_failed(Attempts { failed: row.failed.min(uncovered.failed), ..row.attempts() })
        {
            let name = script.map_or(row.name.clone(), |script| format!("{script} {}", row.name));
            findings.push(failed_requests_of(Some(name), Protocol::Http, row.attempts()));
        }
    }
    findings
}

fn failed_requests_of(part: Option<String>, protocol: Protocol, attempts: Attempts) -> Finding {
    Finding::FailedRequests { part, protocol, failed: attempts.failed, all: attempts.requests }
}

fn are_requests_limited(
    summary: &Summary,
    script: Option<&str>,
    protocol: Protocol,
    scenario: Option<&str>,
) -> bool {
    protocol
        .failure_metric()
        .is_some_and(|rate| is_limited(summary, script, rate, scenario))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::{RequestRow, Verdict, samples};

    use super::*;

    fn failure_rate(failed: u64, good: u64, thresholds: Value) -> Value {
        json!({"passes": failed, "fails": good, "value": 0, "thresholds": thresholds})
    }

    #[test]
    fn the_failed_requests_of_a_small_script_do_not_hide_in_the_sum() {
        let requests = |failed, good, thresholds| json!({"http_req_failed": failure_rate(failed, good, thresholds)});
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

    #[test]
    fn a_scenario_with_many_failed_requests_is_named_unless_a_threshold_covers_it() {
        for (requests_of_pay, limited_metric, is_named) in [
            (2, "errors", true),
            (500, "errors", false),
            (2, "http_req_failed", false),
            (2, "http_req_failed{scenario:pay}", false),
            (2, "http_req_failed{scenario:browse}", true),
        ] {
            let mut metrics = json!({"http_req_failed": failure_rate(2, 998, json!({}))});
            let failed = if limited_metric.contains("browse") { 0 } else { 2 };
            metrics[limited_metric] = failure_rate(failed, 998, json!({"rate<0.5": false}));
            let mut summary =
                samples::summary(&samples::outcome(vec![samples::finished("a", 0, metrics)]));
            let name = "pay".to_owned();
            summary.merged.scenarios = vec![RequestRow {
                name,
                requests: requests_of_pay,
                failed: 2,
                ..RequestRow::default()
            }];
            assert_eq!(
                failed_requests(&summary).len(),
                usize::from(is_named),
                "{requests_of_pay} {limited_metric}"
            );
        }
    }

    #[test]
    fn thresholds_with_tags_decide_if_they_limit_all_failed_requests() {
        // 60 of 200 requests failed. Each threshold has its tags, and its number of failures.
        for (limited, expression, is_named) in [
            (&[("name:api", 60)][..], "rate<0.9", false),
            (&[("name:api", 40), ("name:login", 20)], "rate<0.9", false),
            (&[("name:api", 40)], "rate<0.9", true),
            (&[("name:api", 30), ("method:GET", 30)], "rate<0.9", true),
            (&[("name:api", 30), ("name: api", 30)], "rate<0.9", true),
            (&[("name:api", 60)], "rate>=0", true),
        ] {
            let mut metrics = json!({"http_req_failed": failure_rate(60, 140, json!({}))});
            for (tags, failed) in limited {
                metrics[format!("http_req_failed{{{tags}}}")] =
                    failure_rate(*failed, 40, json!({expression: false}));
            }
            let summary =
                samples::summary(&samples::outcome(vec![samples::finished("a", 0, metrics)]));
            let findings = failed_requests(&summary);
            assert_eq!(findings.len(), usize::from(is_named), "{limited:?} {expression}");
        }
    }

    #[test]
    fn each_check_may_fail_in_under_one_percent_of_its_own_calls() {
        for (passes, fails, expected) in
            [(249, 1, ""), (0, 3, "paid"), (99, 1, "paid"), (0, 50, "all")]
        {
            let mut summary = samples::summary(&samples::outcome(Vec::new()));
            summary.merged.root_group = json!({"checks": {
                "found": {"path": "::found", "passes": 1000, "fails": 0},
                "paid": {"path": "::paid", "passes": passes, "fails": fails},
            }});
            let findings = failed_checks(&summary);
            let named = match &findings[..] {
                [] => "",
                [Finding::FailedCheck { name, .. }] => name,
                _ => "all",
            };
            assert_eq!(named, expected, "{fails} of {passes}");
        }
    }

    #[test]
    fn failures_that_the_threshold_of_a_scenario_allows_are_in_no_sum() {
        for (failed_elsewhere, expected) in [(0, None), (4, None), (5, Some("normal"))] {
            let metrics = json!({
                "http_req_failed": failure_rate(100 + failed_elsewhere, 900 - failed_elsewhere, json!({})),
                "http_req_failed{scenario:stress}": failure_rate(100, 400, json!({"rate<0.5": false})),
            });
            let mut summary =
                samples::summary(&samples::outcome(vec![samples::finished("a", 0, metrics)]));
            for (name, failed) in [("stress", 100), ("normal", failed_elsewhere)] {
                let row = RequestRow {
                    name: name.to_owned(),
                    requests: 500,
                    failed,
                    ..RequestRow::default()
                };
                summary.merged.scenarios.push(row);
            }
            let named = match failed_requests(&summary).pop() {
                Some(Finding::FailedRequests { part, .. }) => Some(part.unwrap_or_default()),
                _ => None,
            };
            assert_eq!(named.as_deref(), expected, "{failed_elsewhere}");
        }
    }
}
