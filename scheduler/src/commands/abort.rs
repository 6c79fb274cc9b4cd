//! `abort`: makes every runner in a run stop k6.

use std::collections::BTreeSet;
use std::time::Duration;

use coordinator::Backend;
use futures_util::future::join_all;
use kubernetes::JobAddress;
use model::Error;
use program::terminal::print_error_line;
use protocol::{RunMessage, StageName};
use results::ExitReason;
use tokio::time::timeout;

use crate::cli::BackendOptions;
use crate::jobs::stored_run::StoredRun;
use crate::machine::Machine;
use crate::snapshot::complete_snapshot;

/// How long to look for other load tests in a cluster.
const HINT_TIMEOUT: Duration = Duration::from_secs(5);
/// What each runner logs.
const REASON: &str = "tminus abort";

/// Aborts the run that the options in `backend` identify.
pub async fn abort(backend: &BackendOptions) -> Result<ExitReason, Error> {
    let was_running = if let Some((path, run_id)) = backend.directory() {
        // The runners are on this machine, and get their messages through a directory (`--store`).
        let machine = Machine::open_existing(path, run_id)?;
        abort_on_machine(machine).await?
    } else {
        let named = backend.jobs()?;
        let aborted = abort_whole_run(&named).await;
        if !matches!(aborted, Ok(true)) {
            print_running_jobs(&named).await;
        }
        aborted?
    };
    print_error_line(if was_running {
        "the run is aborted: any runners that are still running stop now"
    } else {
        "the run is over, so there is nothing to abort"
    });
    // The command succeeds in both cases. Its exit code says nothing about the test.
    Ok(ExitReason::Passed)
}

/// Returns false if the run was already over.
async fn abort_whole_run(named: &[JobAddress]) -> Result<bool, Error> {
    let were_named_running = abort_jobs(named).await?;
    // The `tminus` that would pass the abort on to the run's other Jobs may be gone.
    let were_others_running = abort_jobs(&other_jobs_of_run(named).await?).await?;
    Ok(were_named_running || were_others_running)
}

/// Names the load tests that go on beside these Jobs, because the user may have meant one of them.
async fn print_running_jobs(named: &[JobAddress]) {
    let mut running = BTreeSet::new();
    for job in named {
        // This is only a hint, so a cluster that does not answer must not hold up the command.
        if let Ok(Ok(jobs)) = timeout(HINT_TIMEOUT, kubernetes::running_jobs(&job.cluster)).await {
            running.extend(jobs);
        }
    }
    for options in running {
        print_error_line(format_args!(
            "a load test is still running. To stop it: tminus abort {options}"
        ));
    }
}

async fn other_jobs_of_run(named: &[JobAddress]) -> Result<Vec<JobAddress>, Error> {
    let Some(stored_run) = StoredRun::from_job(&named[0]).await else {
        return Ok(Vec::new());
    };
    let mut others = Vec::new();
    for job in stored_run.other_jobs(named)? {
        // By now, a Job of this name may belong to another run.
        if StoredRun::from_job(&job)
            .await
            .is_some_and(|its_run| its_run.are_of_same_run(&stored_run))
        {
            others.push(job);
        }
    }
    Ok(others)
}

/// Returns false if the run was already over. If a cluster is unreachable, the others still get the message.
async fn abort_jobs(jobs: &[JobAddress]) -> Result<bool, Error> {
    let requests = jobs.iter().map(|job| kubernetes::abort(job, REASON));
    let results = join_all(requests).await;
    let mut is_any_aborted = false;
    let mut errors = Vec::new();
    for (job, result) in jobs.iter().zip(results) {
        match result {
            Ok(was_running) => is_any_aborted |= was_running,
            Err(error) => errors.push(error.in_cluster(job.cluster.name.as_deref())),
        }
    }
    let Some(last_error) = errors.pop() else {
        return Ok(is_any_aborted);
    };
    // Only one error can be returned, so print the others here.
    for error in errors {
        print_error_line(format_args!("error: {error}"));
    }
    if is_any_aborted {
        // The returned error is printed right after this line.
        print_error_line("the run is aborted in the other Jobs, but may continue in this one:");
    }
    Err(last_error)
}

/// Returns false if the run was already over.
async fn abort_on_machine(mut machine: Machine) -> Result<bool, Error> {
    // Check only the main test, because it is the last stage of a run.
    let snapshot = complete_snapshot(&mut machine, &StageName::main()).await?;
    if snapshot.published.is_run_complete() {
        return Ok(false);
    }
    machine
        .publish_to_run(RunMessage::Abort(REASON.to_owned()))
        .await?;
    Ok(true)
}
