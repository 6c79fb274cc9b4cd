//! Reads a load test from the files that the user specifies with `-f`. These files may contain other objects too.

use std::collections::BTreeMap;
use std::mem;

use model::Error;
use serde_json::{Value, json};

use super::choice::take_tests;
use super::duplicates::remove_duplicates;
use super::exported_job::undo_changes_of_run;
use super::loose_values::resolve_loose_values;
use super::objects::{KindField, read_objects};
use super::placeholder;
use super::test_run::{job_spec_from_test_run, warn_of_entrypoint};
use crate::JobOptions;
use crate::manifest::changes::typed_values::TypedValue;
use crate::manifest::{Manifest, random_suffix};

/// Metadata that only the API server sets. `kubectl get -o yaml` prints it, and objects that contain it cannot be
/// created.
const SET_BY_API_SERVER: [&str; 7] = [
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "generation",
    "managedFields",
    "ownerReferences",
    "selfLink",
];

/// Returns a manifest for each load test in the user's files. The first one contains the other objects, too.
pub fn read_manifests(options: &JobOptions) -> Result<Vec<Manifest>, Error> {
    let mut objects = Vec::new();
    let mut names_of_files = Vec::new();
    for path in &options.files {
        objects.extend(read_objects(path, KindField::Required)?);
        names_of_files.push(path.display().to_string());
    }
    let files = names_of_files.join(", ");
    // This moves the load tests, such as Jobs, out of `objects`. `options.jobs` selects them by name (`--job`).
    let tests = take_tests(&mut objects, &options.jobs, &files)?;
    refuse_placeholders(&tests, &objects, &files)?;
    for object in &mut objects {
        if let Some(metadata) = object.get_mut("metadata") {
            resolve_loose_values(metadata);
        }
        remove_fields_of_api_server(object);
        // Server-side apply rejects duplicates in lists, such as a variable that a container sets twice.
        remove_duplicates(object);
    }
    let mut manifests = Vec::new();
    for test in tests {
        let mut job = make_job(&test, options)?;
        resolve_loose_values(&mut job);
        remove_empty_accounts(&mut job);
        remove_fields_of_api_server(&mut job);
        remove_duplicates(&mut job);
        // The Job may have been exported from an earlier `tminus run`, whose changes must not be made twice.
        undo_changes_of_run(&mut job)?;
        manifests.push(Manifest {
            job,
            // The first manifest takes all other objects and leaves none behind, so that they are created only once.
            other_objects: mem::take(&mut objects),
            // `set_runners` fills this in later.
            runners_in_clusters: Vec::new(),
            script_files: Vec::new(),
            refusal_in_config_maps: None,
            variables_set_here: BTreeMap::new(),
            passed_values: BTreeMap::new(),
            typed_values: TypedValue::all_in_options(options),
        });
    }
    Ok(manifests)
}

/// Fails if the user forgot to fill in a placeholder of a template, such as `${TAG}`.
///
/// `files`: the names of the files, for the message.
fn refuse_placeholders(tests: &[Value], other_objects: &[Value], files: &str) -> Result<(), Error> {
    let mut parts_to_search = tests.to_vec();
    for object in other_objects {
        // Search only the name, because an object such as a ConfigMap may contain templates on purpose.
        parts_to_search.push(json!({"name": object["metadata"]["name"]}));
    }
    for part in &parts_to_search {
        if let Some(placeholder) = placeholder::find_in_json(part) {
            return Err(Error::Usage(format!(
                "{files} still contains the placeholder {} in {}: fill in the template first",
                placeholder.text, placeholder.field
            )));
        }
    }
    Ok(())
}

/// Whether this is k6-operator's `TestRun`, whose old name is `K6`.
fn is_test_run(test: &Value) -> bool {
    test["kind"] == "TestRun" || test["kind"] == "K6"
}

/// Makes a Job that runs the load test once, now.
fn make_job(test: &Value, options: &JobOptions) -> Result<Value, Error> {
    let mut metadata = test["metadata"].clone();
    let name = job_name(&metadata)?;
    let spec = if is_test_run(test) {
        let name_of_test = test["metadata"]["name"].as_str().unwrap_or(&name);
        let has_runners_option = options.runners.is_some();
        let job_spec = job_spec_from_test_run(test, name_of_test, has_runners_option)?;
        warn_of_entrypoint(&job_spec, options);
        job_spec
    } else if test["kind"] == "CronJob" {
        let template = &test["spec"]["jobTemplate"];
        // Copy the template's labels and annotations to the Job, because queues such as Kueue rely on them.
        for field in ["labels", "annotations"] {
            let Some(entries) = template["metadata"][field].as_object() else {
                continue;
            };
            for (key, value) in entries {
                metadata[field][key] = value.clone();
            }
        }
        template["spec"].clone()
    } else {
        test["spec"].clone()
    };
    metadata["name"] = json!(name);
    Ok(json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}))
}

/// Removes `serviceAccountName: ""`, which Helm charts write if no account is set. Like Kubernetes, this program should
/// treat it as no account.
fn remove_empty_accounts(job: &mut Value) {
    let Some(pod) = job
        .pointer_mut("/spec/template/spec")
        .and_then(Value::as_object_mut)
    else {
        // The code that reads the Job next reports what is wrong with it.
        return;
    };
    for field in ["serviceAccountName", "serviceAccount"] {
        if pod.get(field).is_some_and(|account| account == "") {
            pod.remove(field);
        }
    }
}

/// The name for a Job with this metadata.
fn job_name(metadata: &Value) -> Result<String, Error> {
    let mut name = metadata["name"].as_str().unwrap_or_default().to_owned();
    if name.is_empty()
        && let Some(prefix) = metadata["generateName"].as_str()
    {
        name = format!("{prefix}{}", random_suffix());
    }
    if name.is_empty() {
        return Err(Error::Usage("the Job has no metadata.name".to_owned()));
    }
    Ok(name)
}

/// Removes the fields that only the API server sets, because the file may come from `kubectl get -o yaml`.
fn remove_fields_of_api_server(object: &mut Value) {
    let Some(fields) = object.as_object_mut() else {
        return;
    };
    fields.remove("status");
    for pointer in ["/metadata", "/spec/template/metadata"] {
        let Some(Value::Object(metadata)) = object.pointer_mut(pointer) else {
            continue;
        };
        metadata.retain(|name, _| !SET_BY_API_SERVER.contains(&name.as_str()));
        if let Some(Value::Object(labels)) = metadata.get_mut("labels") {
            labels.retain(|name, _| !is_label_of_job_controller(name));
        }
    }
    // An exported Job's selector contains its old UID. Kubernetes generates a new selector if there is none.
    if object["kind"] == "Job"
        && let Some(spec) = object["spec"].as_object_mut()
    {
        spec.remove("selector");
        spec.remove("manualSelector");
    }
}

/// Whether Kubernetes set this label to show which Job a pod belongs to. A new Job gets new ones.
fn is_label_of_job_controller(name: &str) -> bool {
    // Kubernetes sets each label twice: with this prefix, and without it for older tools.
    let short_name = name.trim_prefix("batch.kubernetes.io/");
    matches!(short_name, "controller-uid" | "job-name")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_users_own_labels_are_not_taken_for_those_of_kubernetes() {
        for (name, expected) in [
            ("job-name", true),
            ("batch.kubernetes.io/controller-uid", true),
            ("ci-job-name", false),
            ("example.com/job-name", false),
        ] {
            assert_eq!(is_label_of_job_controller(name), expected, "{name}");
        }
    }
}
