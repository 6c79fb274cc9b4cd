//! What a result says about a runner that has no result of its own.

use protocol::RunnerName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A runner that started, but ended without reporting a result.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UnfinishedRunner {
    #[schemars(with = "String")]
    #[serde(rename = "runner")]
    pub name: RunnerName,
    /// Whether this runner has a partial result, which the merged result then includes.
    #[serde(rename = "isKnownInPart")]
    pub has_partial_result: bool,
    /// The names of the metrics in the partial result.
    #[serde(skip)]
    pub metrics: Vec<String>,
}
