//! What is left of a Job when its run is over: pods that are still waiting for a node or an image, or containers that
//! keep running, such as a sidecar.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::ResourceExt;

use super::{
    container_statuses, containers, has_finished, is_evicted_or_deleted, is_over, is_suspended,
    phase_of, pods_at_once, replaces_failed_pods, termination,
};

/// How long runners may take to end after the test. They do so at once, but a busy node can be slow to say so.
const RUNNER_EXIT_TIMEOUT: Duration = Duration::from_secs(40);
/// The same for other containers, which may never exit.
const OTHER_CONTAINER_EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long Kubernetes may take to mark a Job as finished after its last pod has ended. A Job that takes longer is
/// about to create more pods.
const JOB_END_TIMEOUT: Duration = Duration::from_secs(3);

/// The name of the init container that unpacks tminus-agent.
pub const UNPACKING: &str = "tminus-agent";

/// What to do about a Job whose run is over.
#[derive(Debug, PartialEq)]
pub enum Remainder {
    /// Do nothing: the Job has ended, or Kubernetes is about to mark it as finished.
    Nothing,
    /// Check again soon: the Job and its pods may still end on their own.
    MayEnd,
    /// End the Job, which deletes its unfinished pods: they are waiting to start, or the Job would create more.
    MustBeEnded,
    /// Leave the Job as it is: these containers are still running, and the user may need their logs or files.
    Runs(BTreeSet<String>),
}

/// A pod's progress, which shows whether deleting the pod would lose any logs.
enum PodState {
    /// The pod has finished, or is already being deleted.
    Ended,
    /// Its containers have exited, but its phase does not show that yet. Ending the Job would still delete it.
    AboutToEnd,
    /// None of the user's containers has run, so there are no logs.
    NeverStarted,
    /// A container has run, and the next one has not started yet.
    BetweenContainers,
    /// One of the user's containers is running, or is about to run after the last stage.
    Running,
}

/// Decides what to do about a Job whose run is over.
///
/// - `reporting_pods`: the names of those whose agent has reported. On a busy node, their status may not show that yet.
/// - `waited`: how long the pods and the Job have had to end on their own.
pub fn remainder(
    job: &Job,
    pods: &[Arc<Pod>],
    reporting_pods: &BTreeSet<String>,
    waited: Duration,
) -> Remainder {
    if is_over(job) {
        return Remainder::Nothing;
    }
    if is_suspended(job) && pods.is_empty() {
        // End the Job, because it would create its pods if Kueue or a user resumed it later.
        return Remainder::MustBeEnded;
    }
    let mut has_unstarted_pod = false;
    let mut has_pod_between_containers = false;
    let mut has_pod_about_to_end = false;
    let mut running = BTreeSet::new();
    for pod in pods {
        match state_of(pod, reporting_pods.contains(&pod.name_any())) {
            PodState::Ended => {}
            PodState::AboutToEnd => has_pod_about_to_end = true,
            PodState::NeverStarted => has_unstarted_pod = true,
            PodState::BetweenContainers => has_pod_between_containers = true,
            PodState::Running => running.extend(busy_containers(pod)),
        }
    }
    let is_time_up = waited > time_to_end(job, pods, reporting_pods);
    // Check this first, because ending the Job deletes running pods and their logs.
    if !running.is_empty() {
        // Sidecars may never end. They matter only if other pods must be removed after them.
        let has_waiting_pod = has_unstarted_pod || has_pod_between_containers;
        let is_over =
            is_time_up || (!has_waiting_pod && pods.iter().all(|pod| has_only_sidecars_left(pod)));
        return if is_over { Remainder::Runs(running) } else { Remainder::MayEnd };
    }
    let have_all_ended = !has_unstarted_pod && !has_pod_between_containers;
    if have_all_ended && (have_all_succeeded(job, pods) || creates_no_more_pods(job, pods)) {
        // Kubernetes will soon mark the Job as finished. Ending the Job now would mark even a successful one as failed.
        return Remainder::Nothing;
    }
    if (has_pod_between_containers || has_pod_about_to_end) && !is_time_up {
        // The pod may still end on its own: if the run was aborted, its next container exits right after it starts.
        return Remainder::MayEnd;
    }
    if !have_all_ended {
        // No container is running, so end the Job.
        return Remainder::MustBeEnded;
    }
    if waited > JOB_END_TIMEOUT {
        // The Job is still not finished, so it is about to create more pods. End it.
        Remainder::MustBeEnded
    } else {
        Remainder::MayEnd
    }
}

/// How long a Job's pods have to end on their own after the test has ended or was aborted.
///
/// `reporting_pods`: the names of those whose agent has reported.
pub fn time_to_end(job: &Job, pods: &[Arc<Pod>], reporting_pods: &BTreeSet<String>) -> Duration {
    let mut runners = pods
        .iter()
        .filter(|pod| reporting_pods.contains(&pod.name_any()));
    let is_runner_left = runners.any(|pod| !has_runner_ended(pod));
    if is_runner_left || ends_with_its_load(job, pods) {
        RUNNER_EXIT_TIMEOUT
    } else {
        OTHER_CONTAINER_EXIT_TIMEOUT
    }
}

/// Whether the node has reported the end of the pod, or of all its containers that start tminus-agent.
fn has_runner_ended(pod: &Pod) -> bool {
    if is_finished_or_deleted(pod) {
        return true;
    }
    let mut statuses = agent_container_statuses(pod).into_iter();
    statuses.all(|status| status.is_some_and(has_ever_exited))
}

fn is_finished_or_deleted(pod: &Pod) -> bool {
    has_finished(pod) || pod.metadata.deletion_timestamp.is_some()
}

/// Whether the pod's main test has ended, and nothing follows it. If all stages are init containers, something does.
fn has_only_sidecars_left(pod: &Pod) -> bool {
    is_finished_or_deleted(pod) || (has_runner_ended(pod) && !are_all_stages_init_containers(pod))
}

pub(super) fn are_all_stages_init_containers(pod: &Pod) -> bool {
    let mut all = pod.spec.iter().flat_map(containers);
    !all.any(|container| container.starts_agent() && !container.is_init)
}

/// Whether enough pods have succeeded to reach the Job's `completions`.
fn have_all_succeeded(job: &Job, pods: &[Arc<Pod>]) -> bool {
    // Without `completions`, a Job creates no more pods once one has succeeded.
    let completions = job
        .spec
        .as_ref()
        .and_then(|spec| spec.completions)
        .unwrap_or(1);
    let succeeded_pods = pods.iter().filter(|pod| has_succeeded(pod));
    succeeded_pods.count() as i32 >= completions
}

/// A pod's phase follows its containers only after a second or more.
pub fn has_succeeded(pod: &Pod) -> bool {
    if has_finished(pod) {
        return phase_of(pod) == Some("Succeeded");
    }
    exit_codes(pod).is_some_and(|codes| codes.iter().all(|code| *code == 0))
}

/// The exit codes of the regular containers. `None` unless all have exited. Kubernetes then ends any native sidecars.
fn exit_codes(pod: &Pod) -> Option<Vec<i32>> {
    let statuses = pod.status.as_ref()?.container_statuses.iter().flatten();
    let codes: Vec<_> = statuses
        .map(|container| termination(container).map(|end| end.exit_code))
        .collect::<Option<_>>()?;
    (!codes.is_empty()).then_some(codes)
}

/// Whether the Job has created a pod for each runner, and replaces none of them.
fn creates_no_more_pods(job: &Job, pods: &[Arc<Pod>]) -> bool {
    let has_all_pods = pods.len() >= pods_at_once(job);
    // A Job replaces an evicted or deleted pod even if it does not replace failed ones.
    let replaces_removed_pod = pods.iter().any(|pod| is_evicted_or_deleted(pod));
    has_all_pods && !replaces_failed_pods(job) && !replaces_removed_pod
}

fn state_of(pod: &Pod, has_reported: bool) -> PodState {
    if is_finished_or_deleted(pod) {
        return PodState::Ended;
    }
    if exit_codes(pod).is_some() {
        return PodState::AboutToEnd;
    }
    if !busy_containers(pod).is_empty() {
        return PodState::Running;
    }
    let mut containers = user_container_statuses(pod).into_iter();
    if has_reported || containers.any(has_ever_exited) {
        PodState::BetweenContainers
    } else {
        PodState::NeverStarted
    }
}

fn has_ever_exited(container: &ContainerStatus) -> bool {
    termination(container).is_some() || container.restart_count > 0
}

/// The statuses of the user's containers: all except the init container that `tminus run` adds.
fn user_container_statuses(pod: &Pod) -> Vec<&ContainerStatus> {
    let mut statuses = container_statuses(pod);
    statuses.retain(|container| container.name != UNPACKING);
    statuses
}

/// The status of each container that starts tminus-agent, or `None` if the node has not reported one yet.
pub fn agent_container_statuses(pod: &Pod) -> Vec<Option<&ContainerStatus>> {
    let statuses = container_statuses(pod);
    let status_of = |name: &str| statuses.iter().copied().find(|status| status.name == name);
    pod.spec
        .iter()
        .flat_map(containers)
        .filter(|container| container.starts_agent())
        .map(|container| status_of(&container.spec.name))
        .collect()
}

/// The containers that are running. Once all stages have succeeded, those that have yet to start count too, such as an
/// upload whose image is being pulled.
fn busy_containers(pod: &Pod) -> BTreeSet<String> {
    let stages = agent_container_statuses(pod);
    let has_passed = |status: &Option<&ContainerStatus>| {
        status
            .and_then(termination)
            .is_some_and(|end| end.exit_code == 0)
    };
    let have_stages_passed = !stages.is_empty() && stages.iter().all(has_passed);
    user_container_statuses(pod)
        .into_iter()
        .filter(|container| {
            container.state.as_ref().is_some_and(|state| {
                state.running.is_some() || (state.waiting.is_some() && have_stages_passed)
            })
        })
        .map(|container| container.name.clone())
        .collect()
}

/// Whether a Job's pods end with their last stage: no other container runs then, and no other pods follow.
///
/// `pods`: the Job's pods, to which a cluster policy may have added containers, such as a sidecar.
pub fn ends_with_its_load(job: &Job, pods: &[Arc<Pod>]) -> bool {
    let spec = job.spec.as_ref();
    let parallelism = spec.and_then(|spec| spec.parallelism).unwrap_or(1);
    let completions = spec
        .and_then(|spec| spec.completions)
        .unwrap_or(parallelism);
    let more_pods_follow = completions > parallelism;
    let pod_specs = pods.iter().filter_map(|pod| pod.spec.as_ref());
    let mut all_containers = pod_specs.flat_map(containers);
    !more_pods_follow
        && all_containers.all(|container| container.is_init || container.starts_agent())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// If no agent has reported.
    fn remainder(job: &Job, pods: &[Arc<Pod>], waited: Duration) -> Remainder {
        super::remainder(job, pods, &BTreeSet::new(), waited)
    }

    /// A pod whose containers `warmup`, `k6` and `sidecar` are in these states.
    fn pod(phase: &str, warm_up: Value, k6: Value, sidecar: Value) -> Arc<Pod> {
        let status = |name: &str, state: Value| json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        let spec = json!({"containers": [{"name": "sidecar", "command": ["proxy"]}]});
        let pod = json!({"metadata": {}, "spec": spec, "status": {
            "phase": phase,
            "initContainerStatuses": [status(UNPACKING, json!({"running": {}})), status("warmup", warm_up)],
            "containerStatuses": [status("k6", k6), status("sidecar", sidecar)],
        }});
        Arc::new(serde_json::from_value(pod).unwrap())
    }

    #[test]
    fn a_container_that_a_policy_adds_may_outlive_the_load() {
        let k6 = json!({"name": "k6", "args": ["run", "a.js"], "env": [{"name": "TMINUS_RUN"}]});
        let proxy = json!({"name": "proxy", "command": ["proxy"]});
        let native_sidecar = json!({"name": "proxy", "restartPolicy": "Always"});
        for (init, containers, expected) in [
            (json!([]), json!([k6]), true),
            (json!([native_sidecar]), json!([k6]), true),
            (json!([]), json!([k6, proxy]), false),
        ] {
            let pod = json!({"spec": {"initContainers": init, "containers": containers}});
            let pod = Arc::new(serde_json::from_value(pod).unwrap());
            assert_eq!(ends_with_its_load(&Job::default(), &[pod]), expected, "{containers}");
        }
    }

    #[test]
    fn a_runner_keeps_its_log_on_a_node_that_is_slow_to_report_its_end() {
        let k6 = json!({"name": "k6", "args": ["run", "a.js"], "env": [{"name": "TMINUS_RUN"}]});
        let status = json!({"name": "k6", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": {"terminated": {"exitCode": 76}}});
        let pod = json!({"spec": {"containers": [k6]}, "status": {"phase": "Running", "containerStatuses": [status]}});
        let pods = [Arc::new(serde_json::from_value(pod).unwrap())];
        for (seconds, expected) in [(11, Remainder::MayEnd), (41, Remainder::MustBeEnded)] {
            assert_eq!(remainder(&Job::default(), &pods, Duration::from_secs(seconds)), expected);
        }
    }

    #[test]
    fn a_runner_keeps_its_log_on_a_node_that_is_slow_to_report_its_start() {
        let pod = json!({"metadata": {"name": "a"}, "status": {"phase": "Pending"}});
        let pods = [Arc::new(serde_json::from_value(pod).unwrap())];
        for (reporting, expected) in [("a", Remainder::MayEnd), ("b", Remainder::MustBeEnded)] {
            let reporting = BTreeSet::from([reporting.to_owned()]);
            let left = super::remainder(&Job::default(), &pods, &reporting, Duration::ZERO);
            assert_eq!(left, expected);
        }
    }

    #[test]
    fn a_slow_node_gets_as_long_to_report_the_end_of_a_shell_or_of_k6_beside_a_sidecar() {
        let agent = json!([{"name": "TMINUS_RUN"}]);
        let k6 = json!({"name": "k6", "args": ["run", "a.js"], "env": agent});
        let shell = json!({"name": "k6", "command": ["sh", "entrypoint.sh"], "env": agent});
        let beside_sidecar = json!([k6, {"name": "proxy", "command": ["proxy"]}]);
        let status = |state: &str| json!([{"name": "k6", "state": {state: {}}}]);
        for (containers, phase, statuses, reporting, seconds) in [
            (&json!([shell]), "Running", status("running"), "a", 40),
            (&beside_sidecar, "Running", status("running"), "a", 40),
            (&beside_sidecar, "Pending", status("waiting"), "a", 40),
            (&beside_sidecar, "Pending", json!([]), "a", 40),
            // Only the sidecar is left.
            (&beside_sidecar, "Running", status("terminated"), "a", 10),
            // Its warm-up has failed, so k6 never starts.
            (&beside_sidecar, "Failed", status("waiting"), "a", 10),
            // It never became a runner.
            (&beside_sidecar, "Pending", status("waiting"), "b", 10),
        ] {
            let pod = json!({
                "metadata": {"name": "a"},
                "spec": {"containers": containers},
                "status": {"phase": phase, "containerStatuses": statuses},
            });
            let pods = [Arc::new(serde_json::from_value(pod).unwrap())];
            let reporting = BTreeSet::from([reporting.to_owned()]);
            let time = time_to_end(&Job::default(), &pods, &reporting);
            assert_eq!(time.as_secs(), seconds, "{containers} {phase} {statuses}");
        }
    }

    #[test]
    fn a_job_that_passes_is_never_ended_and_no_sidecar_is_awaited() {
        let k6 = json!({"name": "k6", "env": [{"name": "TMINUS_RUN"}]});
        let other = json!({"name": "other"});
        let status = |name: &str, state: &str| json!({"name": name, "state": {state: {}}});
        let ended = status("k6", "terminated");
        let runs_other = || Remainder::Runs(BTreeSet::from(["other".to_owned()]));
        for (spec, statuses, at_first, in_the_end) in [
            (
                json!({"containers": [k6]}),
                json!({"containerStatuses": [ended]}),
                Remainder::Nothing,
                Remainder::Nothing,
            ),
            // Kubernetes is ending a native sidecar.
            (
                json!({"initContainers": [other], "containers": [k6]}),
                json!({"initContainerStatuses": [status("other", "running")], "containerStatuses": [ended]}),
                Remainder::Nothing,
                Remainder::Nothing,
            ),
            (
                json!({"containers": [k6, other]}),
                json!({"containerStatuses": [ended, status("other", "running")]}),
                runs_other(),
                runs_other(),
            ),
            // The image of an upload is being pulled.
            (
                json!({"initContainers": [k6], "containers": [other]}),
                json!({"initContainerStatuses": [ended], "containerStatuses": [status("other", "waiting")]}),
                Remainder::MayEnd,
                runs_other(),
            ),
        ] {
            let pod = json!({"spec": spec, "status": statuses});
            let pods = [Arc::new(serde_json::from_value(pod.clone()).unwrap())];
            assert_eq!(remainder(&Job::default(), &pods, Duration::ZERO), at_first, "{pod}");
            assert_eq!(remainder(&Job::default(), &pods, Duration::MAX), in_the_end, "{pod}");
        }
    }

    #[test]
    fn a_job_is_ended_when_its_pods_would_wait() {
        let (waits, runs) = (json!({"waiting": {}}), json!({"running": {}}));
        let ended = json!({"terminated": {"exitCode": 0}});
        let pending = || pod("Pending", waits.clone(), waits.clone(), waits.clone());
        let between = || pod("Pending", ended.clone(), waits.clone(), waits.clone());
        let at_work = || pod("Running", ended.clone(), runs.clone(), runs.clone());
        let with_sidecar = || pod("Running", ended.clone(), ended.clone(), runs.clone());
        let complete = || pod("Succeeded", ended.clone(), ended.clone(), ended.clone());
        let failed = || pod("Failed", ended.clone(), ended.clone(), ended.clone());
        let sidecar = || Remainder::Runs(BTreeSet::from(["sidecar".to_owned()]));
        let k6_and_sidecar =
            || Remainder::Runs(BTreeSet::from(["k6".to_owned(), "sidecar".to_owned()]));
        let job = Job::default();
        for (pods, at_first, in_the_end) in [
            (vec![pending(), pending()], Remainder::MustBeEnded, Remainder::MustBeEnded),
            (vec![pending(), at_work()], Remainder::MayEnd, k6_and_sidecar()),
            (vec![between()], Remainder::MayEnd, Remainder::MustBeEnded),
            (vec![with_sidecar(), complete()], Remainder::MayEnd, sidecar()),
            (vec![failed()], Remainder::MayEnd, Remainder::MustBeEnded),
            (vec![complete()], Remainder::Nothing, Remainder::Nothing),
        ] {
            assert_eq!(remainder(&job, &pods, Duration::ZERO), at_first, "{pods:?}");
            assert_eq!(remainder(&job, &pods, Duration::from_secs(11)), in_the_end, "{pods:?}");
        }
        let soon = Duration::from_secs(4);
        assert_eq!(remainder(&job, &[at_work()], soon), Remainder::MayEnd);
        assert_eq!(remainder(&job, &[failed()], soon), Remainder::MustBeEnded);
        let tries_once = json!({"spec": {"completions": 2, "parallelism": 2, "backoffLimitPerIndex": 0, "template": {}}});
        let tries_once = serde_json::from_value(tries_once).unwrap();
        assert_eq!(remainder(&tries_once, &[failed(), failed()], soon), Remainder::Nothing);
        assert_eq!(
            remainder(&tries_once, &[failed()], soon),
            Remainder::MustBeEnded,
            "one is missing"
        );
        let wants_one = json!({"spec": {"completions": 1, "template": {}}});
        let wants_one = serde_json::from_value(wants_one).unwrap();
        assert_eq!(remainder(&wants_one, &[complete()], soon), Remainder::Nothing);
        let suspended = serde_json::from_value(json!({"spec": {"suspend": true, "template": {}}}));
        let suspended = suspended.unwrap();
        assert_eq!(remainder(&suspended, &[], Duration::ZERO), Remainder::MustBeEnded);
        let condition = json!({"type": "Complete", "status": "True"});
        let job = serde_json::from_value(json!({"status": {"conditions": [condition]}}));
        let job = job.unwrap();
        assert_eq!(remainder(&job, &[complete()], soon), Remainder::Nothing);
    }
}
