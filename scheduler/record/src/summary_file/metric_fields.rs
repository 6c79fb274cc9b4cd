//! The metrics in `summary.json`, in the format of k6's `--summary-export`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::clean::clean_number;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// By name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Metrics(pub BTreeMap<String, MetricFields>);

/// A history has a million of these, so all but the numbers can be shared.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "WrittenMetric", into = "WrittenMetric")]
#[schemars(description = "")]
pub struct MetricFields {
    /// By expression. As in k6, `true` means that the threshold failed.
    pub thresholds: Arc<BTreeMap<String, bool>>,
    /// Sorted, such as `avg`, `max` and `p(95)`.
    statistics: Arc<Vec<String>>,
    /// One for each statistic. Infinite if the file has no number for it.
    numbers: Vec<f64>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
struct WrittenMetric {
    /// By expression. As in k6, `true` means that the threshold failed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    thresholds: BTreeMap<String, bool>,
    /// By name, such as `p(95)`. k6 writes `null` for an infinite one.
    #[schemars(with = "BTreeMap<String, Option<f64>>")]
    #[serde(flatten)]
    statistics: BTreeMap<String, Value>,
}

/// What the metrics of many results have in common.
#[derive(Default)]
pub struct SharedNames {
    thresholds: BTreeSet<Arc<BTreeMap<String, bool>>>,
    statistics: BTreeSet<Arc<Vec<String>>>,
}

impl From<WrittenMetric> for MetricFields {
    fn from(WrittenMetric { thresholds, statistics }: WrittenMetric) -> Self {
        let numbers = statistics
            .values()
            .map(|number| number.as_f64().unwrap_or(f64::INFINITY))
            .collect();
        Self {
            thresholds: thresholds.into(),
            statistics: Arc::new(statistics.into_keys().collect()),
            numbers,
        }
    }
}

impl From<MetricFields> for WrittenMetric {
    /// Writes a whole number without a decimal point, as k6 does.
    fn from(MetricFields { thresholds, statistics, numbers }: MetricFields) -> Self {
        let written = |number: f64| {
            if number.fract() == 0.0 {
                Value::from(number as i64)
            } else {
                Value::from(number)
            }
        };
        let statistics = statistics
            .iter()
            .cloned()
            .zip(numbers.into_iter().map(written));
        Self {
            thresholds: Arc::unwrap_or_clone(thresholds),
            statistics: statistics.collect(),
        }
    }
}

impl Metrics {
    /// None if the metric has no samples, or lacks this statistic.
    pub fn value(&self, metric: &str, statistic: &str) -> Option<f64> {
        self.0.get(metric)?.value(statistic)
    }

    pub fn has_missed_threshold(&self) -> bool {
        let mut metrics = self.0.values();
        metrics.any(|fields| fields.thresholds.values().any(|is_missed| *is_missed))
    }

    /// The count of a Trend or a Counter, or all samples of a Rate.
    pub fn samples(&self, metric: &str) -> Option<f64> {
        let of_rate = || Some(self.value(metric, "passes")? + self.value(metric, "fails")?);
        self.value(metric, "count").or_else(of_rate)
    }

    pub(crate) fn set(&mut self, metric: &str, statistic: &str, value: f64) {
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
    pub fn value(&self, statistic: &str) -> Option<f64> {
        // k6 exports the `rate` of a Rate as `value`.
        let is_share = statistic == "rate" && self.get("passes").is_some();
        let number = self.get(if is_share { "value" } else { statistic });
        number.filter(|_| self.has_samples())
    }

    pub fn set(&mut self, statistic: &str, value: f64) {
        let number = if value.is_finite() { value } else { f64::INFINITY };
        match self.position(statistic) {
            Ok(position) => self.numbers[position] = number,
            Err(position) => {
                Arc::make_mut(&mut self.statistics).insert(position, statistic.to_owned());
                self.numbers.insert(position, number);
            }
        }
    }

    /// It counts as missed if it is missed in any of several scripts.
    pub fn add_threshold(&mut self, expression: String, is_missed: bool) {
        *Arc::make_mut(&mut self.thresholds)
            .entry(expression)
            .or_default() |= is_missed;
    }

    fn position(&self, statistic: &str) -> Result<usize, usize> {
        // For names this short, that is faster than the call of `memcmp` in `str::cmp`.
        self.statistics
            .binary_search_by(|name| name.bytes().cmp(statistic.bytes()))
    }

    fn get(&self, statistic: &str) -> Option<f64> {
        let number = self.numbers[self.position(statistic).ok()?];
        number.is_finite().then(|| clean_number(number))
    }

    fn has_samples(&self) -> bool {
        let is_zero = |statistic| self.get(statistic) == Some(0.0);
        let has_counted_none = is_zero("count") || (is_zero("passes") && is_zero("fails"));
        self.numbers.iter().any(|number| number.is_finite()) && !has_counted_none
    }

    pub fn is_rate(&self) -> bool {
        self.position("passes").is_ok()
    }

    pub(crate) fn is_counter_or_rate(&self) -> bool {
        self.position("rate").is_ok() || self.is_rate()
    }

    /// The script chooses a Trend's statistics, but a Counter always has `rate`, and a Gauge or a Rate has `value`.
    pub fn is_trend(&self) -> bool {
        self.position("rate").is_err() && self.position("value").is_err()
    }
}

impl SharedNames {
    /// Replaces the names in these metrics with equal ones that it has seen before.
    pub fn share(&mut self, metrics: &mut Metrics) {
        for fields in metrics.0.values_mut() {
            share(&mut self.thresholds, &mut fields.thresholds);
            share(&mut self.statistics, &mut fields.statistics);
        }
    }
}

fn share<Names: Ord>(known: &mut BTreeSet<Arc<Names>>, names: &mut Arc<Names>) {
    match known.get(names) {
        Some(equal) => *names = equal.clone(),
        None => drop(known.insert(names.clone())),
    }
}
