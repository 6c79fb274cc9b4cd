//! `local`: starts several runners on this machine.
//!
//! A command such as `npm run load` runs once (`command_once.rs`). It finds tminus under the name `k6`, so each of its
//! `k6 run` is another tminus process, which runs one test (`k6_call.rs`).

mod command_directory;
mod command_once;
mod command_signals;
mod k6_call;
mod per_runner_command;

use std::cell::Cell;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::{env, fs};

use chrono::Local;
use coordinator::{Quorum, Run, RunSettings};
use model::{Error, check};
use observe::Observation;
use program::Signals;
use program::find_k6::find_k6;
use program::posing::mistake_with_container;
use results::{ExitReason, OutputDirectory, Verdict};
use search::Search;

use super::agenda::Agenda;
use super::before_load::{check_directories, check_target_thresholds};
use super::build_row::end_with_error;
use super::find_limit::{SearchOptions, find_limit};
use super::stages::{RunEnd, start_stages};
use crate::cli::{CommandRuns, LocalOptions, TestOptions, name_of_test};
use crate::machine::{Machine, check_before_start, print_log_directory};
use command_directory::CommandDirectory;
use command_once::run_command_once;
pub use k6_call::K6Call;
use per_runner_command::how_often;

pub async fn local(options: LocalOptions) -> Result<ExitReason, Error> {
    let subject = subject(&options)?;
    let result_options = options.test.result.clone();
    run_locally(options)
        .await
        .inspect_err(|error| end_with_error(error, subject, &result_options))
}

/// What the results are going to be called.
fn subject(options: &LocalOptions) -> Result<String, Error> {
    let names: Vec<_> = options
        .scripts()?
        .iter()
        .map(|script| name_of_test(&script.command))
        .collect();
    Ok(names.join(", "))
}

async fn run_locally(mut options: LocalOptions) -> Result<ExitReason, Error> {
    // Reject an invalid `--min-runners` before creating anything.
    Quorum::new(&options.test.stage, runner_count(&options)?)?;
    let directory = prepare_directories(&mut options, new_directory);
    check_before_start(&options, &directory)?;
    check_directories(&options.test.result)?;
    let is_observed = false;
    check_target_thresholds(&options.test.result, is_observed)?;
    if let Some(command) = options.users_command() {
        // If the command is k6 itself, each runner starts it.
        if !is_k6_itself(command) && how_often(command, options.command_runs) == CommandRuns::Once {
            let shared = CommandDirectory::create(&directory.path())?;
            return run_command_once(&options, shared).await;
        }
    }
    Ok(run_test(options, &directory).await?.verdict().reason())
}

/// Decides where the logs and the results go, and stores that in the options. Returns the directory for the logs.
fn prepare_directories(
    options: &mut LocalOptions,
    default: impl FnOnce() -> PathBuf,
) -> OutputDirectory {
    options.test.result.has_default_results =
        options.dir.is_none() && options.test.result.results.is_none();
    let path = options.dir.get_or_insert_with(default).clone();
    let directory = options.test.result.output_directory(path);
    // Without `--results`, the result is written next to the logs.
    options.test.result.results.get_or_insert(directory.clone());
    directory
}

fn runner_count(options: &LocalOptions) -> Result<usize, Error> {
    Ok(options.scripts()?.iter().map(|script| script.runners).sum())
}

/// Whether a command is a `k6 run`, and not a program that starts one.
fn is_k6_itself(command: &[OsString]) -> bool {
    // The agents reject a container, with the reason.
    mistake_with_container(command).is_some() || find_k6(command).is_some()
}

/// The result of a `k6 run`.
enum TestResult {
    Run(Box<RunEnd>),
    Search(Box<Search>),
}

impl TestResult {
    fn verdict(&self) -> Verdict {
        match self {
            Self::Run(end) => end.last.verdict(),
            Self::Search(search) => search.verdict(),
        }
    }
}

/// Runs one test from the start of its runners to its result. `directory` gets their logs.
async fn run_test(options: LocalOptions, directory: &OutputDirectory) -> Result<TestResult, Error> {
    let runner_count = runner_count(&options)?;
    if let Some(precision) = options.limit.find_limit {
        print_log_directory(runner_count, directory);
        return Ok(TestResult::Search(Box::new(search(options, precision, directory).await?)));
    }
    let end = run_stages(options, directory).await?;
    Ok(TestResult::Run(Box::new(end)))
}

/// Runs the warm-up if there is one, and then the main test.
async fn run_stages(options: LocalOptions, directory: &OutputDirectory) -> Result<RunEnd, Error> {
    let stages = options.stages();
    let reads_input = options.scripts()?[0].command.iter().any(|word| word == "-");
    check(
        stages.len() == 1 || !reads_input,
        "--warm-up runs the script twice, so it must be a file",
    )?;
    let quorum = Quorum::new(&options.test.stage, runner_count(&options)?)?;
    let signals = Signals::listen();
    let machine = Machine::for_local(&options, directory)?;
    let TestOptions { stage, result, caller, .. } = options.test;
    let settings = RunSettings { caller, ..RunSettings::new(stage, quorum) };
    let wait_for_end = true;
    let agenda = Agenda::new(settings, &result, stages, wait_for_end);
    let mut run = Run::new(machine, agenda.settings.clone(), signals);
    // `--observe` needs a cluster.
    let no_target = Observation::default();
    let (ended, _last_followed) = start_stages(&mut run, &agenda, &no_target).await?;
    Ok(ended.show(&result))
}

/// `--find-limit`: runs the test repeatedly. `directory` gets a subdirectory for each run's logs.
async fn search(
    options: LocalOptions,
    precision: f64,
    directory: &OutputDirectory,
) -> Result<Search, Error> {
    let search_options = SearchOptions {
        subject: subject(&options)?,
        precision,
        limit: options.limit.clone(),
        test: options.test.clone(),
    };
    // Only the first run warms up.
    let warm_up = Cell::new(options.before.warm_up.clone());
    // `find_limit` calls the closure for each run of the test, with the `TestOptions` for that run.
    find_limit(search_options, async |test, name_of_run| {
        let mut options_of_run = LocalOptions { test, ..options.clone() };
        options_of_run.before.warm_up = warm_up.take();
        run_stages(options_of_run, &directory.join(name_of_run)).await
    })
    .await
}

/// Creates a directory for a run, named after the time, and returns its path.
pub fn new_directory() -> PathBuf {
    let prefix = match fs::create_dir_all("tminus-local") {
        Ok(()) => "tminus-local/".to_owned(),
        // The working directory may be read-only.
        Err(_) => format!("{}/tminus-local-", env::temp_dir().display()),
    };
    loop {
        let time = Local::now().format("%Y-%m-%d_%H%M%S%.3f");
        let directory = PathBuf::from(format!("{prefix}{time}"));
        match fs::create_dir(&directory) {
            // Another run began in the same millisecond. Try again with a later time.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            // If this failed for another reason, writing the first file reports it.
            _ => return directory,
        }
    }
}
