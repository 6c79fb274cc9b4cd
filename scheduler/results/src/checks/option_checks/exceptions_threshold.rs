//! `--threshold 'script_exceptions: count==0'`. The runners count exceptions in k6's log, because k6 has no such metric.

use protocol::{AddedThreshold, Condition, SCRIPT_EXCEPTIONS};
use record::{Estimate, Threshold, ThresholdVerdict};

use crate::summary::measured::MeasuredStage;
use crate::thresholds::obstacle::Obstacle;

impl MeasuredStage {
    /// Whether a threshold's metric stands for the exceptions that the runners count. A script's own metric wins.
    pub fn means_exceptions(&self, metric: &str) -> bool {
        metric == SCRIPT_EXCEPTIONS && self.merged.kind(metric).is_none()
    }
}

/// The obstacle says why it could not be evaluated.
///
/// `exceptions`: None unless all runners with a complete result counted them.
pub fn judge_exceptions_threshold(
    exceptions: Option<u64>,
    AddedThreshold { metric, expression }: &AddedThreshold,
) -> (Option<Threshold>, Option<Obstacle>) {
    let Some(condition) = Condition::parse(expression).filter(|parsed| parsed.statistic == "count")
    else {
        return (None, Some(Obstacle::NoSuchStatistic));
    };
    let (verdict, obstacle) = match exceptions {
        Some(count) if condition.holds(count as f64) => (ThresholdVerdict::Passed, None),
        Some(_) => (ThresholdVerdict::Failed, None),
        None => (ThresholdVerdict::NotEvaluated, Some(Obstacle::ExceptionsNotCounted)),
    };
    let measured = Estimate::exact(exceptions.unwrap_or(0) as f64);
    (
        Some(Threshold::new(metric, expression, &condition, measured, verdict)),
        obstacle,
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::checks::context::Context;
    use crate::fixtures;
    use crate::result_options::parse_threshold;
    use crate::verdict::Verdict::{Doubtful, Failed, Passed};
    use crate::verdict::exit_reason::ExitReason::ThresholdFailed;

    #[test]
    fn a_threshold_on_exceptions_passes_only_if_all_runners_counted_them() {
        let own_metric = json!({"script_exceptions": {"count": 0, "rate": 0}});
        for (condition, counts, metrics, expected) in [
            ("count==0", [Some(0), Some(0)], json!({}), Passed),
            ("count==0", [Some(0), Some(2)], json!({}), Failed(ThresholdFailed)),
            ("count<5", [Some(2), Some(2)], json!({}), Passed),
            ("count==0", [Some(0), None], json!({}), Failed(ThresholdFailed)),
            ("rate<1", [Some(0), Some(0)], json!({}), Failed(ThresholdFailed)),
            ("count==0", [Some(0), Some(2)], own_metric, Doubtful),
        ] {
            let runners = ["a", "b"].map(|name| fixtures::finished(name, 0, metrics.clone()));
            let mut outcome = fixtures::outcome(runners.into());
            for (result, count) in outcome.reported.results.values_mut().flatten().zip(counts) {
                result.exceptions = count;
            }
            let thresholds =
                &[parse_threshold(&format!("script_exceptions: {condition}")).unwrap()];
            let summary =
                fixtures::summary_in(&Context { thresholds, ..Context::default() }, &outcome);
            assert_eq!(summary.verdict(), expected, "{condition} {counts:?}");
        }
    }
}
