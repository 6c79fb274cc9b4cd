//! The history of one of the target's pods, collected from the states that a watch delivers.
//!
//! Each time is one that Kubernetes wrote into the pod, in Unix time. So it is right even if the state arrives late, or
//! if this machine's clock is wrong.

use k8s_openapi::api::core::v1::{
    Container, ContainerStateTerminated, ContainerStatus, Pod, PodCondition, ResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use protocol::clean::{clean_number, clean_text};
use results::{EventKind, Life, PodRecord};

use crate::job_objects::{container_statuses, disruption, has_finished};
use crate::parse_quantity;

/// For a pod that existed before the observation began. It is worth knowing if it is not ready.
pub fn record_of_existing(pod: &Pod) -> PodRecord {
    let life = if is_of_job(pod) { Life::Starting } else { Life::ShouldBeReady };
    PodRecord { uid: pod.metadata.uid.clone(), life, ..PodRecord::default() }
}

/// Adds what this state of the pod shows. Adding a state twice changes nothing.
pub fn update_record(record: &mut PodRecord, pod: &Pod) {
    if record.uid != pod.metadata.uid {
        record.uid.clone_from(&pod.metadata.uid);
        record.life = Life::Starting;
    }
    if record.life == Life::Ending {
        return;
    }
    let workload = workload_name(pod);
    update_containers(record, pod, &workload);
    if !is_of_job(pod)
        && let Some(created_at) = unix_time(&pod.metadata.creation_timestamp)
    {
        record.add_event(EventKind::Added, &workload, created_at);
    }
    if let Some((kind, at)) = removal(pod) {
        record.add_event(kind, &workload, at);
        record.life = Life::Ending;
        return;
    }
    for status in container_statuses(pod) {
        update_stops(record, status);
    }
    if has_finished(pod) {
        record.life = Life::Ending;
        return;
    }
    update_readiness(record, pod, &workload);
}

fn update_containers(record: &mut PodRecord, pod: &Pod, workload: &str) {
    let Some(spec) = &pod.spec else {
        return;
    };
    // Sidecars, such as a service mesh's proxy, can be init containers.
    let init_containers = spec.init_containers.iter().flatten();
    for container in spec.containers.iter().chain(init_containers) {
        let entry = record.containers.entry(container.name.clone()).or_default();
        entry.workload = container_name(workload, container, &spec.containers);
        // A container without a limit of its own is still bound by the limit of the whole pod.
        let limit_of = |name| limit(&container.resources, name).or(limit(&spec.resources, name));
        entry.cpu_limit = limit_of("cpu");
        entry.memory_limit = limit_of("memory");
    }
}

fn update_readiness(record: &mut PodRecord, pod: &Pod, workload: &str) {
    let Some(ready) = condition(pod, "Ready") else {
        return;
    };
    let Some(since) = unix_time(&ready.last_transition_time) else {
        return;
    };
    if ready.status == "True" {
        record.life = Life::ShouldBeReady;
        record.set_recovered(since, |event| {
            matches!(event.kind, EventKind::Added | EventKind::NotReady)
        });
    } else if record.life == Life::ShouldBeReady {
        record.add_event(EventKind::NotReady, workload, since);
    }
}

/// Adds when a container stopped, and when it was restarted.
fn update_stops(record: &mut PodRecord, status: &ContainerStatus) {
    let Some(container) = record.containers.get(&status.name) else {
        return;
    };
    let workload = container.workload.clone();
    let now = status.state.clone().unwrap_or_default();
    // Kubernetes fills in `lastState` when it restarts a container.
    let before = status.last_state.clone().unwrap_or_default();
    if let Some(stopped) = &before.terminated {
        add_stop(record, stopped, &workload);
    }
    // It is normal for an init container, or the container of a Job, to exit with 0.
    if let Some(stopped) = &now.terminated
        && stopped.exit_code != 0
    {
        add_stop(record, stopped, &workload);
    }
    if let Some(running) = &now.running {
        set_restarted(record, &running.started_at, &workload);
    }
}

fn set_restarted(record: &mut PodRecord, started_at: &Option<Time>, workload: &str) {
    if let Some(started_at) = unix_time(started_at) {
        record.set_recovered(started_at, |event| {
            event.kind.is_stop_of_container() && event.workload == workload
        });
    }
}

fn add_stop(record: &mut PodRecord, stopped: &ContainerStateTerminated, workload: &str) {
    // A container that crashes at once is never seen running, but it was restarted after its previous stop. If it
    // stopped in the second in which it started, this stop would seem to be that previous one.
    if stopped.started_at != stopped.finished_at {
        set_restarted(record, &stopped.started_at, workload);
    }
    let kind = match stopped.reason.as_deref() {
        Some("OOMKilled") => EventKind::KilledForMemory,
        _ => EventKind::Exited(stopped.exit_code),
    };
    if let Some(at) = unix_time(&stopped.finished_at) {
        record.add_event(kind, workload, at);
    }
}

/// The name of the pod's Deployment, StatefulSet, DaemonSet or Job, or else the pod's own name.
fn workload_name(pod: &Pod) -> String {
    let Some(owner) = pod.owner_references().first() else {
        return clean_text(&pod.name_any());
    };
    // A Deployment's pods belong to a ReplicaSet named DEPLOYMENT-HASH, and have this hash as a label.
    let mut name = owner.name.as_str();
    if let Some(hash) = pod.labels().get("pod-template-hash") {
        name = name.strip_suffix(&format!("-{hash}")).unwrap_or(name);
    }
    clean_text(name)
}

/// `cart` for the main container of the workload `cart`, and `cart (istio-proxy)` for any other one.
///
/// `regular`: the pod's containers without its init containers.
fn container_name(workload: &str, container: &Container, regular: &[Container]) -> String {
    let is_the_only_one = matches!(regular, [only] if only.name == container.name);
    if is_the_only_one || container.name == workload {
        workload.to_owned()
    } else {
        format!("{workload} ({})", clean_text(&container.name))
    }
}

/// `name`: `cpu` or `memory`. A limit of 0 means none, as in Kubernetes.
fn limit(resources: &Option<ResourceRequirements>, name: &str) -> Option<f64> {
    let limits = resources.as_ref()?.limits.as_ref()?;
    let amount = clean_number(parse_quantity(&limits.get(name)?.0)?);
    (amount > 0.0).then_some(amount)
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

/// The pods of Jobs come and go all the time, and often finish before they are ready.
fn is_of_job(pod: &Pod) -> bool {
    let mut owners = pod.owner_references().iter();
    owners.any(|owner| owner.kind == "Job")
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
                "initContainers": [{"name": "proxy"}],
                "resources": {"limits": {"cpu": "2", "memory": "1Gi"}},
            },
            "status": {
                "phase": "Running",
                "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": time(3)}],
                "containerStatuses": [{"name": "app", "state": {"running": {"startedAt": time(2)}}, "lastState": {}}],
            },
        });
        for (pointer, value) in changes {
            *pod.pointer_mut(pointer).expect("the pod has this field") = value.clone();
        }
        serde_json::from_value(pod).expect("it is a pod")
    }

    fn with_condition(name: &str, status: &str, since: i64) -> (&'static str, Value) {
        let condition = json!({"type": name, "status": status, "lastTransitionTime": time(since)});
        ("/status/conditions/0", condition)
    }

    fn stopped(reason: &str, code: i32, at: i64) -> Value {
        json!({"terminated": {"reason": reason, "exitCode": code, "startedAt": time(at - 1), "finishedAt": time(at)}})
    }

    #[test]
    fn containers_are_named_after_their_workload_and_have_their_limits() {
        let mut record = PodRecord::default();
        update_record(&mut record, &pod(&[]));
        let mut found = Vec::new();
        for container in record.containers.values() {
            found.push((container.workload.as_str(), container.cpu_limit, container.memory_limit));
        }
        let gibibyte = Some(1_073_741_824.0);
        assert_eq!(found, [("cart", Some(0.1), gibibyte), ("cart (proxy)", Some(2.0), gibibyte)]);
    }

    #[test]
    fn a_pod_that_is_already_unready_has_an_event() {
        let pod = pod(&[with_condition("Ready", "False", 5)]);
        let mut record = record_of_existing(&pod);
        update_record(&mut record, &pod);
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
                "a Job creates a pod",
                vec![vec![("/metadata/ownerReferences/0/kind", json!("Job"))]],
                vec![],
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
                "the pod of a Job finishes",
                vec![
                    vec![],
                    vec![
                        ("/status/phase", json!("Succeeded")),
                        unready(8),
                        (STATE, stopped("Completed", 0, 8)),
                    ],
                    vec![deleted(40)],
                ],
                vec![added],
            ),
            (
                "a StatefulSet replaces a pod",
                vec![
                    vec![],
                    vec![deleted(50)],
                    vec![
                        ("/metadata/uid", json!("3")),
                        ("/metadata/creationTimestamp", time(22)),
                        unready(22),
                    ],
                ],
                vec![added, (Removed, 20, None), (Added, 22, None)],
            ),
        ] {
            let mut record = PodRecord::default();
            for changes in &states {
                // A watch delivers each pod again whenever it has to list them.
                update_record(&mut record, &pod(changes));
                update_record(&mut record, &pod(changes));
            }
            let events = record.events.iter();
            let events =
                Vec::from_iter(events.map(|event| (event.kind, event.at, event.recovered_at)));
            assert_eq!(events, expected, "{case}");
        }
    }
}
