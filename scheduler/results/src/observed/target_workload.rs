//! What one workload of the target did during a test. Times are in seconds after the start.

use std::collections::BTreeMap;
use std::iter::once;

use crate::observed::series::UsageSeries;
use crate::observed::target_pods::PodHistory;

/// The pods of a Deployment, a StatefulSet or the like, or one container in all of them.
#[derive(Debug, Default)]
pub struct Workload {
    /// Such as `cart` or `cart (istio-proxy)`. It is `shop/cart` if several namespaces were observed.
    pub name: String,
    /// Empty for a container.
    pub pods: PodHistory,
    /// In cores.
    pub cpu: UsageSeries,
    /// In bytes.
    pub memory: UsageSeries,
    /// The share of the kernel's scheduling periods in which it was throttled.
    pub throttling: UsageSeries,
    /// Sorted by time, without those of a crash loop that began before the test.
    pub events: Vec<WorkloadEvent>,
    /// How often containers stopped during the test, including those in `containers` and those in a crash loop.
    pub restarts: usize,
    /// If it was crash-looping before the test, how often it had been restarted by then.
    pub earlier_restarts: Option<usize>,
    /// By container name. Empty if the pods have only one container.
    pub containers: BTreeMap<String, Workload>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WorkloadEvent {
    /// Negative if a pod became unready before the test, and still was at the start.
    pub second: i64,
    pub kind: EventKind,
    pub pod: String,
    /// When the pod became ready, or when the stopped container was restarted. `None` if that has not happened.
    pub recovered_second: Option<i64>,
}

/// The most serious kind comes first.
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
    /// Whether the target did not stay up, or did not stay the same.
    pub fn is_disruption(self) -> bool {
        !matches!(self, Self::NotReady | Self::Added)
    }

    pub fn is_restart(self) -> bool {
        matches!(self, Self::KilledForMemory | Self::Exited(_))
    }
}

impl Workload {
    /// The workload itself, and then each of its containers if it has several.
    pub fn with_containers(&self) -> impl Iterator<Item = &Self> {
        once(self).chain(self.containers.values())
    }

    pub fn has_event(&self, kind: EventKind) -> bool {
        self.events.iter().any(|event| event.kind == kind)
    }

    /// The events during the test, without those that only show scaling or redeploying.
    pub fn unexplained_events(&self) -> Vec<&WorkloadEvent> {
        let explains_removals = self.pods.redeployed.is_some() || self.pods.counts.len() > 1;
        let mut events: Vec<_> = self
            .events
            .iter()
            .filter(|event| event.second >= 0)
            .collect();
        events.retain(|event| match event.kind {
            EventKind::Added => false,
            EventKind::Removed => !explains_removals,
            _ => true,
        });
        events
    }

    /// Whether it was restarted or redeployed during the test, or lost a pod.
    pub fn was_disrupted(&self) -> bool {
        let events = self.unexplained_events();
        self.pods.was_disrupted() || events.iter().any(|event| event.kind.is_disruption())
    }
}
