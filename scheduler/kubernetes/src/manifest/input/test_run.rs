//! Turns a TestRun into a Job. A TestRun describes a load test for k6-operator.

mod fields;
mod script_of_test_run;

use k8s_openapi::api::core::v1::PodTemplateSpec;
use model::{Error, check};
use program::warn_once;
use serde_json::{Value, json};

use super::script::K6_IMAGE;
use crate::JobOptions;
use crate::manifest::lists::{append, insert, items_mut};
use crate::parse_errors::describe_type_error;
use fields::{Cleanup, TestRun};
use script_of_test_run::TestRunScript;

/// The spec of a Job that does what a TestRun specifies. Fails if the TestRun has a field that k6-operator does not
/// know.
///
/// - `name`: the TestRun's name.
/// - `has_runners_option`: whether the user specified the number of runners with `--runners`.
pub fn job_spec_from_test_run(
    test_run: &Value,
    name: &str,
    has_runners_option: bool,
) -> Result<Value, Error> {
    let spec = read_test_run(test_run)?.spec;
    check(
        spec.parallelism.is_some() || has_runners_option,
        "the TestRun lacks the field `spec.parallelism`, the number of runners",
    )?;
    check(
        spec.test_run_id.is_none() && spec.token.is_none(),
        "the TestRun's fields `spec.testRunId` and `spec.token` are for tests that Grafana Cloud starts: remove them",
    )?;
    let script = TestRunScript::new(&spec.script)?;

    // The container starts out with only `command` and `args`.
    let mut container = script.command(&spec);
    container["name"] = json!("k6");
    container["image"] = json!(K6_IMAGE);
    container["ports"] = json!(spec.ports);
    let mut pod = json!({"restartPolicy": "Never"});
    let mut pod_metadata = json!({});
    // A TestRun's `runner` mixes fields of the container and of the pod. Move each to its place.
    for (field, value) in spec.runner {
        match field.as_str() {
            "env" | "envFrom" | "image" | "imagePullPolicy" | "resources" | "volumeMounts" => {
                container[field] = value;
            }
            "containerSecurityContext" => container["securityContext"] = value,
            "metadata" => pod_metadata = value,
            // `dnsConfig`, `dnsPolicy` and `hostNetwork` work too, although k6-operator does not know them.
            "affinity"
            | "dnsConfig"
            | "dnsPolicy"
            | "hostNetwork"
            | "imagePullSecrets"
            | "initContainers"
            | "nodeSelector"
            | "priorityClassName"
            | "schedulerName"
            | "securityContext"
            | "serviceAccountName"
            | "tolerations"
            | "topologySpreadConstraints"
            | "volumes" => pod[field] = value,
            // These are accepted but ignored. `run` later mounts the service account's token where the agent needs it,
            // and removes all probes from the k6 container.
            "automountServiceAccountToken" | "disabled" | "livenessProbe" | "readinessProbe" => {}
            _ => {
                return Err(Error::Usage(format!(
                    "a TestRun has no field `spec.runner.{field}`: correct its name, or add the field to the pods \
                    with --pod"
                )));
            }
        }
    }
    check_types(&pod_metadata, &pod, &container)?;
    // k6-operator divides the load among the runners, so do the same, as with `--split`.
    append(&mut container["env"], json!({"name": "TMINUS_SPLIT", "value": "true"}));

    complete_init_containers(&mut pod, &container);
    if let Some((volume, mount)) = script.volume_and_mount {
        // Mount the script in the init containers too, not only in the k6 container.
        insert(&mut pod["volumes"], 0, [volume]);
        for init_container in items_mut(&mut pod, "initContainers") {
            insert(&mut init_container["volumeMounts"], 0, [mount.clone()]);
        }
        insert(&mut container["volumeMounts"], 0, [mount]);
    }
    append(&mut pod["containers"], container);

    // k6-operator gives its runners these labels, and the user's network policies or dashboards may rely on them.
    for (label, value) in [("app", "k6"), ("k6_cr", name), ("runner", "true")] {
        pod_metadata["labels"][label] = json!(value);
    }
    if spec.separate {
        // Put each runner on a node of its own.
        let runners = json!({"matchLabels": {"app": "k6", "runner": "true"}});
        let rule = json!([{"labelSelector": runners, "topologyKey": "kubernetes.io/hostname"}]);
        pod["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] = rule;
    }

    // `run` sets `completions` later, as it does for every Job.
    let mut job_spec = json!({
        "parallelism": spec.parallelism,
        "template": {"metadata": pod_metadata, "spec": pod},
    });
    if spec.cleanup == Cleanup::Post {
        // Let Kubernetes delete the Job a minute after its end, when this program has read the result.
        job_spec["ttlSecondsAfterFinished"] = json!(60);
    }
    Ok(job_spec)
}

/// An image that contains the agent was built for tminus, so its ENTRYPOINT may have steps that belong to the test.
pub fn warn_of_entrypoint(job_spec: &Value, options: &JobOptions) {
    let is_agent_in_image = options.agent.as_ref().is_some_and(|agent| agent == "none");
    let has_chosen_command = options
        .pod
        .as_ref()
        .is_some_and(|pod| pod.changes_command_of("k6"));
    if !is_agent_in_image || has_chosen_command {
        return;
    }
    // If a shell interprets `arguments`, they are part of the command, and would be removed with it.
    let has_args = job_spec["template"]["spec"]["containers"][0]["args"].is_array();
    let first_step = if has_args { "" } else { "replace `arguments` with `args`, and " };
    let pod = "{spec: {containers: [{name: k6, command: null}]}}";
    warn_once(format!(
        "a TestRun does not run its image's ENTRYPOINT. To run it, {first_step}add --pod '{pod}'"
    ));
}

fn read_test_run(test_run: &Value) -> Result<TestRun, Error> {
    let mut without_nulls = test_run.clone();
    remove_nulls(&mut without_nulls);
    // The error names the field, such as `spec.paralellism`.
    serde_path_to_error::deserialize(without_nulls).map_err(|error| {
        let field = error.path().to_string();
        let why = describe_type_error(error.into_inner());
        Error::Usage(format!("the TestRun's field `{field}` is not valid: {why}"))
    })
}

/// Fails if a value from the TestRun's `runner` has the wrong type for its field in a pod.
fn check_types(metadata: &Value, pod: &Value, container: &Value) -> Result<(), Error> {
    let mut pod_with_container = pod.clone();
    pod_with_container["containers"] = json!([container]);
    let template = json!({"metadata": metadata, "spec": pod_with_container});
    // The error names the field, such as `spec.affinity`.
    match serde_path_to_error::deserialize::<_, PodTemplateSpec>(template) {
        Ok(_) => Ok(()),
        Err(error) => Err(Error::Usage(format!(
            "the TestRun's field `runner` results in an invalid pod: {}",
            describe_type_error(error)
        ))),
    }
}

/// Removes null fields, because Kubernetes treats them as missing. In YAML, a field is null if all lines below its name
/// are comments.
fn remove_nulls(value: &mut Value) {
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_name, field| !field.is_null());
        for (_name, field) in fields {
            remove_nulls(field);
        }
    }
}

/// Adds fields that a TestRun's init containers can omit, but a Job's cannot.
///
/// `k6`: the container that runs k6. Init containers inherit its pull policy and its security context, because
/// PodSecurity checks every container of a pod.
fn complete_init_containers(pod: &mut Value, k6: &Value) {
    for (number, init_container) in items_mut(pod, "initContainers").iter_mut().enumerate() {
        if init_container["name"].is_null() {
            init_container["name"] = json!(format!("k6-init-{number}"));
        }
        for field in ["imagePullPolicy", "securityContext"] {
            if init_container[field].is_null() && !k6[field].is_null() {
                init_container[field] = k6[field].clone();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn a_field_of_a_wrong_type_is_refused_by_its_name() {
        for (test_run, field) in [
            (json!("abc"), "spec"),
            (json!({"parallelism": "abc"}), "spec.parallelism"),
            (json!({"arguments": ["--quiet"]}), "spec.arguments"),
            (json!({"script": "abc"}), "spec.script"),
            (json!({"runner": "abc"}), "spec.runner"),
        ] {
            let error = job_spec_from_test_run(&json!({"spec": test_run}), "a", false).unwrap_err();
            assert_matches!(error, Error::Usage(_), "{test_run}");
            assert!(error.to_string().contains(&format!("`{field}`")), "{test_run}: {error}");
        }
    }

    /// A TestRun with only the required fields and these changes: field names separated by spaces, and a value for the
    /// last one.
    fn test_run(changes: &[(&str, Value)]) -> Value {
        let script = json!({"configMap": {"name": "a"}});
        let mut test_run = json!({"spec": {"parallelism": 2, "script": script, "runner": null}});
        for (path, value) in changes {
            let mut field = &mut test_run;
            for name in path.split(' ') {
                field = &mut field[name];
            }
            *field = value.clone();
        }
        test_run
    }

    #[test]
    fn a_field_that_is_unknown_or_missing_is_refused_by_its_name() {
        assert!(job_spec_from_test_run(&test_run(&[]), "a", false).is_ok());
        for (path, value, field) in [
            ("parallelism", json!(4), "`parallelism`"),
            ("spec paralellism", json!(4), "`spec.paralellism`"),
            ("spec parallelism", json!(null), "`spec.parallelism`"),
            ("spec script", json!({}), "`spec.script.configMap.name`"),
            ("spec script configmap", json!({}), "`spec.script.configmap`"),
            ("spec script configMap key", json!("a"), "`spec.script.configMap.key`"),
            ("spec runner enviroment", json!([]), "`spec.runner.enviroment`"),
            ("spec runner metadata", json!("a"), "metadata: invalid type"),
            (
                "spec runner affinity podAntiAffinity",
                json!("a"),
                "spec.affinity.podAntiAffinity: ",
            ),
            (
                "spec runner initContainers",
                json!(["a"]),
                "spec.initContainers[0]: invalid type",
            ),
            ("spec cleanup", json!("always"), "`spec.cleanup`"),
            ("spec testRunId", json!("1"), "`spec.testRunId`"),
        ] {
            let changed = test_run(&[(path, value)]);
            let error = job_spec_from_test_run(&changed, "a", false).unwrap_err();
            assert!(error.to_string().contains(field), "{changed}: {error}");
        }
    }

    #[test]
    fn runners_have_what_the_operator_gives_them() {
        let context = json!({"allowPrivilegeEscalation": false});
        let runner = json!({
            "containerSecurityContext": context,
            "imagePullPolicy": "Always",
            "schedulerName": "mine",
            "metadata": {"labels": {"app": "other", "team": "shop"}},
            "initContainers": [{"image": "a"}],
        });
        let ports = json!([{"containerPort": 5665, "name": "metrics"}]);
        let test_run = test_run(&[("spec runner", runner), ("spec ports", ports.clone())]);
        let spec = job_spec_from_test_run(&test_run, "shop", false).unwrap();
        let template = &spec["template"];
        let labels = json!({"app": "k6", "k6_cr": "shop", "runner": "true", "team": "shop"});
        assert_eq!(template["metadata"]["labels"], labels);
        assert_eq!(template["spec"]["schedulerName"], "mine");
        assert_eq!(template["spec"]["containers"][0]["ports"], ports);
        let init_container = &template["spec"]["initContainers"][0];
        assert_eq!(init_container["name"], "k6-init-0");
        assert_eq!(init_container["securityContext"], context);
        assert_eq!(init_container["imagePullPolicy"], "Always");
        assert_eq!(init_container["volumeMounts"][0]["mountPath"], "/test");
    }
}
