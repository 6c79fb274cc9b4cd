//! Whether the values of a metric are times, sizes or plain numbers.

use protocol::{RunnerResult, without_tags};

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
    // Runners list only the metrics with times or sizes.
    let unit = runners
        .iter()
        .find_map(|runner| runner.units.get(base_name));
    match unit.map(String::as_str) {
        Some("time") => Unit::Time,
        Some("data") => Unit::Data,
        _ => Unit::Plain,
    }
}
