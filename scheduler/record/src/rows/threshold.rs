//! A threshold that was evaluated over the samples of all runners.

use protocol::Condition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::allowances::allowed_failures::FailureAllowance;
use crate::json_numbers::number_or_nan;
use crate::rows::estimate::Estimate;
use crate::rows::threshold_course::ThresholdCourse;

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Threshold {
    /// If the test has several scripts, the one whose runners this threshold applies to. None if it applies to all
    /// runners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    pub metric: String,
    /// The whole text, as in the script: `p(95)<500`.
    pub expression: String,
    /// The first part of the expression: `p(95)`.
    #[serde(rename = "method")]
    pub statistic: String,
    /// The rest of the expression: `<500`.
    #[serde(skip)]
    pub condition: String,
    /// The number in the expression.
    #[serde(deserialize_with = "number_or_nan")]
    pub limit: f64,
    /// The statistic over all runners: a lower bound, the most likely value, and an upper bound.
    pub measured: Estimate,
    /// The value that was compared with the limit, usually `measured.value`. For a Gauge, each runner has its own
    /// value, and this is the lowest one if that fails the threshold.
    #[serde(skip)]
    pub judged_value: f64,
    pub verdict: ThresholdVerdict,
    /// Whether its metric has no samples. A Counter never lacks them, because its 0 is a measurement.
    #[serde(skip)]
    pub lacks_samples: bool,
    /// The number of runners in which k6 reported the threshold as failed, based on that runner's samples alone.
    #[serde(rename = "failed_alone")]
    pub failing_runners: usize,
    /// Whether it is from `--threshold`.
    #[serde(skip)]
    pub is_added: bool,
    /// None if it cannot be judged for a part of the test.
    #[serde(skip)]
    pub course: Option<ThresholdCourse>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ThresholdVerdict {
    Passed,
    Failed,
    /// Its metric has no samples, and it is from `--threshold`, or `--skip-first` left them out. It fails the run.
    NotEvaluated,
    /// A script's own threshold whose metric has no samples. k6 lets it pass.
    // The name in JSON does not fit, but it is published, and other programs may look for it.
    #[serde(rename = "too-close-to-tell")]
    NoSamples,
}

impl Threshold {
    /// `condition`: the parsed `expression`.
    pub fn new(
        metric: &str,
        expression: &str,
        condition: &Condition,
        measured: Estimate,
        verdict: ThresholdVerdict,
    ) -> Self {
        Self {
            script: None,
            metric: metric.to_owned(),
            expression: expression.to_owned(),
            statistic: condition.statistic.to_owned(),
            condition: condition.text.to_owned(),
            limit: condition.limit,
            measured,
            judged_value: measured.value,
            verdict,
            lacks_samples: false,
            failing_runners: 0,
            is_added: false,
            course: None,
        }
    }

    pub fn name(&self) -> String {
        threshold_name(self.script.as_deref(), &self.metric, &self.expression)
    }

    /// Prefixes a text with the name of this threshold's script, if the test has several scripts.
    pub fn with_script(&self, text: &str) -> String {
        match &self.script {
            Some(script) => format!("{script}: {text}"),
            None => text.to_owned(),
        }
    }

    pub fn allowance(&self) -> FailureAllowance {
        FailureAllowance::from_threshold(&self.metric, &self.expression)
    }

    /// Whether this threshold fails the run.
    pub fn has_failed(&self) -> bool {
        matches!(self.verdict, ThresholdVerdict::Failed | ThresholdVerdict::NotEvaluated)
    }

    /// Whether its samples fail the run, but cannot be placed in time.
    pub fn has_failed_at_unknown_time(&self) -> bool {
        self.verdict == ThresholdVerdict::Failed && self.course.is_none()
    }

    /// Whether the limit lies between the bounds of the estimate. If so, the exact value might change the verdict.
    pub fn is_close_to_limit(&self) -> bool {
        self.measured.low <= self.limit && self.limit <= self.measured.high
    }
}

/// Such as `http_req_duration p(95)<500`. If there are several scripts, the name of its script comes first:
/// `checkout: http_req_duration p(95)<500`.
pub(crate) fn threshold_name(script: Option<&str>, metric: &str, expression: &str) -> String {
    match script {
        Some(script) => format!("{script}: {metric} {expression}"),
        None => format!("{metric} {expression}"),
    }
}
