//! A number that is known only within bounds, such as a percentile of all runners.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A value over all runners. The exact value is certainly between the bounds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "[Option<f64>; 3]", into = "[f64; 3]")]
pub struct Estimate {
    pub low: f64,
    /// The most likely value.
    pub value: f64,
    pub high: f64,
}

impl Estimate {
    pub fn exact(value: f64) -> Self {
        Self { low: value, value, high: value }
    }
}

impl From<[Option<f64>; 3]> for Estimate {
    fn from(stored: [Option<f64>; 3]) -> Self {
        let [low, value, high] = stored.map(|number| number.unwrap_or(f64::NAN));
        Self { low, value, high }
    }
}

impl From<Estimate> for [f64; 3] {
    fn from(estimate: Estimate) -> Self {
        [estimate.low, estimate.value, estimate.high]
    }
}
