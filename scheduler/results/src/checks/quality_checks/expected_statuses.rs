//! Tells the failed requests that a script expects, such as the 401 before a new login, from those that are an alarm.

use protocol::{FailureCause, Protocol, checks};

use super::expected_answers::{have_all_checks_passed, is_grpc_answer};
use super::failure_limits::allowing_thresholds;
use super::many_failures::unlimited_failures;
use crate::events::{FEWEST_FAILURES_OF_BURST, TestEvent, Trouble};
use crate::findings::failure_counts::Attempted;
use crate::findings::finding::Finding;
use crate::merge::merged_result::MergedResult;
use crate::summary::measured::MeasuredStage;

/// Marks the bursts as expected if the unexpected failures of the whole test are too few for one.
pub fn mark_expected_bursts(measured: &MeasuredStage, events: &mut [TestEvent]) {
    let mut expected: u64 = 0;
    for (script, merged) in measured.merged_by_script() {
        expected = expected.saturating_add(expected_failures(measured, script, merged));
    }
    let failed = measured.merged.live_metrics.timeline.total().failed;
    let unexpected = failed.saturating_sub(expected);
    for event in events {
        if let Trouble::Failures { is_expected, .. } = &mut event.trouble {
            *is_expected = (unexpected as f64) < FEWEST_FAILURES_OF_BURST;
        }
    }
}

/// Advice for the `findings` that warn of failed HTTP requests, if most of these have a status of 4xx.
pub fn advice_on_statuses(measured: &MeasuredStage, findings: &[Finding]) -> Option<Finding> {
    let live = &measured.merged.live_metrics;
    let client_errors = client_errors_of_http(&measured.merged);
    let are_most = client_errors > live.count_failures(|_| true) / 2;
    let all_checks = checks(&measured.merged.root_group);
    let failed_checks = all_checks
        .iter()
        .map(|check| check.fails)
        .fold(0, u64::saturating_add);
    // The script has then said that it does not expect them.
    let have_most_failed_a_check = failed_checks > client_errors / 2;
    if !are_most || have_most_failed_a_check || !findings.iter().any(warns_of_failed_requests) {
        return None;
    }
    let mut causes = live.failure_causes();
    match causes.find(|(cause, _count)| is_client_error(*cause))? {
        (FailureCause::Status(status), _count) => Some(Finding::UnlistedStatus(status)),
        _ => None,
    }
}

fn warns_of_failed_requests(finding: &Finding) -> bool {
    match finding {
        Finding::Event(event) => event.is_warning() && !event.is_stall(),
        _ => {
            matches!(finding, Finding::ManyFailed(failures) if failures.attempted == Attempted::Requests(Protocol::Http))
        }
    }
}

fn expected_failures(measured: &MeasuredStage, script: Option<&str>, merged: &MergedResult) -> u64 {
    if !have_all_checks_passed(measured, script, merged) {
        return 0;
    }
    let of_grpc = merged.live_metrics.count_failures(is_grpc_answer);
    if are_http_failures_allowed(measured, script, merged) {
        of_grpc.saturating_add(client_errors_of_http(merged))
    } else {
        of_grpc
    }
}

fn are_http_failures_allowed(
    measured: &MeasuredStage,
    script: Option<&str>,
    merged: &MergedResult,
) -> bool {
    let thresholds = allowing_thresholds(measured, script, "http_req_failed");
    unlimited_failures(measured, script, merged, Protocol::Http) == 0
        && !thresholds.iter().any(|threshold| threshold.has_failed())
}

/// At least this many HTTP requests got a 4xx. WebSockets and browsers get such statuses too.
fn client_errors_of_http(merged: &MergedResult) -> u64 {
    let live = &merged.live_metrics;
    live.count_failures(is_client_error)
        .saturating_sub(live.protocols.get(Protocol::WebSocket).failed)
        .saturating_sub(live.protocols.get(Protocol::Browser).failed)
}

fn is_client_error(cause: FailureCause) -> bool {
    matches!(cause, FailureCause::Status(400..500))
}

#[cfg(test)]
mod tests {
    use protocol::{Attempts, Interval, ProtocolCounts};
    use serde_json::json;
    use std::assert_matches;

    use super::*;
    use crate::checks::doubts::doubts;
    use crate::fixtures;
    use crate::verdict::Verdict;

    /// A test with 3,000 requests, whose `failures` all come within one second. Its `thresholds` hold.
    fn findings(
        protocol: Protocol,
        failures: &[(u16, u64)],
        thresholds: &[&str],
        failed_checks: u64,
    ) -> Vec<Finding> {
        let mut metrics = json!({});
        for metric in thresholds {
            metrics[metric] =
                json!({"passes": 1, "fails": 1, "value": 0.5, "thresholds": {"rate<1": false}});
        }
        let runner = fixtures::finished("a", 0, metrics);
        let mut summary = fixtures::summary(&fixtures::outcome(vec![runner]));
        fixtures::measured_mut(&mut summary).merged.root_group =
            json!({"checks": {"ok": {"path": "::ok", "passes": 3000, "fails": failed_checks}}});
        let live = &mut fixtures::measured_mut(&mut summary).merged.live_metrics;
        live.timeline.intervals = vec![Interval { requests: 100, ..Interval::default() }; 30];
        for (status, count) in failures {
            live.failures
                .insert(format!("a: status {status}").into(), *count);
            live.timeline.intervals[9].failed += count;
        }
        let failed = live.timeline.total().failed;
        live.protocols = ProtocolCounts::default();
        live.protocols
            .add(protocol, Attempts { requests: 3000, failed });
        doubts(&summary.numbers, &summary.runners, &summary.findings, summary.kind)
    }

    #[test]
    fn statuses_are_expected_only_if_thresholds_and_checks_vouch_for_them() {
        use Protocol::{Grpc, Http, WebSocket};
        let both = &["checks", "http_req_failed"][..];
        for (protocol, failures, thresholds, failed_checks, expected) in [
            (Http, &[(401, 60)][..], both, 0, "green"),
            (Http, &[(429, 60), (503, 2)], both, 0, "green"),
            (Http, &[(429, 60), (503, 10)], both, 0, "amber, 429"),
            (Http, &[(503, 60)], both, 0, "amber"),
            (Http, &[(401, 60)], both, 1, "amber, 401"),
            (Http, &[(401, 60)], both, 60, "amber"),
            (Http, &[(404, 60)], &["checks"], 0, "amber, 404"),
            (Http, &[(404, 60)], &["http_req_failed"], 0, "amber, 404"),
            (WebSocket, &[(429, 60)], both, 0, "amber"),
            (Grpc, &[(5, 40), (6, 20)], &["checks"], 0, "green"),
            (Grpc, &[(5, 40), (14, 40)], &["checks"], 0, "amber"),
            (Grpc, &[(5, 60)], &["checks"], 1, "amber"),
            (Grpc, &[(5, 60)], &[], 0, "amber"),
        ] {
            let findings = findings(protocol, failures, thresholds, failed_checks);
            let is_green = Verdict::from_findings(&findings) == Verdict::Passed;
            let mut text = if is_green { "green" } else { "amber" }.to_owned();
            for finding in &findings {
                if let Finding::UnlistedStatus(status) = finding {
                    text += &format!(", {status}");
                }
            }
            assert_eq!(text, expected, "{failures:?} {thresholds:?}: {findings:?}");
            assert_matches!(findings[0], Finding::Event(_), "a burst is always named");
        }
    }
}
