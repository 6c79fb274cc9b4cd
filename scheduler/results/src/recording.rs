//! Everything that is known about the target. All times are in Unix time, because Kubernetes reports whole seconds.

use std::collections::{BTreeMap, BTreeSet};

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

/// The history of one of the target's pods.
#[derive(Debug, Default)]
pub struct PodRecord {
    /// By container name.
    pub containers: BTreeMap<String, ContainerRecord>,
    pub events: Vec<PodEvent>,
    /// Changes when a StatefulSet replaces the pod with another one of the same name.
    pub uid: Option<String>,
    pub life: Life,
}

/// How far a pod has come.
#[derive(Debug, Default, PartialEq, Eq)]
pub enum Life {
    #[default]
    Starting,
    /// The pod has been ready, or it existed before the observation began.
    ShouldBeReady,
    /// The pod has finished, or is being removed. It is normal that it becomes unready, and that its containers stop.
    Ending,
}

#[derive(Debug, Default)]
pub struct ContainerRecord {
    /// The container's name in the result: `cart`, or `cart (istio-proxy)` for one of several containers.
    pub workload: String,
    /// In CPUs.
    pub cpu_limit: Option<f64>,
    /// In bytes.
    pub memory_limit: Option<f64>,
    pub cpu: Vec<Reading>,
    pub memory: Vec<Reading>,
    /// The share of the kernel's scheduling periods in which the container was throttled. Only Prometheus knows it.
    pub throttling: Vec<Reading>,
}

/// A value that was measured over some seconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Reading {
    pub from: i64,
    pub to: i64,
    pub value: f64,
    /// The container's limit for the value at that time, if it had one.
    pub limit: Option<f64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodEvent {
    pub kind: EventKind,
    /// The name in the result of the pod, or of the container that stopped.
    pub workload: String,
    pub at: i64,
    /// When the pod became ready, or when the stopped container was restarted. `None` if that has not happened.
    pub recovered_at: Option<i64>,
}

/// In the order in which the result lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    KilledForMemory,
    /// A container stopped with this exit code.
    Exited(i32),
    Evicted,
    NotReady,
    Removed,
    Added,
}

impl EventKind {
    pub fn is_stop_of_container(self) -> bool {
        matches!(self, Self::KilledForMemory | Self::Exited(_))
    }
}

impl PodRecord {
    /// Does nothing if the event is already known.
    pub fn add_event(&mut self, kind: EventKind, workload: &str, at: i64) {
        for event in &self.events {
            if event.kind == kind && event.workload == workload && event.at == at {
                return;
            }
        }
        let workload = workload.to_owned();
        self.events
            .push(PodEvent { kind, workload, at, recovered_at: None });
    }

    /// Records a recovery in the earlier events that `applies` to, unless they have one already.
    pub fn set_recovered(&mut self, recovered_at: i64, applies: impl Fn(&PodEvent) -> bool) {
        for event in &mut self.events {
            if applies(event) && event.at <= recovered_at && event.recovered_at.is_none() {
                event.recovered_at = Some(recovered_at);
            }
        }
    }
}
