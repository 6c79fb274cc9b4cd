//! Finds out whether a script's files can travel in Secrets.
//!
//! It uses the API server's dry runs, which create nothing, but pass through the checks of rights, policies and quotas.
//! They cannot show whether a quota has room for more than one Secret.

use bundle::Carrier;
use k8s_openapi::api::batch::v1::Job;
use kube::api::PostParams;
use kube::{Api, Client};
use model::Error;
use program::warn_once;
use protocol::store::retry::retry_while_busy;

use super::owned_secret::{create_secret, cure, refusal_in};
use crate::ClusterOptions;
use crate::manifest::changes::agent_in_pods::mount_files;
use crate::manifest::{Manifest, Package, pod_spec_mut};

const NO_RIGHT_FOR_JOBS: &str = r#"cannot create resource "jobs""#;
const DRY_RUN: PostParams = PostParams { dry_run: true, field_manager: None };

impl Manifest {
    /// Why the script's files cannot be in Secrets, and the cure. `None` if they can, or if there are none.
    ///
    /// Call this after the old Job is deleted, whose Secrets count towards a quota.
    pub async fn refusal_of_secrets(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        package: &Package,
    ) -> Result<Option<String>, Error> {
        let parts = package.file_parts();
        let Some(first_part) = parts.first() else {
            return Ok(None);
        };
        let namespace = client.default_namespace();
        let job = match self.try_job(client, package, Carrier::Secrets).await {
            Ok(job) => job,
            // This cluster gets no Job, so it must not send the others' files into ConfigMaps.
            Err(error)
                if refusal_in(&error)
                    .is_some_and(|refusal| refusal.contains(NO_RIGHT_FOR_JOBS)) =>
            {
                return Ok(None);
            }
            Err(error) => {
                // A policy may forbid pods to mount Secrets.
                if let Some(refusal) = refusal_in(&error)
                    && self
                        .try_job(client, package, Carrier::ConfigMaps)
                        .await
                        .is_ok()
                {
                    return Ok(Some(explain_refusal(refusal, cluster, namespace)));
                }
                // Any other error comes again when the Job is created.
                self.typed_job()?
            }
        };
        let Err(error) = create_secret(client, &first_part.to_secret(&job), &DRY_RUN).await else {
            return Ok(None);
        };
        match refusal_in(&error) {
            Some(refusal) => Ok(Some(explain_refusal(refusal, cluster, namespace))),
            None => Err(error.into()),
        }
    }

    /// Fails if one of the script's files must not be in a ConfigMap, and otherwise warns of who can read them there.
    ///
    /// `why`: from [`refusal_of_secrets`](Self::refusal_of_secrets).
    pub fn check_files_for_config_maps(&self, why: &str) -> Result<(), Error> {
        if let Some(refusal) = &self.refusal_in_config_maps {
            return Err(Error::Usage(format!(
                "{refusal}\nIt would be sent in a Secret, but {why}"
            )));
        }
        warn_once(format!(
            "the script's files go into ConfigMaps, which all runners in the namespace and anyone with the role `view` \
             can read, because {why}"
        ));
        Ok(())
    }

    /// Returns the Job as the API server would create it.
    async fn try_job(
        &self,
        client: &Client,
        package: &Package,
        carrier: Carrier,
    ) -> kube::Result<Job> {
        let (mut json, _data) = self.job_with_secret(&self.new_secret_name());
        mount_files(pod_spec_mut(&mut json), package, carrier);
        let job: Job = serde_json::from_value(json).map_err(kube::Error::SerdeError)?;
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let options = DRY_RUN;
        retry_while_busy(|| jobs.create(&options, &job)).await
    }
}

fn explain_refusal(refusal: &str, cluster: &ClusterOptions, namespace: &str) -> String {
    let subject = match &cluster.name {
        Some(name) => format!("the cluster {name}"),
        None => "the cluster".to_owned(),
    };
    format!("{subject} refuses Secrets: {refusal}. {}", cure(refusal, namespace))
}
