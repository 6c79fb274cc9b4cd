//! The metrics in the runners' exports, with `--start-only`. Counters, Rates and the counts of Trends are added up. The
//! other statistics cannot be, so each is a range over the runners.

use std::collections::BTreeMap;

use protocol::{ExportedMetric, Kind, is_same_statistic, without_tags};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::merge::sender::Sender;
use crate::merge::stage_totals::{RangeOfRunners, StageTotals};
use crate::merge::unit::{Unit, built_in_unit};

/// Only forged reports have more.
const MAX_METRICS: usize = 2000;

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

impl RunnerMetrics {
    /// Of the runners that have totals.
    pub(crate) fn new(senders: &[&Sender]) -> Self {
        let totals: Vec<_> = senders.iter().flat_map(|sender| &sender.totals).collect();
        let seconds = StageTotals::new(&totals).and_then(|totals| totals.seconds());
        let exports: Vec<_> = senders
            .iter()
            .filter_map(|sender| sender.export())
            .collect();
        let mut by_name: BTreeMap<&String, Vec<&ExportedMetric>> = BTreeMap::new();
        for (name, metric) in exports.iter().flat_map(|export| &export.metrics) {
            by_name.entry(name).or_default().push(metric);
        }
        // A sum would be too low without a runner that had no room for the metric.
        for export in exports.iter().filter(|export| export.omitted_metrics > 0) {
            by_name.retain(|name, _| export.metrics.contains_key(*name));
        }
        let all = by_name
            .into_iter()
            .take(MAX_METRICS)
            .map(|(name, of_runners)| {
                (name.clone(), RunnerMetric::new(name, &of_runners, seconds))
            });
        Self(all.collect())
    }
}

impl RunnerMetric {
    /// `of_runners` is not empty. `seconds`: how long the test took.
    fn new(name: &str, of_runners: &[&ExportedMetric], seconds: Option<f64>) -> Self {
        let kind = of_runners[0].kind();
        // Two scripts can use one name for different types.
        let alike: Vec<_> = of_runners
            .iter()
            .copied()
            .filter(|own| own.kind() == kind)
            .collect();
        let own_unit = if alike.iter().any(|own| own.is_time) {
            Unit::Time
        } else {
            Unit::Plain
        };
        let with_samples: Vec<_> = alike
            .iter()
            .filter(|own| !own.has_no_samples())
            .map(|own| &own.statistics)
            .collect();
        Self {
            kind,
            unit: built_in_unit(without_tags(name)).unwrap_or(own_unit),
            sums: sums(kind, &alike, seconds),
            ranges: RangeOfRunners::by_statistic(&with_samples),
        }
    }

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

fn sums(kind: Kind, of_runners: &[&ExportedMetric], seconds: Option<f64>) -> BTreeMap<String, f64> {
    let sum = |statistic: &str| -> f64 {
        of_runners
            .iter()
            .filter_map(|own| own.statistics.get(statistic))
            .sum()
    };
    let have_all_counted = of_runners
        .iter()
        .all(|own| own.statistics.contains_key("count"));
    let sums = match kind {
        Kind::Counter => {
            // Without requests and iterations, only k6's own rates tell the time.
            let rate = seconds.map_or(sum("rate"), |seconds| sum("count") / seconds);
            vec![("count", sum("count")), ("rate", rate)]
        }
        Kind::Rate => {
            let samples = sum("passes") + sum("fails");
            vec![
                ("passes", sum("passes")),
                ("fails", sum("fails")),
                ("value", sum("passes") / samples),
            ]
        }
        Kind::Trend if have_all_counted => vec![("count", sum("count"))],
        Kind::Gauge | Kind::Trend => Vec::new(),
    };
    sums.into_iter()
        // A Rate without samples has no value.
        .filter(|(_statistic, value)| value.is_finite())
        .map(|(statistic, value)| (statistic.to_owned(), value))
        .collect()
}
