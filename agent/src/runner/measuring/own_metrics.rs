//! One runner's metrics for the script's handleSummary(), where neither k6 nor the scheduler provides them.

use protocol::measurements::USUAL_STATS;
use protocol::{Kind, Metric, RunnerResult, without_tags};
use serde_json::{Map, Value, json};

/// The form in which the scheduler would send the metrics of all runners.
///
/// `seconds`: how long the test took.
pub fn metrics_for_script(result: &RunnerResult, seconds: f64) -> Value {
    let mut metrics = Map::new();
    for (name, metric) in &result.metrics {
        let unit = result
            .units
            .get(without_tags(name))
            .map_or("default", String::as_str);
        let (type_name, values) = type_and_values(metric, result.trend_stats.as_deref(), seconds);
        let mut entry = json!({"type": type_name, "contains": unit, "values": values});
        for (expression, has_failed) in &metric.thresholds {
            entry["thresholds"][expression] = json!({"ok": !has_failed});
        }
        metrics.insert(name.clone(), entry);
    }
    json!({"metrics": metrics, "root_group": result.root_group, "testRunDurationMs": 1e3 * seconds})
}

fn type_and_values(
    metric: &Metric,
    trend_stats: Option<&[String]>,
    seconds: f64,
) -> (&'static str, Value) {
    let get = |field| metric.get(field).unwrap_or(0.0);
    match metric.kind() {
        Kind::Counter => {
            let rate = if seconds > 0.0 { get("count") / seconds } else { 0.0 };
            ("counter", json!({"count": get("count"), "rate": rate}))
        }
        Kind::Gauge => {
            ("gauge", json!({"value": get("value"), "min": get("min"), "max": get("max")}))
        }
        Kind::Rate => (
            "rate",
            json!({"rate": get("value"), "passes": get("passes"), "fails": get("fails")}),
        ),
        Kind::Trend => {
            let names = trend_stats.map_or(USUAL_STATS.to_owned(), |names| names.join(","));
            let value = |name: &str| json!(metric.statistic(name).unwrap_or(0.0));
            ("trend", names.split(',').map(|name| (name, value(name))).collect())
        }
    }
}
