//! Which Secrets a Job needs, and their creation. They last as long as the Job, because a pipeline may not delete
//! Secrets, so they are as few as possible.

use k8s_openapi::api::batch::v1::Job;
use kube::Client;
use serde_json::Value;

use super::create_objects::CreationError;
use super::owned_secret::{create_secret, owned_secret, refusal_in};
use super::try_secrets::explain_refusal;
use crate::ClusterOptions;
use crate::manifest::changes::agent_in_pods::mount_package;
use crate::manifest::changes::typed_values::SecretData;
use crate::manifest::{Manifest, Package, pod_spec_mut};

/// Passed values up to this size leave a Secret enough room for a part of the script's files.
const MAX_BYTES_BESIDE_PART: usize = 100_000;

/// The names and data of a Job's Secrets. The one with the values of `-e` is first, so that a pod that has its files
/// never waits for them.
pub type JobSecrets = Vec<(String, SecretData)>;

impl Manifest {
    /// The Job that goes to a cluster, and the Secrets that it refers to.
    pub(super) fn job_with_secrets(&self, package: Option<&Package>) -> (Value, JobSecrets) {
        let parts = package.map_or_default(Package::parts_in_secrets);
        let passed_bytes: usize = self.passed_values.values().map(Vec::len).sum();
        let name_for_values = match parts.first() {
            Some(part) if passed_bytes <= MAX_BYTES_BESIDE_PART => part.name.clone(),
            _ => self.new_secret_name(),
        };
        let (mut job, values) = self.job_with_secret(&name_for_values);
        if let Some(package) = package {
            mount_package(pod_spec_mut(&mut job), package);
        }

        let mut secrets = JobSecrets::new();
        if !values.is_empty() {
            secrets.push((name_for_values, values));
        }
        for part in parts {
            let mut data = SecretData::from([(part.name.clone(), part.content.to_owned())]);
            match secrets.first_mut() {
                Some((name, values)) if *name == part.name => values.append(&mut data),
                _ => secrets.push((part.name, data)),
            }
        }
        (job, secrets)
    }

    /// - `job`: their owner, as the API server has it.
    /// - `have_files`: whether they bring the script's files, which could go into ConfigMaps instead.
    pub(super) async fn create_secrets(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        secrets: JobSecrets,
        job: &Job,
        have_files: bool,
    ) -> Result<(), CreationError> {
        let namespace = client.default_namespace();
        for (name, data) in secrets {
            let Err(error) = create_secret(client, &owned_secret(&name, data, job)).await else {
                continue;
            };
            return Err(match refusal_in(&error) {
                Some(refusal) if have_files => {
                    CreationError::FilesRefused(explain_refusal(refusal, cluster, namespace))
                }
                Some(refusal) => self.refusal_of_values(refusal, namespace).into(),
                None => error.into(),
            });
        }
        Ok(())
    }
}
