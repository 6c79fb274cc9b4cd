//! Whether the values of a metric are times, sizes or plain numbers.

use protocol::RunnerResult;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// In milliseconds.
    Time,
    /// In bytes.
    Data,
    Plain,
}

pub fn metric_unit(runners: &[&RunnerResult], metric: &str) -> Unit {
    // A metric with tags, such as `http_req_duration{status:200}`, has the same unit as without them.
    let base_name = without_tags(metric);
    for runner in runners {
        if let Some(unit) = runner.units.get(base_name) {
            return match unit.as_str() {
                "time" => Unit::Time,
                "data" => Unit::Data,
                _ => Unit::Plain,
            };
        }
    }
    let are_units_reported = runners.iter().any(|runner| !runner.units.is_empty());
    if are_units_reported {
        // Runners list only the metrics with times or sizes, and this metric is not among them.
        Unit::Plain
    } else {
        // Agents of version 0.2 report no units at all.
        unit_by_name(base_name)
    }
}

/// Removes the tags from a metric's name: `http_req_duration{status:200}` becomes `http_req_duration`.
pub fn without_tags(metric: &str) -> &str {
    metric.split('{').next().unwrap_or(metric)
}

/// Guesses a metric's unit from its name. This works for k6's own metrics. Most custom ones count as plain numbers.
fn unit_by_name(metric: &str) -> Unit {
    if metric.starts_with("data_") {
        return Unit::Data;
    }
    // All of k6's own Trends are times. These patterns also match a few other metrics, such as `http_req_failed`. That
    // is harmless, because only a Trend is ever formatted as a time.
    let is_builtin_trend = metric.starts_with("http_req_")
        || metric.starts_with("ws_")
        || metric.ends_with("duration");
    if is_builtin_trend { Unit::Time } else { Unit::Plain }
}
