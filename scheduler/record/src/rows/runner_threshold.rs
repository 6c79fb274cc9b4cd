//! A script's threshold with `--start-only`, where each k6 judges it alone.

use protocol::{Attempts, Emptiness};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rows::runner_values::RunnerValues;
use crate::rows::threshold::threshold_name;

/// A threshold that each k6 has judged by its own samples.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunnerThreshold {
    /// None if all runners have the same script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    pub metric: String,
    pub expression: String,
    /// How many runners missed it.
    pub missed_in: usize,
    /// Whether it is an upper limit on a Counter that held in each runner, but not for their sum. Only with `--split`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missed_by_sum: bool,
    /// Whether it is a lower limit on a Counter that runners missed, but their sum reached. Only with `--split`.
    #[serde(skip)]
    pub held_by_sum: bool,
    /// How many runners have reported whether it held.
    pub judged_in: usize,
    /// How many runners of its script may have sent load.
    pub runners: usize,
    /// Set if it held in all runners, but may have judged nothing in any of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<ThresholdDoubt>,
    /// Set if its metric seems to have no samples in any runner. A threshold on errors needs none, and has no `doubt`.
    #[serde(skip)]
    pub emptiness: Option<Emptiness>,
    /// Whether its Trend has samples, but `summaryTrendStats` leaves out its statistic.
    #[serde(skip)]
    pub lacks_statistic: bool,
    /// Missing if k6's summary lacks the statistic, if no runner has samples, and before 0.21.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<RunnerValues>,
    /// Only if it limits the failures in a Rate or a Counter: how many of all runners' samples or iterations (`requests`)
    /// failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<Attempts>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ThresholdDoubt {
    /// Its Rate or Trend has no samples.
    NoSamples,
    /// Its Trend or Gauge has no samples, or only samples of 0. k6's summary does not say which.
    OnlyZeros,
}

impl RunnerThreshold {
    pub fn is_missed(&self) -> bool {
        self.missed_in > 0 || self.missed_by_sum
    }

    pub fn name(&self) -> String {
        threshold_name(self.script.as_deref(), &self.metric, &self.expression)
    }
}
