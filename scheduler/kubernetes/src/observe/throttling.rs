//! How much containers were throttled, from the two counters that cAdvisor exports for each of them: the kernel's
//! scheduling periods in which the container ran, and those in which it used up its CPU limit.
//!
//! This calculates the share from raw samples. PromQL's `rate` would show it up to two scrapes late, and would repeat
//! the last value of a container that no longer exists.

use std::collections::BTreeMap;

use results::{ObservedPods, Reading};

use super::prometheus_response::{Labels, METRIC_NAME, TimeSeries};

const ALL_PERIODS: &str = "container_cpu_cfs_periods_total";
pub const THROTTLED_PERIODS: &str = "container_cpu_cfs_throttled_periods_total";

/// The query for the raw samples of both counters in a namespace, for this many seconds.
pub fn throttling_query(namespace: &str, seconds: i64) -> String {
    let metrics = format!("{ALL_PERIODS}|{THROTTLED_PERIODS}");
    format!(r#"{{{METRIC_NAME}=~"{metrics}",namespace="{namespace}",container!=""}}[{seconds}s]"#)
}

/// The samples of one container's counters, by Unix time.
#[derive(Default)]
struct Counters {
    all: BTreeMap<i64, f64>,
    throttled: BTreeMap<i64, f64>,
}

/// `answer`: to [`throttling_query`]. Containers of pods that the user's labels do not select are left out.
pub fn add_throttling(observed: &mut ObservedPods, answer: &[TimeSeries]) {
    for (labels, counters) in counters_by_container(answer) {
        if let Some(pod_name) = labels.get("pod")
            && let Some(container_name) = labels.get("container")
            && let Some(pod) = observed.pods.get_mut(pod_name)
            && let Some(container) = pod.containers.get_mut(container_name)
        {
            // A restarted container has new counters, so there can be several.
            container.throttling.extend(counters.readings());
        }
    }
}

/// The two counters of a container have the same labels, except for the metric's name.
fn counters_by_container(answer: &[TimeSeries]) -> BTreeMap<Labels, Counters> {
    let mut by_container: BTreeMap<Labels, Counters> = BTreeMap::new();
    for series in answer {
        let mut labels = series.labels.clone();
        let metric = labels.remove(METRIC_NAME).unwrap_or_default();
        let counters = by_container.entry(labels).or_default();
        if metric == THROTTLED_PERIODS {
            counters.throttled = series.samples();
        } else {
            counters.all = series.samples();
        }
    }
    by_container
}

impl Counters {
    /// The share of throttled periods from each sample to the next.
    fn readings(&self) -> Vec<Reading> {
        let times = Vec::from_iter(self.all.keys().copied());
        let mut readings = Vec::new();
        for pair in times.windows(2) {
            let from = pair[0];
            let to = pair[1];
            let (Some(all), Some(throttled)) =
                (increase(&self.all, from, to), increase(&self.throttled, from, to))
            else {
                continue;
            };
            // An idle container runs in no period at all.
            let value = (throttled / all.max(1.0)).min(1.0);
            readings.push(Reading { from, to, value, limit: None });
        }
        readings
    }
}

/// `None` if a sample is missing, or if the counter was reset.
fn increase(counter: &BTreeMap<i64, f64>, from: i64, to: i64) -> Option<f64> {
    let increase = counter.get(&to)? - counter.get(&from)?;
    (increase >= 0.0).then_some(increase)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_two_samples_give_the_share_of_throttled_periods() {
        let counters = Counters {
            all: [(0, 100.0), (10, 200.0), (25, 200.0), (40, 10.0), (50, 20.0), (60, 30.0)].into(),
            throttled: [(0, 5.0), (10, 60.0), (25, 60.0), (40, 0.0), (50, 10.0)].into(),
        };
        let readings = counters.readings().into_iter();
        let found =
            Vec::from_iter(readings.map(|reading| (reading.from, reading.to, reading.value)));
        assert_eq!(found, [(0, 10, 0.55), (10, 25, 0.0), (40, 50, 1.0)]);
    }
}
