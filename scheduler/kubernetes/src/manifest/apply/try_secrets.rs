//! Finds out whether a script's files can travel in Secrets.
//!
//! The API server's dry runs change nothing, but pass through the checks of rights, policies and quotas. Two obstacles
//! show only once the Job exists: a quota with room for only some of the Secrets, and a policy that checks only pods.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Secret};
use kube::api::{ListParams, PostParams};
use kube::core::response::reason;
use kube::{Api, Client, ResourceExt};
use model::Error;
use program::warn_once;
use protocol::store::retry::retry_while_busy;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::owned_secret::{cure, is_full_quota, owned_secret, refusal_in};
use crate::ClusterOptions;
use crate::job_objects::FILE_PARTS_VOLUME;
use crate::manifest::{Manifest, Package};
use crate::runner_status::refusal_of_pod_with_secret;

const NO_RIGHT_FOR_JOBS: &str = r#"cannot create resource "jobs""#;
const DRY_RUN: PostParams = PostParams { dry_run: true, field_manager: None };
/// How long a Job that is not in a queue may take to try its first pod.
const FIRST_POD_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Manifest {
    /// Why the script's files cannot be in Secrets, and the cure. `None` if dry runs show no obstacle, or if there are no
    /// such files. An old Job may still exist.
    pub async fn refusal_of_secrets(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        package: &Package,
    ) -> Result<Option<String>, Error> {
        if package.in_secrets.is_none() {
            return Ok(None);
        }
        let explain = |refusal: &str| explain_refusal(refusal, cluster, client.default_namespace());
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let old_job = retry_while_busy(|| jobs.get_opt(self.name())).await?;
        let will_free_secrets = old_job.as_ref().is_some_and(mounts_file_parts);

        let (job, mut secrets) = self.job_with_secrets(Some(package));
        let tried_job = try_job(&jobs, job).await;
        if let Some(refusal) = tried_job.as_ref().err().and_then(refusal_in) {
            if refusal.contains(NO_RIGHT_FOR_JOBS) {
                // This cluster gets no Job, so it must not send the others' files into ConfigMaps.
                return Ok(None);
            }
            // A policy may forbid pods to mount Secrets.
            let (job, _secrets) =
                self.job_with_secrets(Some(&package.without_secrets(self.name())?));
            if try_job(&jobs, job).await.is_ok() {
                return Ok(Some(explain(refusal)));
            }
        }

        // Any other error comes again when the Job is created.
        let owner = match tried_job.unwrap_or_default().or(old_job) {
            Some(job) => job,
            None => self.typed_job()?,
        };
        let (name, data) = secrets.remove(0);
        let secret = owned_secret(&name, data, &owner);
        let api = Api::<Secret>::default_namespaced(client.clone());
        let options = DRY_RUN;
        let Err(error) = retry_while_busy(|| api.create(&options, &secret)).await else {
            return Ok(None);
        };
        match refusal_in(&error) {
            Some(refusal) if is_full_quota(refusal) && will_free_secrets => Ok(None),
            Some(refusal) => Ok(Some(explain(refusal))),
            None => Err(error.into()),
        }
    }

    /// Fails if one of the script's files must not be in a ConfigMap.
    ///
    /// `why`: why it cannot be in a Secret.
    pub fn check_files_for_config_maps(&self, why: &str) -> Result<(), Error> {
        match &self.refusal_in_config_maps {
            Some(refusal) => {
                Err(Error::Usage(format!("{refusal}\nIt would be sent in a Secret, but {why}")))
            }
            None => Ok(()),
        }
    }
}

/// `why`: why the files cannot be in Secrets.
pub fn warn_of_config_maps(why: &str) {
    warn_once(format!(
        "the script's files go into ConfigMaps, which all runners in the namespace and anyone with the role `view` can \
         read, because {why}"
    ));
}

/// Returns the Job as the API server would create it. `None` if it passes all policies, but an old Job has its name, or
/// may have its place in a quota.
async fn try_job(jobs: &Api<Job>, job: Value) -> kube::Result<Option<Job>> {
    let job: Job = serde_json::from_value(job).map_err(kube::Error::SerdeError)?;
    let options = DRY_RUN;
    match retry_while_busy(|| jobs.create(&options, &job)).await {
        Err(kube::Error::Api(status))
            if status.reason == reason::ALREADY_EXISTS || is_full_quota(&status.message) =>
        {
            Ok(None)
        }
        other => other.map(Some),
    }
}

fn mounts_file_parts(job: &Job) -> bool {
    let pod = job.spec.iter().flat_map(|spec| &spec.template.spec);
    pod.flat_map(|pod| pod.volumes.iter().flatten())
        .any(|volume| volume.name == FILE_PARTS_VOLUME)
}

/// Waits until the Job has tried to create a pod, which a pipeline may not try itself. Returns the API server's message
/// if a policy has refused the pod for its Secrets.
pub async fn refusal_of_first_pod(client: &Client, job: &Job) -> Option<String> {
    let api = Api::<Event>::default_namespaced(client.clone());
    let of_job = ListParams::default().fields(&format!("involvedObject.uid={}", job.uid()?));
    let first_attempt = async {
        loop {
            // The start reports any lasting error.
            let events = retry_while_busy(|| api.list(&of_job)).await.ok()?;
            for event in events {
                match event.reason.as_deref() {
                    Some("SuccessfulCreate") => return None,
                    Some("FailedCreate") => return refusal_of_pod_with_secret(&event.message?),
                    _ => {}
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(FIRST_POD_TIMEOUT, first_attempt).await.ok()?
}

pub fn explain_refusal(refusal: &str, cluster: &ClusterOptions, namespace: &str) -> String {
    let subject = match &cluster.name {
        Some(name) => format!("the cluster {name}"),
        None => "the cluster".to_owned(),
    };
    format!("{subject} refuses Secrets: {refusal}. {}", cure(refusal, namespace))
}
