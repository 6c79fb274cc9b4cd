//! How much containers were throttled, from the two counters that cAdvisor exports for each of them: the kernel's
//! scheduling periods in which the container ran, and those in which it used up its CPU limit.
//!
//! This calculates the share from raw samples. PromQL's `rate` would show it up to two scrapes late, and would repeat
//! the last value of a container that no longer exists.

use std::collections::BTreeMap;

use results::Reading;

use crate::prometheus_response::{Labels, METRIC_NAME, TimeSeries};
use crate::recording::ObservedPods;

const ALL_PERIODS: &str = "container_cpu_cfs_periods_total";
pub const THROTTLED_PERIODS: &str = "container_cpu_cfs_throttled_periods_total";

/// The query for the raw samples of both counters in a namespace, for this many seconds.
pub fn throttling_query(namespace: &str, seconds: i64) -> String {
    let metrics = format!("{ALL_PERIODS}|{THROTTLED_PERIODS}");
    format!(r#"{{{METRIC_NAME}=~"{metrics}",namespace="{namespace}"}}[{seconds}s]"#)
}

/// The samples of a counter, by Unix time.
type Counter = BTreeMap<i64, f64>;

/// `answer`: to [`throttling_query`]. Containers of pods that the user's labels do not select are left out.
pub fn add_throttling(observed: &mut ObservedPods, answer: &[TimeSeries]) {
    let all = counters(answer, ALL_PERIODS);
    for (labels, throttled) in counters(answer, THROTTLED_PERIODS) {
        if let Some(all) = all.get(&labels)
            && let Some(pod) = labels.get("pod").and_then(|name| observed.pod_named(name))
        {
            // The counters of a pod-level limit name no container, and a pod's only container has no record of its own.
            let container = labels.get("container").map_or("", String::as_str);
            let record = pod.containers.get_mut(container).unwrap_or(&mut pod.total);
            // A restarted container has new counters, so there can be several.
            record.throttling.extend(shares(&throttled, all));
        }
    }
}

/// The counters of one metric, by their other labels. Both counters of a container have the same ones.
fn counters(answer: &[TimeSeries], metric: &str) -> BTreeMap<Labels, Counter> {
    answer
        .iter()
        .filter_map(|series| {
            let mut labels = series.labels.clone();
            let name = labels.remove(METRIC_NAME)?;
            (name == metric).then(|| (labels, series.samples()))
        })
        .collect()
}

/// The share of throttled periods from each sample to the next.
fn shares(throttled: &Counter, all: &Counter) -> Vec<Reading> {
    let intervals = all.keys().zip(all.keys().skip(1));
    intervals
        .filter_map(|(&from, &to)| {
            let throttled_periods = increase(throttled, from, to)?;
            let periods = increase(all, from, to)?;
            // An idle container runs in no period at all.
            let value = (throttled_periods / periods.max(1.0)).min(1.0);
            Some(Reading { from, to, value, ..Reading::default() })
        })
        .collect()
}

/// `None` if a sample is missing, or if the counter was reset.
fn increase(counter: &Counter, from: i64, to: i64) -> Option<f64> {
    let increase = counter.get(&to)? - counter.get(&from)?;
    (increase >= 0.0).then_some(increase)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_two_samples_give_the_share_of_throttled_periods() {
        let all = [(0, 100.0), (10, 200.0), (25, 200.0), (40, 10.0), (50, 20.0), (60, 30.0)];
        let throttled = [(0, 5.0), (10, 60.0), (25, 60.0), (40, 0.0), (50, 10.0)];
        let readings = shares(&throttled.into(), &all.into()).into_iter();
        let found: Vec<_> = readings
            .map(|reading| (reading.from, reading.to, reading.value))
            .collect();
        assert_eq!(found, [(0, 10, 0.55), (10, 25, 0.0), (40, 50, 1.0)]);
    }
}
