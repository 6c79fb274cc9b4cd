//! Failures that only a pod shows, because they follow its last runner's report.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use model::{AfterK6, RunnerEnd};
use protocol::clean::first_clean_line;
use protocol::error_message::quotable_log_line;
use protocol::exit;

use super::remainder::{agent_container_statuses, are_all_stages_init_containers};
use super::{containers, lists_index, termination};
use crate::runner_status::{failure_by_storage, removal_reason, see_log};

/// The names of a pod's containers whose shell tried to start k6 a second time, and was refused.
pub fn containers_with_second_load(pod: &Pod) -> Vec<String> {
    let statuses = agent_container_statuses(pod).into_iter().flatten();
    statuses
        .filter(|status| was_second_test_refused(status))
        .map(|status| status.name.clone())
        .collect()
}

/// If all of a pod's stages are init containers: how the last of them, or a container after it, has failed.
pub fn failure_after_stages(pod: &Pod, job: &Job) -> Option<AfterK6> {
    if !are_all_stages_init_containers(pod) {
        return None;
    }
    if let Some(reason) = removal_reason(pod, job) {
        return failure_by_storage(pod).or(Some(AfterK6::Removed(reason)));
    }
    // If the main test's `k6` got no verdict, it has failed, and no later container has started.
    let main_test = agent_container_statuses(pod).pop().flatten();
    let later_containers = pod.status.as_ref()?.container_statuses.iter().flatten();
    for container in main_test.into_iter().chain(later_containers) {
        if let Some(end) = termination(container)
            && end.exit_code != 0
            && end.started_at.is_some()
        {
            let message = match &end.message {
                Some(message) if !may_show_log(pod, &container.name) => {
                    quotable_log_line(&first_clean_line(message))
                }
                _ => see_log(pod, &container.name),
            };
            return Some(AfterK6::Failed(RunnerEnd {
                code: u8::try_from(end.exit_code).unwrap_or(u8::MAX),
                reason: Some(format!("the container {}: {message}", container.name)),
                at: None,
            }));
        }
    }
    None
}

fn may_show_log(pod: &Pod, name: &str) -> bool {
    let mut all = pod.spec.iter().flat_map(containers);
    all.any(|container| container.spec.name == name && container.falls_back_to_log())
}

/// Whether the Job's `failedIndexes` have the index in a pod's name, such as `load-4-x7k2p`.
pub fn has_index_failed(job: &Job, pod_name: &str) -> bool {
    let failed = job
        .status
        .as_ref()
        .and_then(|status| status.failed_indexes.as_deref());
    let Some(Ok(index)) = pod_name.rsplit('-').nth(1).map(str::parse::<u32>) else {
        return false;
    };
    lists_index(failed.unwrap_or_default(), index)
}

fn was_second_test_refused(container: &ContainerStatus) -> bool {
    let Some(end) = termination(container) else {
        return false;
    };
    // Check the termination message too, because a shell can hide tminus-agent's exit code.
    let message = end.message.as_deref().unwrap_or_default();
    let was_refused = end.exit_code == i32::from(exit::ALREADY_STARTED)
        || message.contains(exit::DOES_NOT_REPEAT);
    // tminus-agent gives the same refusal if Kubernetes restarts the container, but that is not a second test.
    let was_restarted = container.restart_count > 0;
    was_refused && !was_restarted
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_job_remembers_which_of_its_pods_failed() {
        for (failed, pod, expected) in [
            ("0", "load-0-x7k2p", true),
            ("1,3-5", "load-2-4-24567", true),
            ("1,3-5", "load-1-2-x7k2p", false),
            ("10", "load-1-x7k2p", false),
            ("", "load-0-x7k2p", false),
        ] {
            let job = from_value(json!({"status": {"failedIndexes": failed}})).unwrap();
            assert_eq!(has_index_failed(&job, pod), expected, "{failed} {pod}");
        }
    }
}
