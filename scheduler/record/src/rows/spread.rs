//! How well the runners started together.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How far from their start times the runners started, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Spread {
    /// By their own clocks, no runner was further from its start time, and no two were further apart, offsets aside.
    pub measured: f64,
    /// The same if the clocks are as wrong as they can be. None unless all runners had one machine or one
    /// `clockReference`, and their reports do not contradict that.
    pub at_most: Option<f64>,
    /// From the earliest request until every runner had its first response, without the offsets, and including the
    /// clock errors. This bounds how far apart the first requests reached the target, apart from the offsets. None
    /// unless every runner reported a response, and `atMost` is known.
    pub answered: Option<f64>,
}
