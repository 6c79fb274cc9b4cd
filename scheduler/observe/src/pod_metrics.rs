//! The CPU and memory of pods, as metrics-server reports them in the API `metrics.k8s.io`.

use std::collections::BTreeMap;
use std::slice;
use std::time::Duration;

use chrono::{DateTime, Utc};
use kubernetes::parse_quantity;
use protocol::clean::clean_number;
use results::Reading;
use serde::Deserialize;

use crate::recording::{ObservedPods, UsageRecord};

/// A longer window is not believed.
const MAX_WINDOW: Duration = Duration::from_hours(1);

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
        let Some(window_seconds) = self.window_seconds() else {
            return;
        };
        observed.window_seconds = window_seconds;
        // If the watch has not delivered the pod yet, its limits are unknown. The next response repeats the measurement.
        let Some(pod) = observed.pod_named(&self.metadata.name) else {
            return;
        };
        let to = self.timestamp.timestamp();
        let mut from = to - window_seconds;
        if let Some(last) = pod.total.cpu.last() {
            // metrics-server repeats a measurement until it has a newer one.
            if to <= last.to {
                return;
            }
            // A window can seem to begin late: timestamps are cut to whole seconds, and a pod has the window of only one
            // of its containers. prometheus-adapter's begins minutes early, however often it measures.
            let tolerance = if self.containers.len() > 1 { window_seconds / 2 } else { 1 };
            if from <= last.to + tolerance {
                from = last.to;
            }
        }
        let time = Reading { from, to, ..Reading::default() };
        add_sums(&mut pod.total, &self.containers, time);
        for container in &self.containers {
            if let Some(record) = pod.containers.get_mut(&container.name) {
                add_sums(record, slice::from_ref(container), time);
            }
        }
    }

    fn window_seconds(&self) -> Option<i64> {
        let window = humantime::parse_duration(&self.window).ok()?;
        (window <= MAX_WINDOW).then_some(window.as_secs_f64().round() as i64)
    }
}

/// Records what these containers used together. `time`: a reading without a value.
fn add_sums(record: &mut UsageRecord, containers: &[ContainerMetrics], time: Reading) {
    // A measurement is recorded whole or not at all, so that the CPU readings show which ones are known.
    if let Some(cpu) = sum(containers, "cpu")
        && let Some(memory) = sum(containers, "memory")
    {
        record
            .cpu
            .push(Reading { value: cpu, allowance: record.cpu_allowance, ..time });
        record
            .memory
            .push(Reading { value: memory, allowance: record.memory_allowance, ..time });
    }
}

/// `resource`: `cpu` or `memory`. `None` if there is no container, or one has no value.
fn sum(containers: &[ContainerMetrics], resource: &str) -> Option<f64> {
    let mut sum = None;
    for container in containers {
        let amount = parse_quantity(container.usage.get(resource)?)?;
        *sum.get_or_insert(0.0) += clean_number(amount).max(0.0);
    }
    sum
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::recording::PodRecord;

    #[test]
    fn each_measurement_is_recorded_once_at_its_own_time_and_gaps_stay() {
        let mut record = PodRecord::default();
        record.total.cpu_allowance.limit = Some(0.1);
        record.containers.entry("proxy".to_owned()).or_default();
        let mut observed = ObservedPods::default();
        observed.pods.insert(("cart".to_owned(), 0), record);
        for (end, window, cpu) in [
            (21, "15.2s", "45m"),
            (21, "15.2s", "45m"),
            (37, "11.404376896s", "100000u"),
            // The container was restarted.
            (130, "1m0s", "3000000n"),
            (145, "9999999h", "1"),
            (160, "soon", "1"),
            (175, "15s", "much"),
            // As prometheus-adapter reports it.
            (190, "5m0s", "7m"),
        ] {
            let pod = |name| {
                json!({
                    "metadata": {"name": name}, "timestamp": DateTime::from_timestamp_secs(end), "window": window,
                    "containers": [{"name": "app", "usage": {"cpu": cpu, "memory": "1Mi"}}, {"name": "proxy", "usage": {"cpu": "1m", "memory": "0"}}],
                })
            };
            let list = json!({"items": [pod("cart"), pod("unknown")]});
            let list: PodMetricsList = serde_json::from_value(list).unwrap();
            list.add_to(&mut observed);
            assert_eq!(observed.measured_until, Some(end));
        }
        let cart = observed.pod_named("cart").unwrap();
        let mut found = Vec::new();
        for reading in &cart.total.cpu {
            assert_eq!(reading.allowance.limit, Some(0.1));
            found.push((reading.from, reading.to, (1e3 * reading.value).round()));
        }
        assert_eq!(found, [(6, 21, 46.0), (21, 37, 101.0), (70, 130, 4.0), (130, 190, 8.0)]);
        assert_eq!(cart.containers["proxy"].cpu[0].value, 0.001);
    }
}
