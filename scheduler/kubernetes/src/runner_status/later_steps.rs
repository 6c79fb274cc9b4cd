//! Compares the end of a stage's container with the end that its agent has reported.

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use model::{AfterK6, RunnerEnd, RunnerState, StageOutcome, Status};
use program::guessed_k6::FinalSleep;
use protocol::clean::first_clean_line;
use protocol::{Phase, Report, StageName, exit};

use super::container::{NodeTime, end_before_restart, runner_end, stage_container};
use super::{failure_by_storage, see_log, waiting_because};
use crate::job_objects::{
    containers_with_second_load, has_finished, has_index_failed, status_by_name, termination,
};

/// `None` if the container has ended as its k6 did, or if its agent has not reported its end.
pub fn after_k6(
    runner: &RunnerState,
    pod: &Pod,
    stage: &StageName,
    expects_further_test: bool,
) -> Option<AfterK6> {
    if !may_have_later_steps(runner) {
        return None;
    }
    let container = stage_container(pod, stage)?;
    let name = &container.spec.name;
    let report = runner.report.as_ref()?;
    let running_at = NodeTime::of_start(report).or(NodeTime::of_report(report));
    let end_of_container = end_since(pod, name, running_at);
    if end_of_container.is_none_or(|end| end.exit_code != 0)
        && let Some(failure) = failure_by_storage(pod)
    {
        return Some(failure);
    }
    let Some(terminated) = end_of_container else {
        if has_finished(pod) {
            // The kubelet can leave a container "running" in a pod that it has stopped.
            return runner.removal_reason.clone().map(AfterK6::Removed);
        }
        let only_sleeps =
            container.final_sleep() == Some(FinalSleep::RightAfterK6) && !expects_further_test;
        return (!only_sleeps).then(|| AfterK6::StillRunning(format!("the container {name}")));
    };
    let mut end = runner_end(terminated);
    // A refused `k6 run` fails the run, even if the Lease with its reason comes late, or never.
    if containers_with_second_load(pod).contains(name) {
        end.code = exit::INCOMPLETE;
    }
    let why = match (&runner.removal_reason, terminated.reason.as_deref()) {
        (_, Some("OOMKilled")) => "OOMKilled".to_owned(),
        (Some(removal), _) if end.meaning().was_stopped() => removal.clone(),
        _ => see_log(pod, name),
    };
    let reason = format!("the container {name} failed after k6 had finished: {why}");
    runner.after_container_end(RunnerEnd { reason: Some(first_clean_line(&reason)), ..end })
}

/// The status of a runner that has not reported for a further test. `None` if its container has had no earlier one.
pub fn status_before_further_test(pod: &Pod, earlier: Option<&Report>) -> Option<Status> {
    let earlier = earlier?;
    let name = &stage_container(pod, &earlier.stage)?.spec.name;
    let Some(terminated) = end_since(pod, name, NodeTime::of_start(earlier)) else {
        return (!has_finished(pod)).then(|| waiting_because("not at this test yet".to_owned()));
    };
    let end = runner_end(terminated);
    let reason = format!(
        "the container {name} exited with {} before this test: {}",
        end.code,
        see_log(pod, name)
    );
    // Whatever the script has returned, what fails the run is that too few have come.
    let code = if end.meaning().was_stopped() { end.code } else { exit::NO_PLAN };
    Some(Status::Ended(RunnerEnd { code, reason: Some(reason), ..end }))
}

/// The same for a pod that was gone before `tminus` saw it end. Its Job remembers only that it failed, which counts for
/// its last stage.
pub fn after_k6_without_pod(
    runner: &RunnerState,
    pod_name: &str,
    job: &Job,
    outcome: &StageOutcome,
) -> Option<AfterK6> {
    let is_judged_over_all = outcome.plan.as_ref()?.scheduler_judges_thresholds;
    let has_k6_returned_error = runner.code_after_test()? != 0 && !is_judged_over_all;
    if !outcome.is_main_test() || !may_have_later_steps(runner) || has_k6_returned_error {
        return None;
    }
    let reason = "its pod failed after k6 had finished, and is gone".to_owned();
    let end = RunnerEnd { code: exit::INCOMPLETE, reason: Some(reason), at: None };
    has_index_failed(job, pod_name).then_some(AfterK6::Failed(end))
}

/// A container ends with an agent that is its main process, so there is no need to wait until the node says so.
fn may_have_later_steps(runner: &RunnerState) -> bool {
    let report = runner.report.as_ref();
    report.is_some_and(|report| report.phase == Phase::Finished && !report.process.is_main_process)
}

/// With `restartPolicy: OnFailure`, the container that ran the test may already have been restarted.
fn end_since<'a>(
    pod: &'a Pod,
    container: &str,
    since: Option<NodeTime>,
) -> Option<&'a ContainerStateTerminated> {
    let status = status_by_name(pod, container)?;
    end_before_restart(status, since).or(termination(status))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::fixtures;
    use serde_json::{Value, json};

    use super::*;

    /// `running`, the exit code of the failure, or nothing.
    fn judged(runner: &RunnerState, mut status: Value) -> String {
        status["name"] = json!("k6");
        let k6 = json!({"name": "k6", "args": ["run", "a.js"], "env": [{"name": "TMINUS_RUN"}]});
        let sidecar = json!({"name": "proxy", "state": {"running": {}}});
        let pod = json!({"spec": {"containers": [k6, {"name": "proxy"}]}, "status": {"containerStatuses": [sidecar, status]}});
        match after_k6(runner, &serde_json::from_value(pod).unwrap(), &StageName::main(), false) {
            Some(AfterK6::StillRunning(_)) => "running".to_owned(),
            Some(AfterK6::Failed(end)) => end.code.to_string(),
            None => String::new(),
            Some(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_container_fails_with_a_code_that_its_k6_does_not_explain() {
        let ended = |code: u8| json!({"state": {"terminated": {"exitCode": code}}});
        let restarted = |at: &str| json!({"restartCount": 1, "state": {"running": {}}, "lastState": {"terminated": {"exitCode": 3, "finishedAt": at}}});
        let hidden_refusal =
            json!({"state": {"terminated": {"exitCode": 0, "message": exit::DOES_NOT_REPEAT}}});
        for (reported, status, expected) in [
            (0, ended(0), ""),
            (0, ended(3), "3"),
            (0, ended(99), "99"),
            (0, ended(137), "137"),
            (0, ended(77), "78"),
            (0, hidden_refusal, "78"),
            (99, ended(0), ""),
            (99, ended(99), ""),
            (99, ended(3), "3"),
            (0, json!({"state": {"running": {}}}), "running"),
            // A busy node has not even reported its start.
            (0, json!({"state": {"waiting": {}}}), "running"),
            (0, restarted("2100-01-01T00:00:00Z"), "3"),
            (0, restarted("1970-01-01T00:00:00Z"), "running"),
        ] {
            let runner = fixtures::finished("a", reported, json!({}));
            assert_eq!(judged(&runner, status.clone()), expected, "{reported} {status}");
        }
    }

    #[test]
    fn only_a_container_that_can_go_on_after_a_test_is_awaited() {
        let running = || json!({"state": {"running": {}}});
        let mut runner = fixtures::finished("a", 0, json!({}));
        Arc::make_mut(runner.report.as_mut().unwrap())
            .process
            .is_main_process = true;
        assert_eq!(judged(&runner, running()), "");
        assert_eq!(judged(&fixtures::with_status("a", Status::Running), running()), "");
    }
}
