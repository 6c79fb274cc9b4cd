//! How a result or a history refers to a run.

use chrono::{DateTime, Utc};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rows::pipeline::Pipeline;

// What a result keeps of each run that it was compared with.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EarlierRun {
    /// None for a file of k6.
    pub start_at: Option<DateTime<Utc>>,
    /// How the user named it. None if `--history` has chosen it.
    pub path: Option<String>,
    #[serde(flatten)]
    pub pipeline: Pipeline,
}

/// Finds a run's result, whatever its file is called.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunId {
    pub start_at: DateTime<Utc>,
    pub subject: String,
}
