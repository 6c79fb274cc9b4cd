//! Decides who ended a pod: the pod itself, somebody through the API server, or its kubelet.
//!
//! The kubelet stops pods for node pressure, a storage limit, a shutdown, a critical pod or a deadline. It publishes its
//! reason only once all containers have ended, and for a storage limit or a deadline it sets no `DisruptionTarget`.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod, PodCondition};
use kube::ResourceExt;
use model::{AfterK6, RunnerEnd};
use protocol::clean::first_clean_line;
use protocol::{ExitMeaning, Report, exit};

use super::container::end_before_restart;
use crate::job_objects::{
    agent_container_statuses, disruption, has_finished, has_index_failed, is_suspended,
    reason_to_delete_pods, replaces_disrupted_pods, termination,
};

/// The kubelet makes up an end with this reason if it cannot find a container, and may count that as a restart.
const LOST_CONTAINER: &str = "ContainerStatusUnknown";
/// Only the kubelet's message tells the limit of a pod, a container or an `emptyDir` from a node's full disk.
const STORAGE_LIMITS: [&str; 3] = [
    "ephemeral local storage usage exceeds",
    "exceeded its local ephemeral storage limit",
    "Usage of EmptyDir volume",
];
/// Two reasons of the condition `DisruptionTarget`.
const EVICTED: &str = "EvictionByEvictionAPI";
const PREEMPTED: &str = "PreemptionByScheduler";
const DEFAULT_GRACE_SECONDS: i64 = 30;
const MAX_AWAITED_GRACE_SECONDS: i64 = 120;
/// How long the kubelet may take to publish a pod's end.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a pod is being removed. `None` if it stays.
pub fn removal_reason(pod: &Pod, job: &Job) -> Option<String> {
    let is_being_deleted = pod.metadata.deletion_timestamp.is_some();
    // Check first for a disruption, such as an eviction. It gives the more specific reason, and a disrupted pod is
    // often being deleted too.
    let reason = if let Some(reason) = reason_of_kubelet(pod) {
        reason
    } else if let Some(condition) = disruption(pod) {
        reason_of_disruption(condition, pod)
    } else if is_being_deleted {
        reason_of_deletion(job)
    } else {
        return None;
    };
    // The reason can quote a message from the cluster, which may have several lines or control characters.
    Some(first_clean_line(&reason))
}

/// Why a pod that is being removed leaves a gap in a stage that it has not started. `None` if it may get a replacement.
///
/// `removal`: its [`removal_reason`] when it was last seen.
pub fn reason_of_gap(pod: &Pod, job: &Job, removal: &str) -> Option<String> {
    if let Some(condition) = disruption(pod)
        && !replaces_disrupted_pods(job)
    {
        let cause = first_clean_line(cause_of_disruption(condition));
        return Some(format!(
            "{cause}, and the Job does not replace it: add a podFailurePolicy that ignores DisruptionTarget"
        ));
    }
    has_index_failed(job, &pod.name_any())
        .then(|| format!("{removal}, and the Job does not replace it"))
}

fn reason_of_kubelet(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref().filter(|_| has_finished(pod))?;
    Some(match (status.reason.as_deref()?, &status.message) {
        ("DeadlineExceeded", _) => "pod stopped by its `activeDeadlineSeconds`".to_owned(),
        (reason, Some(message)) => {
            format!("pod stopped by its node ({reason}): {}", message.trim())
        }
        (reason, None) => format!("pod stopped by its node ({reason})"),
    })
}

/// None unless the kubelet has stopped the pod for exceeding its own storage limit.
pub fn failure_by_storage(pod: &Pod) -> Option<AfterK6> {
    let reason = reason_of_kubelet(pod)?;
    let is_own_limit = STORAGE_LIMITS.iter().any(|words| reason.contains(words));
    is_own_limit.then(|| AfterK6::Failed(RunnerEnd::killed(Some(first_clean_line(&reason)))))
}

/// How long the kubelet may take to say that it has stopped this pod. None if nothing suggests that it has.
pub fn time_until_reason(pod: &Pod, report: Option<&Report>) -> Option<Duration> {
    let was_k6_stopped = report.is_some_and(|report| match report.end.exit_code {
        Some(exit::INTERRUPTED) => true,
        // Behind a script, this is nearly always a k6 without enough memory, in a pod that goes on.
        Some(exit::SIGKILLED) => report.process.is_main_process,
        _ => false,
    });
    let was_container_stopped = agent_container_statuses(pod)
        .into_iter()
        .flatten()
        .filter_map(termination)
        .any(is_end_by_signal);
    if has_finished(pod) || !(was_k6_stopped || was_container_stopped) {
        return None;
    }
    let grace = pod
        .spec
        .as_ref()?
        .termination_grace_period_seconds
        .unwrap_or(DEFAULT_GRACE_SECONDS);
    Some(Duration::from_secs(grace.min(MAX_AWAITED_GRACE_SECONDS).unsigned_abs()) + STATUS_TIMEOUT)
}

/// Whether a stage's container has failed, and no removal explains that.
///
/// `had_failed`: the answer when the pod was last seen.
pub fn has_failed_by_itself(pod: &Pod, is_being_removed: bool, had_failed: bool) -> bool {
    let statuses: Vec<_> = agent_container_statuses(pod)
        .into_iter()
        .flatten()
        .collect();
    let ends = statuses.iter().filter_map(|status| termination(status));
    let failures: Vec<_> = ends.filter(|end| end.exit_code != 0).collect();
    if statuses.iter().any(|status| was_restarted(status))
        || failures.iter().any(|end| is_out_of_memory(end))
        || failure_by_storage(pod).is_some()
    {
        return true;
    }
    // Any other removal shows before its signal.
    let is_explained_late =
        reason_of_kubelet(pod).is_some() && failures.iter().all(|end| is_end_by_signal(end));
    !is_explained_late && (had_failed || (!failures.is_empty() && !is_being_removed))
}

/// Whether a stage's container has failed, and not as one does that a removal stops.
pub fn has_failed_without_signal(pod: &Pod) -> bool {
    let statuses = agent_container_statuses(pod).into_iter().flatten();
    let mut ends = statuses.filter_map(termination);
    ends.any(|end| end.exit_code != 0 && !is_end_by_signal(end))
        || failure_by_storage(pod).is_some()
}

fn is_end_by_signal(end: &ContainerStateTerminated) -> bool {
    let was_stopped = u8::try_from(end.exit_code).is_ok_and(|code| {
        matches!(ExitMeaning::from_code(code), ExitMeaning::Interrupted | ExitMeaning::Killed)
    });
    was_stopped && !is_out_of_memory(end)
}

fn is_out_of_memory(end: &ContainerStateTerminated) -> bool {
    end.reason.as_deref() == Some("OOMKilled")
}

fn was_restarted(status: &ContainerStatus) -> bool {
    let last_end = end_before_restart(status, None);
    status.restart_count > 0
        && last_end.is_none_or(|end| end.reason.as_deref() != Some(LOST_CONTAINER))
}

/// Why one of this Job's pods is being deleted.
fn reason_of_deletion(job: &Job) -> String {
    if is_suspended(job) {
        "pod deleted because the Job was suspended, for example by a queue, to make room for a higher-priority Job"
            .to_owned()
    } else if let Some(why) = reason_to_delete_pods(job) {
        format!("pod deleted by its Job: {why}")
    } else {
        "pod deleted".to_owned()
    }
}

/// `disruption`: the pod's condition `DisruptionTarget`.
fn reason_of_disruption(disruption: &PodCondition, pod: &Pod) -> String {
    let cause = cause_of_disruption(disruption);
    let prevention = match disruption.reason.as_deref() {
        Some(EVICTED) if has_been_running(pod) => "a PodDisruptionBudget prevents that",
        Some(EVICTED) => {
            "no PodDisruptionBudget protects a pod before its main container starts, as in a warm-up"
        }
        Some(PREEMPTED) => "a priorityClassName prevents that",
        _ => return cause.to_owned(),
    };
    format!("{cause}: {prevention}")
}

fn cause_of_disruption(disruption: &PodCondition) -> &str {
    match disruption.reason.as_deref() {
        Some(EVICTED) => {
            "pod evicted from its node, for example by `kubectl drain` or an autoscaler"
        }
        Some(PREEMPTED) => "pod preempted by one with a higher priority",
        Some("DeletionByTaintManager" | "DeletionByPodGC") => {
            "pod deleted because its node failed or was shut down, as can happen to spot nodes"
        }
        // Otherwise, use Kubernetes' own message, such as `The node was low on resource: memory`.
        _ => disruption.message.as_deref().unwrap_or("pod disrupted"),
    }
}

/// Whether the pod got beyond the phase `Pending`, in which Kubernetes ignores a PodDisruptionBudget. A pod is pending
/// as long as its init containers run.
fn has_been_running(pod: &Pod) -> bool {
    let Some(status) = &pod.status else {
        return false;
    };
    let mut containers = status.container_statuses.iter().flatten();
    containers.any(has_started)
}

fn has_started(container: &ContainerStatus) -> bool {
    let state = container.state.as_ref();
    let is_running = state.is_some_and(|state| state.running.is_some());
    // When a pod ends, the containers that it never started count as terminated too, but have no start time.
    is_running || termination(container).is_some_and(|end| end.started_at.is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_gap_names_its_cause_and_the_policy_that_would_fill_it() {
        let evicted = json!([{"type": "DisruptionTarget", "status": "True", "reason": EVICTED}]);
        let rule = json!({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]});
        let policy = json!({"rules": [rule]});
        let advice = "autoscaler, and the Job does not replace it: add a podFailurePolicy that ignores DisruptionTarget";
        for (conditions, limit, policy, failed_indexes, expected) in [
            (&evicted, 0, Value::Null, "", Some(advice)),
            (&evicted, 0, policy.clone(), "", None),
            (&evicted, 2, Value::Null, "", None),
            (
                &json!([]),
                0,
                policy.clone(),
                "1",
                Some("pod deleted, and the Job does not replace it"),
            ),
            (&json!([]), 0, policy, "0", None),
        ] {
            let metadata =
                json!({"name": "load-1-abcde", "deletionTimestamp": "2026-01-01T00:00:00Z"});
            let pod = json!({"metadata": metadata, "status": {"conditions": conditions}});
            let spec =
                json!({"template": {}, "backoffLimitPerIndex": limit, "podFailurePolicy": policy});
            let job = json!({"spec": spec, "status": {"failedIndexes": failed_indexes}});
            let pod = serde_json::from_value(pod).unwrap();
            let job = serde_json::from_value(job).unwrap();
            let reason = reason_of_gap(&pod, &job, &removal_reason(&pod, &job).unwrap());
            assert_eq!(reason.is_some(), expected.is_some(), "{spec}: {reason:?}");
            assert!(
                reason
                    .unwrap_or_default()
                    .ends_with(expected.unwrap_or_default()),
                "{spec}"
            );
        }
    }

    #[test]
    fn a_pod_that_is_taken_away_tells_why() {
        let deleted = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
        let condition = |reason: &str| {
            let message = format!("message of {reason}");
            json!({"type": "DisruptionTarget", "status": "True", "reason": reason, "message": message})
        };
        let running = json!({"spec": {"template": {}}});
        let suspended = json!({"spec": {"template": {}, "suspend": true}});
        let failure =
            json!({"type": "FailureTarget", "status": "True", "message": "backoff limit"});
        let failed = json!({"spec": {"template": {}}, "status": {"conditions": [failure]}});
        for (metadata, condition, job, expected) in [
            (json!({}), Value::Null, &running, None),
            (
                json!({}),
                condition("EvictionByEvictionAPI"),
                &running,
                Some("PodDisruptionBudget"),
            ),
            (
                deleted.clone(),
                condition("PreemptionByScheduler"),
                &running,
                Some("priorityClass"),
            ),
            (
                deleted.clone(),
                condition("DeletionByTaintManager"),
                &running,
                Some("node failed"),
            ),
            (json!({}), condition("TerminationByKubelet"), &running, Some("message of Term")),
            (deleted.clone(), Value::Null, &running, Some("pod deleted")),
            (deleted.clone(), Value::Null, &suspended, Some("was suspended")),
            (deleted, Value::Null, &failed, Some("backoff limit")),
        ] {
            let conditions: Vec<Value> =
                [condition].into_iter().filter(|it| !it.is_null()).collect();
            let pod = json!({"metadata": metadata, "status": {"conditions": conditions}});
            let pod = serde_json::from_value(pod).unwrap();
            let job = serde_json::from_value(job.clone()).unwrap();
            let reason = removal_reason(&pod, &job);
            assert_eq!(reason.is_some(), expected.is_some(), "{reason:?}");
            let reason = reason.unwrap_or_default();
            assert!(reason.contains(expected.unwrap_or_default()), "{reason}");
        }
    }

    #[test]
    fn a_budget_is_advised_only_where_it_would_have_helped() {
        let time = "2026-01-01T00:00:00Z";
        for (state, is_advised) in [
            (json!({"running": {"startedAt": time}}), true),
            (json!({"terminated": {"exitCode": 105, "startedAt": time}}), true),
            (json!({"waiting": {"reason": "PodInitializing"}}), false),
            (
                json!({"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}),
                false,
            ),
        ] {
            let eviction = json!({"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"});
            let container = json!({"name": "k6", "image": "k6", "imageID": "", "ready": false, "restartCount": 0, "state": state});
            let status = json!({"conditions": [eviction], "containerStatuses": [container]});
            let pod = serde_json::from_value(json!({"status": status})).unwrap();
            let reason = removal_reason(&pod, &Job::default()).unwrap();
            assert_eq!(reason.ends_with("prevents that"), is_advised, "{reason}");
            assert_eq!(reason.ends_with("as in a warm-up"), !is_advised, "{reason}");
        }
    }

    #[test]
    fn the_kubelet_explains_a_signal_only_when_the_pod_has_ended() {
        let ended =
            |code: u8, reason: &str| json!({"terminated": {"exitCode": code, "reason": reason}});
        let lost = ended(137, LOST_CONTAINER);
        for (state, last_state, is_own_failure) in [
            (ended(105, "Error"), json!(null), false),
            (lost.clone(), lost, false),
            (ended(137, "OOMKilled"), json!(null), true),
            (ended(1, "Error"), json!(null), true),
        ] {
            let container = json!({"name": "k6", "state": state, "lastState": last_state, "restartCount": u8::from(!last_state.is_null())});
            let pod = |mut status: serde_json::Value| -> Pod {
                status["containerStatuses"] = json!([container]);
                let spec = json!({"containers": [{"name": "k6", "env": [{"name": "TMINUS_RUN"}]}]});
                serde_json::from_value(json!({"spec": spec, "status": status})).unwrap()
            };
            let stopping = pod(json!({"phase": "Running"}));
            assert_eq!(time_until_reason(&stopping, None).is_none(), is_own_failure, "{state}");
            let had_failed = has_failed_by_itself(&stopping, false, false);

            let stopped = pod(
                json!({"phase": "Failed", "reason": "Evicted", "message": "The disk is full. "}),
            );
            assert_eq!(
                removal_reason(&stopped, &Job::default()).as_deref(),
                Some("pod stopped by its node (Evicted): The disk is full.")
            );
            assert_eq!(time_until_reason(&stopped, None), None);
            assert_eq!(has_failed_by_itself(&stopped, true, had_failed), is_own_failure, "{state}");
        }
    }

    #[test]
    fn a_pod_that_exceeds_its_own_storage_limit_has_failed_by_itself() {
        for (message, is_own_failure) in [
            (
                "Pod ephemeral local storage usage exceeds the total limit of containers 5Mi. ",
                true,
            ),
            ("Container k6 exceeded its local ephemeral storage limit \"5Mi\". ", true),
            ("Usage of EmptyDir volume \"data\" exceeds the limit \"5Mi\". ", true),
            ("The node was low on resource: ephemeral-storage. ", false),
        ] {
            let pod =
                json!({"status": {"phase": "Failed", "reason": "Evicted", "message": message}});
            let pod = serde_json::from_value(pod).unwrap();
            assert_eq!(has_failed_by_itself(&pod, true, false), is_own_failure, "{message}");
        }
    }
}
