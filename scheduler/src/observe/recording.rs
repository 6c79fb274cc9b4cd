//! Everything that is known about the target. All times are in Unix time, because Kubernetes reports whole seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::pod_record::{ContainerRecord, PodRecord, Reading};

#[derive(Default)]
pub struct Recording {
    /// When the observation began, by this machine's clock.
    pub began_at: i64,
    /// One for each `--observe` in each cluster.
    pub observed: Vec<ObservedPods>,
    /// One for each `--query` in each cluster.
    pub query_results: Vec<QueryResult>,
    /// What Prometheus did not answer, worded for the user.
    pub prometheus_problems: BTreeSet<String>,
}

/// The pods that one `--observe` selects in one cluster.
#[derive(Default)]
pub struct ObservedPods {
    /// The option's value, such as `shop/app=cart`. With several clusters, the cluster's name comes first.
    pub name: String,
    /// `None` if the test has only one cluster.
    pub cluster: Option<String>,
    pub namespace: String,
    /// The `kubectl` command that lists these pods.
    pub list_command: String,
    /// By name. A pod stays here after it is deleted.
    pub pods: BTreeMap<String, PodRecord>,
    /// Whether the first list of the pods has arrived.
    pub are_listed: bool,
    /// Why the pods cannot be watched at the moment, worded for the user.
    pub watch_problem: Option<String>,
    /// Why their CPU and memory cannot be read at the moment, worded for the user.
    pub metrics_problem: Option<String>,
    /// The time up to which metrics-server's last response covered all of its pods. `None` if it had none.
    pub measured_until: Option<i64>,
}

/// Prometheus' answer to a `--query`.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryResult {
    /// With several clusters, the cluster's name comes first.
    pub query: String,
    /// The readings of each time series, by its labels, such as `pod=cart-0`.
    pub series: BTreeMap<String, Vec<Reading>>,
}

impl ObservedPods {
    pub fn no_pods_text(&self) -> String {
        format!("--observe found no pods in {}. To check: {}", self.name, self.list_command)
    }

    /// The containers of all pods.
    pub fn containers(&self) -> impl Iterator<Item = &ContainerRecord> {
        self.pods.values().flat_map(|pod| pod.containers.values())
    }
}

impl Recording {
    /// Whether some pods or their metrics up to this time are still missing, and can be expected.
    pub fn awaits_metrics(&self, wanted_until: i64) -> bool {
        for observed in &self.observed {
            let has_problem =
                observed.watch_problem.is_some() || observed.metrics_problem.is_some();
            let is_behind = observed
                .measured_until
                .is_some_and(|until| until < wanted_until);
            if !has_problem && (is_behind || !observed.are_listed) {
                return true;
            }
        }
        false
    }
}

/// A recording that tasks in the background add to.
#[derive(Clone, Default)]
pub struct SharedRecording(Arc<Mutex<Recording>>);

impl SharedRecording {
    pub fn lock(&self) -> MutexGuard<'_, Recording> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
