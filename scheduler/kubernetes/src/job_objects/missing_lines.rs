//! What a Job that another tool has created lacks for `tminus start`, as lines to add to its manifest.

use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use model::{Error, is_named_as_warm_up};
use protocol::SPLIT_VARIABLE;

use super::{PodContainer, containers_of_job, pod_spec, pods_at_once};

const RUN_LINES: &str = "
  - name: TMINUS_RUN
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['batch.kubernetes.io/controller-uid']";

/// Fails with all that is missing, so that one more attempt is enough.
///
/// `is_split`: whether the command has `--split`.
pub fn check_for_start(job: &Job, is_split: bool) -> Result<(), Error> {
    let containers = containers_of_job(job);
    let runners: Vec<_> = containers
        .iter()
        .filter(|container| is_meant_as_stage(container, &containers))
        .collect();
    let mut changes = Vec::new();
    if lacks_index(job, &runners, is_split) {
        let pods = pods_at_once(job);
        changes.push(format!("to split the load, set in the Job's `spec`:\n  completionMode: Indexed\n  completions: {pods}"));
    }
    for container in &runners {
        let name = &container.spec.name;
        if container.runs_k6_without_agent() {
            changes.push(container.advice_on_command());
        }
        let mut lines = String::new();
        if !may_know_its_run(container, job) {
            lines += RUN_LINES;
        }
        if container.is_init && is_one_of_several_unnamed(container, &runners) {
            lines += &format!("\n  - {{name: TMINUS_STAGE, value: {name}}}");
        }
        if !lines.is_empty() {
            changes.push(format!("set in the `env` of the container {name}:{lines}"));
        }
    }
    if changes.is_empty() {
        return Ok(());
    }
    // This alone is no reason to refuse, because the account `default` may have been given the permissions.
    if pod_spec(job).is_some_and(|pod| pod.service_account_name.is_none()) {
        changes.push("set in the pod's `spec`:\n  serviceAccountName: tminus-agent".to_owned());
    }
    Err(Error::Usage(format!(
        "the Job {} cannot be started. Change it, delete it, and create it again:\n{}",
        job.name_any(),
        changes.join("\n")
    )))
}

/// Other containers may upload the results, or run a program whose arguments look like k6's.
fn is_meant_as_stage(container: &PodContainer, all: &[PodContainer]) -> bool {
    if container.is_plain_k6_before_test() {
        return false;
    }
    if container.starts_agent() || container.runs_k6_without_agent() {
        return true;
    }
    let stages: Vec<_> = all.iter().filter(|other| other.starts_agent()).collect();
    let has_image_of_stage = stages
        .iter()
        .any(|stage| stage.spec.image == container.spec.image);
    let lacks_main_test = all
        .iter()
        .filter_map(PodContainer::stage)
        .all(|name| is_named_as_warm_up(&name));
    if container.runs_k6() {
        return has_image_of_stage || stages.is_empty() || (!container.is_init && lacks_main_test);
    }
    // The image decides what this container runs. It must be the main test if nothing else can be.
    let is_only_regular =
        !container.is_init && all.iter().filter(|other| !other.is_init).count() == 1;
    is_only_regular && lacks_main_test
}

/// Whether TMINUS_RUN can be the Job's UID. With any other value, the agent and `tminus` never find each other.
fn may_know_its_run(container: &PodContainer, job: &Job) -> bool {
    let mut variables = container.spec.env.iter().flatten();
    let Some(variable) = variables.rfind(|variable| variable.name == "TMINUS_RUN") else {
        return false;
    };
    match &variable.value_from {
        Some(source) => source
            .field_ref
            .as_ref()
            .is_none_or(|field| field.field_path.contains("controller-uid")),
        None => {
            variable.value == job.uid()
                || variable
                    .value
                    .as_ref()
                    .is_some_and(|value| value.contains("$("))
        }
    }
}

/// A container without TMINUS_STAGE runs the stage `main`, and only one may.
fn is_one_of_several_unnamed(container: &PodContainer, runners: &[&PodContainer]) -> bool {
    let is_main = |runner: &PodContainer| {
        runner
            .variable("TMINUS_STAGE")
            .is_none_or(|name| name == protocol::MAIN)
    };
    is_main(container) && runners.iter().filter(|runner| is_main(runner)).count() > 1
}

fn lacks_index(job: &Job, runners: &[&PodContainer], is_split: bool) -> bool {
    let mode = job
        .spec
        .as_ref()
        .and_then(|spec| spec.completion_mode.as_deref());
    let needs_index = |runner: &&PodContainer| {
        (is_split || runner.variable(SPLIT_VARIABLE) == Some("true")) && !runner.may_set("index")
    };
    mode != Some("Indexed") && runners.iter().any(needs_index)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn all_missing_lines_are_named_and_no_others() {
        let from = |path: &str| json!({"name": "TMINUS_RUN", "valueFrom": {"fieldRef": {"fieldPath": path}}});
        let run = from("metadata.labels['controller-uid']");
        let set = |name: &str, value: &str| json!({"name": name, "value": value});
        let k6 = |name: &str, env: Value| json!({"name": name, "image": "k6", "args": ["run", "a.js"], "env": env});
        let warm_up = k6("w", json!([run, set("TMINUS_STAGE", "warmup")]));
        let main = k6("m", json!([run]));
        let other = json!({"name": "o", "image": "other"});
        let collector = json!({"name": "c", "image": "other", "args": ["run", "a.conf"]});
        let seed = |line: &str| json!({"name": "s", "image": "k6", "command": ["sh", "-c", line]});
        let run_in_main = "container m:\n  - name: TMINUS_RUN";
        for (init, containers, says) in [
            (json!([other, warm_up]), json!([main, collector]), &[][..]),
            (json!([main]), json!([other]), &[]),
            (json!([seed("k6 run seed.js")]), json!([main]), &[]),
            (
                json!([seed("k6 run --paused a.js")]),
                json!([main]),
                &["container s starts k6 without"],
            ),
            (json!([main]), json!([collector]), &[]),
            (json!([]), json!([k6("m", json!([set("TMINUS_RUN", "$(UID)")]))]), &[]),
            (json!([warm_up]), json!([k6("m", json!([]))]), &[run_in_main]),
            (json!([warm_up]), json!([other]), &["container o:\n  - name: TMINUS_RUN"]),
            (
                json!([k6("w", json!([]))]),
                json!([main]),
                &["container w:\n  - name: TMINUS_RUN"],
            ),
            (
                json!([k6("w", json!([run]))]),
                json!([main]),
                &["container w:\n  - {name: TMINUS_STAGE, value: w}"],
            ),
            (
                json!([]),
                json!([k6("m", json!([set("TMINUS_RUN", "build-7")]))]),
                &[run_in_main],
            ),
            (json!([]), json!([k6("m", json!([from("metadata.uid")]))]), &[run_in_main]),
            (
                json!([]),
                json!([k6("m", json!([run, set(SPLIT_VARIABLE, "true")]))]),
                &["Indexed"],
            ),
            (
                json!([]),
                json!([{"name": "m", "command": ["k6", "run", "a.js"]}]),
                &["`command:`", run_in_main, "serviceAccountName"],
            ),
        ] {
            let pod = json!({"initContainers": init, "containers": containers});
            let job = json!({"metadata": {"uid": "1"}, "spec": {"template": {"spec": pod}}});
            let checked = check_for_start(&serde_json::from_value(job).unwrap(), false);
            let text = checked.err().map_or_default(|error| error.to_string());
            assert_eq!(text.is_empty(), says.is_empty(), "{pod}: {text}");
            assert!(says.iter().all(|part| text.contains(part)), "{pod}: {text}");
        }
    }
}
