//! What it means for a run if a runner could not learn the type of a metric, such as Counter or Rate, from k6.

use protocol::RunnerResult;

use crate::findings::runner_finding::RunnerFinding;

/// A threshold on a metric of an unknown type fails the run. Without thresholds, such a metric only gets a note.
pub fn findings_about_types(result: &RunnerResult) -> Vec<RunnerFinding> {
    let mut findings = Vec::new();
    if let Some(unknown) = &result.unknown_types {
        let mut metrics = Vec::new();
        for metric in unknown.metrics.iter().cloned() {
            if result.missing_metrics.contains(&metric) {
                let reason = unknown.reason.clone();
                findings.push(RunnerFinding::TypeOfThresholdUnknown { metric, reason });
            } else {
                metrics.push(metric);
            }
        }
        if !metrics.is_empty() {
            findings.push(RunnerFinding::TypesUnknown { metrics, reason: unknown.reason.clone() });
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::verdict::Severity;
    use crate::verdict::exit_reason::ExitReason;

    #[test]
    fn an_unknown_type_fails_the_thresholds_that_depend_on_it() {
        let fails = Severity::Failure(ExitReason::ThresholdFailed);
        let unknown = json!({"metrics": ["errors"], "reason": "no room"});
        for (result, expected) in [
            (json!({"unknown_types": unknown, "unjudged": ["errors"]}), vec![fails]),
            (json!({"unknown_types": unknown}), vec![Severity::Note]),
            (json!({"unjudged": ["errors"]}), vec![]),
        ] {
            let parsed: RunnerResult = serde_json::from_value(result.clone()).unwrap();
            let findings = findings_about_types(&parsed);
            let severities: Vec<_> = findings.iter().map(RunnerFinding::severity).collect();
            assert_eq!(severities, expected, "{result}");
        }
    }
}
