//! What a runner's last report says besides its totals, with `--start-only`.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use super::clean::{clean_count, clean_map, clean_metric_name, clean_number, clean_text};
use crate::Condition;
use crate::measurements::{Scenario, Scenarios};

/// Enough for [`MAX_THRESHOLDS`](crate::MAX_THRESHOLDS) of 400 characters each.
const MAX_THRESHOLD_BYTES: usize = 512 << 10;
/// About what a threshold takes up besides its texts.
const THRESHOLD_OVERHEAD: usize = 96;
/// The plan of a script with more scenarios is unknown.
const MAX_SCENARIOS: usize = 100;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LoadDetails {
    /// How many iterations threw an exception. None if the agent cannot see them in k6's log.
    pub exceptions: Option<u64>,
    /// For how long k6 has timed its test, to the nanosecond. None without k6's export.
    pub k6_seconds: Option<f64>,
    /// None unless k6's export has it.
    pub median_iteration_seconds: Option<f64>,
    /// Empty without k6's export.
    #[serde(with = "super::packed_list")]
    pub thresholds: Vec<ExportedThreshold>,
    /// This runner's part of each scenario, in which nothing is counted. Empty if it is unknown.
    pub plan: Scenarios,
}

/// A threshold as one k6 has judged it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ExportedThreshold {
    /// With any tags.
    pub metric: String,
    pub expression: String,
    pub is_missed: bool,
    /// None if its metric has samples or is a Counter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub emptiness: Option<Emptiness>,
    /// The statistic that the expression names. None if the export lacks it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// The sum of its metric, if that is a Counter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<f64>,
    /// The samples of its metric, if that is a Rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<ExportedRate>,
    /// Whether the values of its metric are times in ms.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_time: bool,
}

/// How many samples of a Rate were true, and how many false.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedRate {
    pub passes: u64,
    pub fails: u64,
}

/// Why a metric in k6's export seems to have no samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Emptiness {
    RateWithoutSamples,
    /// A Trend or a Gauge looks the same without samples as with samples of 0.
    OnlyZeros,
}

impl LoadDetails {
    /// Makes them safe to show and to calculate with. Of too many thresholds, the missed ones stay.
    pub fn clean(&mut self) {
        self.exceptions = self.exceptions.map(clean_count);
        self.median_iteration_seconds = self.median_iteration_seconds.map(clean_number);
        if self.plan.len() > MAX_SCENARIOS {
            self.plan.clear();
        }
        clean_map(&mut self.plan, Scenario::clean);
        self.thresholds
            .sort_by_key(|threshold| !threshold.is_missed);
        let mut bytes = 0;
        self.thresholds.retain_mut(|threshold| {
            threshold.clean();
            bytes += threshold.memory();
            bytes <= MAX_THRESHOLD_BYTES && Condition::parse(&threshold.expression).is_some()
        });
    }

    /// In bytes.
    pub(crate) fn memory(&self) -> usize {
        let thresholds = self.thresholds.iter().map(ExportedThreshold::memory);
        let scenarios = self
            .plan
            .keys()
            .map(|name| name.len() + size_of::<Scenario>());
        thresholds.chain(scenarios).sum()
    }
}

impl ExportedThreshold {
    fn clean(&mut self) {
        self.metric = clean_metric_name(&self.metric);
        self.expression = clean_text(&self.expression);
        self.value = self.value.map(clean_number);
        self.count = self.count.map(clean_number);
        if let Some(samples) = &mut self.samples {
            samples.passes = clean_count(samples.passes);
            samples.fails = clean_count(samples.fails);
        }
    }

    fn memory(&self) -> usize {
        THRESHOLD_OVERHEAD + self.metric.len() + self.expression.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_too_many_thresholds_the_missed_ones_stay() {
        let threshold = |number| ExportedThreshold {
            metric: format!("✓ passed\n{{name:{number}}}"),
            expression: "p(95)<1".to_owned(),
            is_missed: number == 4000,
            emptiness: Some(Emptiness::RateWithoutSamples),
            ..ExportedThreshold::default()
        };
        let mut details = LoadDetails {
            thresholds: (0..5000).map(threshold).collect(),
            ..LoadDetails::default()
        };
        details.clean();
        assert_eq!(details.thresholds[0].metric, "_ passed {name:4000}");
        let sent = serde_json::to_string(&details).unwrap();
        assert!(sent.len() < crate::store::LEASE_CAPACITY / 4);
        assert_eq!(serde_json::from_str::<LoadDetails>(&sent).unwrap(), details);
    }
}
