//! The metrics in the runners' exports, with `--start-only`. Counters, Rates and the counts of Trends are added up. The
//! other statistics cannot be, so each is a range over the runners.

use std::collections::BTreeMap;

use protocol::{Kind, is_same_statistic};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rows::stage_totals::RangeOfRunners;
use crate::rows::unit::Unit;

/// By name, with any tags.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RunnerMetrics(pub BTreeMap<String, RunnerMetric>);

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct RunnerMetric {
    #[serde(rename = "type")]
    pub kind: Kind,
    /// `plain` also if it is unknown.
    pub unit: Unit,
    /// A Counter's or a Rate's statistics for all runners together, by k6's names. Since 0.24, also a Trend's `count`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sums: BTreeMap<String, f64>,
    /// The statistics of single runners, except of those that surely have no samples.
    #[serde(default)]
    pub ranges: BTreeMap<String, RangeOfRunners>,
}

impl RunnerMetric {
    /// `statistic`: as in a threshold. None if a runner's export lacks it, or if there are no samples.
    pub fn range(&self, statistic: &str) -> Option<RangeOfRunners> {
        let wanted = self.name_in_export(statistic);
        let (_name, range) = self
            .ranges
            .iter()
            .find(|(name, _range)| is_same_statistic(name, wanted))?;
        Some(*range)
    }

    /// The same for all runners together. None if the statistic cannot be added up.
    pub fn sum(&self, statistic: &str) -> Option<f64> {
        self.sums.get(self.name_in_export(statistic)).copied()
    }

    /// Whether all its statistics are 0 in all runners, as they are without samples.
    pub fn has_only_zeros(&self) -> bool {
        self.ranges
            .values()
            .all(|range| range.lowest == 0.0 && range.highest == 0.0)
    }

    fn name_in_export<'a>(&self, statistic: &'a str) -> &'a str {
        if self.kind == Kind::Rate && statistic == "rate" {
            "value"
        } else {
            statistic
        }
    }
}
