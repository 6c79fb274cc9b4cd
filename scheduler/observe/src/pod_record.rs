//! The history of one of the target's pods, collected from the states that a watch delivers.
//!
//! Each time is one that Kubernetes wrote into the pod, in Unix time. So it is right even if the state arrives late, or
//! if this machine's clock is wrong.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    ContainerStateTerminated, ContainerStatus, Pod, PodCondition, ResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use kubernetes::job_objects::{container_statuses, disruption, has_finished, termination};
use kubernetes::parse_quantity;
use protocol::clean::{clean_number, clean_text};
use results::{Allowance, EventKind};

use crate::recording::{ObservedPods, PodRecord, UsageRecord};

/// The label with the hash of a pod's template: for Deployments, for StatefulSets and DaemonSets, and for Argo Rollouts.
const REVISION_LABELS: [&str; 3] =
    ["pod-template-hash", "controller-revision-hash", "rollouts-pod-template-hash"];
/// In place of a container's name, for an event of the whole pod.
const WHOLE_POD: &str = "";

/// Adds what this state of the pod shows. Adding a state twice changes nothing.
pub fn record_pod(observed: &mut ObservedPods, pod: &Pod) {
    let created_at = unix_time(&pod.metadata.creation_timestamp).unwrap_or_default();
    let id = (clean_text(&pod.name_any()), created_at);
    let record = observed.pods.entry(id).or_default();
    // It is normal that a pod that is ending becomes unready, and that its containers stop.
    let is_ending = record.lifetime().end != i64::MAX;
    if is_ending {
        return;
    }
    record.should_be_ready |= !observed.are_listed;
    let revision = REVISION_LABELS
        .iter()
        .find_map(|label| pod.labels().get(*label));
    record.revision = revision.cloned().unwrap_or_default();
    record.workload = workload_name(pod, &record.revision);
    record.add_event(EventKind::Added, WHOLE_POD, created_at);
    update_allowances(record, pod);
    if let Some((kind, at)) = removal(pod) {
        record.add_event(kind, WHOLE_POD, at);
        return;
    }
    for status in container_statuses(pod) {
        update_stops(record, status);
    }
    if has_finished(pod) {
        let stops = container_statuses(pod).into_iter().filter_map(termination);
        let finished_at = stops.filter_map(|stop| unix_time(&stop.finished_at)).max();
        record.add_event(EventKind::Removed, WHOLE_POD, finished_at.unwrap_or(created_at));
        return;
    }
    update_readiness(record, pod);
}

fn update_allowances(record: &mut PodRecord, pod: &Pod) {
    let Some(spec) = &pod.spec else {
        return;
    };
    // Sidecars, such as a service mesh's proxy, can be init containers that keep running.
    let init_containers = spec.init_containers.iter().flatten();
    let sidecars = init_containers.filter(|init| init.restart_policy.as_deref() == Some("Always"));
    let containers: Vec<_> = spec.containers.iter().chain(sidecars).collect();
    let statuses = container_statuses(pod);
    let of_pod = spec.resources.as_ref();
    set_allowances(&mut record.total, &[of_pod]);
    for container in &containers {
        // During a resize, the spec says what is wanted, and the status says what is in force.
        let status = statuses.iter().find(|status| status.name == container.name);
        let in_force = status.and_then(|status| status.resources.as_ref());
        let own = in_force.or(container.resources.as_ref());
        if containers.len() == 1 {
            set_allowances(&mut record.total, &[own, of_pod]);
        } else {
            let name = clean_text(&container.name);
            set_allowances(record.containers.entry(name).or_default(), &[own]);
        }
    }
}

/// `sources`: the first one that sets a value counts.
fn set_allowances(record: &mut UsageRecord, sources: &[Option<&ResourceRequirements>]) {
    record.cpu_allowance = allowance(sources, "cpu");
    record.memory_allowance = allowance(sources, "memory");
}

fn allowance(sources: &[Option<&ResourceRequirements>], resource: &str) -> Allowance {
    let mut allowance = Allowance::default();
    for source in sources.iter().flatten() {
        allowance.request = allowance.request.or(amount(&source.requests, resource));
        allowance.limit = allowance.limit.or(amount(&source.limits, resource));
    }
    allowance
}

/// An amount of 0 means none, as in Kubernetes.
fn amount(amounts: &Option<BTreeMap<String, Quantity>>, resource: &str) -> Option<f64> {
    let amount = clean_number(parse_quantity(&amounts.as_ref()?.get(resource)?.0)?);
    (amount > 0.0).then_some(amount)
}

fn update_readiness(record: &mut PodRecord, pod: &Pod) {
    let Some(ready) = condition(pod, "Ready") else {
        return;
    };
    let Some(since) = unix_time(&ready.last_transition_time) else {
        return;
    };
    if ready.status == "True" {
        record.should_be_ready = true;
        record.set_recovered(WHOLE_POD, since);
    } else if record.should_be_ready {
        record.add_event(EventKind::NotReady, WHOLE_POD, since);
    }
}

/// Adds when a container stopped, and when it was restarted.
fn update_stops(record: &mut PodRecord, status: &ContainerStatus) {
    let container = clean_text(&status.name);
    let now = status.state.clone().unwrap_or_default();
    // Kubernetes fills in `lastState` when it restarts a container.
    let before = status.last_state.clone().unwrap_or_default();
    if let Some(stopped) = &before.terminated {
        add_stop(record, stopped, &container);
    }
    // It is normal for an init container to exit with 0.
    if let Some(stopped) = &now.terminated
        && stopped.exit_code != 0
    {
        add_stop(record, stopped, &container);
    }
    if let Some(started_at) = now
        .running
        .and_then(|running| unix_time(&running.started_at))
    {
        record.set_recovered(&container, started_at);
    }
    let restarts = usize::try_from(status.restart_count).unwrap_or_default();
    record.restarts.insert(container, restarts);
}

fn add_stop(record: &mut PodRecord, stopped: &ContainerStateTerminated, container: &str) {
    // A container that crashes at once is never seen running, but it was restarted after its previous stop. If it
    // stopped in the second in which it started, this stop would seem to be that previous one.
    if stopped.started_at != stopped.finished_at
        && let Some(started_at) = unix_time(&stopped.started_at)
    {
        record.set_recovered(container, started_at);
    }
    let kind = match stopped.reason.as_deref() {
        Some("OOMKilled") => EventKind::KilledForMemory,
        _ => EventKind::Exited(stopped.exit_code),
    };
    if let Some(at) = unix_time(&stopped.finished_at) {
        record.add_event(kind, container, at);
    }
}

/// The name of the pod's Deployment, StatefulSet, DaemonSet or Job, or else the pod's own name.
fn workload_name(pod: &Pod, revision: &str) -> String {
    let Some(owner) = pod.owner_references().first() else {
        return clean_text(&pod.name_any());
    };
    // A Deployment's pods belong to a ReplicaSet named DEPLOYMENT-REVISION.
    let without_revision = owner.name.strip_suffix(&format!("-{revision}"));
    clean_text(without_revision.unwrap_or(&owner.name))
}

/// Why and when the pod was told to go. `None` if it was not.
fn removal(pod: &Pod) -> Option<(EventKind, i64)> {
    // Kubernetes sets this condition for an eviction of any kind, including preemption and the loss of the node.
    if let Some(disruption) = disruption(pod) {
        return Some((EventKind::Evicted, unix_time(&disruption.last_transition_time)?));
    }
    // `deletionTimestamp` is the end of the grace period, which began with the request to delete the pod.
    let deadline = unix_time(&pod.metadata.deletion_timestamp)?;
    let grace_seconds = pod.metadata.deletion_grace_period_seconds.unwrap_or(0);
    Some((EventKind::Removed, deadline.saturating_sub(grace_seconds.max(0))))
}

fn condition<'pod>(pod: &'pod Pod, name: &str) -> Option<&'pod PodCondition> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    conditions.iter().find(|condition| condition.type_ == name)
}

fn unix_time(time: &Option<Time>) -> Option<i64> {
    time.as_ref().map(|Time(timestamp)| timestamp.as_second())
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;
    use serde_json::{Value, json};

    use super::*;
    use results::EventKind::*;

    fn time(second: i64) -> Value {
        json!(DateTime::from_timestamp_secs(second))
    }

    /// A pod of the Deployment `cart` that was created at second 1. `changes`: JSON pointers with their new values.
    fn pod(changes: &[(&str, Value)]) -> Pod {
        let mut pod = json!({
            "metadata": {
                "name": "cart-5d9c7b-x7k2p", "uid": "1", "creationTimestamp": time(1),
                "labels": {"pod-template-hash": "5d9c7b"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "cart-5d9c7b", "uid": "2"}],
                "deletionTimestamp": null, "deletionGracePeriodSeconds": 30,
            },
            "spec": {
                "containers": [{"name": "app", "resources": {"limits": {"cpu": "100m"}}}],
                "initContainers": [{"name": "proxy", "restartPolicy": "Always"}],
                "resources": {"limits": {"cpu": "2", "memory": "1Gi"}},
            },
            "status": {
                "phase": "Running",
                "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": time(3)}],
                "containerStatuses": [{"name": "app", "state": {"running": {"startedAt": time(2)}}, "lastState": {}, "resources": null}],
            },
        });
        for (pointer, value) in changes {
            *pod.pointer_mut(pointer).unwrap() = value.clone();
        }
        serde_json::from_value(pod).unwrap()
    }

    fn with_condition(name: &str, status: &str, since: i64) -> (&'static str, Value) {
        let condition = json!({"type": name, "status": status, "lastTransitionTime": time(since)});
        ("/status/conditions/0", condition)
    }

    fn stopped(reason: &str, code: i32, at: i64) -> Value {
        json!({"terminated": {"reason": reason, "exitCode": code, "startedAt": time(at - 1), "finishedAt": time(at)}})
    }

    fn first_record(pod: &Pod) -> PodRecord {
        let mut observed = ObservedPods::default();
        record_pod(&mut observed, pod);
        observed.pods.into_values().next().unwrap()
    }

    #[test]
    fn the_limit_in_force_counts_and_that_of_a_pod_covers_all_containers() {
        let without_sidecar = ("/spec/initContainers/0/restartPolicy", Value::Null);
        let resizing = ("/status/containerStatuses/0/resources", json!({"limits": {"cpu": "50m"}}));
        // The CPU limit of the whole pod, and then that of each container.
        for (changes, expected) in [
            (vec![], vec![Some(2.0), Some(0.1), None]),
            (vec![resizing], vec![Some(2.0), Some(0.05), None]),
            (vec![without_sidecar], vec![Some(0.1)]),
        ] {
            let record = first_record(&pod(&changes));
            let usages = [&record.total]
                .into_iter()
                .chain(record.containers.values());
            let limits: Vec<_> = usages.map(|usage| usage.cpu_allowance.limit).collect();
            assert_eq!(limits, expected);
            assert_eq!(record.total.memory_allowance.limit, Some(1_073_741_824.0));
            assert_eq!((record.workload.as_str(), record.revision.as_str()), ("cart", "5d9c7b"));
        }
    }

    #[test]
    fn a_pod_that_is_already_unready_has_an_event() {
        let record = first_record(&pod(&[with_condition("Ready", "False", 5)]));
        assert_eq!((record.events[1].kind, record.events[1].at), (NotReady, 5));
    }

    #[test]
    fn the_states_of_a_pod_show_what_happened_and_when() {
        const STATE: &str = "/status/containerStatuses/0/state";
        const LAST_STATE: &str = "/status/containerStatuses/0/lastState";
        let unready = |since| with_condition("Ready", "False", since);
        let running = |since| (STATE, json!({"running": {"startedAt": time(since)}}));
        let deleted = |deadline| ("/metadata/deletionTimestamp", time(deadline));
        let killed = stopped("OOMKilled", 137, 61);
        let added = (Added, 1, Some(3));
        for (case, states, expected) in [
            ("a new pod is not ready yet", vec![vec![unready(1)]], vec![(Added, 1, None)]),
            (
                "a probe fails for a while",
                vec![vec![], vec![unready(39)], vec![with_condition("Ready", "True", 41)]],
                vec![added, (NotReady, 39, Some(41))],
            ),
            (
                "a container is killed and restarted",
                vec![
                    vec![],
                    vec![(STATE, killed.clone())],
                    vec![running(62), (LAST_STATE, killed.clone())],
                ],
                vec![added, (KilledForMemory, 61, Some(62))],
            ),
            (
                "a server exits with 0, and waits for its restart",
                vec![vec![], vec![(STATE, json!({})), (LAST_STATE, stopped("Completed", 0, 9))]],
                vec![added, (Exited(0), 9, None)],
            ),
            (
                "a container crashes again before it is seen running",
                vec![
                    vec![(STATE, stopped("Error", 1, 9))],
                    vec![(STATE, stopped("Error", 1, 20)), (LAST_STATE, stopped("Error", 1, 9))],
                ],
                vec![added, (Exited(1), 9, Some(19)), (Exited(1), 20, None)],
            ),
            (
                "a deleted pod stops",
                vec![
                    vec![],
                    vec![deleted(50)],
                    vec![deleted(55), unready(25), (STATE, stopped("Error", 143, 25))],
                ],
                vec![added, (Removed, 20, None)],
            ),
            (
                "a pod is evicted",
                vec![
                    vec![],
                    vec![with_condition("DisruptionTarget", "True", 7)],
                    vec![deleted(37)],
                ],
                vec![added, (Evicted, 7, None)],
            ),
            (
                "a pod finishes",
                vec![
                    vec![],
                    vec![
                        ("/status/phase", json!("Succeeded")),
                        unready(8),
                        (STATE, stopped("Completed", 0, 8)),
                    ],
                    vec![deleted(40)],
                ],
                vec![added, (Removed, 8, None)],
            ),
            (
                "a StatefulSet replaces a pod",
                vec![
                    vec![],
                    vec![deleted(50)],
                    vec![("/metadata/creationTimestamp", time(22)), unready(22)],
                ],
                vec![added, (Removed, 20, None), (Added, 22, None)],
            ),
        ] {
            let mut observed = ObservedPods { are_listed: true, ..ObservedPods::default() };
            for changes in &states {
                // A watch delivers each pod again whenever it has to list them.
                record_pod(&mut observed, &pod(changes));
                record_pod(&mut observed, &pod(changes));
            }
            let events = observed.pods.values().flat_map(|pod| &pod.events);
            let events: Vec<_> = events
                .map(|event| (event.kind, event.at, event.recovered_at))
                .collect();
            assert_eq!(events, expected, "{case}");
        }
    }
}
