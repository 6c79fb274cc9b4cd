//! Changes a Job so that its pods take part in a load test as runners.

use std::time::Duration;

use chrono::Utc;
use coordinator::StageOptions;
use model::Error;
use program::k6_command::ADDED_FLAGS;
use program::terminal::print_error_line;
use program::units::counted;
use protocol::StageSettings;
use serde_json::{Value, json};

use super::agent_in_pods::{add_unpacking, replace_k6_by_agent, start_agent_of_image};
use super::token::mount_token;
use crate::manifest::apply::rbac::AGENT_ACCOUNT;
use crate::manifest::input::stage_containers::{
    find_stages, leave_plain_k6_alone, warn_of_other_tests,
};
use crate::manifest::k6_outputs::cloud_output::warn_of_separate_cloud_tests;
use crate::manifest::lists::{append, items_mut};
use crate::manifest::{Manifest, pod_spec_mut};
use crate::{JobOptions, job_objects};

impl Manifest {
    /// Changes the Job so that each of its pods is a runner: its containers start the agent, which starts their k6.
    ///
    /// - `settings`: those of the main test.
    /// - `ships_agent`: false if the Job's images contain the agent.
    /// - `is_one_of_several`: whether the load test has other scripts, too.
    pub fn turn_pods_into_runners(
        &mut self,
        options: &JobOptions,
        stage_options: &StageOptions,
        settings: &StageSettings,
        ships_agent: bool,
        is_one_of_several: bool,
    ) -> Result<(), Error> {
        let runners = self.runners()?;
        // The manifest can override the default variables, but not the settings.
        let mut default_variables = default_variables();
        let of_all_stages = StageSettings {
            runners: Some(runners as u32),
            script: is_one_of_several.then(|| self.name().to_owned()),
            ..StageSettings::default()
        };
        run_each_pod_once(&mut self.job["spec"], runners);
        keep_job_for_results(&mut self.job["spec"]);

        // Find the containers that run k6 in a typed copy of the Job, and change them in the Job's JSON.
        let job = self.typed_job()?;
        // Each of these containers is a test stage: a warm-up in an init container, or the main test, which comes last.
        let mut stages = find_stages(job_objects::containers_of_job(&job), &options.stages)?;
        if !ships_agent {
            leave_plain_k6_alone(&mut stages, &options.stages);
        }
        // Any other container that runs k6 will not be a runner, which the user may not expect.
        warn_of_other_tests(&job, &stages);
        let longest_wait = longest_wait(stage_options, stages.len());
        // Waiting for the start must not count towards the Job's deadline, so extend it. The agent enforces the
        // original deadline instead, on the test alone (`TMINUS_MAX_RUN`).
        let old_deadline = prolong_deadlines(&mut self.job["spec"], longest_wait);
        if let Some(seconds) = old_deadline {
            default_variables
                .push(json!({"name": "TMINUS_MAX_RUN", "value": format!("{seconds}s")}));
        }
        let pod = pod_spec_mut(&mut self.job);
        for (position, stage) in stages.iter().enumerate() {
            let is_main_test = position == stages.len() - 1;
            warn_of_separate_cloud_tests(&stage.container, runners);
            let container = pod
                .pointer_mut(&stage.container.json_pointer())
                .expect("the copy has the same containers");
            remove_probes(container);
            if !stage.container.is_sidecar() {
                remove_restart_policy(container);
            }
            add_variable(container, &json!({"name": "TMINUS_STAGE", "value": stage.name}));
            for variable in &default_variables {
                add_variable(container, variable);
            }
            apply_settings(container, &of_all_stages);
            if is_main_test {
                apply_settings(container, settings);
            } else if !stage.container.is_added_warm_up() {
                // Only the main test is judged, but the user's other stages are scaled with it.
                let scaled = StageSettings { load: settings.load, ..StageSettings::default() };
                apply_settings(container, &scaled);
            }
            if ships_agent {
                replace_k6_by_agent(&stage.container, container)?;
            } else if stage.container.has_variable(ADDED_FLAGS) {
                // The user's flags for k6 were put into this variable, for the agent to add them. But an agent does
                // that only where it poses as `k6`, which one in the image need not.
                return Err(Error::Usage(format!(
                    "the image or the shell of the container {} starts k6, so -e and flags for k6 cannot be added: \
                    set them in the manifest",
                    stage.container.spec.name
                )));
            } else {
                start_agent_of_image(&stage.container, container)?;
            }
        }
        let container_pointers: Vec<_> = stages
            .iter()
            .map(|stage| stage.container.json_pointer())
            .collect();
        // Give the agents the service account's token. This must happen before the account is set below, because
        // `mount_token` checks whether the manifest itself names one.
        mount_token(pod, &container_pointers);
        if ships_agent {
            // Add the init container that unpacks the agent. Do this last, because it goes in front of the other init
            // containers, and so shifts the positions that the JSON pointers refer to.
            add_unpacking(pod, &stages[0].container);
        }

        // An agent needs a service account to report to the API server.
        if pod["serviceAccountName"].is_null() {
            // `serviceAccount` is the older name of this field.
            let account = pod["serviceAccount"].as_str().unwrap_or(AGENT_ACCOUNT);
            pod["serviceAccountName"] = json!(account);
        }
        Ok(())
    }
}

/// The environment variables that each container with k6 gets, unless the manifest sets them.
fn default_variables() -> Vec<Value> {
    // `TMINUS_RUN` identifies the run by its Job's UID, which Kubernetes writes into this label of each pod.
    let uid_of_job = "metadata.labels['batch.kubernetes.io/controller-uid']";
    vec![
        json!({"name": "TMINUS_RUN", "valueFrom": {"fieldRef": {"fieldPath": uid_of_job}}}),
        // Otherwise, k6 sends usage reports to its makers over the internet.
        json!({"name": "K6_NO_USAGE_REPORT", "value": "true"}),
    ]
}

/// Makes the Job create one pod per runner. The Job replaces a pod that is evicted, but not one that fails. The other
/// pods continue if one fails.
fn run_each_pod_once(job_spec: &mut Value, runners: usize) {
    let completions = job_spec["completions"].as_u64().unwrap_or_default();
    if completions > runners as u64 {
        // Pods that start after the first ones have finished would be too late for the test.
        print_error_line(format_args!(
            "warning: the Job has `completions: {completions}`, but runs one test with {}. For more at once, use \
            --runners",
            counted(runners, "runner")
        ));
    }
    job_spec["parallelism"] = json!(runners);
    job_spec["completions"] = json!(runners);

    // Each pod has an index. If a pod fails, the Job creates no second one for its index.
    job_spec["completionMode"] = json!("Indexed");
    job_spec["backoffLimitPerIndex"] = json!(0);
    // Remove the limit on the failures of all pods together. Manifests often set it to 0, and then the first pod that
    // fails would end the others.
    job_spec["backoffLimit"] = json!(null);

    // A user's rule that ignores exit codes would replace a pod each time k6 fails, even after the run is over.
    // `FailIndex` gives up on that pod instead.
    for rule in items_mut(&mut job_spec["podFailurePolicy"], "rules") {
        let is_about_exit_codes = !rule["onExitCodes"].is_null();
        if is_about_exit_codes && rule["action"] == "Ignore" {
            rule["action"] = json!("FailIndex");
        }
    }
    // Make the Job replace an evicted pod. This rule comes last, so that the user's own rules for evictions win.
    let eviction = json!([{"type": "DisruptionTarget", "status": "True"}]);
    let rule = json!({"action": "Ignore", "onPodConditions": eviction});
    append(&mut job_spec["podFailurePolicy"]["rules"], rule);
    // A Job with a podFailurePolicy must have these two values.
    job_spec["podReplacementPolicy"] = json!("Failed");
    job_spec["template"]["spec"]["restartPolicy"] = json!("Never");
}

/// Makes Kubernetes keep a finished Job for at least a minute, so that this program can read the results. They are
/// deleted together with the Job.
fn keep_job_for_results(job_spec: &mut Value) {
    const MIN_SECONDS: u64 = 60;
    if let Some(seconds) = job_spec["ttlSecondsAfterFinished"].as_u64() {
        job_spec["ttlSecondsAfterFinished"] = json!(seconds.max(MIN_SECONDS));
    }
}

/// Removes the probes from a container that runs k6. The agent watches k6, and no probe can reach k6's API, which
/// listens only inside the pod.
fn remove_probes(container: &mut Value) {
    if let Some(fields) = container.as_object_mut() {
        for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
            fields.remove(probe);
        }
    }
}

/// Since Kubernetes 1.35, a container can override its pod's `restartPolicy`. A restarted agent refuses to run the test
/// again, and such restarts count towards no limit, so the Job would never end.
pub fn remove_restart_policy(container: &mut Value) {
    if let Some(fields) = container.as_object_mut() {
        fields.remove("restartPolicy");
        fields.remove("restartPolicyRules");
    }
}

/// Extends the deadlines of a Job and its pods by the time that the runners may wait for their start. Returns the
/// shortest original deadline in seconds. `None` if there is none.
fn prolong_deadlines(job_spec: &mut Value, longest_wait: Duration) -> Option<u64> {
    let mut old_deadlines = Vec::new();
    for pointer in ["/activeDeadlineSeconds", "/template/spec/activeDeadlineSeconds"] {
        if let Some(deadline) = job_spec.pointer_mut(pointer)
            && let Some(seconds) = deadline.as_u64()
        {
            *deadline = json!(seconds + longest_wait.as_secs());
            old_deadlines.push(seconds);
        }
    }
    old_deadlines.into_iter().min()
}

/// How long a runner may wait for the starts of all its stages together.
fn longest_wait(options: &StageOptions, stage_count: usize) -> Duration {
    // `--lead` is the time between the decision to start and the start.
    let before_each_stage = options.max_wait + options.lead;
    // `--at` sets a fixed start time. If that time has passed, `to_std` fails, and there is nothing to wait for.
    let until_fixed_start = match options.at {
        Some(at) => (at - Utc::now()).to_std().unwrap_or_default(),
        None => Duration::ZERO,
    };
    before_each_stage * stage_count as u32 + until_fixed_start
}

pub fn apply_settings(container: &mut Value, settings: &StageSettings) {
    for (name, value) in settings.variables() {
        override_variable(container, &json!({"name": name, "value": value}));
    }
}

/// Adds a variable to a container, unless the manifest sets it.
pub fn add_variable(container: &mut Value, variable: &Value) {
    if find_variable(container, &variable["name"]).is_none() {
        append(&mut container["env"], variable.clone());
    }
}

/// Sets a variable in a container, even if the manifest sets it to another value.
pub fn override_variable(container: &mut Value, variable: &Value) {
    match find_variable(container, &variable["name"]) {
        // Keep the variable's position, because later variables may refer to it.
        Some(existing) => existing.clone_from(variable),
        None => append(&mut container["env"], variable.clone()),
    }
}

fn find_variable<'a>(container: &'a mut Value, name: &Value) -> Option<&'a mut Value> {
    let mut variables = items_mut(container, "env").iter_mut();
    variables.find(|variable| variable["name"] == *name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_pod_is_made_again_because_k6_has_failed() {
        let eviction = json!({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]});
        let rule = |action: &str| json!({"action": action, "onExitCodes": {"operator": "In", "values": [99]}});
        for (own_rules, expected) in [
            (json!(null), vec![eviction.clone()]),
            (json!([rule("FailJob")]), vec![rule("FailJob"), eviction.clone()]),
            (json!([rule("Ignore")]), vec![rule("FailIndex"), eviction.clone()]),
        ] {
            let policy = json!({"rules": own_rules});
            let mut job_spec = json!({"podFailurePolicy": policy, "backoffLimitPerIndex": 3});
            run_each_pod_once(&mut job_spec, 2);
            assert_eq!(job_spec["podFailurePolicy"]["rules"], json!(expected));
            assert_eq!(job_spec["backoffLimitPerIndex"], 0);
            assert_eq!(job_spec["completionMode"], "Indexed");
        }
    }

    #[test]
    fn a_deadline_does_not_count_the_wait_for_the_start() {
        for (job, pod, expected) in [
            (json!(null), json!(null), (json!(null), json!(null), None)),
            (json!(10), json!(null), (json!(910), json!(null), Some(10))),
            (json!(60), json!(20), (json!(960), json!(920), Some(20))),
        ] {
            let pod = json!({"spec": {"activeDeadlineSeconds": pod}});
            let mut job_spec = json!({"activeDeadlineSeconds": job, "template": pod});
            let load = prolong_deadlines(&mut job_spec, Duration::from_mins(15));
            let pod = &job_spec["template"]["spec"]["activeDeadlineSeconds"];
            let deadlines = (job_spec["activeDeadlineSeconds"].clone(), pod.clone(), load);
            assert_eq!(deadlines, expected);
        }
    }
}
