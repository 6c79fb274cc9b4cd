//! Everything that is known about the target. All times are in Unix time, because Kubernetes reports whole seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use results::{Allowance, EventKind, Query, Reading};

#[derive(Default)]
pub struct Recording {
    /// When the observation began, by this machine's clock.
    pub began_at: i64,
    /// Whether the test had begun by then, as it may have for `start --wait`. Comparing times would not show that,
    /// because this machine's clock may be wrong.
    pub has_missed_start: bool,
    /// One for each `--observe` in each cluster.
    pub observed: Vec<ObservedPods>,
    /// One for each `--query` in each cluster, after the test.
    pub queries: Vec<Query>,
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
    /// A pod stays here after it is deleted.
    pub pods: BTreeMap<PodId, PodRecord>,
    /// Whether the first list of the pods has arrived.
    pub are_listed: bool,
    /// Why the pods cannot be watched at the moment, worded for the user.
    pub watch_problem: Option<String>,
    /// Why their CPU and memory cannot be read at the moment, worded for the user.
    pub metrics_problem: Option<String>,
    /// The time up to which metrics-server's last response covered all of its pods. `None` if it had none.
    pub measured_until: Option<i64>,
    /// Over how many seconds metrics-server says that it averaged its last CPU value.
    pub window_seconds: i64,
}

/// A pod's name, and when it was created. A StatefulSet gives a new pod the name of the one that it replaces.
pub type PodId = (String, i64);

impl ObservedPods {
    pub fn no_pods_text(&self) -> String {
        format!("--observe found no pods in {}. To check: {}", self.name, self.list_command)
    }

    /// The newest pod with this name.
    pub fn pod_named(&mut self, name: &str) -> Option<&mut PodRecord> {
        let with_name = (name.to_owned(), i64::MIN)..=(name.to_owned(), i64::MAX);
        let (_id, pod) = self.pods.range_mut(with_name).next_back()?;
        Some(pod)
    }
}

impl Recording {
    /// For how many seconds at the beginning of a test the pods were not watched.
    pub fn seconds_missed(&self, test: &Range<i64>) -> i64 {
        if self.has_missed_start {
            (self.began_at.min(test.end) - test.start).max(1)
        } else {
            0
        }
    }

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
    /// The name of its Deployment, StatefulSet or the like.
    pub workload: String,
    /// The hash of the pod template. Empty if the pod has none.
    pub revision: String,
    /// All containers together.
    pub total: UsageRecord,
    /// By container name. Empty if the pod has only one container.
    pub containers: BTreeMap<String, UsageRecord>,
    /// How often each container has been restarted since the pod was created.
    pub restarts: BTreeMap<String, usize>,
    pub events: Vec<PodEvent>,
    /// Whether it has been ready, or existed before the observation began. A new pod is always unready at first.
    pub should_be_ready: bool,
}

/// What a pod or a container used. CPU is in cores, and memory in bytes.
#[derive(Debug, Default)]
pub struct UsageRecord {
    pub cpu_allowance: Allowance,
    pub memory_allowance: Allowance,
    pub cpu: Vec<Reading>,
    pub memory: Vec<Reading>,
    /// The share of the kernel's scheduling periods in which it was throttled. Only Prometheus knows that.
    pub throttling: Vec<Reading>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodEvent {
    pub kind: EventKind,
    /// The container that stopped. Empty for events of the whole pod.
    pub container: String,
    pub at: i64,
    /// When the pod became ready, or when the stopped container was restarted. `None` if that has not happened.
    pub recovered_at: Option<i64>,
}

impl PodRecord {
    /// Does nothing if the event is already known.
    pub fn add_event(&mut self, kind: EventKind, container: &str, at: i64) {
        for event in &self.events {
            if event.kind == kind && event.container == container && event.at == at {
                return;
            }
        }
        let container = container.to_owned();
        self.events
            .push(PodEvent { kind, container, at, recovered_at: None });
    }

    /// Records a recovery in the earlier events of a container, or of the whole pod if `container` is empty.
    pub fn set_recovered(&mut self, container: &str, at: i64) {
        for event in &mut self.events {
            if event.container == container && event.at <= at {
                event.recovered_at.get_or_insert(at);
            }
        }
    }

    /// From the pod's creation until it finished or was told to go.
    pub fn lifetime(&self) -> Range<i64> {
        let mut lifetime = i64::MIN..i64::MAX;
        for event in &self.events {
            match event.kind {
                EventKind::Added => lifetime.start = event.at,
                EventKind::Removed | EventKind::Evicted => lifetime.end = event.at,
                _ => {}
            }
        }
        lifetime
    }
}
