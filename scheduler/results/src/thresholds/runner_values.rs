//! What the runners measured for one threshold with `--start-only`, according to each k6's export.

use protocol::{Attempts, Condition, Kind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::merge::runner_metrics::RunnerMetric;
use crate::merge::stage_totals::RangeOfRunners;
use crate::merge::unit::Unit;
use crate::thresholds::failure_statistic::{FailureStatistic, failures_among};

/// The lowest and the highest value of a threshold's statistic, of all runners that may have samples.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunnerValues {
    #[serde(flatten)]
    pub range: RangeOfRunners,
    pub unit: ValueUnit,
    /// Only of a Counter or a Rate: the statistic for all runners together. Missing before 0.22.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<f64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ValueUnit {
    Milliseconds,
    /// From 0 to 1.
    Share,
    Bytes,
    BytesPerSecond,
    PerSecond,
    Plain,
}

impl RunnerValues {
    /// None if any runner's export lacks the statistic, or if none has samples.
    pub fn new(metric: &RunnerMetric, statistic: &str) -> Option<Self> {
        Some(Self {
            range: metric.range(statistic)?,
            unit: unit(metric, statistic),
            total: metric.sum(statistic),
        })
    }
}

fn unit(metric: &RunnerMetric, statistic: &str) -> ValueUnit {
    let is_data = metric.unit == Unit::Data;
    match metric.kind {
        Kind::Rate if matches!(statistic, "rate" | "value") => ValueUnit::Share,
        Kind::Counter if statistic == "rate" && is_data => ValueUnit::BytesPerSecond,
        Kind::Counter if statistic == "rate" => ValueUnit::PerSecond,
        Kind::Counter if is_data => ValueUnit::Bytes,
        Kind::Trend if statistic != "count" && metric.unit == Unit::Time => ValueUnit::Milliseconds,
        _ => ValueUnit::Plain,
    }
}

/// The failures that a threshold limits, in all runners together. None if it limits none.
///
/// A Counter's failures are among the `iterations`. So are those of a Rate to which the script adds nothing but its errors.
pub(super) fn limited_failures(
    metric: &RunnerMetric,
    condition: &Condition,
    iterations: f64,
) -> Option<Attempts> {
    if !matches!(metric.kind, Kind::Counter | Kind::Rate) {
        return None;
    }
    let passes = metric.sum("passes");
    let fails = metric.sum("fails");
    let failures = match FailureStatistic::limited_by(condition, metric.kind == Kind::Rate)? {
        FailureStatistic::Count => failures_among(metric.sum("count")?, iterations),
        FailureStatistic::FalseSamples => failures_among(fails?, passes? + fails?),
        FailureStatistic::TrueSamples if fails? == 0.0 => {
            failures_among(passes?, iterations.max(passes?))
        }
        FailureStatistic::TrueSamples => failures_among(passes?, passes? + fails?),
    };
    Some(failures)
}
