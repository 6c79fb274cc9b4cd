//! Pure functions that read facts about a load test from its Job and pods.
//!
//! The runners are the Job's pods. Each pod has one container per test stage, which is a warm-up or the main test. In
//! that container, the agent (tminus-agent) starts and controls k6.

mod containers;
mod job_names;
mod late_failures;
mod missing_lines;
mod probes;
mod remainder;

use k8s_openapi::api::batch::v1::{Job, JobCondition, SuccessPolicyRule};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod, PodCondition};
use kube::ResourceExt;
use model::{Error, check};
use program::warn_once;
use protocol::{Setup, StageName};
use tracing::warn;

use crate::ClusterOptions;
pub use containers::{
    AGENT_MOUNT, AGENT_PROGRAM, BEFORE_SHELL_SCRIPT, Bypass, FILE_PARTS_VOLUME, PodContainer,
    TOKEN_VOLUME, containers, containers_of_job, is_from_run, pod_spec,
};
pub use job_names::{name_of_run, parse_job_name, possible_names};
pub use late_failures::{containers_with_second_load, failure_after_stages, has_index_failed};
pub use missing_lines::check_for_start;
pub(crate) use probes::probes_of_k6;
pub use remainder::{Remainder, UNPACKING, ends_with_its_load, remainder, time_to_end};
pub(crate) use remainder::{agent_container_statuses, has_succeeded};

/// The environment variable with the index of a Job's first runner. Runners are numbered across all clusters: if the
/// first cluster has four, the second one's begin at 4.
pub(crate) const FIRST_INDEX: &str = "TMINUS_FIRST_INDEX";

/// How many pods the Job runs at the same time.
pub fn pods_at_once(job: &Job) -> usize {
    let Some(spec) = &job.spec else {
        return 1;
    };
    let parallelism = spec.parallelism.unwrap_or(1);
    // A Job never runs more pods than its `completions`.
    let pods = match spec.completions {
        Some(completions) => parallelism.min(completions),
        None => parallelism,
    };
    // The API server rejects negative numbers.
    usize::try_from(pods).unwrap_or(0)
}

/// Whether the Job replaces a pod whose k6 failed. Jobs that `tminus run` creates do not.
pub fn replaces_failed_pods(job: &Job) -> bool {
    let Some(spec) = &job.spec else {
        // Kubernetes retries by default.
        return true;
    };
    if let Some(policy) = &spec.pod_failure_policy {
        for rule in &policy.rules {
            // `Ignore` replaces the pod without counting it towards the backoff limit.
            if rule.on_exit_codes.is_some() && rule.action == "Ignore" {
                return true;
            }
        }
    }
    retries_pods(job)
}

/// Whether the Job replaces a pod that was evicted or preempted. Jobs that `tminus run` creates do.
pub(crate) fn replaces_disrupted_pods(job: &Job) -> bool {
    let policy = job
        .spec
        .as_ref()
        .and_then(|spec| spec.pod_failure_policy.as_ref());
    let mut rules = policy.iter().flat_map(|policy| &policy.rules);
    let ignores_disruption =
        rules.any(|rule| rule.on_pod_conditions.is_some() && rule.action == "Ignore");
    ignores_disruption || retries_pods(job)
}

/// Without a backoff limit, Kubernetes retries by default.
fn retries_pods(job: &Job) -> bool {
    let spec = job.spec.as_ref();
    spec.and_then(|spec| spec.backoff_limit_per_index.or(spec.backoff_limit)) != Some(0)
}

/// Whether the pod is being evicted or deleted. The Job replaces such a pod even if it does not replace failed ones.
pub(crate) fn is_evicted_or_deleted(pod: &Pod) -> bool {
    disruption(pod).is_some() || pod.metadata.deletion_timestamp.is_some()
}

/// Why Kubernetes is removing the pod from its node: for instance, it is evicted or must make room for another pod.
pub fn disruption(pod: &Pod) -> Option<&PodCondition> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == "DisruptionTarget" && condition.status == "True")
}

fn phase_of(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

pub fn has_finished(pod: &Pod) -> bool {
    matches!(phase_of(pod), Some("Succeeded" | "Failed"))
}

pub fn container_statuses(pod: &Pod) -> Vec<&ContainerStatus> {
    let mut all = Vec::new();
    if let Some(status) = &pod.status {
        all.extend(status.container_statuses.iter().flatten());
        all.extend(status.init_container_statuses.iter().flatten());
    }
    all
}

pub fn status_by_name<'a>(pod: &'a Pod, container: &str) -> Option<&'a ContainerStatus> {
    let mut statuses = container_statuses(pod).into_iter();
    statuses.find(|status| status.name == container)
}

/// How a container exited. `None` if it is waiting or running.
pub fn termination(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.as_ref()?.terminated.as_ref()
}

/// The Kueue queue that decides when the Job runs. Only the queue may resume such a Job, and it can suspend it again.
pub fn queue(job: &Job) -> Option<&str> {
    let queue = job.labels().get("kueue.x-k8s.io/queue-name")?;
    if queue.is_empty() { None } else { Some(queue) }
}

/// Whether the Job is suspended, and creates its pods only after it is resumed, for instance by Kueue.
pub(crate) fn is_suspended(job: &Job) -> bool {
    job.spec
        .as_ref()
        .is_some_and(|spec| spec.suspend == Some(true))
}

/// Whether the Job has completed or failed.
pub fn is_over(job: &Job) -> bool {
    true_condition(job, ["Complete", "Failed"]).is_some()
}

/// Whether the Job is over, or has failed and only waits for its pods to end.
pub(crate) fn creates_no_more_pods(job: &Job) -> bool {
    is_over(job) || failure_condition(job).is_some()
}

/// In Unix seconds. `None` unless the Job is over.
pub(crate) fn finished_at(job: &Job) -> Option<i64> {
    let condition = true_condition(job, ["Complete", "Failed"])?;
    Some(condition.last_transition_time.as_ref()?.0.as_second())
}

/// The label selector for a Job's pods. It leaves out those of an earlier Job with the same name.
pub(crate) fn pod_selector(job: &Job) -> String {
    let uid = job.metadata.uid.as_deref().unwrap_or_default();
    format!("batch.kubernetes.io/controller-uid={uid}")
}

/// `None` until the pod is scheduled.
pub(crate) fn node_of(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

/// The first condition that is true and has one of these types.
fn true_condition<'a>(job: &'a Job, types: [&str; 2]) -> Option<&'a JobCondition> {
    let mut conditions = job.status.as_ref()?.conditions.iter().flatten();
    conditions
        .find(|condition| condition.status == "True" && types.contains(&condition.type_.as_str()))
}

/// `tminus` ends a Job by setting its `activeDeadlineSeconds` to this value.
pub(crate) const DEADLINE_TO_END_JOB: i64 = 1;

/// Whether the user limited how long the Job or its pods may run.
pub fn has_deadline(job: &Job) -> bool {
    let pod_deadline = pod_spec(job).and_then(|pod| pod.active_deadline_seconds);
    deadline(job).is_some() || pod_deadline.is_some()
}

/// How many seconds the Job may run. `None` if there is no limit.
fn deadline(job: &Job) -> Option<i64> {
    job.spec.as_ref()?.active_deadline_seconds
}

/// Whether Kubernetes ended the pods because they ran for longer than the user's `activeDeadlineSeconds`.
pub fn is_past_deadline(job: &Job) -> bool {
    let reason = failure_condition(job).and_then(|failure| failure.reason.as_deref());
    reason == Some("DeadlineExceeded") && !was_ended_by_tminus(job)
}

pub fn was_ended_by_tminus(job: &Job) -> bool {
    deadline(job) == Some(DEADLINE_TO_END_JOB)
}

/// The condition that marks the Job as failed. It first gets FailureTarget, and then Failed once its pods have ended.
fn failure_condition(job: &Job) -> Option<&JobCondition> {
    true_condition(job, ["FailureTarget", "Failed"])
}

/// Says why the Job is deleting all its pods. `None` if the Job has not failed.
pub(crate) fn reason_to_delete_pods(job: &Job) -> Option<String> {
    if was_ended_by_tminus(job) {
        return Some("tminus has ended the Job".to_owned());
    }
    let message = failure_condition(job)?.message.clone();
    Some(message.unwrap_or("the Job has failed".to_owned()))
}

/// Describes the failure that stops the Job from creating its missing pods. `None` if there is no such failure.
pub fn failure_reason(job: &Job) -> Option<String> {
    if let Some(reason) = reason_to_delete_pods(job) {
        return Some(reason);
    }
    // An Indexed Job may continue after a pod failed, but does not replace that pod.
    let failed_indexes = job.status.as_ref()?.failed_indexes.as_ref()?;
    if failed_indexes.is_empty() {
        return None;
    }
    Some("pod failed, and the Job does not replace it".to_owned())
}

/// The names of all stages, in the order in which a pod runs them. Fails if the Job's containers cannot take part in a
/// load test.
pub fn stages(job: &Job) -> Result<Vec<StageName>, Error> {
    let job_containers = containers_of_job(job);
    for container in &job_containers {
        if container.runs_k6_without_agent() && !container.is_plain_k6_before_test() {
            return Err(Error::Usage(container.advice_on_command()));
        }
    }

    let mut stages = Vec::new();
    for container in &job_containers {
        let Some(stage) = container.stage() else {
            // Only a container with the variable TMINUS_RUN starts the agent, and so runs a stage.
            continue;
        };
        if !stage.is_valid() {
            // The stage's result is written to a directory of this name.
            return Err(Error::Usage(format!(
                "the container {} has a TMINUS_STAGE that is not a valid name: use letters, digits, `-` and `_`",
                container.spec.name
            )));
        }
        if is_reserved(&stage) {
            return Err(Error::Usage(format!(
                "a stage cannot have the name {stage}: choose another one with TMINUS_STAGE in the container {}",
                container.spec.name
            )));
        }
        if stages.contains(&stage) {
            return Err(Error::Usage(format!(
                "two containers run the stage {stage}: choose one with `run --stage {stage}=CONTAINER`, or with \
                TMINUS_STAGE"
            )));
        }
        stages.push(stage);
    }
    if stages.is_empty() {
        return Err(Error::Usage(
            "no container of this Job has the variable TMINUS_RUN: see docs/baked-image.md"
                .to_owned(),
        ));
    }
    Ok(stages)
}

/// Fails if this Job's runners cannot run one test together with those of other Jobs.
///
/// `setup`: the command's `--setup`.
pub(crate) fn check_for_several_jobs(job: &Job, setup: Option<Setup>) -> Result<(), Error> {
    let containers = containers_of_job(job);
    let is_once_in_job = containers
        .iter()
        .any(|container| container.variable("TMINUS_SETUP") == Some("once"));
    check(
        !is_once_in_job && setup != Some(Setup::Once),
        "--setup once works only with one script in one cluster, because runners cannot read the setup() data of \
        another Job: leave it out",
    )
}

/// The options that kubectl and `tminus` need to find a Job, each with a space before it.
pub fn options_to_find(job: &Job, cluster: &ClusterOptions) -> String {
    let mut options = String::new();
    if let Some(namespace) = &job.metadata.namespace {
        options += &format!(" -n {namespace}");
    }
    if let Some(context) = &cluster.context {
        options += &format!(" --context {context}");
    }
    options
}

/// Whether a stage cannot have this name. The run's ConfigMap stores each stage's start time under the stage's name,
/// and already uses the keys `abort` and `kill` to tell all runners to stop.
pub(crate) fn is_reserved(stage: &str) -> bool {
    stage == "abort" || stage == "kill"
}

/// Warns about settings of the Job that may surprise the user.
pub fn warn_of_surprises(job: &Job) {
    for container in containers_of_job(job) {
        let name = &container.spec.name;
        if container.is_plain_k6_before_test() {
            warn_once(format!(
                "the init container {name} runs plain k6: it starts as soon as its pod does, and has no result"
            ));
        }
        let probes = probes_of_k6(&container).join(" and the ");
        if container.starts_agent() && !probes.is_empty() {
            warn_once(format!(
                "remove the {probes} from the container {name}: behind tminus-agent, no probe reaches k6's API"
            ));
        }
    }
    let restart_policy = pod_spec(job).and_then(|pod| pod.restart_policy.as_deref());
    if restart_policy == Some("OnFailure") {
        warn!(
            "this Job has `restartPolicy: OnFailure`: a container that fails is restarted without running the test \
             again, and each restart counts towards `backoffLimit`, which ends all pods. Use `restartPolicy: Never`"
        );
    }
    if let Some(spec) = &job.spec
        && let Some(completions) = spec.completions
        && completions > spec.parallelism.unwrap_or(1)
    {
        warn!(
            "this Job has more `completions` than `parallelism`: pods that are created after others finish are too \
            late"
        );
    }
    if fails_before_last_index(job) {
        warn_once(
            "this Job's `backoffLimit` applies in addition to `backoffLimitPerIndex`: if the test fails, Kubernetes \
            deletes the other runners with their logs, and cuts off their commands after k6. Remove `backoffLimit`",
        );
    }
    if succeeds_before_last_pod(job) {
        warn_once(
            "this Job's `successPolicy` deletes the other runners as soon as some have succeeded, which can cut off \
            their load or the commands after k6: remove it",
        );
    }
}

/// Whether a Job with a limit for each index also has one for all pods, which a failed test exceeds.
fn fails_before_last_index(job: &Job) -> bool {
    let Some(spec) = &job.spec else {
        return false;
    };
    let is_below_pods = |limit: i32| i64::from(limit) < pods_at_once(job) as i64;
    spec.backoff_limit_per_index.is_some() && spec.backoff_limit.is_some_and(is_below_pods)
}

fn succeeds_before_last_pod(job: &Job) -> bool {
    let Some(policy) = job
        .spec
        .as_ref()
        .and_then(|spec| spec.success_policy.as_ref())
    else {
        return false;
    };
    let pods = pods_at_once(job) as u32;
    let needs_all = |rule: &SuccessPolicyRule| match (rule.succeeded_count, &rule.succeeded_indexes)
    {
        (Some(count), _) => count.unsigned_abs() >= pods,
        (None, Some(indexes)) => (0..pods).all(|index| lists_index(indexes, index)),
        (None, None) => true,
    };
    !policy.rules.iter().all(needs_all)
}

/// `list`: such as `1,3-5`.
fn lists_index(list: &str, index: u32) -> bool {
    list.split(',').any(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        matches!((first.parse(), last.parse()), (Ok(first), Ok(last)) if (first..=last).contains(&index))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn job(spec: Value) -> Job {
        serde_json::from_value(json!({"spec": spec})).unwrap()
    }

    fn with_containers(init: Value, containers: Value) -> Job {
        let pod = json!({"initContainers": init, "containers": containers});
        job(json!({"template": {"spec": pod}}))
    }

    #[test]
    fn a_job_runs_no_more_pods_at_once_than_it_needs() {
        for (spec, pods) in [
            (json!({"template": {}}), 1),
            (json!({"template": {}, "parallelism": 6}), 6),
            (json!({"template": {}, "parallelism": 3, "completions": 2}), 2),
            (json!({"template": {}, "parallelism": 2, "completions": 6}), 2),
        ] {
            assert_eq!(pods_at_once(&job(spec.clone())), pods, "{spec}");
        }
    }

    #[test]
    fn rules_decide_whether_a_failed_pod_is_replaced() {
        let codes = json!({"operator": "In", "values": [99]});
        let ignores = json!({"rules": [{"action": "Ignore", "onExitCodes": codes}]});
        for (spec, replaces) in [
            (json!({"template": {}}), true),
            (json!({"template": {}, "backoffLimit": 6}), true),
            (json!({"template": {}, "backoffLimit": 0}), false),
            (json!({"template": {}, "backoffLimit": 6, "backoffLimitPerIndex": 0}), false),
            (json!({"template": {}, "backoffLimit": 0, "podFailurePolicy": ignores}), true),
        ] {
            assert_eq!(replaces_failed_pods(&job(spec.clone())), replaces, "{spec}");
        }
    }

    #[test]
    fn a_backoff_limit_beside_that_of_each_index_must_let_all_pods_fail() {
        for (limit, per_index, fails_early) in [
            (0, Some(0), true),
            (2, Some(0), true),
            (3, Some(0), false),
            // The API server's default, if there is a limit for each index.
            (i32::MAX, Some(0), false),
            (0, None, false),
        ] {
            let spec = json!({
                "template": {}, "parallelism": 3, "backoffLimit": limit, "backoffLimitPerIndex": per_index,
            });
            assert_eq!(fails_before_last_index(&job(spec)), fails_early, "{limit} {per_index:?}");
        }
    }

    #[test]
    fn a_success_policy_deletes_runners_unless_each_rule_needs_all() {
        for (rules, deletes) in [
            (json!([{"succeededCount": 3}, {"succeededIndexes": "0,1-2"}]), false),
            (json!([{"succeededCount": 3}, {"succeededIndexes": "0,2"}]), true),
            (json!([{"succeededCount": 2, "succeededIndexes": "0-2"}]), true),
        ] {
            let spec = json!({"template": {}, "parallelism": 3, "successPolicy": {"rules": rules}});
            assert_eq!(succeeds_before_last_pod(&job(spec)), deletes, "{rules}");
        }
    }

    #[test]
    fn the_stages_are_the_containers_that_take_part() {
        let run = json!({"name": "TMINUS_RUN", "value": "1"});
        let warm_up =
            json!({"name": "w", "env": [run, {"name": "TMINUS_STAGE", "value": "warmup"}]});
        let main = json!({"name": "m", "env": [run]});
        let stages = |init, containers| {
            stages(&with_containers(init, containers)).map_err(|error| error.to_string())
        };
        assert_eq!(
            stages(json!([warm_up]), json!([main])),
            Ok(vec!["warmup".into(), "main".into()])
        );
        for (containers, says) in [
            (json!([{"name": "m"}]), "TMINUS_RUN"),
            (json!([main, main]), "two containers"),
            (
                json!([{"name": "m", "env": [run, {"name": "TMINUS_STAGE", "value": "../a"}]}]),
                "not a valid name",
            ),
            (
                json!([{"name": "m", "env": [run, {"name": "TMINUS_STAGE", "value": "kill"}]}]),
                "name kill",
            ),
            (
                json!([{"name": "m", "command": ["k6", "run", "a.js"]}]),
                "remove its `command:`",
            ),
            (
                json!([{"name": "m", "command": ["sh", "-c", "k6 run a.js"]}]),
                "begin its `command:` with the two items `tminus-agent` and `--`",
            ),
        ] {
            let error = stages(json!([]), containers).unwrap_err();
            assert!(error.contains(says), "{error}");
        }
    }
}
