//! `local`: starts several runners on this machine.

use std::env;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use chrono::Local;
use protocol::{Published, Signals, StageName};
use tokio::time::sleep;

use super::find_limit::{SearchOptions, find_limit};
use super::stages::{RunEnd, start_stages};
use crate::cli::LocalOptions;
use crate::error::{Error, on_file};
use crate::observe::Observation;
use crate::output_folder::OutputFolder;
use crate::place::machine::Machine;
use crate::result::ExitReason;
use crate::runner::Status;
use crate::stage::quorum::Quorum;
use crate::stage::{Run, STOPPED_WITHIN};
use crate::terminal::{print_error_line, runners};

pub async fn local(mut options: LocalOptions) -> Result<ExitReason, Error> {
    let path = match &options.dir {
        Some(path) => path.clone(),
        None => new_directory(),
    };
    let directory = options.stage.output_folder(path);
    // Without `--results`, the result is written next to the logs.
    options.stage.results.get_or_insert(directory.clone());
    let count = options.scripts()?.iter().map(|script| script.runners).sum();
    if let Some(precision) = options.limit.find_limit {
        print_folder(count, &directory);
        return search(options, precision, &directory).await;
    }
    let run = start_runners(options, &directory)?;
    if count > 1 {
        print_folder(count, &directory);
    }
    Ok(follow_to_end(run).await.reason)
}

/// `--find-limit`: runs the test repeatedly. `directory` gets a subdirectory for each run's logs.
async fn search(
    options: LocalOptions,
    precision: f64,
    directory: &OutputFolder,
) -> Result<ExitReason, Error> {
    let search =
        SearchOptions { precision, limit: options.limit.clone(), stage: options.stage.clone() };
    find_limit(search, async |stage, supervisor, name| {
        let options = LocalOptions { stage, ..options.clone() };
        let mut run = start_runners(options, &directory.join(name))?;
        run.supervisor = Some(supervisor);
        Ok(follow_to_end(run).await)
    })
    .await
}

/// Creates a directory for a run, named after the time, and returns its path.
fn new_directory() -> PathBuf {
    let beginning = match fs::create_dir_all("tminus-local") {
        Ok(()) => "tminus-local/".to_owned(),
        // The user may not write here.
        Err(_) => format!("{}/tminus-local-", env::temp_dir().display()),
    };
    loop {
        let time = Local::now().format("%Y-%m-%d_%H%M%S%.3f");
        let directory = PathBuf::from(format!("{beginning}{time}"));
        match fs::create_dir(&directory) {
            // Another run began in the same millisecond.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            // If this failed for another reason, writing the first file reports it.
            _ => return directory,
        }
    }
}

fn print_folder(count: usize, directory: &OutputFolder) {
    let runners = runners(count);
    print_error_line(format_args!("{runners}, with their logs in {}", directory.path().display()));
}

/// Starts the runners, which then wait for a start time. Their logs go to `directory`.
fn start_runners(options: LocalOptions, directory: &OutputFolder) -> Result<Run<Machine>, Error> {
    let scripts = options.scripts()?;
    let count = scripts.iter().map(|script| script.runners).sum();
    // Reject a wrong `--min-runners` here, before any runner starts.
    let quorum = Quorum::new(&options.stage, count)?;
    let signals = Signals::listen();
    let absolute_directory = directory.absolute().map_err(on_file(directory.path()))?;
    let machine = Machine::start_agents(&options, &scripts, &absolute_directory, directory.path())?;
    Ok(Run::new(machine, quorum, options.stage, signals))
}

/// Gives the runners their start time, and waits until they finish.
async fn follow_to_end(mut run: Run<Machine>) -> RunEnd {
    // There are no warm-ups, so the stages to start are all stages.
    let only_stage = [StageName::main()];
    let wait = true;
    // `--observe` needs a cluster.
    let no_target = Observation::default();
    // This forwards Ctrl-Z for as long as the test runs.
    let terminal = run.place.follow_terminal();
    let load = async {
        let end = start_stages(&mut run, &only_stage, &only_stage, wait, &no_target).await;
        end_agents(&mut run).await;
        end
    };
    let mut end = tokio::select! {
        end = load => end,
        () = terminal => unreachable!("it never returns"),
    };
    // The last lines are the agents' own. As before the start, those of the first one are shown for all.
    run.place.show_output(&Published::default());
    if end.reason == ExitReason::Passed
        && let Some((runner, failure)) = run.place.failure_after_k6(&run.outcome.runners)
    {
        print_error_line(format_args!("error: {runner}: {failure}"));
        end.reason = ExitReason::Runner(failure.code);
    }
    end
}

/// Waits for the agents to exit, and kills those that do not.
async fn end_agents(run: &mut Run<Machine>) {
    for runner in &run.outcome.runners {
        if let Status::Lost(_) = runner.status {
            run.place.kill_agent(&runner.name).await;
        }
    }
    let were_stopped_in_vain = matches!(run.outcome.error, Some(Error::NotStopped));
    if !were_stopped_in_vain {
        let mut signals = Signals::listen();
        // A command may do more after k6, however long that takes.
        let has_passed = run.outcome.error.is_none() && run.outcome.aborted_for.is_none();
        tokio::select! {
            () = run.place.wait_for_agents() => {}
            () = sleep(STOPPED_WITHIN), if !has_passed => {}
            // The user does not want to wait.
            _signal = signals.next() => {}
        }
    }
    run.place.kill_agents().await;
}
