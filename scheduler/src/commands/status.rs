//! `status`: prints the current status of the runners in each test stage (a warm-up, or the main test). With
//! `--watch`, it follows them. It never changes anything.

use std::collections::BTreeMap;

use coordinator::{Backend, Messages, Onlooker, WatchEnd, progress};
use futures_util::future::try_join_all;
use kubernetes::jobs::{Jobs, Member};
use kubernetes::{JobAddress, WatchedJob, job_objects};
use model::{Error, Stage};
use program::{Signals, terminal};
use protocol::{StageName, StoreError};
use report::live::{counted_status, cpu_warnings_so_far};
use results::ExitReason;

use crate::cli::{BackendOptions, StatusOptions};
use crate::jobs::choose_stages;
use crate::live_view;
use crate::machine::Machine;
use crate::snapshot::complete_snapshot;

pub async fn status(options: &StatusOptions) -> Result<ExitReason, Error> {
    let StatusOptions { stages, backend, .. } = options;
    if let Some((path, run_id)) = backend.directory() {
        // The runners are on this machine, and report through a directory (`--store`).
        let machine = Machine::open_existing(path, run_id)?;
        // Unlike a Job, a directory has no list of stages. Assume the usual case: a main test without warm-ups.
        let all_stages = [StageName::main()];
        let names = if stages.is_empty() { &all_stages[..] } else { stages };
        check_format(&machine.messages, names).await?;
        if options.watch {
            let wanted_runners = None;
            watch(machine, wanted_runners, &Stage::named(names)).await?;
        } else {
            terminal::print_text(&status_lines(machine, names, "").await?);
        }
    } else if options.watch {
        let jobs = open_jobs(backend.jobs()?).await?;
        let chosen_stages = choose_stages(stages, jobs.stages()?)?;
        let members = jobs.members().iter();
        let pods = members
            .map(|member| job_objects::pods_at_once(&member.watched.job))
            .sum();
        watch(jobs, Some(pods), &chosen_stages).await?;
    } else {
        show_each_job(backend, stages).await?;
    }
    Ok(ExitReason::Passed)
}

/// Each Job gets its own lines, because one may be over while another runs or is aborted.
async fn show_each_job(backend: &BackendOptions, stages: &[StageName]) -> Result<(), Error> {
    // A Job has the same name in each cluster.
    let mut by_name: BTreeMap<String, Vec<JobAddress>> = BTreeMap::new();
    for address in backend.jobs()? {
        by_name
            .entry(address.name.clone())
            .or_default()
            .push(address);
    }
    let are_several = by_name.len() > 1;
    let lines_of_job = async |(name, addresses)| {
        let jobs = open_jobs(addresses).await?;
        let chosen_stages = choose_stages(stages, jobs.stages()?)?;
        let names: Vec<_> = chosen_stages
            .iter()
            .map(|stage| jobs.current_test(&stage.name))
            .collect();
        let suffix = if are_several { format!(" of {name}") } else { String::new() };
        status_lines(jobs, &names, &suffix).await
    };
    terminal::print_text(
        &try_join_all(by_name.into_iter().map(lines_of_job))
            .await?
            .concat(),
    );
    Ok(())
}

/// Shows each stage while it runs, and then prints its line. Returns after the last one, or after a signal.
async fn watch(
    backend: impl Backend,
    wanted_runners: Option<usize>,
    stages: &[Stage],
) -> Result<(), Error> {
    tokio::spawn(screen::pause_on_ctrl_z());
    let mut onlooker = Onlooker::new(backend, wanted_runners, Signals::listen());
    for mut stage in stages.iter().cloned() {
        loop {
            let mut watched = onlooker.turn_to(&stage, live_view::onlooker_hook());
            match watched.watch().await? {
                WatchEnd::StageIsOver(line) => terminal::print_text(&format!("{line}\n")),
                WatchEnd::UserLeft => return Ok(()),
            }
            if !watched.wait_for_further_test().await {
                break;
            }
            stage = stage.next_test();
        }
    }
    Ok(())
}

async fn open_jobs(addresses: Vec<JobAddress>) -> Result<Jobs, Error> {
    let mut members = Vec::new();
    for address in addresses {
        let cluster_name = address.cluster.name.as_deref();
        let watched = WatchedJob::open(&address)
            .await
            .map_err(|error| error.in_cluster(cluster_name))?;
        members.push(Member { address, watched });
    }
    let jobs = Jobs::new(members)?;
    let stages: Vec<_> = jobs.stages()?.into_iter().map(|stage| stage.name).collect();
    check_format(&jobs.members()[0].watched.messages, &stages).await?;
    Ok(jobs)
}

/// A run of another format would look as if it had not started.
async fn check_format(messages: &Messages, stages: &[StageName]) -> Result<(), Error> {
    for stage in stages {
        if let Err(error @ Error::Store(StoreError::OtherFormat(_))) = messages.read(stage).await {
            return Err(error);
        }
    }
    Ok(())
}

/// One line for each stage, and any warnings about its CPU. `suffix` follows the stage's name.
async fn status_lines(
    mut backend: impl Backend,
    stages: &[StageName],
    suffix: &str,
) -> Result<String, Error> {
    let mut lines = String::new();
    for stage in stages {
        let mut snapshot = complete_snapshot(&mut backend, stage).await?;
        for runner in &mut snapshot.runners {
            // So far, the status reflects only the pod or process. Add what the runner's report says, but show no
            // runner as lost because of an old report: the runner's clock may differ from this machine's.
            let lost_if_reported_before = None;
            runner.update_status(lost_if_reported_before);
        }
        lines += &progress::status_of_stage(
            &format!("{}{suffix}", stage.label()),
            &snapshot.published,
            &snapshot.runners,
        );
        if let Some(numbers) = counted_status(&snapshot.runners, snapshot.published.plan.as_ref()) {
            lines += &format!("; {numbers}");
        }
        lines.push('\n');
        // Even with `--store`, the runners can be on any machines.
        let is_local = false;
        for warning in cpu_warnings_so_far(&snapshot.runners, is_local) {
            lines += &format!("! {}\n", warning.so_far);
        }
    }
    Ok(lines)
}
