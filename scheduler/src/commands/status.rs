//! `status`: prints the current status of the runners in each test stage (a warm-up, or the main test).

use std::time::Duration;

use coordinator::{Backend, Snapshot, progress};
use kubernetes::WatchedJob;
use kubernetes::jobs::{Jobs, Member};
use model::Error;
use program::terminal;
use protocol::{Published, StageName};
use results::ExitReason;
use tokio::time::sleep;

use crate::cli::BackendOptions;
use crate::machine::Machine;

/// The time allowed for reading the messages that were published for the runners, such as the start time.
const TIME_TO_READ_MESSAGES: Duration = Duration::from_secs(1);

/// `stages`: the stages to show. If it is empty, all of them are shown.
pub async fn status(backend: &BackendOptions, stages: &[StageName]) -> Result<ExitReason, Error> {
    if let Some((path, run_id)) = backend.directory() {
        // The runners are on this machine, and report through a directory (`--store`).
        let machine = Machine::open_existing(path, run_id)?;
        // Unlike a Job, a directory has no list of stages. Assume the usual case: a main test without warm-ups.
        let all_stages = [StageName::main()];
        show(machine, if stages.is_empty() { &all_stages } else { stages }).await?;
    } else {
        let jobs = open_jobs(backend).await?;
        let all_stages = Vec::from_iter(jobs.stages()?.into_iter().map(|stage| stage.name));
        show(jobs, if stages.is_empty() { &all_stages } else { stages }).await?;
    }
    Ok(ExitReason::Passed)
}

/// Connects to all Jobs of the run: one for each script in each cluster.
async fn open_jobs(backend: &BackendOptions) -> Result<Jobs, Error> {
    let mut members = Vec::new();
    for address in backend.jobs()? {
        let cluster_name = address.cluster.name.as_deref();
        let watched = WatchedJob::open(&address)
            .await
            .map_err(|error| error.in_cluster(cluster_name))?;
        members.push(Member { address, watched });
    }
    Jobs::new(members)
}

/// Prints one line for each stage.
async fn show(mut backend: impl Backend, stages: &[StageName]) -> Result<(), Error> {
    for stage in stages {
        let mut snapshot = complete_snapshot(&mut backend, stage).await?;
        for runner in &mut snapshot.runners {
            // So far, the status reflects only the pod or process. Add what the runner's report says, but show no
            // runner as lost because of an old report: the runner's clock may differ from this machine's.
            let lost_if_reported_before = None;
            runner.update_status(lost_if_reported_before);
        }
        let start = describe_start(&snapshot.published);
        let runners = progress::status_of_all(&snapshot.runners);
        terminal::print_text(&format!("{stage}: {start}; {runners}\n"));
    }
    Ok(())
}

/// Returns the current state of a stage: its runners, and the messages that were published for them.
pub async fn complete_snapshot(
    backend: &mut impl Backend,
    stage: &StageName,
) -> Result<Snapshot, Error> {
    // The first snapshot of a stage contains no messages, because `poll` only starts reading them in the background.
    backend.poll(stage).await?;
    sleep(TIME_TO_READ_MESSAGES).await;
    backend.poll(stage).await
}

fn describe_start(published: &Published) -> String {
    if let Some(reason) = &published.abort {
        format!("aborted: {reason}")
    } else if let Some(plan) = &published.plan {
        format!("start time {}", plan.start_at)
    } else {
        "no start time yet".to_owned()
    }
}
