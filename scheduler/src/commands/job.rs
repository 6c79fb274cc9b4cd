//! Starts the runners of a load test's Jobs, for the commands `run` and `start`. There is usually one Job, but a load
//! test with several scripts or clusters has several, whose runners all start together.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use coordinator::{Quorum, Run, StageOptions, Supervisor};
use futures_util::future::join_all;
use kubernetes::jobs::{Jobs, Member};
use kubernetes::observe::{Observation, ObservedCluster};
use kubernetes::{JobAddress, ObserveOptions, WatchedJob, job_objects};
use model::{Error, Stage, StageKind, Status};
use program::Signals;
use program::signs_of_life::with_signs_of_life;
use program::terminal::print_error_line;
use protocol::{ExitMeaning, StageName, exit};
use results::Finding;
use tokio::time::timeout;

use super::job_end::{ENDED_WITHIN, end_job, end_job_at_once};
use super::rules::Rules;
use super::stages::{RunEnd, start_stages};
use crate::cli::TestOptions;

/// Which Jobs and test stages (warm-ups and the main test) to start, and how.
pub struct JobStart {
    pub jobs: Vec<JobAddress>,
    /// If this is empty, all stages of the Jobs are started.
    pub stages: Vec<StageName>,
    /// The expected number of runners in all Jobs together. `None` means as many as the Jobs have pods at once.
    pub runners: Option<usize>,
    /// Whether to wait until all runners have finished, and to evaluate their results.
    pub wait: bool,
    pub options: TestOptions,
    /// What to observe of the system under test.
    pub target: ObserveOptions,
    /// The hooks with which `--find-limit` controls a trial. `None` for an ordinary run.
    pub supervisor: Option<Rc<dyn Supervisor>>,
    /// Why the run was aborted, if a signal stops this program.
    pub reason_after_signal: String,
}

/// Waits until the Jobs exist, starts their stages, and ends each Job that does not end by itself.
pub async fn start_jobs(mut start: JobStart, mut signals: Signals) -> Result<RunEnd, Error> {
    let mut jobs = tokio::select! {
        connected = connect_to_whole_run(&mut start) => connected?,
        _signal = signals.next() => return Err(Error::Aborted(start.reason_after_signal)),
    };
    let stages = choose_stages(&start.stages, jobs.stages()?)?;
    let mut pods_at_once = 0;
    for member in jobs.members() {
        let job = &member.watched.job;
        if let Some(skipped) = start.options.result.skip_first {
            job_objects::check_cut(job, skipped)?;
        }
        job_objects::warn_of_surprises(job);
        pods_at_once += job_objects::pods_at_once(job);
    }

    let wanted_runners = start.runners.unwrap_or(pods_at_once);
    // The quorum decides when enough runners are ready to start.
    let quorum = Quorum::new(&start.options.stage, wanted_runners)?;
    let clusters = observed_clusters(&jobs).await?;
    let target = Observation::start(&start.target, &clusters).await;
    let rules = Rules::of_jobs(&jobs, start.runners, &start.options);
    jobs.keep_finished_jobs();
    let mut run = Run::new(jobs, quorum, start.options.stage, signals);
    run.rules = Some(rules.to_json());
    run.supervisor = start.supervisor;
    run.reason_after_signal = start.reason_after_signal;
    let options = &start.options.result;
    let mut ended = start_stages(&mut run, options, &stages, start.wait, &target).await?;

    if let Some(Error::Silent(_) | Error::NotStopped) = &run.outcome.error {
        // The runners stopped reporting (`Silent`), or did not confirm an abort (`NotStopped`). They may still be
        // generating load, so leave the Job running.
        // `run.backend` contains the Jobs, and this returns the command-line options that select them.
        let to_find = run.backend.options_to_find();
        print_error_line(format_args!(
            "to watch the run: tminus status{to_find} --watch\n\
             to get its result: tminus start{to_find} --wait\n\
             to abort it: tminus abort{to_find}"
        ));
        return Ok(ended.show(options));
    }
    // The user may have started only the stages before the main test.
    let has_followed_main_test = start.wait && ended.last.summary.kind == StageKind::Main;
    if has_followed_main_test || run.outcome.error.is_some() {
        run.backend.let_jobs_expire().await;
    }
    if run.outcome.error.is_some() {
        // The error alone decides the verdict, and a pipeline that was cancelled has no time to wait for the pods.
        let end = ended.show(options);
        end_jobs_if_over(&run, has_followed_main_test).await;
        return Ok(end);
    }
    let findings = end_jobs_if_over(&run, has_followed_main_test).await;
    ended.last.summary.findings.extend(findings);
    Ok(ended.show(options))
}

async fn end_jobs_if_over(run: &Run<Jobs>, has_followed_main_test: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for member in run.backend.members() {
        findings.extend(end_job_if_over(run, member, has_followed_main_test).await);
    }
    findings
}

/// The clusters of these Jobs, each only once.
async fn observed_clusters(jobs: &Jobs) -> Result<Vec<ObservedCluster>, Error> {
    let mut by_context = BTreeMap::new();
    for Member { address, .. } in jobs.members() {
        let options = &address.cluster;
        let observed = ObservedCluster {
            client: kubernetes::client(options).await?,
            name: options.name.clone(),
            context: options.context.clone(),
        };
        by_context.insert(&options.context, observed);
    }
    Ok(by_context.into_values().collect())
}

/// Ends a Job if the run is over but the Job would continue. Returns a finding if one of its
/// containers tried to run a second test, which the agent refuses.
///
/// - `member`: one of the load test's Jobs, with the connection to its cluster.
/// - `has_followed_main_test`: whether this program followed the runners to the end of the main test.
async fn end_job_if_over(
    run: &Run<Jobs>,
    member: &Member,
    has_followed_main_test: bool,
) -> Option<Finding> {
    if was_ended_by_deadline(run, &member.watched) {
        print_error_line("the Job's `activeDeadlineSeconds` ended the test: raise it");
    }
    let has_runner_caused_abort = run.outcome.aborted_for.is_some();
    let has_failed = run.outcome.error.is_some() || has_runner_caused_abort;
    let is_over = has_failed || has_followed_main_test;
    if !is_over || ends_by_itself(run, &member.watched) {
        return None;
    }

    // `in_any_cluster` unwraps an error that names its cluster.
    let error = run.outcome.error.as_ref().map(Error::in_any_cluster);
    // The store is the ConfigMap and the Leases through which tminus and the runners communicate.
    let cannot_reach_runners = matches!(error, Some(Error::Store(_)));
    let has_start_time = run.outcome.plan.is_some();
    if cannot_reach_runners && !has_start_time {
        // Otherwise, the runners would keep waiting for a start time.
        end_job_at_once(member).await;
        return None;
    }
    // Unlike `end_job_at_once`, this first gives the pods time to finish by themselves.
    end_job(member, &reporting_pods(run, member)).await
}

/// The names of the pods in this Job's cluster whose agent has reported.
fn reporting_pods(run: &Run<Jobs>, member: &Member) -> BTreeSet<String> {
    let mut pods = BTreeSet::new();
    for runner in &run.outcome.runners {
        if runner.report.is_some()
            && let Some(pod) = member.pod_of(&runner.name)
        {
            pods.insert(pod.to_string());
        }
    }
    pods
}

/// Whether the test took longer than the `activeDeadlineSeconds` of the Job or its pods allow.
fn was_ended_by_deadline(run: &Run<Jobs>, watched: &WatchedJob) -> bool {
    if watched.is_past_deadline() {
        // Kubernetes ended the pods.
        return true;
    }
    if !job_objects::has_deadline(&watched.job) {
        return false;
    }
    // `tminus run` passes the deadline on to the agents, which then stop k6 themselves.
    for runner in &run.outcome.runners {
        if let Status::Ended(end) = &runner.status
            && end.code == exit::RAN_TOO_LONG
        {
            return true;
        }
    }
    false
}

/// Whether all runners have finished the test, and neither their pods nor their Job have anything else to do.
fn ends_by_itself(run: &Run<Jobs>, watched: &WatchedJob) -> bool {
    let Ok((job, pods)) = watched.job_and_pods() else {
        // The Job was deleted.
        return true;
    };
    if run.outcome.error.is_some() || !job_objects::ends_with_its_load(&job, &pods) {
        return false;
    }
    let replaces_failed_pods = job_objects::replaces_failed_pods(&job);
    for runner in &run.outcome.runners {
        let Status::Ended(end) = &runner.status else {
            return false;
        };
        let has_failed = end.meaning() != ExitMeaning::Passed;
        // Kubernetes can remove a pod, for example by evicting it.
        let was_removed = runner.removal_reason.is_some();
        if has_failed && (replaces_failed_pods || was_removed) {
            // The Job may create another pod for this runner.
            return false;
        }
    }
    true
}

/// Connects to the Jobs. If an earlier command has started them, this adds its other Jobs and its options to `start`.
async fn connect_to_whole_run(start: &mut JobStart) -> Result<Jobs, Error> {
    let mut members = connect(&start.jobs, start).await?;
    let Some(rules) = stored_rules(&members, start.stages.first()).await? else {
        return Jobs::new(members);
    };
    rules.check_clusters(&start.jobs)?;
    // Without `--wait`, there is no verdict.
    if start.wait {
        let all_options = start.options.given.with_stored(&rules.options)?;
        start.options = all_options.test;
        start.target = all_options.target;
    }
    let other_jobs = rules.other_jobs(&start.jobs)?;
    // A `--runners` covers only the Jobs that the user named.
    if start.runners.is_none() || !other_jobs.is_empty() {
        start.runners = rules.runners.map(|runners| runners as usize);
    }
    for member in connect(&other_jobs, start).await? {
        rules.check_member(&member)?;
        members.push(member);
    }
    Jobs::new(members)
}

/// `stage`: the first one to start. None for the Jobs' first one.
async fn stored_rules(
    members: &[Member],
    stage: Option<&StageName>,
) -> Result<Option<Rules>, Error> {
    for Member { address, watched } in members {
        let stages_of_job = job_objects::stages(&watched.job)?;
        let rules = Rules::read(&watched.messages, stage.unwrap_or(&stages_of_job[0])).await;
        let rules = rules.map_err(|error| error.in_cluster(address.cluster.name.as_deref()))?;
        if rules.is_some() {
            return Ok(rules);
        }
    }
    Ok(None)
}

/// Waits until these Jobs exist, but not longer than `--max-wait`.
async fn connect(jobs: &[JobAddress], start: &JobStart) -> Result<Vec<Member>, Error> {
    let max_wait = start.options.stage.max_wait;
    let mut names: Vec<&str> = jobs.iter().map(|job| job.name.as_str()).collect();
    // A Job has the same name in each cluster.
    names.dedup();
    let line_while_waiting = || format!("still waiting for the Job {}", names.join(", "));
    let mut connections = Vec::new();
    for job in jobs {
        connections.push(WatchedJob::connect(job));
    }
    // A long wait prints this line every minute.
    let connecting = with_signs_of_life(join_all(connections), line_while_waiting);
    let Ok(results) = timeout(max_wait, connecting).await else {
        return Err(Error::TimedOut(max_wait));
    };

    let mut members = Vec::new();
    let mut errors = Vec::new();
    let mut runners_found = 0;
    // `results` has the same order as `jobs`.
    for (address, result) in jobs.iter().zip(results) {
        match result {
            Ok(watched) => {
                runners_found += job_objects::pods_at_once(&watched.job);
                members.push(Member { address: address.clone(), watched });
            }
            Err(error) => errors.push(error.in_cluster(address.cluster.name.as_deref())),
        }
    }
    for error in errors {
        if start.runners.is_none() {
            // Without `--runners`, the expected number is read from the Jobs, so none of them can be missing.
            return Err(error);
        }
        accept_missing_cluster(error, runners_found, &start.options.stage)?;
    }
    Ok(members)
}

/// Decides whether the run can continue without the cluster in which `error` occurred, and prints a warning if so.
/// Returns the error if it is a usage error, or if the other clusters have fewer runners than `--min-runners`.
pub fn accept_missing_cluster(
    error: Error,
    runners_elsewhere: usize,
    options: &StageOptions,
) -> Result<(), Error> {
    let are_enough = match options.min_runners {
        Some(minimum) => runners_elsewhere > 0 && runners_elsewhere >= minimum,
        // Without `--min-runners`, the run needs all runners.
        None => false,
    };
    let is_usage_error = matches!(error.in_any_cluster(), Error::Usage(_));
    if !are_enough || is_usage_error {
        return Err(error);
    }
    print_error_line(format_args!(
        "warning: the run continues without one of the clusters: {error}"
    ));
    Ok(())
}

/// The stages with these names, or all of them if there are no names.
pub fn choose_stages(names: &[StageName], stages_of_job: Vec<Stage>) -> Result<Vec<Stage>, Error> {
    if names.is_empty() {
        return Ok(stages_of_job);
    }
    let mut chosen = Vec::new();
    for name in names {
        let Some(stage) = stages_of_job.iter().find(|stage| stage.name == *name) else {
            let known = Vec::from_iter(stages_of_job.iter().map(|stage| &*stage.name));
            return Err(Error::Usage(format!("this Job has these stages: {}", known.join(", "))));
        };
        chosen.push(stage.clone());
    }
    Ok(chosen)
}

/// Ends the Jobs because of `error`, so that no pod waits in vain for a start time.
pub async fn end_unstarted_jobs(jobs: &[JobAddress], error: &Error) {
    let reason = error.to_string();
    for job in jobs {
        let ending = kubernetes::end_unstarted_job(job, &reason);
        // If this fails, the runners exit by themselves later, and `run --replace` replaces the Job.
        let _ = timeout(ENDED_WITHIN, ending).await;
    }
}
