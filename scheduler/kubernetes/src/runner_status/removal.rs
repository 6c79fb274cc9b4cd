//! Explains why Kubernetes removes a pod, and how the user can prevent that.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodCondition};
use protocol::clean::first_clean_line;

use crate::job_objects::{
    agent_container_statuses, disruption, failure_reason, is_suspended, termination,
};

/// Why a pod is being removed. `None` if it stays.
pub fn removal_reason(pod: &Pod, job: &Job) -> Option<String> {
    let is_being_deleted = pod.metadata.deletion_timestamp.is_some();
    // Check first for a disruption, such as an eviction. It gives the more specific reason, and a disrupted pod is
    // often being deleted too.
    let reason = if let Some(condition) = disruption(pod) {
        reason_of_disruption(condition, pod)
    } else if is_being_deleted {
        reason_of_deletion(job)
    } else if pod.status.as_ref()?.reason.as_deref() == Some("DeadlineExceeded") {
        "pod stopped by its `activeDeadlineSeconds`".to_owned()
    } else {
        return None;
    };
    // The reason can quote a message from the cluster, which may have several lines or control characters.
    Some(first_clean_line(&reason))
}

/// Whether a stage's container has failed, and no removal explains that.
pub fn has_failed_by_itself(pod: &Pod, is_being_removed: bool) -> bool {
    agent_container_statuses(pod)
        .into_iter()
        .flatten()
        .any(|status| {
            let end = termination(status).filter(|end| end.exit_code != 0);
            let is_out_of_memory =
                end.is_some_and(|end| end.reason.as_deref() == Some("OOMKilled"));
            status.restart_count > 0 || is_out_of_memory || (end.is_some() && !is_being_removed)
        })
}

/// Why one of this Job's pods is being deleted.
fn reason_of_deletion(job: &Job) -> String {
    if is_suspended(job) {
        "pod deleted because the Job was suspended, for example by a queue, to make room for a higher-priority Job"
            .to_owned()
    } else if let Some(why) = failure_reason(job) {
        format!("pod deleted by its Job: {why}")
    } else {
        "pod deleted".to_owned()
    }
}

/// `disruption`: the pod's condition `DisruptionTarget`.
fn reason_of_disruption(disruption: &PodCondition, pod: &Pod) -> String {
    let reason = match disruption.reason.as_deref() {
        Some("EvictionByEvictionAPI") => {
            let about_budget = if has_been_running(pod) {
                "a PodDisruptionBudget prevents that"
            } else {
                "no PodDisruptionBudget protects a pod before its main container starts, as in a warm-up"
            };
            return format!(
                "pod evicted from its node, for example by `kubectl drain` or an autoscaler: {about_budget}"
            );
        }
        Some("PreemptionByScheduler") => {
            "pod preempted by one with a higher priority: a priorityClassName prevents that"
        }
        Some("DeletionByTaintManager" | "DeletionByPodGC") => {
            "pod deleted because its node failed or was shut down, as can happen to spot nodes"
        }
        // Otherwise, use Kubernetes' own message, such as `The node was low on resource: memory`.
        _ => disruption.message.as_deref().unwrap_or("pod disrupted"),
    };
    reason.to_owned()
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
            let pod = serde_json::from_value(pod).expect("it is a pod");
            let job = serde_json::from_value(job.clone()).expect("it is a Job");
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
            let pod = serde_json::from_value(json!({"status": status})).expect("it is a pod");
            let reason = removal_reason(&pod, &Job::default()).expect("it was evicted");
            assert_eq!(reason.ends_with("prevents that"), is_advised, "{reason}");
            assert_eq!(reason.ends_with("as in a warm-up"), !is_advised, "{reason}");
        }
    }
}
