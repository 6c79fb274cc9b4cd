//! Derives a runner's status from its pod. Each test stage (a warm-up, or the main test) has its own container there.

use chrono::{DateTime, Utc};
use k8s_openapi::api::core::v1::{
    ContainerStateRunning, ContainerStateTerminated, ContainerStatus, Pod, PodStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use model::{AgentSource, RunnerEnd, Status, Stuck, Waiting};
use protocol::{ExitMeaning, Report, StageName};

use super::events::Events;
use super::exit_message::exit_message;
use super::image_pull::status_of_pull;
use super::{ended_without_code, waiting_or_stuck};
use crate::job_objects::{
    Bypass, PodContainer, UNPACKING, containers, is_from_run, probes_of_k6, status_by_name,
    termination,
};

/// How long a running container counts as starting. Within this time, its tminus-agent should have read the script and
/// sent its first status report.
const STARTUP_SECONDS: i64 = 20;

/// A time on the clock of a pod's node, which also dates the ends of its containers.
#[derive(Debug, Clone, Copy)]
pub struct NodeTime(DateTime<Utc>);

impl NodeTime {
    /// When the report was written. None until the runner has measured its clock.
    pub fn of_report(report: &Report) -> Option<Self> {
        Some(Self(report.clock.written_at? - report.clock_correction()))
    }

    /// When the runner started its test. None if it has not.
    pub fn of_start(report: &Report) -> Option<Self> {
        Some(Self(report.start?.at - report.clock_correction()))
    }
}

/// A runner's status in a stage, according to its pod.
///
/// - `in_test_at`: the time of its last report. `None` before its test, when a restarted container can still take part.
/// - `now`: the time on this machine's clock.
pub fn container_status(
    pod: &Pod,
    stage: &StageName,
    in_test_at: Option<NodeTime>,
    events: &Events,
    now: DateTime<Utc>,
) -> Status {
    let Some(pod_status) = &pod.status else {
        return Status::Waiting(Waiting::ContainerNotStarted);
    };
    if let Some(why) = why_unscheduled(pod_status) {
        // The runner is stuck if the pod needs a missing object, such as a volume claim. Otherwise it waits for a node.
        return waiting_or_stuck(why);
    }

    let init_statuses = pod_status.init_container_statuses.iter().flatten();
    let statuses: Vec<&ContainerStatus> = init_statuses
        .chain(pod_status.container_statuses.iter().flatten())
        .collect();
    let in_spec = stage_container(pod, stage);
    let stage_container_name = in_spec.as_ref().map(|container| &container.spec.name);
    let container_of_stage = statuses
        .iter()
        .find(|container| Some(&container.name) == stage_container_name);
    // Check the container before the pod, because its own exit code says more than the pod's failure.
    if let Some(container) = container_of_stage
        && let Some(end) = end_of_runner(container, in_test_at)
    {
        return ended_status(pod, &container.name, end);
    }
    if pod_status.phase.as_deref() == Some("Failed") {
        return failed_pod_status(pod, pod_status, &statuses);
    }

    // If any container cannot start, the whole pod waits for it.
    for container in &statuses {
        if let Some(status) = status_of_pull(container, pod, events, now) {
            return status;
        }
        if let Some(stuck) = why_stuck(container) {
            return Status::Stuck(stuck);
        }
    }
    if let Some(container) = container_of_stage
        && let Some(state) = &container.state
        && let Some(running) = &state.running
    {
        // The pod shows only that the container is running. If the runner has sent a status report,
        // `Runner::update_status` replaces this status.
        return Status::Waiting(if has_just_started(running, now) {
            Waiting::Starting
        } else if in_spec.is_some_and(|container| container.has_agent_as_k6()) {
            Waiting::RunningWithoutReport(AgentSource::Shipped)
        } else {
            Waiting::RunningWithoutReport(AgentSource::Image)
        });
    }
    Status::Waiting(Waiting::ContainerNotStarted)
}

/// Whether a stage's container may be running k6 without the agent, if it runs and has no report.
pub fn can_bypass_agent(pod: &Pod, stage: &StageName) -> bool {
    stage_container(pod, stage).is_some_and(|container| container.bypass() == Bypass::Possible)
}

/// Whether a stage's container has ended as k6 does after a test.
pub fn has_ended_like_k6(pod: &Pod, stage: &StageName) -> bool {
    let Some(container) = stage_container(pod, stage) else {
        return false;
    };
    let status = status_by_name(pod, &container.spec.name);
    let end = status.and_then(termination);
    end.is_some_and(|end| may_be_end_of_test(end, container.bypass()))
}

fn may_be_end_of_test(end: &ContainerStateTerminated, bypass: Bypass) -> bool {
    // An agent that has failed leaves a message, even if a shell hides its exit code.
    let is_silent = end.message.as_deref().unwrap_or_default().trim().is_empty();
    match runner_end(end).meaning() {
        // A script can also end with 0 before it comes to k6.
        ExitMeaning::Passed => is_silent && bypass != Bypass::Impossible,
        ExitMeaning::ThresholdFailed | ExitMeaning::FailedByScript => true,
        _ => false,
    }
}

/// What a pod is waiting for, if one of its init containers has been running for a while.
pub fn slow_init_container(pod: &Pod, now: DateTime<Utc>) -> Option<Waiting> {
    let spec = pod.spec.as_ref()?;
    let statuses = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let is_slow = |name: &str| {
        let status = statuses.iter().find(|status| status.name == name);
        let running = status.and_then(|status| status.state.as_ref()?.running.as_ref());
        running.is_some_and(|running| !has_just_started(running, now))
    };
    let slow = containers(spec)
        .into_iter()
        .find(|container| !container.is_sidecar() && is_slow(&container.spec.name))?;
    let name = slow.spec.name.clone();
    let may_be_stage = is_from_run(spec) && !slow.starts_agent() && name != UNPACKING;
    Some(Waiting::InitContainer { name, may_be_stage })
}

/// The node's clock may differ from this machine's, so this must decide nothing but words.
fn has_just_started(running: &ContainerStateRunning, now: DateTime<Utc>) -> bool {
    let started_at = running.started_at.as_ref();
    started_at
        .is_some_and(|started_at| now.timestamp() - unix_seconds(started_at) < STARTUP_SECONDS)
}

/// Names a failed probe of k6's API that made the kubelet stop the container. The agent only sees a signal.
pub fn failed_probe(pod: &Pod, stage: &StageName, events: &Events) -> Option<String> {
    let container = stage_container(pod, stage)?;
    for field in probes_of_k6(&container) {
        let message = match field {
            "startupProbe" => "Startup probe failed",
            "livenessProbe" => "Liveness probe failed",
            _ => continue,
        };
        if events.last_message_with(pod, message).is_some() {
            let name = &container.spec.name;
            return Some(format!("stopped by the {field} of the container {name}"));
        }
    }
    None
}

/// The container that runs a stage.
pub fn stage_container<'a>(pod: &'a Pod, stage: &StageName) -> Option<PodContainer<'a>> {
    let mut all = containers(pod.spec.as_ref()?).into_iter();
    all.find(|container| container.stage() == Some(stage.for_container()))
}

/// The end of a container that is also the end of its runner.
fn end_of_runner(
    container: &ContainerStatus,
    in_test_at: Option<NodeTime>,
) -> Option<&ContainerStateTerminated> {
    // The current end comes first: if the agent refused a restart, its exit code says so.
    if let Some(end) = termination(container) {
        return Some(end);
    }
    // Before its test, a restarted container can still take part.
    let last_report_at = in_test_at?;
    end_before_restart(container, Some(last_report_at))
}

/// How a container ended before it was last restarted. `None` if it was not, or if that end was earlier than `since`.
pub fn end_before_restart(
    container: &ContainerStatus,
    since: Option<NodeTime>,
) -> Option<&ContainerStateTerminated> {
    let end = container.last_state.as_ref()?.terminated.as_ref()?;
    let ended_at = runner_end(end).at;
    since
        .is_none_or(|NodeTime(since)| {
            ended_at.is_some_and(|at| at.timestamp() >= since.timestamp())
        })
        .then_some(end)
}

/// The status of a runner that has ended because the container of this name has.
fn ended_status(pod: &Pod, name: &str, end: &ContainerStateTerminated) -> Status {
    let mut all = pod.spec.iter().flat_map(containers);
    let container = all.find(|container| container.spec.name == name);
    let reason = container.and_then(|container| exit_message(pod, &container, end));
    Status::Ended(RunnerEnd { reason, ..runner_end(end) })
}

/// Why the pod cannot be scheduled on any node. `None` if Kubernetes reports no such problem.
fn why_unscheduled(pod_status: &PodStatus) -> Option<String> {
    for condition in pod_status.conditions.iter().flatten() {
        if condition.type_ == "PodScheduled" && condition.status == "False" {
            let message = condition.message.as_deref().unwrap_or_default();
            // The first sentence gives the reason, and the others are about preemption.
            let first_sentence = message.split(". ").next().unwrap_or_default();
            return Some(first_sentence.to_owned());
        }
    }
    None
}

/// The status of a runner whose pod failed before the stage's container could end.
fn failed_pod_status(pod: &Pod, pod_status: &PodStatus, containers: &[&ContainerStatus]) -> Status {
    // If Kubernetes ended the pod, it gives a reason, such as `Evicted`.
    if let Some(why) = pod_status.message.as_ref().or(pod_status.reason.as_ref()) {
        return ended_without_code(why);
    }
    // Otherwise another container failed, such as an init container.
    for container in containers {
        if let Some(end) = termination(container)
            && end.exit_code != 0
        {
            return ended_status(pod, &container.name, end);
        }
    }
    ended_without_code("pod failed")
}

/// Converts a Kubernetes timestamp to seconds since 1970, so that it can be used with chrono.
fn unix_seconds(time: &Time) -> i64 {
    time.0.as_second()
}

/// The end of a runner whose container has exited, without its reason.
pub fn runner_end(end: &ContainerStateTerminated) -> RunnerEnd {
    let finished_at = end.finished_at.as_ref().map(unix_seconds);
    RunnerEnd {
        // On Linux, all exit codes are from 0 to 255.
        code: u8::try_from(end.exit_code).unwrap_or(u8::MAX),
        reason: None,
        at: finished_at.and_then(DateTime::from_timestamp_secs),
    }
}

/// Why a container that has its image cannot start. `None` if it has started, or may start on its own.
fn why_stuck(container: &ContainerStatus) -> Option<Stuck> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    // A code such as `CreateContainerConfigError`.
    let reason = waiting.reason.as_deref()?;
    let message = waiting.message.as_deref().unwrap_or_default();
    // The pod must not run as root, but the image's user is root, or has no numeric ID.
    if message.contains("runAsNonRoot") {
        return Some(Stuck::NeedsChange(format!(
            "{message}: choose another user with --pod '{{spec: {{securityContext: {{runAsUser: 12345}}}}}}'"
        )));
    }
    if reason.ends_with("Error") || reason == "CrashLoopBackOff" {
        let why = format!("{reason}: {message}");
        // The user has to create a missing object, such as a Secret or a ConfigMap.
        let is_object_missing = message.ends_with("not found");
        return Some(if is_object_missing {
            Stuck::NeedsChange(why)
        } else {
            Stuck::MayRecover(why)
        });
    }
    None
}
