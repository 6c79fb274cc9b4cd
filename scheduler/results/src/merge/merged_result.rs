//! What several runners measured together: all runners of a test, or those that ran one of its scripts.

mod group_rows;
mod request_rows;

use std::collections::BTreeMap;
use std::time::Duration;

use program::units::{bytes_text, duration_text, number_text, percent_text};
use protocol::measurements::USUAL_STATS;
use protocol::{Kind, LiveMetrics, RunnerResult, without_tags};
use record::Unit;
use serde_json::Value;

use crate::merge::merge_metrics::{
    common_setting, load_seconds, merged_live_metrics, merged_value, metric_kind, metric_names,
    root_group, seconds_of_counters,
};
use group_rows::{GroupRow, group_rows};
use request_rows::{counts_by_protocol, rows_by_name, rows_by_scenario};

pub use request_rows::{Latency, RequestRow, all_requests};

/// The statistics of a Trend that each result contains, in addition to those that the user chose.
pub const TREND_STATISTICS: [&str; 9] =
    ["count", "avg", "min", "med", "p(90)", "p(95)", "p(99)", "p(99.9)", "max"];

/// The merged metrics of several runners. Every value that any output shows is calculated in advance, so that the
/// runners' own results, which may take up a gigabyte, can be dropped.
#[derive(Debug, Clone, Default)]
pub struct MergedResult {
    /// How many runners have a result. Some of these results may be partial.
    pub runners: usize,
    metrics: BTreeMap<String, MergedMetric>,
    /// The Trend statistics that the user chose with `--summary-trend-stats`, or else k6's defaults.
    pub chosen_statistics: Vec<String>,
    /// The unit that the script sets with `summaryTimeUnit`.
    time_unit: Option<String>,
    /// How long the test took, from the start of the first runner to the end of the last one.
    pub load_seconds: f64,
    /// How long the test took, including setup() and teardown(), but without the time that `--skip-first` leaves out.
    pub total_seconds: f64,
    /// The metrics over time and by request.
    pub live_metrics: LiveMetrics,
    /// The requests of all protocols together.
    pub all_requests: RequestRow,
    /// The requests by method and name, the slowest first.
    pub requests: Vec<RequestRow>,
    /// The requests by scenario, or else by their own tag `scenario`. Requests of setup() and teardown() are in no row.
    pub scenarios: Vec<RequestRow>,
    pub groups: Vec<GroupRow>,
    /// How many runners are in `scenarios` and `groups`.
    pub runners_with_breakdown: usize,
    /// k6's tree of groups and checks.
    pub root_group: Value,
}

#[derive(Debug, Clone)]
struct MergedMetric {
    kind: Kind,
    unit: Unit,
    /// The value of each statistic, such as `p(95)`.
    values: BTreeMap<String, f64>,
}

impl MergedResult {
    pub fn new(runners: &[&RunnerResult]) -> Self {
        let chosen_statistics = common_setting(runners, |runner| &runner.trend_stats)
            .unwrap_or_else(|| USUAL_STATS.split(',').map(str::to_owned).collect());
        let metrics: BTreeMap<_, _> = metric_names(runners)
            .into_iter()
            .filter_map(|name| {
                Some((name.to_owned(), merged_metric(runners, name, &chosen_statistics)?))
            })
            .collect();
        let mut live_metrics = merged_live_metrics(runners);
        live_metrics.protocols = counts_by_protocol(runners);
        Self {
            runners: runners.len(),
            metrics,
            chosen_statistics,
            time_unit: common_setting(runners, |runner| &runner.time_unit),
            load_seconds: load_seconds(runners),
            // This is the time by which a Counter is divided to get its rate. It includes setup() and teardown().
            total_seconds: seconds_of_counters(runners),
            all_requests: all_requests(runners),
            requests: rows_by_name(&live_metrics.requests, runners),
            scenarios: rows_by_scenario(runners),
            groups: group_rows(runners),
            runners_with_breakdown: runners.iter().flat_map(|runner| &runner.breakdown).count(),
            live_metrics,
            root_group: root_group(runners),
        }
    }

    /// How much of the test's beginning is in no total (`--skip-first`).
    pub fn skipped(&self) -> Duration {
        self.live_metrics.timeline.skipped
    }

    /// All metrics with their types, sorted by name.
    pub fn metrics(&self) -> impl Iterator<Item = (&str, Kind)> {
        self.metrics
            .iter()
            .map(|(name, metric)| (name.as_str(), metric.kind))
    }

    /// The type of a metric. None if no runner has it.
    pub fn kind(&self, metric: &str) -> Option<Kind> {
        Some(self.metrics.get(metric)?.kind)
    }

    pub fn has_samples(&self, metric: &str) -> bool {
        self.kind(metric).is_some() && self.value(metric, "count") != Some(0.0)
    }

    /// Whether a metric's values are times, sizes or plain numbers.
    pub fn unit(&self, metric: &str) -> Unit {
        match self.metrics.get(metric) {
            Some(merged) => merged.unit,
            None => Unit::Plain,
        }
    }

    /// A statistic of a metric, such as `p(95)` of `http_req_duration`. None if no runner has it.
    pub fn value(&self, metric: &str, statistic: &str) -> Option<f64> {
        self.metrics.get(metric)?.values.get(statistic).copied()
    }

    /// A statistic as text, such as `8.41ms`. Empty if no runner has it.
    pub fn text(&self, metric: &str, statistic: &str) -> String {
        self.value(metric, statistic)
            .map_or_default(|value| self.format(metric, statistic, value))
    }

    /// Formats any value of a metric as k6 does, such as `98.20%`, `12.3 kB/s` or `8.41ms`. The value need not be from
    /// this result: it can be a threshold's limit, or come from an earlier run.
    pub fn format(&self, metric: &str, statistic: &str, value: f64) -> String {
        // If a metric such as `http_req_duration{name:login}` is unknown, use `http_req_duration`, which has the same
        // type and unit.
        let found = self
            .metrics
            .get(metric)
            .or_else(|| self.metrics.get(without_tags(metric)));
        let Some(MergedMetric { kind, unit, .. }) = found else {
            return number_text(value);
        };
        match kind {
            Kind::Rate if statistic == "rate" => percent_text(value),
            Kind::Trend if statistic != "count" && *unit == Unit::Time => self.time_text(value),
            Kind::Counter => {
                let is_data = *unit == Unit::Data;
                let amount = if is_data { bytes_text(value) } else { number_text(value) };
                if statistic == "rate" { format!("{amount}/s") } else { amount }
            }
            // All others are plain numbers, such as the count of a Trend.
            _ => number_text(value),
        }
    }

    /// Formats a time in the unit that the script sets, or else in one that suits its length.
    pub fn time_text(&self, milliseconds: f64) -> String {
        match self.time_unit.as_deref() {
            Some("s") => format!("{:.2}s", milliseconds / 1e3),
            Some("ms") => format!("{milliseconds:.2}ms"),
            Some("us") => format!("{:.2}µs", milliseconds * 1e3),
            _ => duration_text(milliseconds),
        }
    }
}

fn merged_metric(
    runners: &[&RunnerResult],
    name: &str,
    chosen_statistics: &[String],
) -> Option<MergedMetric> {
    let kind = metric_kind(runners, name)?;
    let values = statistics(kind, chosen_statistics)
        .into_iter()
        .filter_map(|statistic| {
            Some((statistic.to_owned(), merged_value(runners, name, statistic)?.value))
        })
        .collect();
    Some(MergedMetric { kind, unit: metric_unit(runners, name), values })
}

/// All statistics that a result shows for metrics of this type.
fn statistics(kind: Kind, chosen: &[String]) -> Vec<&str> {
    match kind {
        Kind::Counter => vec!["count", "rate"],
        Kind::Gauge => vec!["value", "min", "max"],
        // `value` and `rate` are two names for the share of samples that are true.
        Kind::Rate => vec!["count", "passes", "fails", "rate", "value"],
        Kind::Trend => {
            let mut statistics = TREND_STATISTICS.to_vec();
            statistics.extend(chosen.iter().map(String::as_str));
            statistics
        }
    }
}

fn metric_unit(runners: &[&RunnerResult], metric: &str) -> Unit {
    // A metric with tags, such as `http_req_duration{status:200}`, has the same unit as without them.
    let base_name = without_tags(metric);
    // Runners list only the metrics with times or sizes.
    let unit = runners
        .iter()
        .find_map(|runner| runner.units.get(base_name));
    unit.map_or(Unit::Plain, |name| Unit::from_name(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_written_as_k6_writes_them() {
        let metrics = serde_json::json!({
            "http_req_duration": {"count": 2, "avg": 1500, "min": 1500, "med": 1500, "max": 1500},
            "items": {"count": 2, "avg": 1500, "min": 1500, "med": 1500, "max": 1500},
            "data_sent": {"count": 2000, "rate": 200},
            "orders": {"count": 20, "rate": 2},
            "checks": {"passes": 1, "fails": 1, "value": 0.5},
        });
        let units = serde_json::json!({"http_req_duration": "time", "data_sent": "data"});
        for (metric, statistic, time_unit, expected) in [
            ("http_req_duration", "med", None, "1.5s"),
            ("http_req_duration", "max", Some("s"), "1.50s"),
            ("http_req_duration", "max", Some("ms"), "1500.00ms"),
            ("http_req_duration", "max", Some("us"), "1500000.00µs"),
            ("http_req_duration", "count", None, "2"),
            ("items", "max", None, "1500"),
            ("data_sent", "count", None, "2 kB"),
            ("orders", "rate", None, "2/s"),
            ("checks", "rate", None, "50.00%"),
            ("checks", "passes", None, "1"),
        ] {
            let runner = RunnerResult {
                metrics: serde_json::from_value(metrics.clone()).unwrap(),
                load_seconds: Some(10.0),
                time_unit: time_unit.map(str::to_owned),
                units: serde_json::from_value(units.clone()).unwrap(),
                ..RunnerResult::default()
            };
            assert_eq!(MergedResult::new(&[&runner]).text(metric, statistic), expected);
        }
    }
}
