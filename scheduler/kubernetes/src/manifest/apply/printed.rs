//! `--dry-run`: prints a load test as a manifest that the user can edit and run with `run -f`.

use std::fs;

use k8s_openapi::ByteString;
use model::{Error, check, on_file};
use serde_json::{Value, json};

use crate::manifest::changes::passed_values::PRINTED_NAME;
use crate::manifest::lists::append;
use crate::manifest::shipping::package::MAX_MEGABYTES;
use crate::manifest::{Manifest, pod_spec_mut};

/// The pod's directory for the script's files, if they are in a ConfigMap of the manifest.
pub const DIRECTORY_OF_CONFIG_MAP: &str = "/scripts";
/// The maximum size of a ConfigMap in bytes.
const MAX_CONFIG_MAP_BYTES: usize = 1 << 20;

impl Manifest {
    /// The manifest in YAML, with the files of the script.
    pub fn to_yaml(&self) -> Result<String, Error> {
        let mut objects = self.other_objects.clone();
        let mut job = self.job_without_passed_values(PRINTED_NAME);
        if !self.script_files.is_empty() {
            let config_map = self.mount_script_files(&mut job)?;
            objects.push(config_map);
        }
        objects.push(job);
        let yaml = serde_saphyr::to_string_multiple(&objects);
        Ok(yaml.expect("all JSON can be written as YAML"))
    }

    /// Returns a ConfigMap with the files of the script, and mounts it into the container that runs the script.
    fn mount_script_files(&self, job: &mut Value) -> Result<Value, Error> {
        let name = format!("{}-files", self.name());
        let mut config_map =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        if let Some(labels) = job["metadata"].get("labels") {
            config_map["metadata"]["labels"] = labels.clone();
        }
        let mut size = 0;
        let mut volume_items: Vec<Value> = Vec::new();
        for file in &self.script_files {
            let content = fs::read(&file.path).map_err(on_file(&file.path))?;
            size += content.len();
            let mut key = key_for(&file.relative_path);
            // Different paths can give the same key, such as `a/b.js` and `a-b.js`. Add dashes until it is unique.
            while volume_items.iter().any(|item| item["key"] == key) {
                key.push('-');
            }
            volume_items.push(json!({"key": key, "path": file.relative_path}));
            match String::from_utf8(content) {
                Ok(text) => config_map["data"][key] = json!(text),
                Err(not_utf8) => {
                    // The error hands back the file's bytes, and `ByteString` writes them as base64.
                    let bytes = ByteString(not_utf8.into_bytes());
                    config_map["binaryData"][key] = json!(bytes);
                }
            }
        }
        let error_message = format!(
            "--dry-run prints the script and its files in one ConfigMap, which holds 1 MB, but they take up {} kB. This \
            limit is only that of --dry-run: without it, `tminus run` sends up to {MAX_MEGABYTES} MB after compression, \
            including its agent. The largest: {}",
            size / 1000,
            self.largest_files()
        );
        check(size <= MAX_CONFIG_MAP_BYTES, error_message)?;

        let pod = pod_spec_mut(job);
        let volume = json!({"name": "scripts", "configMap": {"name": name, "items": volume_items}});
        append(&mut pod["volumes"], volume);
        let mount = json!({"name": "scripts", "mountPath": DIRECTORY_OF_CONFIG_MAP});
        // In a Job that was created for a script, the first container runs k6.
        append(&mut pod["containers"][0]["volumeMounts"], mount);
        Ok(config_map)
    }
}

/// A file's key in a ConfigMap, which cannot contain `/` or spaces: `load-main.js` for `load/main.js`.
fn key_for(path: &str) -> String {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-._".contains(char);
    path.replace(|char| !is_allowed(char), "-")
}
