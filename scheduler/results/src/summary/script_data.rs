//! The metrics of all runners, in the form that k6 passes to the script's handleSummary().

use protocol::Kind;
use record::{Threshold, Unit};
use serde_json::{Map, Value, json};

use crate::merge::merged_result::MergedResult;

/// Returns the measured part of handleSummary()'s argument. The runner that calls handleSummary() adds the rest, such
/// as what setup() returned.
///
/// - `merged`: what the script's runners measured.
/// - `thresholds`: the script's thresholds.
pub fn metrics_for_script(merged: &MergedResult, thresholds: &[&Threshold]) -> Value {
    let metrics: Map<_, _> = merged
        .metrics()
        .map(|(name, kind)| (name.to_owned(), metric_json(merged, thresholds, name, kind)))
        .collect();
    json!({
        "metrics": metrics,
        "root_group": merged.root_group,
        "testRunDurationMs": 1e3 * merged.total_seconds,
    })
}

fn metric_json(merged: &MergedResult, thresholds: &[&Threshold], name: &str, kind: Kind) -> Value {
    // For a Trend, k6 passes the statistics of `--summary-trend-stats`, or else its defaults.
    let trend_statistics = merged.chosen_statistics.iter().map(String::as_str);
    let (type_name, statistics) = match kind {
        Kind::Counter => ("counter", vec!["count", "rate"]),
        Kind::Gauge => ("gauge", vec!["value", "min", "max"]),
        Kind::Rate => ("rate", vec!["rate", "passes", "fails"]),
        Kind::Trend => ("trend", trend_statistics.collect()),
    };
    let values: Map<_, _> = statistics
        .into_iter()
        .filter_map(|statistic| Some((statistic.to_owned(), json!(merged.value(name, statistic)?))))
        .collect();
    let unit = match merged.unit(name) {
        Unit::Time => "time",
        Unit::Data => "data",
        Unit::Plain => "default",
    };
    let mut metric = json!({"type": type_name, "contains": unit, "values": values});

    let thresholds_of_metric: Map<_, _> = thresholds
        .iter()
        .filter(|threshold| threshold.metric == name)
        .map(|threshold| (threshold.expression.clone(), json!({ "ok": !threshold.has_failed() })))
        .collect();
    // k6 omits the field `thresholds` for a metric that has none.
    if !thresholds_of_metric.is_empty() {
        metric["thresholds"] = thresholds_of_metric.into();
    }
    metric
}
