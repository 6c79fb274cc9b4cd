//! What `summary.json` says about the target, with `--observe` or `--query`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TargetFields {
    pub lines: Vec<String>,
    pub workloads: Vec<WorkloadFields>,
    pub queries: Vec<QueryFields>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct QueryFields {
    pub query: String,
    pub highest: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct WorkloadFields {
    pub name: String,
    pub pods: Vec<PodCountFields>,
    pub restarts: usize,
    pub at_cpu_limit: Vec<TimeAtLimit>,
    /// In cores. None if nothing was measured.
    pub cpu: Option<UsageFields>,
    /// In bytes.
    pub memory: Option<UsageFields>,
    pub throttled: Option<f64>,
    pub events: Vec<PodEventFields>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PodCountFields {
    pub second: i64,
    pub count: usize,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TimeAtLimit {
    pub from: i64,
    /// None if it may have stayed at its limit.
    pub to: Option<i64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UsageFields {
    pub highest: f64,
    pub limit: Option<f64>,
    pub request: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PodEventFields {
    pub second: i64,
    pub kind: String,
    pub pod: String,
    pub recovered: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
}
