//! `--pod`: the user's changes to the pods of a load test, such as the nodes that they run on.

use std::path::Path;

use model::{Error, check};
use serde_json::{Value, json};

use crate::manifest::Manifest;
use crate::manifest::input::objects::{KindField, parse_yaml, read_objects};
use crate::parse_errors::describe_yaml_error;

/// Fields of a Pod, as JSON.
#[derive(Debug, Clone, PartialEq)]
pub struct PodChanges(Value);

impl PodChanges {
    /// Reads the value of `--pod`: the fields themselves, in YAML or JSON, or the path of a file with them.
    pub fn parse(text: &str) -> Result<Self, Error> {
        // YAML and JSON have a colon after each field name. A path is assumed to have none.
        let objects = if text.contains(':') {
            parse_yaml(text).map_err(|error| Error::Usage(describe_yaml_error(&error)))?
        } else {
            read_objects(Path::new(text), KindField::Optional)?
        };
        let [pod] = &objects[..] else {
            return Err(Error::Usage(format!("expected one Pod, found {}", objects.len())));
        };
        let Some(fields) = pod.as_object() else {
            return Err(Error::Usage(
                "write it like '{spec: {nodeSelector: {pool: load}}}'".to_owned(),
            ));
        };
        for name in fields.keys() {
            // `apiVersion` and `kind` are accepted but ignored, so that a complete Pod manifest works too.
            let is_known = ["apiVersion", "kind", "metadata", "spec"].contains(&name.as_str());
            let mistake = format!(
                "a Pod has no field `{name}`, only `metadata` and `spec`: does it belong in `spec`?"
            );
            check(is_known, mistake)?;
        }
        Ok(Self(pod.clone()))
    }

    /// Whether these changes set or remove the `command` of the container with this name.
    pub(crate) fn changes_command_of(&self, name: &str) -> bool {
        let mut containers = self.0["spec"]["containers"]
            .as_array()
            .into_iter()
            .flatten();
        containers.any(|container| container["name"] == name && container.get("command").is_some())
    }
}

impl Manifest {
    /// Keeps autoscalers from moving a runner to another node, unless the manifest says otherwise. `--pod` comes later.
    pub fn keep_autoscalers_away(&mut self) {
        let annotations = &mut self.job["spec"]["template"]["metadata"]["annotations"];
        for (name, value) in [
            ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"),
            ("karpenter.sh/do-not-disrupt", "true"),
        ] {
            if annotations[name].is_null() {
                annotations[name] = json!(value);
            }
        }
    }

    /// Changes the Job's pods. The Job gets the same labels and annotations, because queues and policies look at both.
    pub fn change_pods(&mut self, changes: &PodChanges) {
        let PodChanges(pod) = changes;
        for field in ["labels", "annotations"] {
            if let Some(value) = pod["metadata"].get(field) {
                merge(&mut self.job["metadata"][field], value);
            }
        }
        let template = &mut self.job["spec"]["template"];
        for field in ["metadata", "spec"] {
            if let Some(value) = pod.get(field) {
                merge(&mut template[field], value);
            }
        }
    }
}

/// Changes a value as `kubectl patch` does. A field that is null in `changes` is removed.
fn merge(value: &mut Value, changes: &Value) {
    let Some(changed_fields) = changes.as_object() else {
        *value = changes.clone();
        return;
    };
    if !value.is_object() {
        *value = json!({});
    }
    for (name, change) in changed_fields {
        if change.is_null() {
            value.as_object_mut().expect("it is an object").remove(name);
        } else if let Some(identifying_field) = identifying_field_of(name)
            && let Some(items) = value[name].as_array_mut()
            && let Some(changed_items) = change.as_array()
        {
            merge_items(items, changed_items, identifying_field);
        } else {
            merge(&mut value[name], change);
        }
    }
}

/// The field that identifies the items of a list. As in `kubectl patch`, an item changes the existing item with the
/// same value there, or is added if there is none. `None` for all other lists, which are replaced.
fn identifying_field_of(list_name: &str) -> Option<&'static str> {
    match list_name {
        "containers" | "env" | "imagePullSecrets" | "initContainers" | "volumes" => Some("name"),
        "hostAliases" => Some("ip"),
        "ports" => Some("containerPort"),
        "topologySpreadConstraints" => Some("topologyKey"),
        "volumeMounts" => Some("mountPath"),
        _ => None,
    }
}

/// Changes the items that exist, and appends the others. `key`: the field that identifies an item.
fn merge_items(items: &mut Vec<Value>, changed_items: &[Value], key: &str) {
    for changed_item in changed_items {
        let same_item = items.iter_mut().find(|item| item[key] == changed_item[key]);
        match same_item {
            Some(item) => merge(item, changed_item),
            None => items.push(changed_item.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_a_pod_are_merged_as_kubectl_does_it() {
        let container = json!({"name": "k6", "image": "k6", "args": ["run", "a.js"], "env": [{"name": "A", "value": "1"}]});
        let pod = json!({
            "nodeSelector": {"os": "linux"},
            "securityContext": {"runAsNonRoot": true},
            "tolerations": [{"key": "a"}],
            "containers": [container],
        });
        for (change, field, expected) in [
            (
                json!({"nodeSelector": {"pool": "load"}}),
                "/nodeSelector",
                json!({"os": "linux", "pool": "load"}),
            ),
            (json!({"nodeSelector": {"os": null}}), "/nodeSelector", json!({})),
            (json!({"securityContext": null}), "/securityContext", json!(null)),
            (json!({"tolerations": [{"key": "b"}]}), "/tolerations", json!([{"key": "b"}])),
            (
                json!({"containers": [{"name": "k6", "args": ["b"]}]}),
                "/containers/0/args",
                json!(["b"]),
            ),
            (
                json!({"containers": [{"name": "k6", "args": ["b"]}]}),
                "/containers/0/image",
                json!("k6"),
            ),
            (
                json!({"containers": [{"name": "k6", "env": [{"name": "B"}, {"name": "A", "value": "2"}]}]}),
                "/containers/0/env",
                json!([{"name": "A", "value": "2"}, {"name": "B"}]),
            ),
            (json!({"containers": [{"name": "proxy"}]}), "/containers/1/name", json!("proxy")),
            (json!({"volumes": [{"name": "data"}]}), "/volumes", json!([{"name": "data"}])),
        ] {
            let mut changed = pod.clone();
            merge(&mut changed, &change);
            let value = changed.pointer(field).cloned().unwrap_or_default();
            assert_eq!(value, expected, "{change}");
        }
    }

    #[test]
    fn fields_may_be_typed_or_in_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("pod.yaml");
        for text in [
            "kind: Pod\nspec: {hostNetwork: true}\n",
            "spec: {hostNetwork: true}\n",
            r#"{"spec": {"hostNetwork": true}}"#,
        ] {
            std::fs::write(&file, text).unwrap();
            let from_file = PodChanges::parse(&file.to_string_lossy()).unwrap();
            assert_eq!(from_file, PodChanges::parse(text).unwrap());
        }
        for (text, says) in [
            ("nodeSelector: {pool: load}", "no field `nodeSelector`"),
            ("{spec: {nodeSelector: {pool: load}}", "line 1"),
            ("- spec: {}", "write it like"),
            ("missing.yaml", "missing.yaml"),
        ] {
            let error = PodChanges::parse(text).unwrap_err().to_string();
            assert!(error.contains(says), "{text}: {error}");
        }
    }
}
