//! The failed requests and checks of a measured test: of all runners, and of each script, scenario and check.

use protocol::measurements::ALL_SCENARIOS;
use protocol::{Attempts, Protocol, checks};
use record::CHECKS;

use super::expected_answers::are_grpc_failures_expected;
use super::failure_limits::{allowing_thresholds, is_limited};
use crate::checks::load_checks::Levels;
use crate::findings::failure_counts::{Attempted, Failures};
use crate::merge::merged_result::MergedResult;
use crate::summary::measured::MeasuredStage;
use crate::thresholds::covered_attempts::covered_attempts;

/// All checks together, and each single one.
pub fn failed_checks(measured: &MeasuredStage) -> Levels<Failures> {
    let mut of_all = Attempts::default();
    let mut of_each = Vec::new();
    for (script, merged) in measured.merged_by_script() {
        if is_limited(measured, script, CHECKS, None) {
            continue;
        }
        for check in checks(&merged.root_group) {
            let attempts = Attempts { requests: check.total(), failed: check.fails };
            of_all.add(attempts);
            of_each.push(Failures::new(script, Attempted::Check(check.name()), attempts));
        }
    }
    vec![vec![Failures::new(None, Attempted::Checks, of_all)], of_each]
}

/// For each protocol, all runners together and each script. Then the scenarios, which mix the protocols.
pub fn failed_requests(measured: &MeasuredStage) -> Vec<Levels<Failures>> {
    let mut all = Vec::new();
    for protocol in Protocol::ALL {
        let scripts = measured.merged_by_script().into_iter();
        let of_scripts =
            scripts.map(|(script, merged)| sum_of_script(measured, script, merged, protocol));
        all.push(vec![vec![sum_of_all(measured, protocol)], of_scripts.collect()]);
    }
    for (script, merged) in measured.merged_by_script() {
        let mut hidden = Protocol::ALL.to_vec();
        hidden.retain(|&protocol| {
            unlimited_failures(measured, script, merged, protocol) > 0
                && !sum_of_all(measured, protocol).are_many()
                && !sum_of_script(measured, script, merged, protocol).are_many()
        });
        all.push(vec![failures_of_scenarios(measured, script, merged, &hidden)]);
    }
    all
}

fn sum_of_all(measured: &MeasuredStage, protocol: Protocol) -> Failures {
    let scripts = measured.merged_by_script().into_iter();
    let unlimited = scripts
        .map(|(script, merged)| unlimited_failures(measured, script, merged, protocol))
        .fold(0, u64::saturating_add);
    sum(None, &measured.merged, protocol, unlimited)
}

fn sum_of_script(
    measured: &MeasuredStage,
    script: Option<&str>,
    merged: &MergedResult,
    protocol: Protocol,
) -> Failures {
    sum(script, merged, protocol, unlimited_failures(measured, script, merged, protocol))
}

/// If a threshold allows any of its failures, the others are left to its parts.
fn sum(
    script: Option<&str>,
    merged: &MergedResult,
    protocol: Protocol,
    unlimited: u64,
) -> Failures {
    let attempts = merged.live_metrics.protocols.get(protocol);
    let unjudged = if unlimited == attempts.failed { unlimited } else { 0 };
    Failures {
        unjudged,
        ..Failures::new(script, Attempted::Requests(protocol), attempts)
    }
}

/// How many of a script's requests failed without a threshold that sets how many may, and without being expected.
pub(super) fn unlimited_failures(
    measured: &MeasuredStage,
    script: Option<&str>,
    merged: &MergedResult,
    protocol: Protocol,
) -> u64 {
    let are_expected =
        protocol == Protocol::Grpc && are_grpc_failures_expected(measured, script, merged);
    if are_expected || are_requests_limited(measured, script, protocol, None) {
        return 0;
    }
    let mut failed = merged.live_metrics.protocols.get(protocol).failed;
    if failures_limited_by_tags(measured, script, merged, protocol) >= failed {
        return 0;
    }
    for row in &merged.scenarios {
        if are_requests_limited(measured, script, protocol, Some(&row.name)) {
            failed = failed.saturating_sub(row.failed);
        }
    }
    failed
}

/// At least this many failures are under a threshold such as `http_req_failed{name:login}: rate<0.3`.
fn failures_limited_by_tags(
    measured: &MeasuredStage,
    script: Option<&str>,
    merged: &MergedResult,
    protocol: Protocol,
) -> u64 {
    let Some(rate) = protocol.failure_metric() else {
        return 0;
    };
    let limited: Vec<_> = allowing_thresholds(measured, script, rate)
        .into_iter()
        .map(|threshold| {
            let count = |field| merged.value(&threshold.metric, field).unwrap_or(0.0);
            let requests = (count("passes") + count("fails")) as u64;
            (threshold.metric.as_str(), Attempts { requests, failed: count("passes") as u64 })
        })
        .collect();
    covered_attempts(&limited).failed
}

/// `protocols`: those whose failures no sum shows, and no threshold covers.
fn failures_of_scenarios(
    measured: &MeasuredStage,
    script: Option<&str>,
    merged: &MergedResult,
    protocols: &[Protocol],
) -> Vec<Failures> {
    let mut all = Vec::new();
    for row in merged
        .scenarios
        .iter()
        .filter(|row| row.name != ALL_SCENARIOS)
    {
        // A scenario's row adds up all protocols, so only the uncovered failures count, if they are fewer.
        let mut uncovered = Attempts::default();
        for protocol in protocols.iter().copied() {
            if !are_requests_limited(measured, script, protocol, Some(&row.name)) {
                uncovered.add(merged.live_metrics.protocols.get(protocol));
            }
        }
        let name = script.map_or(row.name.clone(), |script| format!("{script} {}", row.name));
        all.push(Failures {
            unjudged: row.failed.min(uncovered.failed),
            ..Failures::new(Some(&name), Attempted::Requests(Protocol::Http), row.attempts())
        });
    }
    all
}

fn are_requests_limited(
    measured: &MeasuredStage,
    script: Option<&str>,
    protocol: Protocol,
    scenario: Option<&str>,
) -> bool {
    protocol
        .failure_metric()
        .is_some_and(|rate| is_limited(measured, script, rate, scenario))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::checks::doubts::doubts;
    use crate::findings::finding::Finding;
    use crate::fixtures;
    use crate::merge::merged_result::RequestRow;
    use crate::summary::Summary;
    use crate::verdict::Verdict;

    fn many_failures(summary: &Summary) -> Vec<Failures> {
        let failures_of = |finding| match finding {
            Finding::ManyFailed(failures) => Some(failures),
            _ => None,
        };
        doubts(&summary.numbers, &summary.runners, &summary.findings, summary.kind)
            .into_iter()
            .filter_map(failures_of)
            .collect()
    }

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
            let outcome = fixtures::outcome_of_scripts(vec![
                fixtures::finished("browse", 0, requests(0, 1000, json!({}))),
                fixtures::finished("pay", 0, pay.clone()),
            ]);
            assert_eq!(fixtures::summary(&outcome).verdict(), expected, "{pay}");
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
                fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]));
            let name = "pay".to_owned();
            fixtures::measured_mut(&mut summary).merged.scenarios = vec![RequestRow {
                name,
                requests: requests_of_pay,
                failed: 2,
                ..RequestRow::default()
            }];
            assert_eq!(
                many_failures(&summary).len(),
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
                fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]));
            let findings = many_failures(&summary);
            assert_eq!(findings.len(), usize::from(is_named), "{limited:?} {expression}");
        }
    }

    #[test]
    fn each_check_may_fail_in_under_one_percent_of_its_own_calls() {
        for (passes, fails, expected) in
            [(249, 1, ""), (0, 3, "paid"), (99, 1, "paid"), (0, 50, "all")]
        {
            let mut summary = fixtures::summary(&fixtures::outcome(Vec::new()));
            fixtures::measured_mut(&mut summary).merged.root_group = json!({"checks": {
                "found": {"path": "::found", "passes": 1000, "fails": 0},
                "paid": {"path": "::paid", "passes": passes, "fails": fails},
            }});
            let findings = many_failures(&summary);
            let named = match &findings[..] {
                [] => "",
                [Failures { attempted: Attempted::Check(name), .. }] => name,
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
                fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]));
            for (name, failed) in [("stress", 100), ("normal", failed_elsewhere)] {
                let row = RequestRow {
                    name: name.to_owned(),
                    requests: 500,
                    failed,
                    ..RequestRow::default()
                };
                fixtures::measured_mut(&mut summary)
                    .merged
                    .scenarios
                    .push(row);
            }
            let named = many_failures(&summary)
                .pop()
                .map(|failures| failures.part.unwrap_or_default());
            assert_eq!(named.as_deref(), expected, "{failed_elsewhere}");
        }
    }
}
