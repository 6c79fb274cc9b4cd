//! Whether the values of a metric are times, sizes or plain numbers.

use protocol::{RunnerResult, built_in_metric, without_tags};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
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
    // Runners list only the metrics with times or sizes.
    let unit = runners
        .iter()
        .find_map(|runner| runner.units.get(base_name));
    unit.map_or(Unit::Plain, |name| unit_named(name))
}

/// The unit of one of k6's own metrics. None for any other metric.
pub fn built_in_unit(metric: &str) -> Option<Unit> {
    built_in_metric(metric).map(|(_kind, unit)| unit_named(unit))
}

fn unit_named(name: &str) -> Unit {
    match name {
        "time" => Unit::Time,
        "data" => Unit::Data,
        _ => Unit::Plain,
    }
}
