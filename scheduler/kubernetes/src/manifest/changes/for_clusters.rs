//! Divides a Job's runners among several clusters. Each cluster gets its own Job.

use model::Error;
use serde_json::json;

use super::prepare::add_variable;
use crate::job_objects;
use crate::job_objects::FIRST_INDEX;
use crate::manifest::{Manifest, pod_spec_mut};

impl Manifest {
    /// Returns a manifest for each cluster, in the order of the clusters' names. Call `turn_pods_into_runners` first.
    ///
    /// `brings_agent`: whether `tminus run` ships the agent. One in the user's images gets its number with the
    /// stage's settings instead.
    pub fn for_clusters(&self, brings_agent: bool) -> Result<Vec<Self>, Error> {
        let is_for_one_cluster = self.runners_in_clusters.len() == 1;
        if is_for_one_cluster {
            return Ok(vec![self.clone()]);
        }
        let mut manifests = Vec::new();
        let mut first_index = 0;
        for number_of_runners in &self.runners_in_clusters {
            let mut manifest = self.clone();
            manifest.job["spec"]["parallelism"] = json!(number_of_runners);
            manifest.job["spec"]["completions"] = json!(number_of_runners);
            if brings_agent {
                manifest.number_runners_from(first_index)?;
            }
            job_objects::check_for_several_jobs(&manifest.typed_job()?, None)?;
            first_index += number_of_runners;
            manifests.push(manifest);
        }
        Ok(manifests)
    }

    /// Numbers this cluster's runners from `first_index` on. The clusters before this one have the lower numbers.
    fn number_runners_from(&mut self, first_index: usize) -> Result<(), Error> {
        let variable = json!({"name": FIRST_INDEX, "value": first_index.to_string()});
        // Find the containers in a typed copy of the Job, and change them in the Job's JSON.
        let job = self.typed_job()?;
        let pod = pod_spec_mut(&mut self.job);
        for container in job_objects::containers_of_job(&job) {
            // Other containers, such as a sidecar, need no number.
            if container.starts_agent()
                && let Some(container_json) = pod.pointer_mut(&container.json_pointer())
            {
                add_variable(container_json, &variable);
            }
        }
        Ok(())
    }
}
