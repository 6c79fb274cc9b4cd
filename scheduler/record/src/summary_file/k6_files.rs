//! Gives k6's own summaries the form of a `summary.json`: its `--summary-export`, and the data of `handleSummary()`.

use serde_json::{Map, Value, json};

/// Each of these Trends has as many samples as this Counter has counted.
const COUNTERS_OF_TRENDS: [(&str, &str); 2] =
    [("http_req_duration", "http_reqs"), ("iteration_duration", "iterations")];

/// `summary`: has the key `metrics`, and not `tminus`.
pub fn convert(summary: &mut Value) {
    let Some(metrics) = summary["metrics"].as_object_mut() else {
        return;
    };
    let mut units = Map::new();
    for (name, metric) in metrics.iter_mut() {
        if metric["values"].is_object() {
            units.extend(unit_of_trend(metric).map(|unit| (name.clone(), unit.into())));
            *metric = as_exported(metric);
        }
    }
    add_counts(metrics);
    let has_failed = metrics.values().any(has_failed_threshold);
    let exit_code = has_failed.then_some(protocol::exit::THRESHOLDS);
    summary["tminus"] = json!({"units": units, "exitCode": exit_code});
}

fn unit_of_trend(metric: &Value) -> Option<&'static str> {
    let unit = match metric["contains"].as_str()? {
        "time" => "time",
        "data" => "data",
        _ => "plain",
    };
    (metric["type"] == "trend").then_some(unit)
}

/// A metric of `handleSummary()`, as `--summary-export` has it.
fn as_exported(metric: &Value) -> Value {
    let mut fields = metric["values"].as_object().cloned().unwrap_or_default();
    if fields.contains_key("passes")
        && let Some(share) = fields.remove("rate")
    {
        fields.insert("value".to_owned(), share);
    }
    let thresholds: Map<_, _> = metric["thresholds"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(expression, result)| {
            let has_failed = result["ok"] == false;
            (expression.clone(), has_failed.into())
        })
        .collect();
    fields.insert("thresholds".to_owned(), thresholds.into());
    fields.into()
}

/// k6 writes a Trend's count only on request. If there were no samples, it writes 0 for each statistic.
fn add_counts(metrics: &mut Map<String, Value>) {
    let mut counts = Vec::new();
    for (name, metric) in metrics.iter() {
        let is_trend_without_count = ["count", "rate", "value"]
            .iter()
            .all(|key| metric[key].is_null());
        if !is_trend_without_count {
            continue;
        }
        if has_only_zeros(metric) {
            counts.push((name.clone(), json!(0)));
        } else if let Some(counter) = counter_of(name).and_then(|name| metrics.get(&name)) {
            counts.push((name.clone(), counter["count"].clone()));
        }
    }
    for (name, count) in counts {
        if let Some(Value::Object(fields)) = metrics.get_mut(&name) {
            fields.insert("count".to_owned(), count);
        }
    }
}

fn has_only_zeros(metric: &Value) -> bool {
    let fields = metric.as_object().into_iter().flat_map(Map::values);
    fields.filter_map(Value::as_f64).all(|number| number == 0.0)
}

/// `http_reqs{name:pay}` for `http_req_duration{name:pay}`.
fn counter_of(trend: &str) -> Option<String> {
    let base_name = protocol::without_tags(trend);
    let tags = trend.strip_prefix(base_name)?;
    let mut all = COUNTERS_OF_TRENDS.iter();
    let (_trend, counter) = all.find(|(name, _counter)| *name == base_name)?;
    Some(format!("{counter}{tags}"))
}

fn has_failed_threshold(metric: &Value) -> bool {
    let thresholds = metric["thresholds"].as_object();
    thresholds.is_some_and(|all| all.values().any(|has_failed| *has_failed == true))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file_fixtures;
    use crate::rows::unit::Unit;
    use crate::summary_file::to_json;

    #[test]
    fn both_of_k6s_summaries_say_the_same() {
        let exported = json!({"metrics": {
            "http_reqs": {"count": 9, "rate": 3},
            "http_req_duration": {"med": 20, "p(95)": 90, "thresholds": {"p(95)<50": true}},
            "http_req_duration{name:pay}": {"med": 0, "p(95)": 0, "thresholds": {"med<50": false}},
            "http_req_failed": {"passes": 3, "fails": 9, "value": 0.25},
            "queue_time": {"med": 7},
        }});
        let time = |values: Value, thresholds: Value| json!({"type": "trend", "contains": "time", "values": values, "thresholds": thresholds});
        let handled = json!({"metrics": {
            "http_reqs": {"type": "counter", "contains": "default", "values": {"count": 9, "rate": 3}},
            "http_req_duration": time(json!({"med": 20, "p(95)": 90}), json!({"p(95)<50": {"ok": false}})),
            "http_req_duration{name:pay}": time(json!({"med": 0, "p(95)": 0}), json!({"med<50": {"ok": true}})),
            "http_req_failed": {"type": "rate", "values": {"passes": 3, "fails": 9, "rate": 0.25}},
            "queue_time": time(json!({"med": 7}), Value::Null),
        }});
        let [exported, handled] = [exported, handled].map(|mut summary| {
            convert(&mut summary);
            file_fixtures::run(summary)
        });
        assert_eq!(to_json(&exported.metrics), to_json(&handled.metrics));
        assert_eq!([exported.tminus.exit_code, handled.tminus.exit_code], [Some(99); 2]);
        assert_eq!(handled.metrics.value("http_req_duration", "count"), Some(9.0));
        assert_eq!(handled.metrics.value("http_req_failed", "rate"), Some(0.25));
        assert!(!handled.metrics.has_samples("http_req_duration{name:pay}"));
        assert_eq!(handled.unit("queue_time"), Some(Unit::Time));
        assert_eq!(exported.unit("queue_time"), None);
    }
}
