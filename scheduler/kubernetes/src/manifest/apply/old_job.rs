//! Deletes an old Job with the same name as a new one.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, ListParams, Preconditions};
use kube::core::response::reason;
use kube::{Api, Client, ResourceExt};
use model::{Error, check, name_with_node};
use program::signs_of_life::with_signs_of_life;
use program::terminal::print_error_line;
use protocol::RunnerName;
use protocol::store::retry::retry_while_busy;
use tokio::time::{Instant, sleep};

use crate::manifest::Manifest;
use crate::manifest::script::RUNNER_LABEL;
use crate::running_jobs::is_run_over;
use crate::{ClusterOptions, job_objects};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long Kubernetes may take to mark a Job as complete after its last pod finished.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a deleted Job may take to disappear. It stays until its pods have stopped.
const REMOVAL_TIMEOUT: Duration = Duration::from_mins(2);
/// How often to look at the pods of a deleted Job that is still there.
const POD_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long after a pod's grace period a working node has killed it, and has said so.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// A message only counts the pods beyond these.
const MAX_LISTED_PODS: usize = 3;

impl Manifest {
    /// Deletes the old Job, if there is one, and waits until it is gone. Fails if it is still running, or if
    /// tminus has not created it.
    ///
    /// - `cluster`: the options that select the cluster, for the error message.
    /// - `replace`: delete the old Job even if it is still running.
    pub async fn delete_old_job(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        replace: bool,
    ) -> Result<(), Error> {
        let name = self.name();
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let search = retry_while_busy(|| jobs.get_opt(name));
        let Some(job) = with_signs_of_life(search, waiting_for_cluster).await? else {
            return Ok(());
        };
        let deletion = self.delete_when_over(job, client, cluster, replace);
        let waiting_for_pods =
            || format!("still waiting for the pods of the old Job {name} to finish");
        with_signs_of_life(deletion, waiting_for_pods).await
    }

    async fn delete_when_over(
        &self,
        found_job: Job,
        client: &Client,
        cluster: &ClusterOptions,
        replace: bool,
    ) -> Result<(), Error> {
        let name = self.name();
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let mut old_job = Some(found_job);
        let found_at = Instant::now();
        let mut deletion_seen_at = None;
        let mut pods_checked_at = found_at;
        while let Some(job) = old_job {
            self.check_is_replaceable(&job)?;
            let is_being_deleted = job.metadata.deletion_timestamp.is_some();
            if is_being_deleted {
                let waited = deletion_seen_at.get_or_insert_with(Instant::now).elapsed();
                if pods_checked_at.elapsed() > POD_CHECK_INTERVAL {
                    pods_checked_at = Instant::now();
                    check_remaining_pods(&job, waited, client).await?;
                }
            } else {
                let may_be_deleted =
                    replace || job_objects::is_over(&job) || is_run_over(&job, client).await?;
                if may_be_deleted {
                    delete(&job, DeleteParams::foreground(), client).await?;
                } else if found_at.elapsed() > COMPLETION_TIMEOUT {
                    // The Job really is running. Had it only just finished, it would be marked as complete by now.
                    return Err(still_runs(&job, cluster));
                }
            }
            sleep(POLL_INTERVAL).await;
            old_job = retry_while_busy(|| jobs.get_opt(name)).await?;
        }
        Ok(())
    }

    /// A manifest says which Job it replaces. A script's name can be that of any Job by chance.
    fn check_is_replaceable(&self, old_job: &Job) -> Result<(), Error> {
        let is_for_script = !self.script_files.is_empty();
        check(
            !is_for_script || is_job_of_script(old_job),
            format!(
                "the Job {} exists, and tminus did not create it for a script: give the new one another name with --name",
                old_job.name_any()
            ),
        )
    }
}

pub fn waiting_for_cluster() -> String {
    "still waiting for the cluster to respond".to_owned()
}

fn is_job_of_script(job: &Job) -> bool {
    let metadata = job
        .spec
        .as_ref()
        .and_then(|spec| spec.template.metadata.as_ref());
    let labels = metadata.and_then(|metadata| metadata.labels.as_ref());
    labels.is_some_and(|labels| labels.contains_key(RUNNER_LABEL))
}

/// Lets a deleted Job go without its pods if they will not stop, and fails if the wait for them takes too long.
///
/// `waited`: how long this program has known that the Job is deleted.
async fn check_remaining_pods(job: &Job, waited: Duration, client: &Client) -> Result<(), Error> {
    let api = Api::<Pod>::default_namespaced(client.clone());
    let of_job = ListParams::default().labels(&job_objects::pod_selector(job));
    let pods = retry_while_busy(|| api.list(&of_job)).await?.items;
    let name = job.name_any();
    if waited > REMOVAL_TIMEOUT {
        let cause = if pods.is_empty() {
            "a finalizer holds it".to_owned()
        } else {
            format!("it waits for {}", pods_text(&pods))
        };
        return Err(Error::Cluster(format!(
            "the old Job {name} is not gone yet, because {cause}: give the new one another name with --name"
        )));
    }
    if !pods.is_empty() && pods.iter().all(|pod| is_overdue(pod, job, waited)) {
        print_error_line(format_args!(
            "warning: the old Job {name} leaves behind {}, whose end Kubernetes has not confirmed. If a node is only \
             cut off, its k6 may still be running",
            pods_text(&pods)
        ));
        delete(job, DeleteParams::background(), client).await?;
    }
    Ok(())
}

/// Whether a working node would have removed this pod of a deleted Job by now.
///
/// `waited`: the Job was deleted at least this long ago. That gives the API server's time, whatever this machine's is.
fn is_overdue(pod: &Pod, job: &Job, waited: Duration) -> bool {
    // For a pod, this is the end of its grace period.
    let Some(killed_at) = &pod.metadata.deletion_timestamp else {
        return false;
    };
    let Some(job_deleted_at) = &job.metadata.deletion_timestamp else {
        return false;
    };
    let now = job_deleted_at.0.as_second() + waited.as_secs().cast_signed();
    now > killed_at.0.as_second() + KILL_TIMEOUT.as_secs().cast_signed()
}

/// `load-0-x7k2p on node2, load-1-b5m9q on node2`
fn pods_text(pods: &[Pod]) -> String {
    let texts: Vec<_> = pods
        .iter()
        .take(MAX_LISTED_PODS)
        .map(|pod| name_with_node(&RunnerName::new(pod.name_any()), job_objects::node_of(pod)))
        .collect();
    match pods.len() - texts.len() {
        0 => texts.join(", "),
        others => format!("{} and {others} more", texts.join(", ")),
    }
}

/// The error if a Job with the same name is still running. `cluster`: the options that select its cluster.
pub fn still_runs(job: &Job, cluster: &ClusterOptions) -> Error {
    let name = job.name_any();
    // Such as ` -n load-test --context eu`, with a leading space.
    let options = job_objects::options_to_find(job, cluster);
    Error::Usage(format!(
        "the Job {name} is still running: watch it with `tminus status --job {name}{options} --watch`, stop it \
         with --replace, or give the new one another name with --name"
    ))
}

/// Deletes a Job with its pods. `options` say whether it stays until they are gone, even if it is already deleted.
async fn delete(job: &Job, options: DeleteParams, client: &Client) -> kube::Result<()> {
    let jobs = Api::<Job>::default_namespaced(client.clone());
    // Another pipeline may have replaced the Job by now. The UID protects the new one: the API server then answers with
    // a conflict, which means that the old Job is gone.
    let only_this_job = Preconditions { uid: job.uid(), resource_version: None };
    let guarded = options.preconditions(only_this_job);
    let name = job.name_any();
    match retry_while_busy(|| jobs.delete(&name, &guarded)).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status))
            if status.reason == reason::NOT_FOUND || status.reason == reason::CONFLICT =>
        {
            Ok(())
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_is_given_up_only_after_its_grace_period() {
        let job = json!({"metadata": {"deletionTimestamp": "2026-01-01T12:00:00Z"}});
        let job = serde_json::from_value(job).unwrap();
        for (killed_at, waited, expected) in [
            (None, 100, false),
            (Some("2026-01-01T12:00:30Z"), 35, false),
            (Some("2026-01-01T12:00:30Z"), 41, true),
            // The last run has deleted it.
            (Some("2026-01-01T11:00:00Z"), 0, true),
        ] {
            let pod = json!({"metadata": {"deletionTimestamp": killed_at}});
            let pod = serde_json::from_value(pod).unwrap();
            let is_given_up = is_overdue(&pod, &job, Duration::from_secs(waited));
            assert_eq!(is_given_up, expected, "{killed_at:?}, {waited} s");
        }
    }
}
