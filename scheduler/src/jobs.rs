//! Starts the runners of a load test's Jobs, for the commands `run` and `start`. There is usually one Job, but a load
//! test with several scripts or clusters has several, whose runners all start together.

mod job_end;
mod run_so_far;
pub mod stored_run;
pub mod without_wait;

use std::collections::{BTreeMap, BTreeSet};

use coordinator::{EndedStage, Quorum, Run, RunSettings, StageOptions};
use futures_util::future::join_all;
use kubernetes::jobs::{Jobs, Member};
use kubernetes::{JobAddress, WatchedJob, job_objects};
use model::{Error, Stage, StageKind};
use observe::{Observation, ObserveOptions, ObservedCluster};
use program::Signals;
use program::signs_of_life::with_signs_of_life;
use program::terminal::print_error_line;
use protocol::StageName;
use tokio::time::timeout;

use crate::cli::{SharingOptions, TestOptions};
use crate::stages::agenda::{Agenda, Waits};
use crate::stages::{RunEnd, start_stages};
use job_end::{END_JOB_TIMEOUT, end_jobs, ends_shown_by_pods};
use run_so_far::RunSoFar;
use stored_run::StoredRun;
use without_wait::check_without_wait;

/// Which Jobs and test stages (warm-ups and the main test) to start, and how.
pub struct JobStart {
    pub jobs: Vec<JobAddress>,
    /// If this is empty, all stages of the Jobs are started.
    pub stages: Vec<StageName>,
    /// The expected number of runners in all Jobs together. `None` means as many as the Jobs have pods at once.
    pub runners: Option<usize>,
    /// Whether to wait until all runners have finished, and to evaluate their results.
    pub wait: bool,
    /// False if this command has just created the Jobs.
    pub is_created_by_others: bool,
    pub sharing: SharingOptions,
    pub options: TestOptions,
    /// What to observe of the system under test.
    pub target: ObserveOptions,
    /// Why the run was aborted, if a signal stops this program.
    pub reason_after_signal: String,
}

/// Waits until the Jobs exist, starts their stages, and ends each Job that does not end by itself.
pub async fn start_jobs(mut start: JobStart, mut signals: Signals) -> Result<RunEnd, Error> {
    let (mut jobs, agenda) = tokio::select! {
        connected = connect_with_agenda(&mut start) => connected?,
        _signal = signals.next() => return Err(Error::Aborted(start.reason_after_signal)),
    };
    let clusters = observed_clusters(&jobs).await?;
    let target = Observation::start(&start.target, &clusters).await;
    jobs.keep_finished_jobs();
    let mut run = Run::new(jobs, agenda.settings.clone(), signals);
    let (ended, last_followed) = start_stages(&mut run, &agenda, &target).await?;
    Ok(end_run(&mut run, &agenda, ended, &last_followed).await)
}

/// Connects to the Jobs, and decides what this command is to do with them.
async fn connect_with_agenda(start: &mut JobStart) -> Result<(Jobs, Agenda), Error> {
    let jobs = connect_to_whole_run(start).await?;
    let stages = choose_stages(&start.stages, jobs.stages()?)?;
    let names_main_test =
        !start.stages.is_empty() && stages.iter().any(|stage| stage.kind == StageKind::Main);
    if names_main_test && !start.wait {
        check_without_wait(&start.options, &start.target)?;
    }
    let settings = run_settings(start, &jobs)?;
    let mut agenda = Agenda::new(settings, &start.options.result, stages, start.wait);
    if start.is_created_by_others {
        let so_far = RunSoFar::read(&jobs).await?;
        let first = &agenda.starts[0].stage;
        if !so_far.has_main_test_started() {
            so_far.check_for_earlier_end(&jobs)?;
            jobs.check_settings(
                &start
                    .options
                    .settings_to_hand_over(start.sharing, agenda.settings.quorum.wanted),
            )?;
            so_far.warn_of_unstarted_stage(first, &jobs);
        }
        agenda.started_by_others = so_far.started_before(first);
        agenda.was_delivered = so_far.was_delivered();
    }
    Ok((jobs, agenda))
}

fn run_settings(start: &JobStart, jobs: &Jobs) -> Result<RunSettings, Error> {
    let JobStart { options, runners, sharing, .. } = start;
    let mut pods_at_once = 0;
    for member in jobs.members() {
        let job = &member.watched.job;
        job_objects::warn_of_surprises(job);
        pods_at_once += job_objects::pods_at_once(job);
    }
    let wanted_runners = runners.unwrap_or(pods_at_once);
    Ok(RunSettings {
        options: options.stage.clone(),
        quorum: Quorum::new(&options.stage, wanted_runners)?,
        caller: options.caller.clone(),
        stored_run: Some(StoredRun::from_jobs(jobs, *runners, options, *sharing).to_json()),
        for_runners: Some(options.settings_to_hand_over(*sharing, wanted_runners)),
        reason_after_signal: start.reason_after_signal.clone(),
        longest_pause: Waits::new(options).after_last_test,
    })
}

/// Delivers the result, and ends the Jobs if the run is over.
async fn end_run(
    run: &mut Run<Jobs>,
    agenda: &Agenda,
    mut ended: RunEnd,
    last_followed: &EndedStage,
) -> RunEnd {
    let outcome = &last_followed.outcome;
    if let Some(Error::Silent(_) | Error::LoginExpired | Error::NotStopped) = &outcome.error {
        // The runners stopped reporting (`Silent`), or did not confirm an abort (`NotStopped`). They may still be
        // generating load, so leave the Job running.
        let to_find = run.backend().options_to_find();
        print_error_line(format_args!(
            "to watch the run: tminus status{to_find} --watch\n\
             to get its result: tminus start{to_find} --wait\n\
             to abort it: tminus abort{to_find}"
        ));
        return ended.deliver(agenda);
    }
    // The user may have started only the stages before the main test.
    let has_followed_main_test = agenda.wait && ended.last.summary.kind == StageKind::Main;
    let is_run_over = has_followed_main_test || ended.was_cut_short;
    if is_run_over && outcome.error.is_some() {
        // The error alone decides the verdict, and a pipeline that was cancelled has no time to wait for the pods.
        let end = ended.deliver(agenda);
        run.backend_mut().let_jobs_expire().await;
        end_jobs(run, last_followed).await;
        return end;
    }
    if is_run_over {
        end_jobs(run, last_followed).await;
        ended.aftermath.shown_by_pods = ends_shown_by_pods(run.backend(), last_followed);
    }
    ended.aftermath.was_delivered = agenda.was_delivered;
    let end = ended.deliver(agenda);
    if is_run_over {
        if end.is_saved() {
            run.mark_as_delivered(outcome).await;
        }
        run.backend_mut().let_jobs_expire().await;
    }
    end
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

/// Connects to the Jobs. If an earlier command has started them, this adds its other Jobs and its options to `start`.
async fn connect_to_whole_run(start: &mut JobStart) -> Result<Jobs, Error> {
    let mut members = connect(&start.jobs, start).await?;
    for Member { address, watched } in &members {
        // A Job that an earlier command has accepted can still be followed.
        if start.is_created_by_others
            && let Err(mistake) = job_objects::check_for_start(&watched.job, start.sharing.split)
            && !watched.has_messages().await?
        {
            return Err(mistake.in_cluster(address.cluster.name.as_deref()));
        }
    }
    let mut stored = read_stored_run(&members, start.stages.first()).await?;
    if stored.is_none() && !start.stages.is_empty() {
        stored = read_stored_run(&members, None)
            .await?
            .map(StoredRun::for_later_stage);
    }
    let Some(stored_run) = stored else {
        return Jobs::new(members);
    };
    stored_run.check_clusters(&start.jobs)?;
    start.sharing.add_stored(stored_run.sharing);
    // Without `--wait`, there is no verdict.
    if start.wait {
        let all_options = start.options.with_stored(&stored_run.options)?;
        start.options = all_options.test;
        start.target = all_options.target;
    }
    stored_run.pass_on_start_only(&mut start.options)?;
    let other_jobs = stored_run.other_jobs(&start.jobs)?;
    // A `--runners` covers only the Jobs that the user named.
    if start.runners.is_none() || !other_jobs.is_empty() {
        start.runners = stored_run.runners.map(|runners| runners as usize);
    }
    for member in connect(&other_jobs, start).await? {
        stored_run.check_member(&member)?;
        members.push(member);
    }
    Jobs::new(members)
}

/// `stage`: the first one to start. None for the Jobs' first one.
async fn read_stored_run(
    members: &[Member],
    stage: Option<&StageName>,
) -> Result<Option<StoredRun>, Error> {
    for Member { address, watched } in members {
        let stages_of_job = job_objects::stages(&watched.job)?;
        let stored_run =
            StoredRun::read(&watched.messages, stage.unwrap_or(&stages_of_job[0])).await;
        let stored_run =
            stored_run.map_err(|error| error.in_cluster(address.cluster.name.as_deref()))?;
        if stored_run.is_some() {
            return Ok(stored_run);
        }
    }
    Ok(None)
}

/// Waits until these Jobs exist.
async fn connect(jobs: &[JobAddress], start: &JobStart) -> Result<Vec<Member>, Error> {
    let waits = Waits::new(&start.options);
    let mut names: Vec<&str> = jobs.iter().map(|job| job.name.as_str()).collect();
    // A Job has the same name in each cluster.
    names.dedup();
    let line_while_waiting = || format!("still waiting for the Job {}", names.join(", "));
    let connections = jobs
        .iter()
        .map(|job| WatchedJob::connect(job, waits.for_missing_job));
    // A long wait prints this line every minute.
    let connecting = with_signs_of_life(join_all(connections), line_while_waiting);
    let Ok(results) = timeout(waits.for_runners, connecting).await else {
        return Err(Error::TimedOut(waits.for_runners));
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
    let is_usage_error =
        matches!(error.in_any_cluster(), Error::Usage(_) | Error::InvalidObject(_));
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
            let known: Vec<_> = stages_of_job.iter().map(|stage| &*stage.name).collect();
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
        let _ = timeout(END_JOB_TIMEOUT, ending).await;
    }
}

/// What the results of these Jobs are called, as far as the options tell. `clusters`: their names, if there are several.
pub fn subject_of_jobs(
    jobs: BTreeSet<&str>,
    namespace: Option<&str>,
    clusters: BTreeSet<&str>,
) -> String {
    kubernetes::jobs::name_of_jobs(jobs, namespace.unwrap_or("its namespace"), clusters)
}
