//! Determines each runner's status from the Job, its pods, their events and the runners' status reports. A runner has
//! a separate status in each test stage, which is a warm-up or the main test.
//!
//! The status texts must suit one runner or several, so they avoid "is" and "are": "3 runners: pod being deleted".

mod container;
mod events;
mod exit_message;
mod image_pull;
mod later_steps;
mod pod_security;
mod refused_pod;
mod removal;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::{Resource, ResourceExt};
use model::{NextK6, RunnerEnd, RunnerState, Status, Stuck, Waiting};
use protocol::{Phase, Refusal, Report, RunnerName, StageName};

use crate::job_objects::{
    FILE_PARTS_VOLUME, failure_reason, has_index_failed, is_suspended, pods_at_once, queue,
};
use container::{
    NodeTime, can_bypass_agent, container_status, failed_probe, has_ended_like_k6,
    slow_init_container,
};
use events::{Events, is_warning};
pub use exit_message::{ends_of_logs, see_log};
use later_steps::status_before_further_test;
pub use later_steps::{after_k6, after_k6_without_pod};
pub use refused_pod::refusal_of_pod_with_secret;
use refused_pod::refused_pod_status;
pub use removal::{
    failure_by_storage, has_failed_by_itself, has_failed_without_signal, reason_of_gap,
    removal_reason, time_until_reason,
};

/// The state of the cluster at one moment.
pub struct ClusterState {
    pub job: Arc<Job>,
    pub pods: Vec<Arc<Pod>>,
    /// The names of the Job's pods that no longer exist.
    pub gone_pods: BTreeSet<RunnerName>,
    pub events: Vec<Arc<Event>>,
    /// The reports of all runners. Each runner has one for every stage that it has reached.
    pub reports: Vec<Arc<Report>>,
    /// The time on this machine's clock.
    pub now: DateTime<Utc>,
}

/// All runners of a stage, sorted by name. Each pod has a separate container for the stage.
pub fn runners(stage: &StageName, cluster: &ClusterState) -> Vec<RunnerState> {
    let mut reports_of_stage = HashMap::new();
    // For runners that are still busy with another stage: a text that says what they are waiting for.
    let mut waits_in_other_stages = HashMap::new();
    let started = cluster
        .reports
        .iter()
        .filter(|report| report.start.is_some());
    let started_stages: HashSet<_> = started.map(|report| &report.stage).collect();
    for report in &cluster.reports {
        // A runner that is too late for a stage is about to skip it.
        let awaits_start = report.phase <= Phase::Ready && !started_stages.contains(&report.stage);
        if report.stage == *stage {
            reports_of_stage.insert(report.runner.clone(), report.clone());
        } else if awaits_start {
            let text = format!("waiting for stage {} to start", report.stage);
            waits_in_other_stages.insert(report.runner.clone(), text);
        } else if let Phase::Armed | Phase::Running = report.phase {
            // An armed runner has its start time, and is about to run.
            let text = format!("waiting for stage {} to finish", report.stage);
            waits_in_other_stages.insert(report.runner.clone(), text);
        }
    }
    let events = Events::new(&cluster.events);
    let of_next_test = reports_by_runner(&stage.for_next_test(), cluster);
    let mut of_first_test = HashMap::new();
    if stage.is_further_test() {
        of_first_test = reports_by_runner(&stage.for_container(), cluster);
    }

    let mut runners = Vec::new();
    for pod in &cluster.pods {
        let name = RunnerName::new(pod.name_any());
        // Remove the report, so that only those without a pod remain after this loop.
        let report = reports_of_stage.remove(&name);
        let earlier = of_first_test.remove(&name).filter(|_| report.is_none());
        // The report of its start may still be on its way, for example after an outage of the API server.
        let may_have_started = report
            .as_ref()
            .is_some_and(|report| report.start.is_some() || report.phase == Phase::Armed);
        let is_being_deleted = pod.meta().deletion_timestamp.is_some();
        // A runner that has started its test may still finish it before its pod is gone.
        let status = if is_being_deleted && !may_have_started {
            ended_without_code("pod being deleted")
        } else if let Some(status) = status_before_further_test(pod, earlier) {
            status
        } else {
            let in_test_at = report.as_deref().and_then(NodeTime::of_report);
            let in_test_at = in_test_at.filter(|_| may_have_started);
            let status_of_container =
                container_status(pod, stage, in_test_at, &events, cluster.now);
            let wait_in_other_stage = waits_in_other_stages.remove(&name);
            with_reason_to_wait(status_of_container, pod, wait_in_other_stage, &events, cluster.now)
        };
        let mut runner = RunnerState::new(&name, report, status);
        let has_reported_end = runner
            .report
            .as_ref()
            .is_some_and(|report| report.phase == Phase::Finished);
        if matches!(runner.status, Status::Ended(_)) && !has_reported_end {
            runner.ends_of_logs = ends_of_logs(pod);
        }
        runner.removal_reason = failed_probe(pod, stage, &events);
        runner.can_bypass_agent = can_bypass_agent(pod, stage);
        runner.has_ended_like_k6 =
            runner.report.is_none() && !stage.is_further_test() && has_ended_like_k6(pod, stage);
        runners.push(runner);
    }
    // The remaining reports are from runners whose pods are gone. If such a report says how its runner ended,
    // `Runner::update_status` replaces this status.
    for (name, report) in reports_of_stage {
        of_first_test.remove(&name);
        runners.push(RunnerState::new(&name, Some(report), ended_without_code("pod gone")));
    }
    // A pod that is gone since an earlier test keeps its place until another one takes it.
    let free_places = pods_at_once(&cluster.job).saturating_sub(runners.len());
    let gone: BTreeSet<_> = of_first_test.into_keys().collect();
    for name in gone.into_iter().take(free_places) {
        runners.push(RunnerState::new(name, None, ended_without_code("pod gone")));
    }
    for runner in &mut runners {
        runner.next_k6 = of_next_test
            .get(&runner.name)
            .copied()
            .map(NextK6::from_report);
        if runner
            .report
            .as_ref()
            .is_some_and(|report| report.end.is_out_of_leases)
        {
            runner.next_k6 = Some(NextK6::Refused(Refusal::NoLease));
        }
    }
    // Shorter names come first, so that `load-9` is before `load-10`.
    runners.sort_by_cached_key(|runner| (runner.name.len(), runner.name.clone()));

    // A pod that the Job has not created counts as a runner too. If the Job does not replace a pod, the name is that one's.
    let mut not_replaced = pods_not_replaced(cluster, &runners).into_iter();
    let first_missing = runners.len() + 1;
    for number in first_missing..=pods_at_once(&cluster.job) {
        let name = not_replaced
            .next()
            .unwrap_or(RunnerName::new(format!("pod {number}")));
        let status = missing_pod_status(&cluster.job, number, &events);
        runners.push(RunnerState::new(&name, None, status));
    }
    runners
}

/// The pods that are gone for good, and are not among `runners`.
fn pods_not_replaced(cluster: &ClusterState, runners: &[RunnerState]) -> Vec<RunnerName> {
    let is_listed = |name: &RunnerName| runners.iter().any(|runner| runner.name == *name);
    cluster
        .gone_pods
        .iter()
        .filter(|name| has_index_failed(&cluster.job, name) && !is_listed(name))
        .cloned()
        .collect()
}

fn reports_by_runner<'a>(
    stage: &StageName,
    cluster: &'a ClusterState,
) -> HashMap<&'a RunnerName, &'a Report> {
    let of_stage = cluster
        .reports
        .iter()
        .filter(|report| report.stage == *stage);
    of_stage.map(|report| (&report.runner, &**report)).collect()
}

/// The status of a runner that ended without an exit code, for instance because its pod is gone or was never created.
/// It counts as killed.
fn ended_without_code(why: &str) -> Status {
    Status::Ended(RunnerEnd::killed(Some(why.to_owned())))
}

fn waiting_because(why: String) -> Status {
    Status::Waiting(Waiting::Because(why))
}

/// The status of a runner whose pod cannot start yet. It is stuck if the user must first create a missing object, such
/// as a Secret or a PersistentVolumeClaim.
///
/// `why`: the message from Kubernetes. Only its wording shows that an object is missing, because it has no error code.
fn waiting_or_stuck(why: String) -> Status {
    let is_object_missing = why.ends_with("not found");
    // Kubernetes itself puts this into each new namespace, which can take a while.
    let is_about_to_exist = why.contains(r#"configmap "kube-root-ca.crt""#);
    // A queue can start a pod before `run` has created these Secrets. The kubelet then retries after growing pauses.
    let is_sent_by_run = why.contains(FILE_PARTS_VOLUME);
    if is_object_missing && !is_about_to_exist && !is_sent_by_run {
        Status::Stuck(Stuck::NeedsChange(why))
    } else {
        waiting_because(why)
    }
}

/// The status of a runner whose pod the Job has not created yet. `number`: the pod's number in the Job, starting at 1.
fn missing_pod_status(job: &Job, number: usize, events: &Events) -> Status {
    if let Some(why) = failure_reason(job) {
        return ended_without_code(&why);
    }
    if is_suspended(job) {
        // Kueue keeps a Job suspended while it waits in a queue.
        let why = match queue(job) {
            Some(queue) => format!("waiting in the queue {queue}"),
            None => "not created yet, because the Job is suspended".to_owned(),
        };
        return waiting_because(why);
    }
    // If the API server rejects a pod, the Job gets a warning event with the reason.
    if let Some(event) = events.last_on(job)
        && is_warning(event)
        && let Some(message) = &event.message
    {
        let namespace = event.involved_object.namespace.as_deref();
        // This changes the message only if the namespace's PodSecurity level forbids the pod.
        let explanation = pod_security::with_advice(message.clone(), namespace.unwrap_or_default());
        return refused_pod_status(&explanation, number);
    }
    waiting_because("not created yet".to_owned())
}

/// Adds the reason if a stage's container has not started.
///
/// - `status`: the status of the container itself.
/// - `wait_in_other_stage`: what the runner is waiting for, if it is still busy with another stage.
fn with_reason_to_wait(
    status: Status,
    pod: &Pod,
    wait_in_other_stage: Option<String>,
    events: &Events,
    now: DateTime<Utc>,
) -> Status {
    if status != Status::Waiting(Waiting::ContainerNotStarted) {
        return status;
    }
    if let Some(why) = wait_in_other_stage {
        return waiting_because(why);
    }
    if let Some(waiting) = slow_init_container(pod, now) {
        return Status::Waiting(waiting);
    }
    if let Some(event) = events.last_on(pod)
        && let Some(status_with_reason) = status_from_event(event)
    {
        return status_with_reason;
    }
    status
}

/// A runner's status according to an event on its pod. `None` if the event does not explain why the runner is waiting.
fn status_from_event(event: &Event) -> Option<Status> {
    let message = event.message.clone()?;
    if is_warning(event) {
        return Some(waiting_or_stuck(message));
    }
    match event.reason.as_deref() {
        Some("Pulling" | "Pulled" | "Created" | "Started") => {
            Some(Status::Waiting(Waiting::Starting))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use chrono::TimeDelta;
    use serde_json::{Value, json};

    use super::*;
    use crate::job_objects::{AGENT_MOUNT, BEFORE_SHELL_SCRIPT};

    /// The only runner of a Job, with this pod status.
    fn status(pod_status: Value, event: Value, reports: &[Report]) -> Status {
        let container = json!({"name": "k6", "env": [{"name": "TMINUS_RUN", "value": "1"}]});
        let pod = json!({"metadata": {"name": "a", "uid": "1"}, "spec": {"containers": [container]}, "status": pod_status});
        let event = json!({"metadata": {}, "involvedObject": {"name": "a", "uid": "1"}, "type": "Warning", "message": event});
        let seen = ClusterState {
            job: Arc::default(),
            pods: vec![Arc::new(serde_json::from_value(pod).unwrap())],
            gone_pods: BTreeSet::new(),
            events: vec![Arc::new(serde_json::from_value(event).unwrap())],
            reports: reports.iter().cloned().map(Arc::new).collect(),
            now: DateTime::UNIX_EPOCH + TimeDelta::minutes(1),
        };
        let mut runners = runners(&StageName::main(), &seen);
        assert_eq!(runners.len(), 1, "{runners:?}");
        runners.remove(0).status
    }

    fn container(state: Value) -> Value {
        let container = json!({"name": "k6", "image": "k6:typo", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        json!({"containerStatuses": [container]})
    }

    #[test]
    fn a_pod_says_what_holds_its_runner_up() {
        let unscheduled = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available. No preemption"}]});
        let without_volume = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/1 nodes are available: persistentvolumeclaim \"a\" not found. no new claims"}]});
        for (pod, event, text, is_stuck) in [
            (json!({}), json!(null), "container not started yet", false),
            (json!({}), json!("exceeded quota"), "exceeded quota", false),
            (json!({}), json!("configmap \"a\" not found"), "configmap \"a\" not found", true),
            (
                json!({}),
                json!("configmap \"kube-root-ca.crt\" not found"),
                "configmap \"kube-root-ca.crt\" not found",
                false,
            ),
            (
                json!({}),
                json!("volume \"tminus-file-parts\" : secret \"a\" not found"),
                "volume \"tminus-file-parts\" : secret \"a\" not found",
                false,
            ),
            (unscheduled, json!(null), "0/3 nodes are available", false),
            (
                without_volume,
                json!(null),
                "0/1 nodes are available: persistentvolumeclaim \"a\" not found",
                true,
            ),
            (
                container(json!({"running": {"startedAt": "1970-01-01T00:00:45Z"}})),
                json!(null),
                "starting",
                false,
            ),
            (
                container(json!({"running": {"startedAt": "1970-01-01T00:00:30Z"}})),
                json!(null),
                "no report from tminus-agent yet: check that it is the image's entrypoint, and that no `command:` \
                 replaces it. If so, the pod may not reach the API server",
                false,
            ),
            (
                container(json!({"waiting": {"reason": "ErrImagePull"}})),
                json!(null),
                "image k6:typo cannot be pulled: ErrImagePull",
                true,
            ),
            (
                container(json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}})),
                json!(null),
                "exit code 137: OOMKilled",
                false,
            ),
            (
                json!({"phase": "Failed", "reason": "Evicted"}),
                json!(null),
                "exit code 137: Evicted",
                false,
            ),
        ] {
            let status = status(pod.clone(), event, &[]);
            assert_eq!(status.to_string(), text, "{pod}");
            assert_eq!(matches!(status, Status::Stuck(_)), is_stuck, "{pod}");
        }
    }

    #[test]
    fn an_init_container_is_named_once_it_has_run_for_a_while() {
        let named = "the init container seed is still running";
        let with_advice = format!("{named}: if it runs k6, add --stage warmup=seed");
        for (mut init, volume, started_in, expected) in [
            (json!({}), "data", 45, None),
            (json!({}), "data", 30, Some(named)),
            (json!({}), "tminus-token", 30, Some(&with_advice)),
            (json!({"env": [{"name": "TMINUS_RUN"}]}), "tminus-token", 30, Some(named)),
            (json!({"restartPolicy": "Always"}), "tminus-token", 30, None),
        ] {
            init["name"] = json!("seed");
            let spec = json!({"initContainers": [init], "containers": [{"name": "k6"}], "volumes": [{"name": volume}]});
            let started_at = DateTime::UNIX_EPOCH + TimeDelta::seconds(started_in);
            let status = json!({"name": "seed", "state": {"running": {"startedAt": started_at}}});
            let pod = json!({"spec": spec, "status": {"initContainerStatuses": [status]}});
            let now = DateTime::UNIX_EPOCH + TimeDelta::minutes(1);
            let waiting = slow_init_container(&serde_json::from_value(pod).unwrap(), now);
            assert_eq!(waiting.map(|waiting| waiting.to_string()).as_deref(), expected, "{spec}");
        }
    }

    #[test]
    fn a_container_that_ends_like_k6_may_have_bypassed_the_agent() {
        let ended =
            |code: u8, message: &str| json!({"terminated": {"exitCode": code, "message": message}});
        for (state, expected) in [
            (ended(0, ""), true),
            (ended(99, "thresholds have been crossed"), true),
            (json!({"running": {}}), false),
            (ended(0, "tminus-agent has no access"), false),
            (ended(104, ""), false),
            (ended(127, ""), false),
            (json!({"waiting": {}}), false),
        ] {
            let k6 = json!({"name": "k6", "env": [{"name": "TMINUS_RUN"}]});
            let pod = json!({"spec": {"containers": [k6]}, "status": container(state.clone())});
            let pod = serde_json::from_value(pod).unwrap();
            assert_eq!(has_ended_like_k6(&pod, &StageName::main()), expected, "{state}");
        }
    }

    #[test]
    fn k6_may_have_sent_load_only_where_it_can_bypass_the_agent() {
        let (official, own) = ("grafana/k6:2.2.0", "shop/load:1");
        let waits = ["sh", "-c", "until wget -q http://shop; do sleep 2; done; k6 run a.js"];
        let sets_path = ["sh", "-c", "PATH=/opt:$PATH k6 run a.js"];
        // The last two are the answers while the container runs, and after it has exited with 0.
        for (image, command, is_shipped, while_running, after_exit) in [
            (official, &waits[..], true, false, false),
            (official, &[], true, false, false),
            (official, &["sh", "/tests/entrypoint.sh"], true, true, true),
            (official, &["sh", "-c", "k6 run a.js; my-k6 run b.js"], true, true, true),
            (official, &sets_path, true, true, true),
            (own, &waits, true, false, true),
            (own, &[AGENT_MOUNT, "--", "/opt/k6", "run"], true, false, false),
            (own, &[], true, true, true),
            (own, &["tminus-agent", "--", "./run.sh"], false, false, false),
            (own, &BEFORE_SHELL_SCRIPT, false, false, false),
            // The image may lack the agent.
            (own, &[], false, true, true),
        ] {
            let k6 = json!({
                "name": "k6",
                "image": image,
                "command": command,
                "args": if command.is_empty() { vec!["run", "a.js"] } else { vec![] },
                "env": [{"name": "TMINUS_RUN"}],
                "volumeMounts": [{"name": "a", "mountPath": if is_shipped { AGENT_MOUNT } else { "/a" }}],
            });
            let running = json!({"running": {"startedAt": DateTime::UNIX_EPOCH}});
            let ended = json!({"terminated": {"exitCode": 0}});
            for (state, expected) in [(running, while_running), (ended, after_exit)] {
                let pod = json!({"spec": {"containers": [k6]}, "status": container(state.clone())});
                let cluster = ClusterState {
                    job: Arc::default(),
                    pods: vec![Arc::new(serde_json::from_value(pod).unwrap())],
                    gone_pods: BTreeSet::new(),
                    events: Vec::new(),
                    reports: Vec::new(),
                    now: DateTime::UNIX_EPOCH + TimeDelta::minutes(1),
                };
                let runner = &runners(&StageName::main(), &cluster)[0];
                assert_eq!(runner.may_have_bypassed_agent(), expected, "{k6} {state}");
            }
        }
    }

    #[test]
    fn a_restart_does_not_hide_the_end_of_a_container_that_ran_its_test() {
        let second = |second| DateTime::UNIX_EPOCH + TimeDelta::seconds(second);
        let running = json!({"running": {"startedAt": second(50)}});
        let backing_off = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        let refused = json!({"terminated": {"exitCode": 77, "finishedAt": second(51)}});
        // The first container was killed in second 40 of the node's clock.
        for (state, phase, reported_in, code) in [
            (&running, Phase::Running, 39, Some(137)),
            (&running, Phase::Armed, 39, Some(137)),
            (&backing_off, Phase::Running, 40, Some(137)),
            (&refused, Phase::Running, 39, Some(77)),
            // It was killed before the start, so the second one takes part.
            (&running, Phase::Ready, 39, None),
            (&running, Phase::Running, 55, None),
        ] {
            for node_ahead in [0, 30, -30] {
                let mut pod = container(state.clone());
                pod["containerStatuses"][0]["lastState"] =
                    json!({"terminated": {"exitCode": 137, "finishedAt": second(40)}});
                let mut report = Report { phase, ..Report::new(&StageName::main(), &"a".into()) };
                report.start = (phase == Phase::Running).then(Default::default);
                report.clock.written_at = Some(second(reported_in - node_ahead));
                // The node's clock was also set, by a minute.
                report.clock.moved_milliseconds = Some(60_000 - 1000 * node_ahead);
                report.clock.correction_milliseconds = Some(-1000 * node_ahead);
                let found = match status(pod, json!(null), &[report]) {
                    Status::Ended(end) => Some(end.code),
                    _ => None,
                };
                assert_eq!(found, code, "{state} {phase:?} {reported_in} {node_ahead}");
            }
        }
    }

    #[test]
    fn a_probe_of_k6_that_has_failed_explains_a_signal() {
        let probe = json!({"tcpSocket": {"port": 6565}});
        let k6 = json!({"name": "k6", "env": [{"name": "TMINUS_RUN"}], "livenessProbe": probe});
        let pod = json!({"metadata": {"uid": "1"}, "spec": {"containers": [k6]}});
        let pod = serde_json::from_value(pod).unwrap();
        for (message, expected) in [
            (
                "Liveness probe failed: connection refused",
                Some("stopped by the livenessProbe of the container k6"),
            ),
            ("Stopping container k6", None),
        ] {
            let event = json!({"metadata": {}, "involvedObject": {"uid": "1"}, "message": message});
            let events = [Arc::new(serde_json::from_value(event).unwrap())];
            assert_eq!(
                failed_probe(&pod, &StageName::main(), &Events::new(&events)).as_deref(),
                expected
            );
        }
    }

    #[test]
    fn a_runner_that_is_busy_with_another_stage_says_so() {
        for (phase, says) in [
            (Phase::Starting, "waiting for stage warmup to start"),
            (Phase::Ready, "waiting for stage warmup to start"),
            (Phase::Running, "waiting for stage warmup to finish"),
            (Phase::Finished, "container not started yet"),
        ] {
            let mut report = Report::new(&"warmup".into(), &"a".into());
            report.phase = phase;
            let status = status(json!({}), json!(null), &[report]);
            assert_eq!(status.to_string(), says);
        }
    }

    #[test]
    fn a_pod_that_is_being_deleted_may_finish_its_test_once_it_has_the_start_time() {
        let pod = json!({"metadata": {"name": "a", "deletionTimestamp": "1970-01-01T00:00:00Z"}});
        for (phase, is_lost) in
            [(Phase::Starting, true), (Phase::Ready, true), (Phase::Armed, false)]
        {
            let report = Report { phase, ..Report::new(&StageName::main(), &"a".into()) };
            let seen = ClusterState {
                job: Arc::default(),
                pods: vec![Arc::new(serde_json::from_value(pod.clone()).unwrap())],
                gone_pods: BTreeSet::new(),
                events: Vec::new(),
                reports: vec![Arc::new(report)],
                now: DateTime::UNIX_EPOCH,
            };
            assert_eq!(
                runners(&StageName::main(), &seen)[0].status.is_lost(),
                is_lost,
                "{phase:?}"
            );
        }
    }

    #[test]
    fn only_events_of_the_job_itself_say_why_a_pod_is_missing() {
        let event = |uid: &str, time: &str, message: &str| {
            let object = json!({"name": "shop", "uid": uid});
            json!({"metadata": {}, "involvedObject": object, "type": "Warning", "lastTimestamp": time, "message": message})
        };
        let events = [
            event("of-job", "2026-01-01T00:00:00Z", "exceeded quota: small"),
            event("of-autoscaler", "2026-01-01T00:00:15Z", "no metrics"),
        ];
        let mut parsed = Vec::new();
        for event in events {
            parsed.push(Arc::new(serde_json::from_value(event).unwrap()));
        }
        let job = json!({"metadata": {"name": "shop", "uid": "of-job"}});
        let seen = ClusterState {
            job: Arc::new(serde_json::from_value(job).unwrap()),
            pods: Vec::new(),
            gone_pods: BTreeSet::new(),
            events: parsed,
            reports: Vec::new(),
            now: DateTime::UNIX_EPOCH,
        };
        let runners = runners(&StageName::main(), &seen);
        assert_eq!(runners[0].status.to_string(), "exceeded quota: small");
    }

    #[test]
    fn pods_that_are_missing_are_runners_as_well() {
        let job = json!({"metadata": {"name": "load"}, "spec": {"parallelism": 2, "template": {}}});
        let mut seen = ClusterState {
            job: Arc::new(serde_json::from_value(job).unwrap()),
            pods: Vec::new(),
            gone_pods: BTreeSet::new(),
            events: Vec::new(),
            reports: vec![Arc::new(Report::new(&StageName::main(), &"load-1".into()))],
            now: DateTime::UNIX_EPOCH,
        };
        let names = |seen: &ClusterState| -> Vec<String> {
            let runners = runners(&StageName::main(), seen);
            runners
                .iter()
                .map(|runner| runner.name.to_string())
                .collect()
        };
        assert_eq!(names(&seen), ["load-1", "pod 2"]);
        seen.reports.clear();
        assert_eq!(names(&seen), ["pod 1", "pod 2"]);
        seen.gone_pods = ["load-0-abcde".into(), "load-1-abcde".into()].into();
        assert_eq!(names(&seen), ["pod 1", "pod 2"]);
        let job =
            json!({"spec": {"parallelism": 2, "template": {}}, "status": {"failedIndexes": "1"}});
        seen.job = Arc::new(serde_json::from_value(job).unwrap());
        assert_eq!(names(&seen), ["load-1-abcde", "pod 2"]);
    }
}
