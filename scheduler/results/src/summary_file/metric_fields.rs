//! The metrics in `summary.json`, in the format of k6's `--summary-export`.

use std::collections::BTreeMap;

use protocol::clean::clean_number;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// By name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Metrics(pub BTreeMap<String, MetricFields>);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MetricFields {
    /// By expression. As in k6, `true` means that the threshold failed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub thresholds: BTreeMap<String, bool>,
    /// By name, such as `p(95)`. k6 writes `null` for an infinite one.
    #[schemars(with = "BTreeMap<String, Option<f64>>")]
    #[serde(flatten)]
    statistics: BTreeMap<String, Value>,
}

impl Metrics {
    /// None if the metric has no samples, or lacks this statistic.
    pub fn value(&self, metric: &str, statistic: &str) -> Option<f64> {
        let fields = self.0.get(metric).filter(|fields| fields.has_samples())?;
        // k6 exports the `rate` of a Rate as `value`.
        let is_share = statistic == "rate" && fields.get("passes").is_some();
        fields.get(if is_share { "value" } else { statistic })
    }

    /// The count of a Trend or a Counter, or all samples of a Rate.
    pub fn samples(&self, metric: &str) -> Option<f64> {
        let of_rate = || Some(self.value(metric, "passes")? + self.value(metric, "fails")?);
        self.value(metric, "count").or_else(of_rate)
    }

    pub(super) fn set(&mut self, metric: &str, statistic: &str, value: f64) {
        self.0
            .entry(metric.to_owned())
            .or_default()
            .set(statistic, value);
    }

    pub fn has_samples(&self, metric: &str) -> bool {
        self.0.get(metric).is_some_and(MetricFields::has_samples)
    }

    pub fn has_any_samples(&self) -> bool {
        self.0.values().any(MetricFields::has_samples)
    }

    /// The names of the Trends that have samples.
    pub fn trends(&self) -> impl Iterator<Item = &str> {
        let all = self.0.iter();
        let trends = all.filter(|(_name, fields)| fields.is_trend() && fields.has_samples());
        trends.map(|(name, _fields)| name.as_str())
    }

    /// Each threshold's metric and expression.
    pub fn thresholds(&self) -> Vec<(&String, &String)> {
        self.0
            .iter()
            .flat_map(|(metric, fields)| {
                fields
                    .thresholds
                    .keys()
                    .map(move |expression| (metric, expression))
            })
            .collect()
    }
}

impl MetricFields {
    /// Writes a whole number without a decimal point, as k6 does.
    pub fn set(&mut self, statistic: &str, value: f64) {
        let is_whole = value.fract() == 0.0;
        let number = if is_whole { Value::from(value as i64) } else { Value::from(value) };
        self.statistics.insert(statistic.to_owned(), number);
    }

    fn get(&self, statistic: &str) -> Option<f64> {
        self.statistics.get(statistic)?.as_f64().map(clean_number)
    }

    fn has_samples(&self) -> bool {
        let is_zero = |statistic| self.get(statistic) == Some(0.0);
        let has_counted_none = is_zero("count") || (is_zero("passes") && is_zero("fails"));
        self.statistics.values().any(Value::is_number) && !has_counted_none
    }

    pub fn is_rate(&self) -> bool {
        self.statistics.contains_key("passes")
    }

    /// The script chooses a Trend's statistics, but a Counter always has `rate`, and a Gauge or a Rate has `value`.
    pub fn is_trend(&self) -> bool {
        !self.statistics.contains_key("rate") && !self.statistics.contains_key("value")
    }
}
