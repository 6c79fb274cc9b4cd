//! Chooses the load tests among the objects of a manifest. If there is none, the error lists what was found and says
//! what to do.

use k8s_openapi::api::batch::v1::Job;
use model::Error;
use serde_json::Value;

use crate::job_objects::{containers, pod_spec};

/// The objects that can describe a load test. `K6` is the old name of k6-operator's `TestRun`.
const KINDS_OF_TESTS: [&str; 4] = ["Job", "CronJob", "TestRun", "K6"];
/// Objects that have pods, but cannot be a load test. The error suggests turning them into a Job.
const OTHER_KINDS_WITH_PODS: [&str; 6] = [
    "Pod",
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "ReplicaSet",
    "ReplicationController",
];

/// Takes the load tests out of `objects`, and leaves the objects that they may need.
///
/// - `names`: the names of the load tests, from `--job`. Empty for all of them.
/// - `files`: the names of the files with these objects, for messages.
pub fn take_tests(
    objects: &mut Vec<Value>,
    names: &[String],
    files: &str,
) -> Result<Vec<Value>, Error> {
    let mut candidates: Vec<Value> = objects.extract_if(.., |object| is_test(object)).collect();
    let mut chosen = Vec::new();
    for name in names {
        let Some(position) = candidates.iter().position(|test| name_of(test) == name) else {
            return Err(Error::Usage(format!(
                "{files} has no load test {name}: {}",
                describe_found(&candidates)
            )));
        };
        chosen.push(candidates.remove(position));
    }
    if names.is_empty() && candidates.len() == 1 {
        // The only candidate is the load test, even if its command does not show that it runs k6.
        return Ok(candidates);
    }
    // Put back the Jobs that do not run k6. They may prepare something for the load tests, such as filling a database.
    objects.extend(candidates.extract_if(.., |candidate| !may_run_k6(candidate)));
    // Without `--job`, all remaining candidates run. With it, the load tests that it does not name are dropped.
    if names.is_empty() {
        chosen = candidates;
    }
    if chosen.is_empty() {
        return Err(no_test_error(objects, files));
    }
    Ok(chosen)
}

fn is_test(object: &Value) -> bool {
    let kind = object["kind"].as_str().unwrap_or_default();
    KINDS_OF_TESTS.contains(&kind)
}

/// Whether an object may be a load test. False for a Job without a container that runs k6.
fn may_run_k6(test: &Value) -> bool {
    let Ok(job) = serde_json::from_value::<Job>(test.clone()) else {
        // This is a CronJob or a TestRun, which always counts as a load test, or an invalid Job, whose error is
        // reported later.
        return true;
    };
    let Some(pod) = pod_spec(&job) else {
        // A Job without a pod is a mistake that is reported later.
        return true;
    };
    containers(pod).iter().any(|container| container.runs_k6())
}

/// Lists the load tests for an error message: `found 2: load, warmup`.
fn describe_found(tests: &[Value]) -> String {
    let names: Vec<&str> = tests.iter().map(name_of).collect();
    format!("found {}: {}", names.len(), names.join(", "))
}

fn name_of(object: &Value) -> &str {
    let metadata = &object["metadata"];
    let name = metadata["name"]
        .as_str()
        .or(metadata["generateName"].as_str());
    name.unwrap_or("?")
}

/// Describes what a manifest without a load test contains instead.
fn no_test_error(objects: &[Value], files: &str) -> Error {
    let expected = format!("expected one Job, CronJob or TestRun in {files}, found 0");
    for object in objects {
        let kind = object["kind"].as_str().unwrap_or_default();
        if OTHER_KINDS_WITH_PODS.contains(&kind) {
            return Error::Usage(format!(
                "{expected}, but the {kind} {}: make it a Job, with `apiVersion: batch/v1`, `kind: Job`, and its pod in \
                 `spec.template`; or run the script itself: `tminus run SCRIPT`",
                name_of(object)
            ));
        }
    }
    let kinds_and_names: Vec<_> = objects
        .iter()
        .map(|object| {
            let kind = object["kind"].as_str().unwrap_or("?");
            format!("{kind} {}", name_of(object))
        })
        .collect();
    let others = if kinds_and_names.is_empty() {
        "it has no objects".to_owned()
    } else {
        format!("only {}", kinds_and_names.join(", "))
    };
    Error::Usage(format!(
        "{expected}, {others}: add the file that contains the Job with another -f"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn job(name: &str, program: &str) -> Value {
        let container = json!({"name": "a", "command": [program, "run", "a.js"]});
        let pod = json!({"containers": [container]});
        json!({"kind": "Job", "metadata": {"name": name}, "spec": {"template": {"spec": pod}}})
    }

    #[test]
    fn all_load_tests_are_chosen_or_those_that_the_user_names() {
        let config = || json!({"kind": "ConfigMap", "metadata": {"name": "config"}});
        let fill = || job("fill", "fill-database");
        let (load, smoke) = (|| job("load", "k6"), || job("smoke", "k6"));
        for (objects, names, chosen, left) in [
            (vec![config(), load()], vec![], vec!["load"], vec!["config"]),
            (vec![fill()], vec![], vec!["fill"], vec![]),
            (vec![fill(), load()], vec![], vec!["load"], vec!["fill"]),
            (vec![fill(), load(), smoke()], vec![], vec!["load", "smoke"], vec!["fill"]),
            (vec![fill(), load(), smoke()], vec!["smoke"], vec!["smoke"], vec!["fill"]),
            (vec![load(), smoke()], vec!["smoke", "load"], vec!["smoke", "load"], vec![]),
        ] {
            let mut objects = objects;
            let names: Vec<String> = names.into_iter().map(str::to_owned).collect();
            let tests = take_tests(&mut objects, &names, "a.yaml").unwrap();
            let taken: Vec<_> = tests.iter().map(name_of).collect();
            assert_eq!(taken, chosen);
            let others: Vec<&str> = objects.iter().map(name_of).collect();
            assert_eq!(others, left, "{chosen:?}");
        }
    }

    #[test]
    fn an_error_says_what_was_found() {
        let deployment = json!({"kind": "Deployment", "metadata": {"name": "web"}});
        let pod = json!({"kind": "Pod", "metadata": {"generateName": "load-"}});
        let config = json!({"kind": "ConfigMap", "metadata": {"name": "config"}});
        for (objects, name, says) in [
            (vec![job("load", "k6")], Some("lod"), "no load test lod: found 1: load"),
            (vec![config.clone(), deployment], None, "found 0, but the Deployment web"),
            (vec![pod], None, "found 0, but the Pod load-"),
            (vec![config], None, "found 0, only ConfigMap config"),
            (vec![], None, "found 0, it has no objects"),
        ] {
            let mut objects = objects;
            let names: Vec<_> = name.map(str::to_owned).into_iter().collect();
            let error = take_tests(&mut objects, &names, "a.yaml").unwrap_err();
            assert!(error.to_string().contains(says), "{error}");
        }
    }
}
