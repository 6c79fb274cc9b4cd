//! What the runners measured for one threshold with `--start-only`, according to each k6's export.

use protocol::Kind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rows::runner_metrics::RunnerMetric;
use crate::rows::stage_totals::RangeOfRunners;
use crate::rows::unit::Unit;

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
