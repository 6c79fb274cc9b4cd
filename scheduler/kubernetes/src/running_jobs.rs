//! Finds the load tests that are running in a namespace.

use k8s_openapi::api::batch::v1::Job;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use model::Error;

use crate::watched_job::messages_for_main_test;
use crate::{ClusterOptions, client, job_objects};

/// For each Job whose run is not over, the options that select it, such as `--job load-test -n shop`.
pub async fn running_jobs(cluster: &ClusterOptions) -> Result<Vec<String>, Error> {
    let client = client(cluster).await?;
    let jobs = Api::<Job>::default_namespaced(client.clone());
    let mut running = Vec::new();
    for job in jobs.list(&ListParams::default()).await? {
        let is_load_test = job_objects::stages(&job).is_ok();
        if is_load_test && !job_objects::is_over(&job) && !is_run_over(&job, &client).await? {
            let options = job_objects::options_to_find(&job, cluster);
            running.push(format!("--job {}{options}", job.name_any()));
        }
    }
    Ok(running)
}

/// Whether a Job's run finished or was aborted. Its pods may still exist, for example if a sidecar never exits.
pub(crate) async fn is_run_over(job: &Job, client: &Client) -> kube::Result<bool> {
    // `tminus` announces the end of a run, or its abort, in messages to the runners, which stay in the cluster.
    let messages = messages_for_main_test(client, job).await?;
    Ok(messages.is_run_complete() || messages.is_run_aborted)
}
