//! Evaluates thresholds over the samples of all runners: the script's own, and those from `--threshold`.
//!
//! In: the runners' results. Out: whether each threshold holds, in the whole test and over time.

pub mod covered_attempts;
pub mod obstacle;
pub mod request_limits;
pub mod runner_thresholds;

use std::collections::{BTreeMap, BTreeSet};

use protocol::{AddedThreshold, Condition, Kind, RunnerResult, built_in_kind, tags_of_metric};
use record::{Threshold, ThresholdVerdict};

use crate::merge::merge_metrics::{merged_value, metric_kind, metrics_with_samples};
use crate::thresholds::obstacle::Obstacle;

/// Evaluates a script's own thresholds over its `runners`. `script`: None if all runners have the same one.
pub fn judge_own_thresholds(
    script: Option<&str>,
    runners: &[&RunnerResult],
    added_thresholds: &[AddedThreshold],
) -> Vec<Threshold> {
    // Agents report the added thresholds with the script's own, and name those that are both.
    let is_also_own = |added: &AddedThreshold| {
        let mut repeated = runners
            .iter()
            .flat_map(|runner| &runner.repeated_thresholds);
        script.is_some() && repeated.any(|text| *text == added.to_string())
    };
    let mut thresholds = Vec::new();
    for mut threshold in judge_thresholds(runners) {
        let needs_no_samples = watches_for_errors(&threshold.metric, &threshold.expression);
        if threshold.verdict == ThresholdVerdict::NoSamples && needs_no_samples {
            threshold.verdict = ThresholdVerdict::Passed;
        }
        let added = added_thresholds.iter().find(|added| {
            added.metric == threshold.metric && added.expression == threshold.expression
        });
        if added.is_none_or(is_also_own) {
            thresholds.push(Threshold { script: script.map(str::to_owned), ..threshold });
        }
    }
    thresholds
}

/// Evaluates a threshold from `--threshold` over all runners. The obstacle says why it could not be evaluated.
///
/// `selects_nothing`: whether its tags name something that the test lacks. Then even a Counter's 0 is no measurement.
pub fn judge_added_threshold(
    runners: &[&RunnerResult],
    AddedThreshold { metric, expression }: &AddedThreshold,
    selects_nothing: bool,
) -> (Option<Threshold>, Option<Obstacle>) {
    let mut threshold = judge_threshold(runners, metric, expression);
    let is_reported = runners
        .iter()
        .any(|runner| runner.metrics.contains_key(metric));
    let needs_samples = selects_nothing || metric_kind(runners, metric) == Some(Kind::Rate);
    let counts_nothing = needs_samples && metrics_with_samples(runners, metric).is_empty();
    let why = match &mut threshold {
        Some(threshold) if threshold.verdict == ThresholdVerdict::NoSamples || counts_nothing => {
            threshold.verdict = ThresholdVerdict::NotEvaluated;
            Obstacle::NoSamples
        }
        Some(_) => return (threshold, None),
        None if metric_kind(runners, metric).is_some() => Obstacle::NoSuchStatistic,
        None if is_reported => Obstacle::MixedTypes,
        None if metric.contains('{') => Obstacle::TagsNotMeasured,
        None => Obstacle::NotMeasured,
    };
    (threshold, Some(why))
}

/// Evaluates each threshold that any runner has.
fn judge_thresholds(runners: &[&RunnerResult]) -> Vec<Threshold> {
    // Runners of the same script have the same thresholds. The set removes duplicates.
    let metrics_with_expressions: BTreeSet<_> = runners
        .iter()
        .flat_map(|runner| &runner.metrics)
        .flat_map(|(name, metric)| {
            metric
                .thresholds
                .keys()
                .map(move |expression| (name, expression))
        })
        .collect();
    metrics_with_expressions
        .into_iter()
        .filter_map(|(metric, expression)| judge_threshold(runners, metric, expression))
        .collect()
}

/// For a runner whose k6 exited because of a failed threshold: whether the values in its result show that failure, too.
///
/// If they do not, something in the result is missing or wrong.
pub fn confirms_failed_threshold(result: &RunnerResult) -> bool {
    if !result.missing_metrics.is_empty() {
        // The threshold that failed in k6 may be for a missing metric.
        return false;
    }
    let mut has_failed_threshold = false;
    for threshold in judge_thresholds(&[result]) {
        let has_failed_in_k6 = threshold.failing_runners > 0;
        let fails_with_reported_value = threshold.has_failed();
        if fails_with_reported_value {
            has_failed_threshold = true;
        } else if has_failed_in_k6 {
            // k6 failed this threshold, but the value in the result passes it, so that value is wrong. For instance,
            // the script may have changed it in handleSummary().
            return false;
        }
    }
    // If no threshold failed here, the one that failed in k6 is missing from the result.
    has_failed_threshold
}

/// The thresholds with abortOnFail that failed for this runner's samples alone. Call this only for a runner that such a
/// threshold stopped.
pub fn failed_aborting_thresholds(result: &RunnerResult) -> Vec<Threshold> {
    judge_thresholds(&[result])
        .into_iter()
        .filter(|threshold| threshold.has_failed() && may_abort(threshold, result))
        .collect()
}

/// Whether a threshold has abortOnFail, or may have it. Call this only for a runner that such a threshold stopped.
fn may_abort(threshold: &Threshold, result: &RunnerResult) -> bool {
    if result.aborting_thresholds.is_empty() {
        // The runner could not read the script's options. Any threshold may be the one.
        return true;
    }
    result
        .aborting_thresholds
        .get(&threshold.metric)
        .is_some_and(|expressions| expressions.contains(&threshold.expression))
}

/// Evaluates one threshold. None if no runner has its metric, or if its syntax is invalid.
fn judge_threshold(runners: &[&RunnerResult], metric: &str, expression: &str) -> Option<Threshold> {
    let condition = Condition::parse(expression)?;
    // With several scripts, nobody could refuse this before the load.
    let kind = metric_kind(runners, metric);
    if kind == Some(Kind::Rate) && condition.mistake(kind).is_some() {
        return None;
    }
    let measured = merged_value(runners, metric, condition.statistic)?;
    let kind = metric_kind(runners, metric)?;

    let mut judged_value = measured.value;
    if kind == Kind::Gauge && !condition.holds(measured.low) {
        // Several runners may have set a Gauge last, and the condition must hold for all their values.
        // `measured.value` is the highest, and `measured.low` is the lowest.
        judged_value = measured.low;
    }
    // Without samples, k6 passes any threshold on a Rate, and evaluates any other with the value 0. That is a
    // measurement only for a Counter, and for a Rate to which the script adds nothing but its errors.
    let lacks_samples = kind != Kind::Counter && metrics_with_samples(runners, metric).is_empty();
    let is_zero_measured = kind == Kind::Rate && may_record_only_errors(metric, &condition);
    let passes_without_samples = kind == Kind::Rate || condition.holds(0.0);
    let verdict = if lacks_samples && !is_zero_measured && passes_without_samples {
        // Such a pass proves nothing, so it gets its own verdict. The usual cause is a misspelled tag.
        ThresholdVerdict::NoSamples
    } else if condition.holds(judged_value) {
        ThresholdVerdict::Passed
    } else {
        ThresholdVerdict::Failed
    };

    Some(Threshold {
        judged_value,
        lacks_samples,
        failing_runners: count_failing_runners(runners, metric, expression),
        ..Threshold::new(metric, expression, &condition, measured, verdict)
    })
}

/// Whether a Rate is the script's own, and its threshold holds for 0.
pub(crate) fn may_record_only_errors(rate: &str, condition: &Condition) -> bool {
    built_in_kind(rate).is_none() && condition.holds(0.0)
}

/// Whether a threshold's tags select only errors, and it holds for 0. A healthy target gives it no samples.
///
/// A time limit on a 4xx status is no such threshold: a test of a rate limiter expects its 429s, and wants them quickly.
pub(crate) fn watches_for_errors(metric: &str, expression: &str) -> bool {
    let Some(condition) = Condition::parse(expression) else {
        return false;
    };
    let is_time_limit = !matches!(condition.statistic, "rate" | "count")
        && condition.limit > 0.0
        && !condition.holds(f64::INFINITY);
    let tags: BTreeMap<_, _> = tags_of_metric(metric).into_iter().collect();
    // In gRPC, the status 0 means success.
    let http_status = tags.get("status").filter(|_| !metric.starts_with("grpc_"));
    let selects_errors = match http_status.and_then(|status| status.parse().ok()) {
        Some(400..=499) => !is_time_limit,
        Some(0 | 500..=599) => true,
        _ => tags
            .get("expected_response")
            .is_some_and(|value| value == "false"),
    };
    selects_errors && condition.holds(0.0)
}

/// Counts the runners in which k6 reported a threshold as failed. Runners without samples count too, because they can
/// fail a threshold such as `count>5`.
fn count_failing_runners(runners: &[&RunnerResult], metric: &str, expression: &str) -> usize {
    let mut failing_runners = 0;
    for runner in runners {
        // In k6's summary, `true` means that a threshold failed.
        if let Some(metric_of_runner) = runner.metrics.get(metric)
            && metric_of_runner.thresholds.get(expression) == Some(&true)
        {
            failing_runners += 1;
        }
    }
    failing_runners
}

#[cfg(test)]
mod tests {
    use record::Estimate;
    use serde_json::json;

    use super::*;
    use crate::checks::context::Context;
    use crate::fixtures;
    use crate::result_options::parse_threshold;
    use crate::verdict::exit_reason::ExitReason;

    #[test]
    fn an_added_threshold_is_judged_or_fails_the_run() {
        let metrics = json!({"orders": {"count": 9, "rate": 3, "thresholds": {"count>5": false}}});
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
        for (added, reason, thresholds, problems) in [
            // The runner reported it like a script's own.
            ("orders: count>5", ExitReason::Passed, 1, 0),
            ("orders: count>8", ExitReason::Passed, 2, 0),
            ("orders: count>9", ExitReason::ThresholdFailed, 2, 1),
            ("orders{page:a}: count>1", ExitReason::ThresholdFailed, 1, 1),
        ] {
            let threshold = parse_threshold(added).unwrap();
            let context = Context { thresholds: &[threshold], ..Context::default() };
            let summary = fixtures::summary_in(&context, &outcome);
            assert_eq!(summary.verdict().reason(), reason, "{added}");
            assert_eq!(fixtures::measured(&summary).thresholds.len(), thresholds, "{added}");
            assert_eq!(summary.findings.len(), problems, "{added}");
            assert_eq!(summary.has_passed_gates(), problems == 0, "{added}");
        }
    }

    #[test]
    fn a_runner_that_does_not_know_the_kind_of_a_metric_hides_no_failed_threshold() {
        let thresholds = json!({"rate<0.1": true});
        let without_samples = json!({"errors": {
            "count": 0, "avg": 0, "min": 0, "max": 0, "distribution": vec![0; 10], "thresholds": thresholds,
        }});
        let with_samples =
            json!({"errors": {"passes": 3, "fails": 0, "value": 1, "thresholds": thresholds}});
        let outcome = fixtures::outcome(vec![
            fixtures::finished("a", 0, without_samples),
            fixtures::finished("b", 99, with_samples),
        ]);
        let summary = fixtures::summary(&outcome);
        assert_eq!(summary.verdict().reason(), ExitReason::ThresholdFailed);
        assert_eq!(fixtures::measured(&summary).thresholds.len(), 1);
    }

    #[test]
    fn each_kind_of_metric_is_judged_as_k6_does() {
        use ThresholdVerdict::{Failed, NoSamples, Passed};
        let runner = |free_workers: u64| -> RunnerResult {
            // Half of the items are 0, and half are 1.
            let items = json!({
                "count": 2, "avg": 0.5, "min": 0, "max": 1, "distribution": [0, 0, 0, 0, 1, 1, 1, 1, 1, 1],
                "thresholds": {"p(50)>5": true},
            });
            let result = json!({"metrics": {
                "orders": {"count": 3, "rate": 1, "thresholds": {"count >= 6": true, "count<1_0": false}},
                "free": {"value": free_workers, "min": 0, "max": 50, "thresholds": {"value>10": false}},
                "items": items,
                "checks{page:typo}": {"passes": 0, "fails": 0, "value": 0, "thresholds": {"rate>0.9": false}},
            }});
            serde_json::from_value(result).unwrap()
        };
        let thresholds = judge_thresholds(&[&runner(5), &runner(50)]);
        let mut judged = Vec::new();
        for threshold in &thresholds {
            judged.push((
                threshold.metric.as_str(),
                threshold.statistic.as_str(),
                threshold.condition.as_str(),
                threshold.judged_value,
                threshold.verdict,
            ));
        }
        assert_eq!(
            judged,
            [
                ("checks{page:typo}", "rate", ">0.9", 0.0, NoSamples),
                // The condition holds for the runner whose value is 50.
                ("free", "value", ">10", 5.0, Failed),
                ("items", "p(50)", ">5", 0.5, Failed),
                ("orders", "count", ">= 6", 6.0, Passed),
                ("orders", "count", "<1_0", 6.0, Passed),
            ]
        );
        let items = &thresholds[2];
        assert_eq!(items.measured, Estimate { low: 0.0, value: 0.5, high: 1.0 });
        let orders = &thresholds[3];
        assert_eq!(orders.failing_runners, 2);
    }

    #[test]
    fn a_runner_without_samples_also_misses_a_threshold() {
        let runner = |count: u64| -> RunnerResult {
            let orders =
                json!({"count": count, "rate": count, "thresholds": {"count>5": count <= 5}});
            serde_json::from_value(json!({"metrics": {"orders": orders}})).unwrap()
        };
        let thresholds = judge_thresholds(&[&runner(0), &runner(3), &runner(9)]);
        assert_eq!(thresholds[0].failing_runners, 2);
    }

    fn result(json: serde_json::Value) -> RunnerResult {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn a_scripts_own_rate_of_errors_needs_no_samples() {
        for (metric, expression, verdict) in [
            ("errors", "rate<0.01", ThresholdVerdict::Passed),
            ("paid", "rate>0.9", ThresholdVerdict::NoSamples),
            ("http_req_failed{name:typo}", "rate<0.01", ThresholdVerdict::NoSamples),
        ] {
            let runner =
                result(json!({"metrics": {metric: {"passes": 0, "fails": 0, "value": 0}}}));
            let threshold = judge_threshold(&[&runner], metric, expression).unwrap();
            assert_eq!(threshold.verdict, verdict, "{metric}");
        }
    }

    #[test]
    fn only_a_scripts_own_threshold_on_errors_needs_no_samples() {
        use ThresholdVerdict::{Failed, NoSamples, NotEvaluated, Passed};
        let rate = json!({"passes": 0, "fails": 0, "value": 0});
        let time = json!({"count": 0, "avg": 0, "min": 0, "max": 0, "distribution": vec![0; 10]});
        let failures = json!({"passes": 3, "fails": 0, "value": 1});
        for (metric, expression, values, as_own, as_added) in [
            ("http_req_failed{status:500}", "rate==0", &rate, Passed, NotEvaluated),
            (
                "http_req_failed{name:pay, status: '0'}",
                "rate<0.1",
                &rate,
                Passed,
                NotEvaluated,
            ),
            ("http_req_duration{status:429}", "max>=0", &time, Passed, NotEvaluated),
            ("http_req_duration{status:429}", "max==0", &time, Passed, NotEvaluated),
            ("http_req_failed{status:429}", "rate<0.1", &rate, Passed, NotEvaluated),
            ("http_req_duration{status:429}", "max<50", &time, NoSamples, NotEvaluated),
            (
                "http_req_waiting{expected_response:false,status:404}",
                "avg<=9",
                &time,
                NoSamples,
                NotEvaluated,
            ),
            ("http_req_duration{status:503}", "max<50", &time, Passed, NotEvaluated),
            (
                "http_req_duration{expected_response:false}",
                "max<9",
                &time,
                Passed,
                NotEvaluated,
            ),
            ("http_req_failed{status:500}", "rate==0", &failures, Failed, Failed),
            ("http_req_failed{status:500}", "rate>0.9", &rate, NoSamples, NotEvaluated),
            ("http_req_duration{status:500}", "max>0", &time, Failed, Failed),
            ("http_req_failed{status:5xx}", "rate==0", &rate, NoSamples, NotEvaluated),
            ("http_req_failed{status:600}", "rate==0", &rate, NoSamples, NotEvaluated),
            ("http_req_duration{status:200}", "max<9", &time, NoSamples, NotEvaluated),
            (
                "http_req_duration{expected_response:true}",
                "max<9",
                &time,
                NoSamples,
                NotEvaluated,
            ),
            ("grpc_req_duration{status:0}", "max<9", &time, NoSamples, NotEvaluated),
        ] {
            let mut reported = values.clone();
            reported["thresholds"] = json!({expression: as_own == Failed});
            let outcome =
                fixtures::outcome(vec![fixtures::finished("a", 0, json!({metric: reported}))]);
            let added = [parse_threshold(&format!("{metric}: {expression}")).unwrap()];
            for (thresholds, expected) in [(&[][..], as_own), (&added, as_added)] {
                let summary =
                    fixtures::summary_in(&Context { thresholds, ..Context::default() }, &outcome);
                let verdict = fixtures::measured(&summary).thresholds[0].verdict;
                assert_eq!(verdict, expected, "{metric} {expression}");
            }
        }
    }

    #[test]
    fn an_added_threshold_says_why_it_cannot_be_evaluated() {
        let one = result(json!({"metrics": {
            "orders": {"count": 9, "rate": 3},
            "refunds": {"count": 0, "rate": 0},
            "paid": {"passes": 0, "fails": 0, "value": 0},
            "stock": {"count": 2, "rate": 1},
        }}));
        let other = result(json!({"metrics": {"stock": {"value": 1, "min": 1, "max": 1}}}));
        for (text, selects_nothing, expected) in [
            ("refunds: count==0", false, None),
            ("orders: count>0", true, None),
            ("refunds: count==0", true, Some(Obstacle::NoSamples)),
            ("paid: rate>0.9", false, Some(Obstacle::NoSamples)),
            ("orders: avg<1", false, Some(Obstacle::NoSuchStatistic)),
            ("paid: rate<0.1", false, Some(Obstacle::NoSamples)),
            ("paid: count==0", false, Some(Obstacle::NoSuchStatistic)),
            ("stock: count>0", false, Some(Obstacle::MixedTypes)),
            ("orders{page:a}: count>0", false, Some(Obstacle::TagsNotMeasured)),
            ("typo: count>0", false, Some(Obstacle::NotMeasured)),
        ] {
            let added = parse_threshold(text).unwrap();
            let (threshold, obstacle) =
                judge_added_threshold(&[&one, &other], &added, selects_nothing);
            let has_passed = threshold.is_some_and(|threshold| !threshold.has_failed());
            assert_eq!((has_passed, obstacle), (expected.is_none(), expected), "{text}");
        }
    }

    #[test]
    fn a_failure_in_k6_is_confirmed_only_by_the_reported_values() {
        for (thresholds, is_confirmed) in [
            (json!({"count>5": true, "count>1": false}), true),
            (json!({"count>1": false}), false),
            (json!({"count>5": true, "count>1": true}), false),
        ] {
            let orders = json!({"count": 3, "rate": 1, "thresholds": thresholds});
            let runner = result(json!({"metrics": {"orders": orders}}));
            assert_eq!(confirms_failed_threshold(&runner), is_confirmed, "{thresholds}");
        }
    }

    #[test]
    fn only_a_failed_threshold_with_abort_on_fail_has_stopped_a_runner() {
        let thresholds = json!({"count>1": false, "count>5": true, "count>7": true});
        let mut runner = result(
            json!({"metrics": {"orders": {"count": 3, "rate": 1, "thresholds": thresholds}}}),
        );
        let names = |runner: &RunnerResult| -> Vec<_> {
            failed_aborting_thresholds(runner)
                .iter()
                .map(Threshold::name)
                .collect()
        };
        // A runner that could not read the script's options does not list them.
        assert_eq!(names(&runner), ["orders count>5", "orders count>7"]);
        let aborting = ["count>1", "count>7"].map(str::to_owned);
        runner
            .aborting_thresholds
            .insert("orders".to_owned(), aborting.into());
        assert_eq!(names(&runner), ["orders count>7"]);
    }

    #[test]
    fn a_scripts_threshold_is_judged_by_itself_even_if_it_is_added_too() {
        let metrics = json!({"orders": {"count": 3, "rate": 1, "thresholds": {"count>5": true}}});
        let runners = ["a", "b"].map(|name| fixtures::finished(name, 0, metrics.clone()));
        let mut outcome = fixtures::outcome_of_scripts(runners.into());
        let mut results = outcome.reported.results.values_mut().flatten();
        results.next().unwrap().repeated_thresholds = vec!["orders: count>5".to_owned()];
        let added = parse_threshold("orders: count>5").unwrap();
        let summary =
            fixtures::summary_in(&Context { thresholds: &[added], ..Context::default() }, &outcome);
        let judged: Vec<_> = fixtures::measured(&summary)
            .thresholds
            .iter()
            .map(|threshold| (threshold.name(), threshold.has_failed()))
            .collect();
        let expected =
            [("a: orders count>5".to_owned(), true), ("orders count>5".to_owned(), false)];
        assert_eq!(judged, expected);
    }

    #[test]
    fn a_limit_between_the_bounds_of_the_estimate_is_close() {
        let measured = Estimate { low: 9.0, value: 10.0, high: 11.0 };
        for (expression, is_close) in
            [("p(95)<8", false), ("p(95)<9", true), ("p(95)<11", true), ("p(95)<12", false)]
        {
            let condition = Condition::parse(expression).unwrap();
            let threshold =
                Threshold::new("took", expression, &condition, measured, ThresholdVerdict::Passed);
            assert_eq!(threshold.is_close_to_limit(), is_close, "{expression}");
        }
    }
}
