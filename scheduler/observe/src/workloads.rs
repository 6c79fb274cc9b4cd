//! Finds what one workload of the target did during a test. Each `test` is its start and its end in Unix time.

use std::collections::BTreeMap;
use std::ops::Range;

use results::{EventKind, SAME_MOMENT_SECONDS, Workload, WorkloadEvent};

use crate::pod_counts::pod_history;
use crate::recording::{PodEvent, PodId, PodRecord, UsageRecord};

/// A container is crash-looping after this many restarts, for as long as it never runs for `CRASH_LOOP_SECONDS`.
const CRASH_LOOP_RESTARTS: usize = 2;
const CRASH_LOOP_SECONDS: i64 = 60;
/// If it had been up for longer at the start, it may have recovered from an earlier test, and this one crashed it anew.
const RECOVERED_AFTER_SECONDS: i64 = 10;

pub fn workload(name: String, pods: &BTreeMap<&PodId, &PodRecord>, test: &Range<i64>) -> Workload {
    let records: Vec<_> = pods.values().copied().collect();
    let history = pod_history(&records, test);
    let mut workload = Workload { name, pods: history, ..Workload::default() };
    for ((pod_name, _created_at), pod) in pods {
        add_usage(&mut workload, pod_name, &pod.total, test);
        for (container, usage) in &pod.containers {
            let part = workload.containers.entry(container.clone()).or_default();
            part.name = format!("{} ({container})", workload.name);
            add_usage(part, pod_name, usage, test);
        }
        add_events(&mut workload, pod_name, pod, test);
    }
    workload
}

fn add_usage(workload: &mut Workload, pod: &str, usage: &UsageRecord, test: &Range<i64>) {
    workload.cpu.add(pod, &usage.cpu, test);
    workload.memory.add(pod, &usage.memory, test);
    workload.throttling.add(pod, &usage.throttling, test);
}

fn add_events(workload: &mut Workload, pod_name: &str, pod: &PodRecord, test: &Range<i64>) {
    let mut crash_looping = Vec::new();
    for container in pod.restarts.keys() {
        if let Some(restarts) = restarts_of_earlier_crash_loop(pod, container, test) {
            *part(workload, container).earlier_restarts.get_or_insert(0) += restarts;
            crash_looping.push(container);
        }
    }
    for event in &pod.events {
        let is_during_test = (test.start..=test.end + SAME_MOMENT_SECONDS).contains(&event.at);
        if is_during_test && event.kind.is_restart() {
            workload.restarts += 1;
            if let Some(container) = workload.containers.get_mut(&event.container) {
                container.restarts += 1;
            }
        }
        let is_shown = if event.kind == EventKind::NotReady {
            crash_looping.is_empty() && is_unready_by_itself(event, pod, test)
        } else {
            is_during_test && !crash_looping.contains(&&event.container)
        };
        if is_shown {
            let events = &mut part(workload, &event.container).events;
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
fn part<'a>(workload: &'a mut Workload, container: &str) -> &'a mut Workload {
    if !workload.containers.contains_key(container) {
        return workload;
    }
    workload.containers.entry(container.to_owned()).or_default()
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
