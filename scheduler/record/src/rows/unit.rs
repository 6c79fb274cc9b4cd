//! Whether the values of a metric are times, sizes or plain numbers.

use protocol::built_in_metric;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Unit {
    /// In milliseconds.
    Time,
    /// In bytes.
    Data,
    Plain,
}

impl Unit {
    /// `name`: as k6 has it.
    pub fn from_name(name: &str) -> Self {
        match name {
            "time" => Self::Time,
            "data" => Self::Data,
            _ => Self::Plain,
        }
    }
}

/// The unit of one of k6's own metrics. None for any other metric.
pub fn built_in_unit(metric: &str) -> Option<Unit> {
    built_in_metric(metric).map(|(_kind, unit)| Unit::from_name(unit))
}
