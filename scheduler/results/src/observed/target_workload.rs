//! What one workload of the target did during a test. Results have times in seconds after the start, and each `test` is
//! the test's start and its end in Unix time.

use std::collections::BTreeMap;
use std::iter::once;
use std::ops::Range;

use crate::observed::recording::{EventKind, PodEvent, PodId, PodRecord, UsageRecord};
use crate::observed::series::UsageSeries;
use crate::observed::target_pods::{PodHistory, SAME_MOMENT_SECONDS};

/// A container is crash-looping after this many restarts, for as long as it never runs for `CRASH_LOOP_SECONDS`.
const CRASH_LOOP_RESTARTS: usize = 2;
const CRASH_LOOP_SECONDS: i64 = 60;
/// If it had been up for longer at the start, it may have recovered from an earlier test, and this one crashed it anew.
const RECOVERED_AFTER_SECONDS: i64 = 10;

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

impl Workload {
    pub fn new(name: String, pods: &BTreeMap<&PodId, &PodRecord>, test: &Range<i64>) -> Self {
        let records: Vec<_> = pods.values().copied().collect();
        let history = PodHistory::new(&records, test);
        let mut workload = Self { name, pods: history, ..Self::default() };
        for ((pod_name, _created_at), pod) in pods {
            workload.add_usage(pod_name, &pod.total, test);
            for (container, usage) in &pod.containers {
                let part = workload.containers.entry(container.clone()).or_default();
                part.name = format!("{} ({container})", workload.name);
                part.add_usage(pod_name, usage, test);
            }
            workload.add_events(pod_name, pod, test);
        }
        workload
    }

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

    fn add_usage(&mut self, pod: &str, usage: &UsageRecord, test: &Range<i64>) {
        self.cpu.add(pod, &usage.cpu, test);
        self.memory.add(pod, &usage.memory, test);
        self.throttling.add(pod, &usage.throttling, test);
    }

    fn add_events(&mut self, pod_name: &str, pod: &PodRecord, test: &Range<i64>) {
        let mut crash_looping = Vec::new();
        for container in pod.restarts.keys() {
            if let Some(restarts) = restarts_of_earlier_crash_loop(pod, container, test) {
                *self.part(container).earlier_restarts.get_or_insert(0) += restarts;
                crash_looping.push(container);
            }
        }
        for event in &pod.events {
            let is_during_test = (test.start..=test.end + SAME_MOMENT_SECONDS).contains(&event.at);
            if is_during_test && event.kind.is_restart() {
                self.restarts += 1;
                if let Some(container) = self.containers.get_mut(&event.container) {
                    container.restarts += 1;
                }
            }
            let is_shown = if event.kind == EventKind::NotReady {
                crash_looping.is_empty() && is_unready_by_itself(event, pod, test)
            } else {
                is_during_test && !crash_looping.contains(&&event.container)
            };
            if is_shown {
                let events = &mut self.part(&event.container).events;
                events.push(WorkloadEvent {
                    second: event.at - test.start,
                    kind: event.kind,
                    pod: pod_name.to_owned(),
                    recovered_second: event.recovered_at.map(|at| at - test.start),
                });
                events.sort();
            }
        }
    }

    /// The container with this name, or else the whole workload.
    fn part(&mut self, container: &str) -> &mut Self {
        if !self.containers.contains_key(container) {
            return self;
        }
        self.containers.entry(container.to_owned()).or_default()
    }
}

/// Whether this loss of readiness touches the test, and is not just the effect of a container's restart.
fn is_unready_by_itself(event: &PodEvent, pod: &PodRecord, test: &Range<i64>) -> bool {
    let touches_test = event.at <= test.end && event.recovered_at.is_none_or(|at| at > test.start);
    let mut stops = pod
        .events
        .iter()
        .filter(|other| other.kind.is_restart() && other.at >= test.start);
    touches_test && !stops.any(|stop| (event.at - stop.at).abs() <= SAME_MOMENT_SECONDS)
}

/// How often a container was restarted before the test. `None` unless it was crash-looping then, and did not recover.
fn restarts_of_earlier_crash_loop(
    pod: &PodRecord,
    container: &str,
    test: &Range<i64>,
) -> Option<usize> {
    let stops: Vec<_> = pod
        .events
        .iter()
        .filter(|event| event.container == container)
        .collect();
    let last_before_test = stops.iter().rposition(|stop| stop.at < test.start)?;
    let mut restarts = *pod.restarts.get(container)?;
    for (index, stop) in stops.iter().enumerate().skip(last_before_test) {
        let Some(restarted_at) = stop.recovered_at else {
            continue;
        };
        let ran_until = stops.get(index + 1).map_or(test.end, |next| next.at);
        let was_up_at_start = test.start - restarted_at >= RECOVERED_AFTER_SECONDS;
        if was_up_at_start || ran_until - restarted_at >= CRASH_LOOP_SECONDS {
            return None;
        }
        if restarted_at >= test.start {
            restarts = restarts.saturating_sub(1);
        }
    }
    (restarts >= CRASH_LOOP_RESTARTS).then_some(restarts)
}
