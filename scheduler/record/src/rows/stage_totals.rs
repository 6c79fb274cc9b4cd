//! What all k6 have counted by themselves, with `--start-only`.

use std::collections::BTreeMap;

use protocol::TotalCounts;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The sum of the runners' totals.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct StageTotals {
    #[serde(flatten)]
    pub counts: TotalCounts,
    /// The statistics that all runners with requests have, in ms. They cannot be merged.
    pub request_duration: BTreeMap<String, RangeOfRunners>,
    /// How many runners the totals cover.
    #[serde(skip)]
    pub runners: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RangeOfRunners {
    pub lowest: f64,
    pub highest: f64,
}
