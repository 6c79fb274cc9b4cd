//! The values of `-e`, the logins in k6's flags and the files of `--secret-source` may be secrets. They reach the pods
//! in a Secret, and are in no other object.
//!
//! The [`Manifest`]'s own copy of the Job has the variables' values, because some checks read k6's options. Only
//! [`Manifest::job_with_secret`] may go to a cluster.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use model::{Error, check, on_file};
use serde_json::{Value, json};

use super::typed_values::{PREFIX_OF_VALUES, SecretData, hide_typed_values, variable_from_secret};
use super::variables::escape;
use crate::manifest::lists::{append, items, items_mut};
use crate::manifest::{Manifest, pod_spec, pod_spec_mut, random_suffix};

/// How the name of each such Secret begins. A manifest that refers to one needs its values again.
const NAME_PREFIX: &str = "tminus-passed-";
/// The Secret's name in the output of `--dry-run`.
pub const PRINTED_NAME: &str = "tminus-passed-values";
/// The name of the pod's volume with the files.
const VOLUME: &str = "tminus-secrets";
const CONTAINER_LISTS: [&str; 2] = ["initContainers", "containers"];

/// The path in a pod of the file of `--secret-source` at this position.
pub fn path_of_secret_file(position: usize) -> String {
    format!("/{VOLUME}/{}", key_of_file(position))
}

/// k6 accepts no variable with a dash in its name.
fn key_of_file(position: usize) -> String {
    format!("secret-source-{position}")
}

impl Manifest {
    pub fn add_secret_files(&mut self, files: &[PathBuf]) -> Result<(), Error> {
        for (position, file) in files.iter().enumerate() {
            let content = fs::read(file).map_err(on_file(file))?;
            self.passed_values.insert(key_of_file(position), content);
        }
        Ok(())
    }

    /// For a Job that was created for a script, whose first container runs k6.
    pub fn mount_secret_files(&mut self, count: usize) {
        if count == 0 {
            return;
        }
        let items: Vec<_> = (0..count)
            .map(key_of_file)
            .map(|key| json!({"key": key, "path": key}))
            .collect();
        let pod = pod_spec_mut(&mut self.job);
        let volume =
            json!({"name": VOLUME, "secret": {"secretName": PRINTED_NAME, "items": items}});
        append(&mut pod["volumes"], volume);
        let mount = json!({"name": VOLUME, "mountPath": format!("/{VOLUME}"), "readOnly": true});
        append(&mut pod["containers"][0]["volumeMounts"], mount);
    }

    /// The keys of the files that the Job mounts from the Secret.
    pub fn mounted_secret_files(&self) -> Vec<&str> {
        items(&pod_spec(&self.job)["volumes"])
            .iter()
            .filter(|volume| is_own_secret(&volume["secret"]["secretName"]))
            .flat_map(|volume| items(&volume["secret"]["items"]))
            .filter_map(|item| item["key"].as_str())
            .collect()
    }

    /// Fails if the Job refers to a value that this command does not pass, as the output of `--dry-run` does.
    pub fn check_passed_values(&self) -> Result<(), Error> {
        let is_missing = |key: &&str| !self.passed_values.contains_key(*key);
        let pod = pod_spec(&self.job);
        let missing_variables: BTreeSet<_> = CONTAINER_LISTS
            .into_iter()
            .flat_map(|list| items(&pod[list]))
            .flat_map(|container| items(&container["env"]))
            .filter_map(referred_key)
            .filter(is_missing)
            .collect();
        check(
            !missing_variables
                .iter()
                .any(|key| key.starts_with(PREFIX_OF_VALUES)),
            "this Job was exported from a run that kept values such as those of -e in a Secret: run the original manifest",
        )?;
        let mut options: Vec<_> = missing_variables
            .iter()
            .map(|name| format!("-e {name}"))
            .collect();
        let files = self.mounted_secret_files();
        if files.iter().any(is_missing) {
            options.push(format!("--{}", " --secret-source file=FILE".repeat(files.len())));
        }
        check(
            options.is_empty(),
            format!(
                "the Job {} needs values from this machine, which --dry-run does not print: pass them again with `{}`",
                self.name(),
                options.join(" ")
            ),
        )
    }

    /// A name that no other Secret has, so that none has to be read or changed.
    pub fn new_secret_name(&self) -> String {
        format!("{NAME_PREFIX}{}-{}", self.name(), random_suffix())
    }

    /// The Job without any of these values, and the data of the Secret with this name, from which it takes them.
    pub fn job_with_secret(&self, secret: &str) -> (Value, SecretData) {
        let mut job = self.job_without_passed_values(secret);
        let mut data = self.passed_values.clone();
        for list in CONTAINER_LISTS {
            for container in items_mut(pod_spec_mut(&mut job), list) {
                hide_typed_values(container, &self.typed_values, secret, &mut data);
            }
        }
        (job, data)
    }

    /// The Job with what the user has typed, and with references to the Secret for all else.
    pub fn job_without_passed_values(&self, secret: &str) -> Value {
        let mut job = self.job.clone();
        let pod = pod_spec_mut(&mut job);
        for list in CONTAINER_LISTS {
            for container in items_mut(pod, list) {
                for variable in items_mut(container, "env") {
                    if let Some(key) = referred_key(variable).or(self.key_of_value(variable)) {
                        let name = variable["name"].as_str().unwrap_or_default();
                        *variable = variable_from_secret(name, secret, key);
                    }
                }
            }
        }
        for volume in items_mut(pod, "volumes") {
            if is_own_secret(&volume["secret"]["secretName"]) {
                volume["secret"]["secretName"] = json!(secret);
            }
        }
        job
    }

    /// None unless a container's variable has the value that the user has passed.
    fn key_of_value<'a>(&self, variable: &'a Value) -> Option<&'a str> {
        let name = variable["name"].as_str()?;
        let passed = String::from_utf8_lossy(self.passed_values.get(name)?);
        (variable["value"] == escape(&passed)).then_some(name)
    }
}

/// None unless a container's variable comes from the Secret.
fn referred_key(variable: &Value) -> Option<&str> {
    let reference = &variable["valueFrom"]["secretKeyRef"];
    reference["key"]
        .as_str()
        .filter(|_| is_own_secret(&reference["name"]))
}

fn is_own_secret(name: &Value) -> bool {
    name.as_str()
        .is_some_and(|name| name.starts_with(NAME_PREFIX))
}
