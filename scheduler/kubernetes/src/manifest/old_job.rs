//! Deletes an old Job with the same name as a new one.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use kube::api::{DeleteParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use model::Error;
use program::signs_of_life::with_signs_of_life;
use protocol::store::retry::retry_while_busy;
use tokio::time::{Instant, sleep};

use super::Manifest;
use crate::running_jobs::is_run_over;
use crate::{ClusterOptions, job_objects};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long Kubernetes may take to mark a Job as complete after its last pod finished.
const MARKED_COMPLETE_WITHIN: Duration = Duration::from_secs(5);
/// How long a deleted Job may take to disappear. It stays until its pods have stopped.
const GONE_WITHIN: Duration = Duration::from_secs(120);

impl Manifest {
    /// Deletes the old Job, if there is one, and waits until it is gone. Fails if it is still running.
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
        let waiting_for_cluster = || "still waiting for the cluster to respond".to_owned();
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
        while let Some(job) = old_job {
            let is_being_deleted = job.metadata.deletion_timestamp.is_some();
            if is_being_deleted {
                if found_at.elapsed() > GONE_WITHIN {
                    return Err(Error::Cluster(format!(
                        "the pods of the old Job {name} did not finish: delete them"
                    )));
                }
            } else {
                let may_be_deleted =
                    replace || job_objects::is_over(&job) || is_run_over(&job, client).await?;
                if may_be_deleted {
                    delete(&job, &jobs).await?;
                } else if found_at.elapsed() > MARKED_COMPLETE_WITHIN {
                    // The Job really is running. Had it only just finished, it would be marked as complete by now.
                    return Err(still_runs(&job, cluster));
                }
            }
            sleep(POLL_INTERVAL).await;
            old_job = retry_while_busy(|| jobs.get_opt(name)).await?;
        }
        Ok(())
    }
}

/// The error if a Job with the same name is still running. `cluster`: the options that select its cluster.
pub fn still_runs(job: &Job, cluster: &ClusterOptions) -> Error {
    let name = job.name_any();
    // Such as ` -n load-test --context eu`, with a leading space.
    let options = job_objects::options_to_find(job, cluster);
    Error::Usage(format!(
        "the Job {name} is still running: follow it with `tminus start --job {name}{options} --wait`, stop it with \
         --replace, or give the new one another name with --name"
    ))
}

/// Deletes a Job with its pods.
async fn delete(job: &Job, jobs: &Api<Job>) -> kube::Result<()> {
    // Another pipeline may have replaced the Job by now. The UID protects the new one: the API server then answers with
    // a conflict, which means that the old Job is gone.
    let only_this_job = Preconditions { uid: job.uid(), resource_version: None };
    let options = DeleteParams::foreground().preconditions(only_this_job);
    let name = job.name_any();
    match retry_while_busy(|| jobs.delete(&name, &options)).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => Ok(()),
        Err(error) => Err(error),
    }
}
