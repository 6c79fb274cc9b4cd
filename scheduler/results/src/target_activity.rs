//! What the target did during a test stage: the part of the recording between its start and its end. All times are
//! seconds after the start.

use std::collections::BTreeMap;
use std::ops::Range;

use protocol::clean::clean_text;

use crate::target_notes::target_notes;
use crate::time_at_limit::{joined, times_at_limit};
use crate::{
    EventKind, ObservedPods, PodEvent, PodRecord, QueryResult, Recording, Series, TimeAtLimit,
};

/// Kubernetes cuts its times to whole seconds, so two things that happen together can seem this far apart.
pub const SAME_MOMENT_SECONDS: i64 = 2;

#[derive(Debug, Default)]
pub struct TargetActivity {
    /// Sorted by name.
    pub workloads: Vec<Workload>,
    pub queries: Vec<Query>,
    /// What could not be observed, and what to do about it.
    pub notes: Vec<String>,
}

/// One container in all pods of a Deployment, a StatefulSet or the like.
#[derive(Debug, Default)]
pub struct Workload {
    /// Such as `cart` or `cart (istio-proxy)`. It is `shop/cart` if several namespaces were observed.
    pub name: String,
    /// In CPUs.
    pub cpu: Series,
    /// When at least one pod was at its CPU limit. Sorted, with breaks in between.
    pub times_at_cpu_limit: Vec<TimeAtLimit>,
    /// In bytes.
    pub memory: Series,
    /// The share of the kernel's scheduling periods in which the container was throttled.
    pub throttling: Series,
    /// Sorted by time.
    pub events: Vec<Event>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Event {
    pub second: i64,
    pub kind: EventKind,
    pub pod: String,
    /// When the pod became ready, or when the stopped container was restarted. `None` if that has not happened.
    pub recovered_second: Option<i64>,
}

/// The answer to a `--query`.
#[derive(Debug)]
pub struct Query {
    pub text: String,
    /// Each time series with its labels. The one with the highest value comes first.
    pub series: Vec<(String, Series)>,
}

impl TargetActivity {
    /// `test`: its start and its end, in Unix time.
    pub fn new(recording: &Recording, test: &Range<i64>) -> Self {
        let mut workloads = Workloads::default();
        for observed in &recording.observed {
            workloads.prefix = prefix(observed, &recording.observed);
            for (name, pod) in &observed.pods {
                workloads.add_pod(&clean_text(name), pod, test);
            }
        }
        let queries = recording.query_results.iter();
        let queries = queries.map(|result| Query::new(result, test)).collect();
        Self {
            workloads: workloads.into_sorted(),
            queries,
            notes: target_notes(recording, test),
        }
    }

    /// The workload that was at its CPU limit for the longest time, or else came closest to it.
    pub fn busiest_in_cpu(&self) -> Option<&Workload> {
        self.highest_by(|workload| {
            let times = workload.times_at_cpu_limit.iter();
            let seconds_at_limit: i64 = times.map(|time| time.seconds()).sum();
            // The second number only breaks a tie.
            Some((seconds_at_limit, workload.cpu.highest_rank()?))
        })
    }

    /// The workload that used the most CPU, whatever its limit.
    pub fn largest_in_cpu(&self) -> Option<&Workload> {
        self.highest_by(|workload| Some(workload.cpu.highest()?.value))
    }

    /// A workload that was killed for memory, or else the one that came closest to its memory limit.
    pub fn busiest_in_memory(&self) -> Option<&Workload> {
        self.highest_by(|workload| {
            Some((workload.was_killed_for_memory(), workload.memory.highest_rank()?))
        })
    }

    /// `rank`: `None` leaves a workload out.
    fn highest_by<R: PartialOrd>(
        &self,
        rank: impl Fn(&Workload) -> Option<R>,
    ) -> Option<&Workload> {
        let mut highest = None;
        let mut highest_rank = None;
        for workload in &self.workloads {
            let its_rank = rank(workload);
            // Any rank is higher than `None`.
            if its_rank > highest_rank {
                highest = Some(workload);
                highest_rank = its_rank;
            }
        }
        highest
    }
}

impl Workload {
    /// The first pod in which the container was killed for memory.
    pub fn pod_killed_for_memory(&self) -> Option<&str> {
        let mut events = self.events.iter();
        let kill = events.find(|event| event.kind == EventKind::KilledForMemory)?;
        Some(&kill.pod)
    }

    pub fn was_killed_for_memory(&self) -> bool {
        self.pod_killed_for_memory().is_some()
    }
}

impl Query {
    fn new(result: &QueryResult, test: &Range<i64>) -> Self {
        let mut all = Vec::new();
        for (labels, readings) in &result.series {
            let mut series = Series::default();
            series.add(labels, readings, test);
            if let Some(highest) = series.highest() {
                all.push((highest.value, labels.clone(), series));
            }
        }
        all.sort_by(|(one, ..), (other, ..)| other.total_cmp(one));
        let series = all
            .into_iter()
            .map(|(_highest, labels, series)| (labels, series));
        Self { text: result.query.clone(), series: series.collect() }
    }
}

/// Collects pods into their workloads.
#[derive(Default)]
struct Workloads {
    by_name: BTreeMap<String, Workload>,
    /// Comes before the workload names of the pods that are added next, such as `shop/`.
    prefix: String,
}

impl Workloads {
    fn add_pod(&mut self, name: &str, pod: &PodRecord, test: &Range<i64>) {
        for container in pod.containers.values() {
            let workload = self.get(&container.workload);
            workload.cpu.add(name, &container.cpu, test);
            workload
                .times_at_cpu_limit
                .extend(times_at_limit(&container.cpu, test));
            workload.memory.add(name, &container.memory, test);
            workload.throttling.add(name, &container.throttling, test);
        }
        for event in &pod.events {
            let is_during_test = (test.start..=test.end + SAME_MOMENT_SECONDS).contains(&event.at);
            let is_shown = if is_during_test {
                !is_unready_because_of_stop(event, &pod.events)
            } else {
                is_still_unready_at(test.start, event, &pod.events)
            };
            if is_shown {
                self.get(&event.workload).events.push(Event {
                    second: (event.at - test.start).max(0),
                    kind: event.kind,
                    pod: name.to_owned(),
                    recovered_second: event.recovered_at.map(|at| at - test.start),
                });
            }
        }
    }

    fn get(&mut self, workload: &str) -> &mut Workload {
        let name = format!("{}{workload}", self.prefix);
        let entry = self.by_name.entry(name.clone());
        entry.or_insert_with(|| Workload { name, ..Workload::default() })
    }

    /// Leaves out workloads about which nothing is known, such as a Job that finished before the test.
    fn into_sorted(self) -> Vec<Workload> {
        let mut workloads = Vec::new();
        for mut workload in self.by_name.into_values() {
            workload.times_at_cpu_limit = joined(workload.times_at_cpu_limit);
            workload.events.sort();
            // Two `--observe` options may select the same pod.
            workload.events.dedup();
            let has_readings = !workload.cpu.is_empty() || !workload.throttling.is_empty();
            if has_readings || !workload.events.is_empty() {
                workloads.push(workload);
            }
        }
        workloads
    }
}

/// A pod is always unready while one of its containers restarts, so that is not worth an event of its own.
fn is_unready_because_of_stop(event: &PodEvent, events_of_pod: &[PodEvent]) -> bool {
    if event.kind != EventKind::NotReady {
        return false;
    }
    let mut stops = events_of_pod
        .iter()
        .filter(|other| other.kind.is_stop_of_container());
    stops.any(|stop| (event.at - stop.at).abs() <= SAME_MOMENT_SECONDS)
}

/// Whether `event` is an earlier loss of readiness that still lasts at this time.
fn is_still_unready_at(time: i64, event: &PodEvent, events_of_pod: &[PodEvent]) -> bool {
    let has_recovered = event
        .recovered_at
        .is_some_and(|recovered_at| recovered_at <= time);
    let is_gone = events_of_pod.iter().any(|other| {
        let is_removal = matches!(other.kind, EventKind::Removed | EventKind::Evicted);
        is_removal && (event.at..=time).contains(&other.at)
    });
    event.kind == EventKind::NotReady && event.at < time && !has_recovered && !is_gone
}

/// What distinguishes the workloads of these pods from others with the same name, such as `eu/shop/`.
fn prefix(observed: &ObservedPods, all: &[ObservedPods]) -> String {
    let mut prefix = String::new();
    if let Some(cluster) = &observed.cluster {
        prefix += &format!("{cluster}/");
    }
    if all
        .iter()
        .any(|other| other.namespace != observed.namespace)
    {
        prefix += &format!("{}/", observed.namespace);
    }
    prefix
}
