//! Failures that only a pod shows, because they follow its last runner's report.

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use model::RunnerEnd;
use protocol::clean::first_clean_line;
use protocol::exit;

use super::remainder::{agent_container_statuses, are_all_stages_init_containers};
use super::termination;

/// The names of a pod's containers whose shell tried to start k6 a second time. tminus-agent refuses that, because the
/// second test could not start together with the other runners.
pub fn containers_with_second_load(pod: &Pod) -> Vec<String> {
    let mut names = Vec::new();
    for status in agent_container_statuses(pod).into_iter().flatten() {
        if was_second_test_refused(status) {
            names.push(status.name.clone());
        }
    }
    names
}

/// If all of a pod's stages are init containers: how a container after them has failed. It may be the real main test.
pub fn failure_after_stages(pod: &Pod) -> Option<RunnerEnd> {
    if !are_all_stages_init_containers(pod) {
        return None;
    }
    for container in pod.status.as_ref()?.container_statuses.iter().flatten() {
        if let Some(end) = termination(container)
            && end.exit_code != 0
            && end.started_at.is_some()
        {
            let message = end.message.as_deref().unwrap_or("see its log");
            return Some(RunnerEnd {
                code: u8::try_from(end.exit_code).unwrap_or(u8::MAX),
                reason: Some(first_clean_line(&format!(
                    "the container {}: {message}",
                    container.name
                ))),
                at: None,
            });
        }
    }
    None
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
