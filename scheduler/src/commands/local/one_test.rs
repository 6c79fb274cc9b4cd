//! Runs one `k6 run` on this machine: its stages, or a search.

use std::cell::Cell;
use std::path::PathBuf;

use coordinator::{Quorum, Run, RunSettings};
use model::{Error, check};
use observe::Observation;
use program::Signals;
use results::{OutputDirectory, Verdict};
use search::Search;

use crate::cli::{LocalOptions, TestOptions, name_of_test};
use crate::find_limit::{SearchOptions, find_limit};
use crate::machine::{Machine, print_log_directory};
use crate::stages::agenda::Agenda;
use crate::stages::{RunEnd, start_stages};

/// What the results are going to be called.
pub fn subject(options: &LocalOptions) -> Result<String, Error> {
    let names: Vec<_> = options
        .scripts()?
        .iter()
        .map(|script| name_of_test(&script.command))
        .collect();
    Ok(names.join(", "))
}

/// Decides where the logs and the results go, and stores that in the options. Returns the directory for the logs.
pub fn prepare_directories(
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

pub fn runner_count(options: &LocalOptions) -> Result<usize, Error> {
    Ok(options.scripts()?.iter().map(|script| script.runners).sum())
}

/// The result of a `k6 run`.
pub enum TestResult {
    Run(Box<RunEnd>),
    Search(Box<Search>),
}

impl TestResult {
    pub fn verdict(&self) -> Verdict {
        match self {
            Self::Run(end) => end.last.summary.verdict(),
            Self::Search(search) => search.verdict(),
        }
    }
}

/// Runs one test from the start of its runners to its result. `directory` gets their logs.
pub async fn run_test(
    options: LocalOptions,
    directory: &OutputDirectory,
) -> Result<TestResult, Error> {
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
    Ok(ended.deliver(&agenda))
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
