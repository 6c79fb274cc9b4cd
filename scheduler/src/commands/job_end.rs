//! Ends a Job whose run is over, so that none of its pods keep waiting for a node, and no new ones are created. Pods
//! that ran are kept, with their logs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kubernetes::job_objects::{
    Remainder, containers_with_second_load, options_to_find, remainder, time_to_end,
};
use kubernetes::jobs::Member;
use program::terminal::print_error_line;
use results::Finding;
use tokio::time::{Instant, sleep, timeout};

/// If the pods take longer than this to finish, the user gets a message that `tminus` is waiting for them.
const ANNOUNCE_WAIT_AFTER: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to try to end a Job. The API server may be unreachable.
pub const ENDED_WITHIN: Duration = Duration::from_secs(25);

/// Waits for the pods to finish, and then ends the Job if it does not end on its own.
///
/// - `member`: one of the load test's Jobs, with the connection to its cluster.
/// - `reporting_pods`: the names of those whose agent has reported.
///
/// Returns a finding if a container tried to run a second test, which tminus-agent refuses.
pub async fn end_job(member: &Member, reporting_pods: &BTreeSet<String>) -> Option<Finding> {
    let began = Instant::now();
    let mut has_announced_wait = false;
    loop {
        let Ok((job, pods)) = member.watched.job_and_pods() else {
            // The Job was deleted.
            return None;
        };
        let waited = began.elapsed();
        let what_is_left = remainder(&job, &pods, reporting_pods, waited);
        match what_is_left {
            // The pods may still finish on their own. `remainder` stops returning this after `time_to_end`.
            Remainder::MayEnd => {
                if waited > ANNOUNCE_WAIT_AFTER && !has_announced_wait {
                    let limit = time_to_end(&job, &pods, reporting_pods).as_secs();
                    print_error_line(format_args!(
                        "waiting at most {limit} s for the pods to finish"
                    ));
                    has_announced_wait = true;
                }
                sleep(POLL_INTERVAL).await;
                continue;
            }
            // The Job ends on its own.
            Remainder::Nothing => {}
            // Pods are still waiting to start, or the Job would create more.
            Remainder::MustBeEnded => end_job_at_once(member).await,
            // These containers are still running. Keep the Job, because ending it would delete their pods and logs.
            Remainder::Runs(containers) => {
                let containers = Vec::from_iter(containers).join(", ");
                print_error_line(format_args!(
                    "the run is over, but its pods are still running {containers}. To stop them: {}",
                    command_to_delete(member)
                ));
            }
        }
        // The wait is over, whether or not the pods have finished.
        return second_test(&pods);
    }
}

/// Ends a Job, which deletes all unfinished pods.
pub async fn end_job_at_once(member: &Member) {
    let why = match timeout(ENDED_WITHIN, member.watched.end_job()).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_too_late) => "the API server did not respond".to_owned(),
    };
    let name = member.watched.job.name_any();
    print_error_line(format_args!(
        "the Job {name} may still have waiting pods, and could not be ended ({why}): {}",
        command_to_delete(member)
    ));
}

/// The command that the user can run to delete the Job, such as `kubectl delete job checkout -n load-test`.
fn command_to_delete(member: &Member) -> String {
    let job = &member.watched.job;
    let name = job.name_any();
    // Such as ` -n load-test --context eu`, with a leading space.
    let namespace_and_context = options_to_find(job, &member.address.cluster);
    format!("kubectl delete job {name}{namespace_and_context}")
}

/// Finds a container that started k6 a second time.
fn second_test(pods: &[Arc<Pod>]) -> Option<Finding> {
    for pod in pods {
        if let Some(container) = containers_with_second_load(pod).first() {
            return Some(Finding::SecondTest {
                pod: pod.name_any(),
                container: container.to_string(),
            });
        }
    }
    None
}
