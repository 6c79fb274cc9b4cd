//! `start`: waits for runners that this program did not create, and starts them.

use coordinator::{Quorum, Run, RunSettings};
use delivery::{begin_build, end_with_error};
use model::{Error, Stage, check};
use nix::unistd::gethostname;
use observe::Observation;
use program::Signals;
use program::terminal::print_error_line;
use protocol::StageName;
use results::ExitReason;

use crate::cli::StartOptions;
use crate::jobs::stored_run::StoredRun;
use crate::jobs::subject_of_jobs;
use crate::jobs::without_wait::check_without_wait;
use crate::jobs::{JobStart, end_unstarted_jobs, start_jobs};
use crate::machine::Machine;
use crate::stages::agenda::Agenda;
use crate::stages::before_load::{check_directories, check_directories_of_stages};
use crate::stages::start_stages;

pub async fn start(mut options: StartOptions) -> Result<ExitReason, Error> {
    let subject = subject(&options)?;
    begin_build(&subject, &mut options.test.result);
    let result_options = options.test.result.clone();
    start_runners(options)
        .await
        .inspect_err(|error| end_with_error(error, subject, &result_options))
}

/// What the results are going to be called.
fn subject(options: &StartOptions) -> Result<String, Error> {
    if let Some((_path, run_id)) = options.backend.directory() {
        return Ok(format!("run {run_id}"));
    }
    let jobs = options.backend.jobs()?;
    let names = jobs.iter().map(|job| job.name.as_str()).collect();
    let namespace = jobs
        .first()
        .and_then(|job| job.cluster.namespace.as_deref());
    let clusters = jobs
        .iter()
        .filter_map(|job| job.cluster.name.as_deref())
        .collect();
    Ok(subject_of_jobs(names, namespace, clusters))
}

async fn start_runners(options: StartOptions) -> Result<ExitReason, Error> {
    check_directories(&options.test.result)?;
    check_directories_of_stages(&options.test.result, &options.stages)?;
    // With `--stage`, only the Job shows whether this command starts the main test.
    if !options.wait && (options.stages.is_empty() || options.backend.directory().is_some()) {
        check_without_wait(&options.test, &options.target)?;
    }
    let is_in_cluster = options.backend.directory().is_none();
    if options.target.is_wanted() {
        check(is_in_cluster, "--observe and --prometheus need --job")?;
    }

    let reason_to_watch = if screen::is_interactive() {
        "Ctrl-C aborts the test for everyone. To only look"
    } else {
        "To watch the test from elsewhere"
    };
    print_error_line(format_args!(
        "{reason_to_watch}: tminus status{} --watch",
        options.backend.options_to_find()
    ));
    let signals = Signals::listen();
    let runners = match &options.runners {
        Some(counts) => Some(options.backend.count_runners(counts)?),
        None => None,
    };
    if let Some((path, run_id)) = options.backend.directory() {
        return start_in_store(Machine::open(path, run_id)?, options, runners, signals).await;
    }

    let jobs = options.backend.jobs()?;
    let start = JobStart {
        jobs: jobs.clone(),
        stages: options.stages,
        runners,
        wait: options.wait,
        is_created_by_others: true,
        sharing: options.sharing,
        options: options.test,
        target: options.target,
        reason_after_signal: reason_after_signal(),
    };
    let started = start_jobs(start, signals).await;
    if let Err(error @ (Error::TimedOut(_) | Error::Aborted(_))) = &started {
        // End the Jobs that have not started, or their pods would keep waiting for a start time.
        end_unstarted_jobs(&jobs, error).await;
    }
    Ok(started?.exit_reason())
}

/// With `--store`, the runners communicate through a directory.
async fn start_in_store(
    machine: Machine,
    options: StartOptions,
    runners: Option<usize>,
    signals: Signals,
) -> Result<ExitReason, Error> {
    let runners = runners.expect("clap requires --runners where there is no --job");
    let mut stages = options.stages;
    if stages.is_empty() {
        stages.push(StageName::main());
    }
    let was_delivered = machine
        .messages
        .read(&stages[stages.len() - 1])
        .await?
        .is_delivered;
    let mut test = options.test;
    let mut sharing = options.sharing;
    if let Some(stored_run) = StoredRun::read(&machine.messages, &stages[0]).await? {
        sharing.add_stored(stored_run.sharing);
        if options.wait {
            test = test.with_stored(&stored_run.options)?.test;
        }
        stored_run.pass_on_start_only(&mut test)?;
    }
    let stored_run = StoredRun::without_jobs(&test, sharing);
    let quorum = Quorum::new(&test.stage, runners)?;
    let settings = RunSettings {
        stored_run: Some(stored_run.to_json()),
        for_runners: Some(test.settings_to_hand_over(sharing, runners)),
        reason_after_signal: reason_after_signal(),
        ..RunSettings::new(test.stage, quorum)
    };
    // There is no Job that lists the runners' stages, so assume that they have none besides these.
    let stages = Stage::named(&stages);
    let agenda = Agenda::new(settings, &test.result, stages, options.wait);
    let mut run = Run::new(machine, agenda.settings.clone(), signals);
    let no_target = Observation::default();
    let (mut ended, last_followed) = start_stages(&mut run, &agenda, &no_target).await?;
    ended.aftermath.was_delivered = was_delivered;
    let end = ended.deliver(&agenda);
    if options.wait && end.is_saved() {
        run.mark_as_delivered(&last_followed.outcome).await;
    }
    Ok(end.exit_reason())
}

/// Names this command, because the `tminus` of a pipeline shows this reason too.
fn reason_after_signal() -> String {
    match gethostname() {
        Ok(host) => format!("`tminus start` was stopped on {}", host.display()),
        Err(_) => "`tminus start` was stopped".to_owned(),
    }
}
