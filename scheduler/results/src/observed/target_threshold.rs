//! `--threshold 'target_restarts: count==0'`. tminus measures this metric itself, so k6 never sees such a threshold.

use protocol::{AddedThreshold, Condition, without_tags};
use record::{Estimate, Threshold, ThresholdVerdict};

use crate::observed::target_activity::TargetActivity;
use crate::thresholds::obstacle::Obstacle;

const TARGET_RESTARTS: &str = "target_restarts";

/// `metric`: of a threshold, possibly with tags.
pub fn is_about_target(metric: &str) -> bool {
    without_tags(metric) == TARGET_RESTARTS
}

/// Rejects a threshold on the target that could never be evaluated.
pub fn check_target_threshold(metric: &str, statistic: &str) -> Result<(), String> {
    let has_valid_tags = metric == TARGET_RESTARTS || tagged_workload(metric).is_some();
    if is_about_target(metric) && !(has_valid_tags && statistic == "count") {
        return Err("write it like 'target_restarts: count==0' or 'target_restarts{workload:cart}: count<3'".to_owned());
    }
    Ok(())
}

/// Evaluates a threshold about the target. The obstacle says why it could not be evaluated.
pub fn judge_target_threshold(
    target: Option<&TargetActivity>,
    AddedThreshold { metric, expression }: &AddedThreshold,
) -> (Option<Threshold>, Option<Obstacle>) {
    let Some(condition) = Condition::parse(expression) else {
        return (None, Some(Obstacle::NoSuchStatistic));
    };
    let (verdict, restarts, obstacle) = match count_restarts(target, metric) {
        Ok(count) if condition.holds(count) => (ThresholdVerdict::Passed, count, None),
        Ok(count) => (ThresholdVerdict::Failed, count, None),
        Err(obstacle) => (ThresholdVerdict::NotEvaluated, 0.0, Some(obstacle)),
    };
    let measured = Estimate::exact(restarts);
    (
        Some(Threshold::new(metric, expression, &condition, measured, verdict)),
        obstacle,
    )
}

fn count_restarts(target: Option<&TargetActivity>, metric: &str) -> Result<f64, Obstacle> {
    let target = target.ok_or(Obstacle::NotObserved)?;
    if !target.are_all_events_known || target.workloads.is_empty() {
        return Err(Obstacle::NotObservedThroughout);
    }
    let Some(name) = tagged_workload(metric) else {
        return Ok(target
            .workloads
            .iter()
            .map(|workload| workload.restarts as f64)
            .sum());
    };
    let workload = target
        .workloads_and_containers()
        .find(|workload| workload.name == name);
    Ok(workload.ok_or(Obstacle::NoSuchWorkload)?.restarts as f64)
}

/// `cart` for `target_restarts{workload:cart}`.
fn tagged_workload(metric: &str) -> Option<&str> {
    let (_name, tag) = metric.split_once("{workload:")?;
    Some(tag.strip_suffix('}')?.trim())
}

#[cfg(test)]
mod tests {
    use record::ThresholdVerdict::{Failed, NotEvaluated, Passed};
    use serde_json::json;

    use super::*;
    use crate::checks::context::Context;
    use crate::checks::runner_checks::assess_runners;
    use crate::fixtures;
    use crate::observed::target_workload::Workload;
    use crate::result_options::parse_threshold;

    #[test]
    fn a_threshold_on_restarts_passes_only_if_they_were_counted() {
        let workload = |name: &str, restarts| Workload {
            name: name.to_owned(),
            restarts,
            ..Workload::default()
        };
        // The second value is whether the pods were watched for the whole test, or `None` without `--observe`.
        for (text, were_watched, verdict) in [
            ("target_restarts: count==0", Some(true), Failed),
            ("target_restarts: count<3", Some(true), Passed),
            ("target_restarts{workload:db}: count==0", Some(true), Passed),
            ("target_restarts{workload:typo}: count==0", Some(true), NotEvaluated),
            ("target_restarts: count<3", Some(false), NotEvaluated),
            ("target_restarts: count<3", None, NotEvaluated),
        ] {
            let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, json!({}))]);
            let mut assessment = assess_runners(&outcome, outcome.reported.results.clone(), true);
            assessment.target = were_watched.map(|are_all_events_known| TargetActivity {
                workloads: vec![workload("cart", 2), workload("db", 0)],
                are_all_events_known,
                ..TargetActivity::default()
            });
            let thresholds = &[parse_threshold(text).unwrap()];
            let summary = fixtures::judge(
                &outcome,
                assessment,
                &Context { thresholds, ..Context::default() },
            );
            assert_eq!(fixtures::measured(&summary).thresholds[0].verdict, verdict, "{text}");
            assert_eq!(
                summary.verdict().exit_code(),
                if verdict == Passed { 0 } else { 99 },
                "{text}"
            );
        }
        for wrong in ["target_restarts: rate<1", "target_restarts{pod:a}: count<1"] {
            assert!(parse_threshold(wrong).is_err(), "{wrong}");
        }
    }
}
