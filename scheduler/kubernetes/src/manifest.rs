//! The load test that `tminus run` creates in a cluster: a Job whose pods are the runners.
//!
//! The user provides a manifest with a Job, or only a script, for which this module creates a Job. Either way, the Job
//! is then changed so that its pods start tminus-agent, which starts k6.

mod apply;
mod changes;
mod input;
mod k6_outputs;
mod lists;
mod shipping;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use bundle::Effect;
use k8s_openapi::api::batch::v1::Job;
use program::units::bytes_text;
use protocol::StageName;
use rand::distr::{Alphanumeric, SampleString};
use serde_json::{Value, json};

pub use apply::create_objects::CreationError;
pub use apply::old_job::waiting_for_cluster;
pub use apply::rbac::{AGENT_ACCOUNT, is_rbac, namespace_with_rbac};
pub use apply::try_secrets::warn_of_config_maps;
pub use bundle::Carrier;
pub use changes::pod_changes::PodChanges;
pub use input::script;
pub use k6_outputs::written_files::Summaries;
pub use shipping::package::Package;

use model::{Error, check};

use crate::parse_errors::describe_type_error;
use crate::{JobOptions, job_objects};
use changes::resources;
use changes::typed_values::{SecretData, TypedValue};
use input::read;

/// The objects to create for a load test.
#[derive(Clone)]
pub struct Manifest {
    /// The Job as JSON, so that fields unknown to this program survive.
    job: Value,
    /// The other objects in the user's files, such as a ConfigMap with the script.
    other_objects: Vec<Value>,
    /// The number of runners in each cluster, in the order of the clusters' names. `set_runners` fills it in.
    runners_in_clusters: Vec<usize>,
    /// The files that the pods get from this machine: the user's script, then the files that it needs. Empty if the
    /// user provides a manifest.
    script_files: Vec<ScriptFile>,
    /// The error if these files go into ConfigMaps. `None` if they may.
    refusal_in_config_maps: Option<String>,
    /// The environment variables of this process that the script or k6 would read, and that `-e` does not set.
    variables_set_here: BTreeMap<String, Effect>,
    /// For the Job's Secret: the values of `-e NAME`, and the files of `--secret-source`.
    passed_values: SecretData,
    /// The values on the command line that go into that Secret too.
    typed_values: Vec<TypedValue>,
}

/// A file on this machine that the pods get.
#[derive(Clone)]
pub struct ScriptFile {
    /// Its path on this machine.
    pub path: PathBuf,
    /// Its path in the pods' directory for these files, such as `load/main.js`.
    relative_path: String,
}

impl Manifest {
    /// Reads the load tests in the user's manifest, or creates one for each of the user's scripts.
    pub async fn from_options(options: &JobOptions) -> Result<Vec<Self>, Error> {
        let mut manifests = if options.scripts.is_empty() {
            read::read_manifests(options)?
        } else {
            script::make_manifests(options).await?
        };
        if manifests.len() > 1 {
            check(options.name.is_none(), "--name needs a single script or Job")?;
        }
        for manifest in &mut manifests {
            manifest.add_user_options(options)?;
            manifest.keep_autoscalers_away();
            if let Some(changes) = &options.pod {
                manifest.change_pods(changes);
            }
            manifest.check_variables_left_here(options)?;
            if !options.dry_run {
                manifest.check_passed_values()?;
            }
        }
        set_runners(&mut manifests, options)?;
        for manifest in &mut manifests {
            if let Some(name) = &options.name {
                manifest.rename(name);
            }
            // Each pod's host name is the Job's name plus the pod's index. So the name loses its dots, and is shortened
            // if the host name of the last runner would be too long.
            let valid_name = job_objects::name_of_run(manifest.name(), manifest.runners()?);
            manifest.job["metadata"]["name"] = json!(valid_name);
        }
        Ok(manifests)
    }

    /// Gives the Job the name from `--name`.
    fn rename(&mut self, name: &str) {
        if let Some(metadata) = self.job["metadata"].as_object_mut() {
            metadata.insert("name".to_owned(), json!(name));
            // `--history` finds a test's earlier runs by `generateName` if there is one, and would ignore the new name.
            metadata.remove("generateName");
        }
    }

    /// The files that are sent with the script.
    pub fn files_beside_script(&self) -> &[ScriptFile] {
        match self.script_files.split_first() {
            Some((_script, others)) => others,
            None => &[],
        }
    }

    /// The largest of the script's files, for a message about their size: `users.csv (3 MB), main.js (2 kB)`.
    fn largest_files(&self) -> String {
        let file_size = |path| fs::metadata(path).map_or_default(|metadata| metadata.len());
        let mut sizes: Vec<_> = self
            .script_files
            .iter()
            .map(|file| (file_size(&file.path), &file.relative_path))
            .collect();
        sizes.sort();
        let largest = sizes.iter().rev().take(3);
        let texts: Vec<_> = largest
            .map(|(size, path)| format!("{path} ({})", bytes_text(*size as f64)))
            .collect();
        texts.join(", ")
    }

    /// The resource limits in a Job that was created for a script, such as `cpu=2,memory=2Gi`.
    pub fn limits_of_script(&self) -> String {
        let k6_container = &pod_spec(&self.job)["containers"][0];
        resources::limits_text(k6_container)
    }

    /// Whether the Job's images seem to contain tminus-agent: a container sets the agent's variable `TMINUS_RUN`, or an
    /// image is named like `tminus-k6`.
    pub fn has_agent(&self) -> Result<bool, Error> {
        let job = self.typed_job()?;
        for container in job_objects::containers_of_job(&job) {
            let image = container.spec.image.as_deref().unwrap_or_default();
            if container.starts_agent() || image.contains("tminus") {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The number of runners.
    pub fn runners(&self) -> Result<usize, Error> {
        Ok(job_objects::pods_at_once(&self.typed_job()?))
    }

    /// The test stages: any warm-ups, then the main test.
    ///
    /// Call `turn_pods_into_runners` first. Fails if the Job's containers cannot take part in a load test.
    pub fn stages(&self) -> Result<Vec<StageName>, Error> {
        job_objects::stages(&self.typed_job()?)
    }

    /// A typed copy of the Job, for reading. Changes must go to `self.job`.
    fn typed_job(&self) -> Result<Job, Error> {
        // The error names the field, such as `spec.template.spec.containers[0].env[1].value`.
        let job = serde_path_to_error::deserialize(&self.job);
        job.map_err(describe_type_error)
            .map_err(|why| Error::Usage(format!("the Job {} is not valid: {why}", self.name())))
    }

    /// Fails if the Job's runners cannot run one test together with those of another script.
    pub fn check_beside_others(&self) -> Result<(), Error> {
        job_objects::check_for_several_jobs(&self.typed_job()?, None)
    }

    /// The name of the Job.
    pub fn name(&self) -> &str {
        self.job["metadata"]["name"].as_str().unwrap_or_default()
    }

    /// Its name without the random suffix of `generateName`.
    pub fn lasting_name(&self) -> &str {
        let prefix = self.job["metadata"]["generateName"].as_str();
        prefix.map_or(self.name(), |prefix| prefix.trim_end_matches('-'))
    }

    /// The Job's namespace: from `-n`, or else from the manifest. `None` if neither names one.
    pub fn namespace(&self, named_by_user: Option<&str>) -> Result<Option<String>, Error> {
        if let Some(by_user) = named_by_user {
            check_namespace(&self.job, by_user)?;
        }
        let namespace = named_by_user.or(namespace_of(&self.job));
        Ok(namespace.map(str::to_owned))
    }
}

/// Sets how many runners each load test has in each cluster.
fn set_runners(manifests: &mut [Manifest], options: &JobOptions) -> Result<(), Error> {
    // Each Job's own number of runners applies unless the user specifies `--runners`.
    let default_counts: Vec<_> = manifests
        .iter()
        .map(|manifest| Ok((manifest.name(), manifest.runners()?)))
        .collect::<Result<_, Error>>()?;
    // This has a row for each Job, with its number of runners in each cluster.
    let counts_of_all_jobs = options.count_runners(&default_counts)?;
    for (manifest, runners_in_clusters) in manifests.iter_mut().zip(counts_of_all_jobs) {
        let are_several_clusters = runners_in_clusters.len() > 1;
        if options.runners.is_some() || are_several_clusters {
            // The Job gets the total for now. `for_clusters` later divides it into one Job per cluster.
            let runners: usize = runners_in_clusters.iter().sum();
            // Set both fields, because the lower one decides how many pods run at once.
            manifest.job["spec"]["parallelism"] = json!(runners);
            manifest.job["spec"]["completions"] = json!(runners);
        }
        manifest.runners_in_clusters = runners_in_clusters;
    }
    Ok(())
}

/// The spec of a Job's pods.
fn pod_spec(job: &Value) -> &Value {
    &job["spec"]["template"]["spec"]
}

fn pod_spec_mut(job: &mut Value) -> &mut Value {
    &mut job["spec"]["template"]["spec"]
}

/// The namespace that an object names.
fn namespace_of(object: &Value) -> Option<&str> {
    let namespace = object["metadata"]["namespace"].as_str()?;
    if namespace.is_empty() { None } else { Some(namespace) }
}

/// Fails if an object names a different namespace than `-n`.
fn check_namespace(object: &Value, by_user: &str) -> Result<(), Error> {
    let Some(in_manifest) = namespace_of(object) else {
        return Ok(());
    };
    let kind = object["kind"].as_str().unwrap_or("object");
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    check(
        by_user == in_manifest,
        format!(
            "the {kind} {name} specifies the namespace {in_manifest}, but -n specifies {by_user}: remove one of them"
        ),
    )
}

/// Five letters and digits that make a name unique.
fn random_suffix() -> String {
    let suffix = Alphanumeric.sample_string(&mut rand::rng(), 5);
    // Names in Kubernetes must be lowercase.
    suffix.to_lowercase()
}
