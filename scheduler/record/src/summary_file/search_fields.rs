//! What only the `summary.json` of `--find-limit` has.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LimitFields {
    /// Such as `requests/s`.
    pub unit: String,
    pub holds: Option<f64>,
    pub fails: Option<f64>,
    /// A load that the target sustained at first, but not later.
    pub held_before: Option<f64>,
    /// The script's full load, extrapolated from the highest sustained one.
    pub whole_load: Option<f64>,
    /// How many runners the full load needs, if those of this search could not generate it.
    pub runners_needed: Option<u64>,
    pub answer: String,
    pub note: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TrialFields {
    /// The fraction of the script's load that this trial generated.
    pub part: f64,
    /// What was sent.
    pub load: f64,
    /// What was served.
    pub measured: f64,
    pub users: f64,
    #[serde(rename = "p(95)")]
    pub p95: Option<f64>,
    /// The share of requests that failed.
    pub failed: f64,
    /// The share of iterations that k6 dropped.
    pub left_out: f64,
    /// The share of iterations that k6 interrupted.
    pub interrupted: f64,
    pub holds: bool,
    pub verdict: String,
    /// When the trial began, in seconds after the start of the search.
    pub second: f64,
    /// What `--observe` saw of the target.
    pub target: Option<Vec<String>>,
    pub directory: Option<String>,
}
