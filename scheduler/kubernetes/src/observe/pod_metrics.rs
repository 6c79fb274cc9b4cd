//! The CPU and memory of pods, as metrics-server reports them in the API `metrics.k8s.io`.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use protocol::clean::clean_number;
use results::{ObservedPods, Reading};
use serde::Deserialize;

use crate::parse_quantity;

/// An average over a longer time says nothing about a load test.
const LONGEST_WINDOW: Duration = Duration::from_secs(600);

#[derive(Debug, Deserialize)]
pub struct PodMetricsList {
    items: Vec<PodMetrics>,
}

/// The latest measurement of a pod. CPU is the average over the `window` that ends at `timestamp`, and memory is the
/// value at `timestamp`.
#[derive(Debug, Deserialize)]
struct PodMetrics {
    metadata: Metadata,
    timestamp: DateTime<Utc>,
    /// Such as `13.604376896s`.
    window: String,
    containers: Vec<ContainerMetrics>,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    name: String,
}

#[derive(Debug, Deserialize)]
struct ContainerMetrics {
    name: String,
    /// Such as `cpu: 99214n` and `memory: 6124Ki`.
    usage: BTreeMap<String, String>,
}

impl PodMetricsList {
    /// Adds the measurements that are new since the last response.
    pub fn add_to(&self, observed: &mut ObservedPods) {
        let ends = self.items.iter().map(|pod| pod.timestamp.timestamp());
        observed.measured_until = ends.min();
        for pod in &self.items {
            pod.add_to(observed);
        }
    }
}

impl PodMetrics {
    fn add_to(&self, observed: &mut ObservedPods) {
        // If the watch has not delivered the pod yet, its limits are unknown. The next response repeats the measurement.
        let Some(record) = observed.pods.get_mut(&self.metadata.name) else {
            return;
        };
        let Some(window_seconds) = self.window_seconds() else {
            return;
        };
        let to = self.timestamp.timestamp();
        let from = to - window_seconds;
        for container in &self.containers {
            let Some(record) = record.containers.get_mut(&container.name) else {
                continue;
            };
            if let Some(value) = container.amount("cpu") {
                add_if_new(&mut record.cpu, Reading { from, to, value, limit: record.cpu_limit });
            }
            if let Some(value) = container.amount("memory") {
                let limit = record.memory_limit;
                add_if_new(&mut record.memory, Reading { from, to, value, limit });
            }
        }
    }

    fn window_seconds(&self) -> Option<i64> {
        let window = humantime::parse_duration(&self.window).ok()?;
        (window <= LONGEST_WINDOW).then_some(window.as_secs_f64().round() as i64)
    }
}

impl ContainerMetrics {
    /// `name`: `cpu` or `memory`.
    fn amount(&self, name: &str) -> Option<f64> {
        let amount = parse_quantity(self.usage.get(name)?)?;
        Some(clean_number(amount).max(0.0))
    }
}

/// metrics-server repeats a measurement until it has a newer one.
fn add_if_new(readings: &mut Vec<Reading>, mut new: Reading) {
    if let Some(last) = readings.last() {
        if new.to <= last.to {
            return;
        }
        // Timestamps are cut to whole seconds, so a window that follows the last one can seem a second off.
        if new.from.abs_diff(last.to) <= 1 {
            new.from = last.to;
        }
    }
    readings.push(new);
}

#[cfg(test)]
mod tests {
    use results::PodRecord;
    use serde_json::json;

    use super::*;

    #[test]
    fn each_measurement_is_recorded_once_and_gaps_stay() {
        let mut record = PodRecord::default();
        record
            .containers
            .entry("app".to_owned())
            .or_default()
            .cpu_limit = Some(0.1);
        let mut observed = ObservedPods::default();
        observed.pods.insert("cart".to_owned(), record);
        for (end, window, cpu) in [
            (21, "15.2s", "45m"),
            (21, "15.2s", "45m"),
            (37, "15.404376896s", "100000u"),
            // The container was restarted.
            (130, "1m0s", "3000000n"),
            (145, "9999999h", "1"),
            (160, "soon", "1"),
            (175, "15s", "much"),
        ] {
            let pod = |name| {
                json!({
                    "metadata": {"name": name}, "timestamp": DateTime::from_timestamp_secs(end), "window": window,
                    "containers": [{"name": "app", "usage": {"cpu": cpu}}, {"name": "unknown", "usage": {}}],
                })
            };
            let list = json!({"items": [pod("cart"), pod("unknown")]});
            let list: PodMetricsList = serde_json::from_value(list).expect("it is a list");
            list.add_to(&mut observed);
            assert_eq!(observed.measured_until, Some(end));
        }
        let mut found = Vec::new();
        for reading in &observed.pods["cart"].containers["app"].cpu {
            assert_eq!(reading.limit, Some(0.1));
            found.push((reading.from, reading.to, (1e3 * reading.value).round()));
        }
        assert_eq!(found, [(6, 21, 45.0), (21, 37, 100.0), (70, 130, 3.0)]);
    }
}
