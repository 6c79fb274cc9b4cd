//! What it means for a run if a runner could not learn the type of a metric, such as Counter or Rate, from k6.

use protocol::{Condition, Kind, Metric, RunnerName, RunnerResult};

use crate::{ExitReason, Finding};

/// A threshold on a metric of an unknown type fails the run. Without thresholds, such a metric only gets a note.
pub fn findings_about_types(runner: &RunnerName, result: &RunnerResult) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(unknown) = &result.unknown_types {
        let reason = &unknown.reason;
        let mut without_thresholds = Vec::new();
        for metric in &unknown.metrics {
            if result.missing_metrics.contains(metric) {
                let text = format!(
                    "the thresholds on {metric} cannot be evaluated, because its type is unknown: {reason}"
                );
                findings.push(Finding::about(runner, ExitReason::ThresholdFailed, text));
            } else {
                without_thresholds.push(metric.as_str());
            }
        }
        if !without_thresholds.is_empty() {
            let metrics = without_thresholds.join(", ");
            let text = format!("its result lacks {metrics}, because the type is unknown: {reason}");
            findings.push(Finding::about(runner, ExitReason::Passed, text));
        }
    }
    for (name, metric) in &result.metrics {
        if is_mistaken_for_trend(metric) {
            let text = format!(
                "the thresholds on {name} cannot be evaluated, because they do not fit a Trend. If it is not one, \
                 update tminus-agent"
            );
            findings.push(Finding::about(runner, ExitReason::ThresholdFailed, text));
        }
    }
    findings
}

/// Agents up to version 0.6 report a metric of an unknown type as a Trend. That shows if it has a threshold that only
/// another type can have.
fn is_mistaken_for_trend(metric: &Metric) -> bool {
    // Without samples, the type makes no difference to the merged result.
    if metric.kind() != Kind::Trend || metric.get("count") == Some(0.0) {
        return false;
    }
    for expression in metric.thresholds.keys() {
        if let Some(condition) = Condition::parse(expression)
            && matches!(condition.statistic, "rate" | "value")
        {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn trend(count: u64, threshold: &str) -> Value {
        json!({"metrics": {"errors": {"count": count, "avg": 1, "thresholds": {threshold: false}}}})
    }

    #[test]
    fn an_unknown_type_fails_the_thresholds_that_depend_on_it() {
        use ExitReason::{Passed, ThresholdFailed};
        let unknown = json!({"metrics": ["errors"], "reason": "no room"});
        for (result, expected) in [
            (json!({"unknown_types": unknown, "unjudged": ["errors"]}), vec![ThresholdFailed]),
            (json!({"unknown_types": unknown}), vec![Passed]),
            (json!({"unjudged": ["errors"]}), vec![]),
            (trend(5, "rate<0.1"), vec![ThresholdFailed]),
            (trend(5, "value<9"), vec![ThresholdFailed]),
            (trend(5, "avg<9"), vec![]),
            (trend(0, "rate<0.1"), vec![]),
        ] {
            let parsed: RunnerResult =
                serde_json::from_value(result.clone()).expect("it is a result");
            let findings = findings_about_types(&parsed.runner, &parsed);
            let reasons: Vec<ExitReason> = findings.iter().map(|finding| finding.reason).collect();
            assert_eq!(reasons, expected, "{result}");
        }
    }
}
