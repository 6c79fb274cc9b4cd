//! Ends a Job whose run is over, so that none of its pods keep waiting for a node, and no new ones are created. Pods
//! that ran are kept, with their logs.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use coordinator::{CONTAINER_EXIT_TIMEOUT, EndedStage, Run};
use futures_util::future::join_all;
use kube::ResourceExt;
use kubernetes::job_objects::{
    self, Remainder, containers_with_second_load, failure_after_stages, options_to_find, remainder,
    time_to_end,
};
use kubernetes::jobs::{Jobs, Member};
use kubernetes::{WatchedJob, ends_of_logs};
use model::{AfterK6, Error, GroupedRunners, StageOutcome, Status};
use program::terminal::print_error_line;
use protocol::{ExitMeaning, RunnerName, exit};
use tokio::time::{Instant, sleep, timeout};

use crate::live_view::print_errors;

/// If the pods take longer than this to finish, the user gets a message that `tminus` is waiting for them.
const ANNOUNCE_WAIT_AFTER: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to try to end a Job. The API server may be unreachable.
pub const END_JOB_TIMEOUT: Duration = Duration::from_secs(25);

/// Waits for the pods of all Jobs together, and ends each Job that does not end by itself. A signal ends the wait.
pub async fn end_jobs(run: &mut Run<Jobs>, stage: &EndedStage) {
    let outcome = &stage.outcome;
    if run
        .backend()
        .members()
        .iter()
        .any(|member| was_ended_by_deadline(outcome, &member.watched))
    {
        print_error_line("the Job's `activeDeadlineSeconds` ended its pods: raise it");
    }
    let has_announced_wait = Cell::new(false);
    let end_all = async |jobs: &mut Jobs| {
        join_all(
            jobs.members()
                .iter()
                .map(|member| end_job(member, stage, &has_announced_wait)),
        )
        .await;
        jobs.catch_up_after_deletion(outcome.error.is_none()).await;
    };
    if run.unless_cancelled(outcome, end_all).await.is_some() {
        return;
    }
    for member in run.backend().members() {
        if !ends_by_itself(stage, member) {
            print_error_line(format_args!(
                "not waiting for the pods. To stop them: {}",
                command_to_delete(member)
            ));
        }
    }
}

async fn end_job(member: &Member, stage: &EndedStage, has_announced_wait: &Cell<bool>) {
    if ends_by_itself(stage, member) {
        return;
    }
    let outcome = &stage.outcome;
    let error = outcome.error.as_ref().map(Error::in_any_cluster);
    let cannot_reach_runners = matches!(error, Some(Error::Store(_)));
    if cannot_reach_runners && outcome.plan.is_none() {
        // Otherwise, the runners would keep waiting for a start time.
        end_job_at_once(member).await;
        return;
    }
    let reporting_pods = &reporting_pods(outcome, member);
    // A running step has had its time before the result was made, and a final sleep gets none.
    let has_had_its_time = error.is_none()
        && (member.has_running_steps(outcome) || member.sleep_after(outcome).is_some());
    let waited_before = if has_had_its_time { CONTAINER_EXIT_TIMEOUT } else { Duration::ZERO };
    let began = Instant::now();
    loop {
        let Ok((job, pods)) = member.watched.job_and_pods() else {
            // The Job was deleted.
            return;
        };
        let waited = waited_before + began.elapsed();
        let what_is_left = remainder(&job, &pods, reporting_pods, waited);
        match what_is_left {
            // The pods may still finish on their own. `remainder` stops returning this after `time_to_end`.
            Remainder::MayEnd => {
                if waited > ANNOUNCE_WAIT_AFTER && !has_announced_wait.get() {
                    let limit = time_to_end(&job, &pods, reporting_pods).as_secs();
                    print_error_line(format_args!(
                        "waiting at most {limit} s for the pods to finish"
                    ));
                    has_announced_wait.set(true);
                }
                sleep(POLL_INTERVAL).await;
                continue;
            }
            // The Job ends on its own.
            Remainder::Nothing => {}
            // Pods are still waiting to start, or the Job would create more.
            Remainder::MustBeEnded => end_job_at_once(member).await,
            // These containers are still running. Keep the Job, because ending it would delete their pods and logs.
            Remainder::Runs(containers) => {
                let containers = containers.into_iter().collect::<Vec<_>>().join(", ");
                print_error_line(format_args!(
                    "the run is over, but its pods are still running {containers}. To stop them: {}",
                    command_to_delete(member)
                ));
            }
        }
        // The wait is over, whether or not the pods have finished.
        return;
    }
}

/// Ends a Job, which deletes all unfinished pods.
async fn end_job_at_once(member: &Member) {
    let why = match timeout(END_JOB_TIMEOUT, member.watched.end_job()).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_too_late) => "the API server did not respond".to_owned(),
    };
    let name = member.watched.job.name_any();
    print_error_line(format_args!(
        "the Job {name} may still have waiting pods, and could not be ended ({why}): {}",
        command_to_delete(member)
    ));
}

/// The command that the user can run to delete the Job, such as `kubectl delete job checkout -n load-test`.
pub fn command_to_delete(member: &Member) -> String {
    let job = &member.watched.job;
    let name = job.name_any();
    // Such as ` -n load-test --context eu`, with a leading space.
    let namespace_and_context = options_to_find(job, &member.address.cluster);
    format!("kubectl delete job {name}{namespace_and_context}")
}

/// What only the pods show after the test. Skips runners that are already in `after_k6`. Prints the ends of their logs,
/// which no result may have.
pub fn ends_shown_by_pods(jobs: &Jobs, stage: &EndedStage) -> Vec<(RunnerName, AfterK6)> {
    let known: BTreeSet<_> = stage.after_k6.iter().map(|(name, _)| name).collect();
    let outcome = &stage.outcome;
    let runners: Vec<_> = outcome
        .runners
        .iter()
        .filter(|runner| outcome.has_taken_part(runner) && !known.contains(&runner.name))
        .collect();
    let mut ends = Vec::new();
    let mut logs = GroupedRunners::default();
    for member in jobs.members() {
        let (job, pods) = member.watched.last_job_and_pods();
        for pod in pods {
            let end = failure_after_stages(&pod, &job);
            let name = Some(RunnerName::new(pod.name_any()));
            if let Some(end) = end
                && let Some(runner) = runners
                    .iter()
                    .find(|runner| member.pod_of(&runner.name) == name)
            {
                if matches!(end, AfterK6::Failed(_)) {
                    for end_of_log in ends_of_logs(&pod) {
                        logs.add(runner, end_of_log);
                    }
                }
                ends.push((runner.name.clone(), end));
            }
        }
    }
    print_errors(logs);
    ends
}

/// The names of the pods in this Job's cluster whose agent has reported.
fn reporting_pods(outcome: &StageOutcome, member: &Member) -> BTreeSet<String> {
    outcome
        .runners
        .iter()
        .filter(|runner| runner.report.is_some())
        .filter_map(|runner| member.pod_of(&runner.name))
        .map(|pod| pod.to_string())
        .collect()
}

/// Whether the test took longer than the `activeDeadlineSeconds` of the Job or its pods allow.
fn was_ended_by_deadline(outcome: &StageOutcome, watched: &WatchedJob) -> bool {
    if watched.is_past_deadline() {
        // Kubernetes ended the pods.
        return true;
    }
    if !job_objects::has_deadline(&watched.job) {
        return false;
    }
    // `tminus run` passes the deadline on to the agents, which then stop k6 themselves.
    for runner in &outcome.runners {
        if let Status::Ended(end) = &runner.status
            && end.code == exit::RAN_TOO_LONG
        {
            return true;
        }
    }
    false
}

/// Whether all runners have finished the test, and neither their pods nor their Job have anything else to do.
fn ends_by_itself(stage: &EndedStage, member: &Member) -> bool {
    let outcome = &stage.outcome;
    let Ok((job, pods)) = member.watched.job_and_pods() else {
        // The Job was deleted.
        return true;
    };
    if outcome.error.is_some() || !job_objects::ends_with_its_load(&job, &pods) {
        return false;
    }
    let has_second_load = pods
        .iter()
        .any(|pod| !containers_with_second_load(pod).is_empty());
    if has_second_load || !member.after_k6(outcome).is_empty() {
        return false;
    }
    let replaces_failed_pods = job_objects::replaces_failed_pods(&job);
    let is_verdict_promised = outcome
        .plan
        .as_ref()
        .is_some_and(|plan| plan.announces_verdict);
    // Each `k6` fails with a failed verdict, and also without one.
    let fail_all_runners = is_verdict_promised && stage.verdict != Some(0);
    for runner in &outcome.runners {
        let Status::Ended(end) = &runner.status else {
            return false;
        };
        let has_failed = fail_all_runners || end.meaning() != ExitMeaning::Passed;
        // Kubernetes can remove a pod, for example by evicting it.
        let was_removed = runner.removal_reason.is_some();
        if has_failed && (replaces_failed_pods || was_removed) {
            // The Job may create another pod for this runner.
            return false;
        }
    }
    true
}
