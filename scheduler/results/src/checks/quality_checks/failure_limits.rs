//! Which of a measured test's thresholds allow a script's failures.

use protocol::tags_of_metric;
use record::{Threshold, allows_failures};

use crate::summary::measured::MeasuredStage;

/// The thresholds that allow any of a script's failures in this metric, whatever their tags.
pub fn allowing_thresholds<'a>(
    measured: &'a MeasuredStage,
    script: Option<&str>,
    metric: &str,
) -> Vec<&'a Threshold> {
    let mut thresholds = measured.thresholds_of(None);
    thresholds.extend(measured.thresholds_of(script));
    thresholds
        .retain(|threshold| allows_failures(&threshold.metric, &threshold.expression, metric));
    thresholds
}

/// Whether a script has such a threshold on the whole metric, or on all its samples from this scenario.
pub fn is_limited(
    measured: &MeasuredStage,
    script: Option<&str>,
    metric: &str,
    scenario: Option<&str>,
) -> bool {
    let thresholds = allowing_thresholds(measured, script, metric);
    thresholds.iter().any(|threshold| {
        let tags = tags_of_metric(&threshold.metric);
        tags.iter()
            .all(|(tag, value)| tag == "scenario" && Some(value.as_str()) == scenario)
    })
}
