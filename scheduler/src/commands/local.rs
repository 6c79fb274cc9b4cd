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
use std::rc::Rc;
use std::{env, fs};

use chrono::Local;
use coordinator::{
    Backend, Quorum, Run, STOPPED_BY_SIGNAL, STOPPED_WITHIN, Supervisor, outcome_before_start,
};
use futures_util::FutureExt;
use kubernetes::observe::Observation;
use model::{Error, Outcome, Status, check, on_file};
use program::Signals;
use program::find_k6::k6_command;
use program::posing::mistake_with_container;
use program::terminal::print_error_line;
use program::units::counted;
use protocol::{Published, StageName, WARM_UP};
use results::search::Search;
use results::{
    ExitReason, Finding, OutputDirectory, ResultOptions, RunnerFinding, Summary, Verdict,
    summarize_not_started,
};
use tokio::time::sleep;

use super::find_limit::{SearchOptions, find_limit};
use super::stages::{RunEnd, add_late_finding, start_stages};
use crate::cli::LocalOptions;
use crate::machine::{Machine, check_before_start};
use command_directory::CommandDirectory;
use command_once::run_command_once;
pub use k6_call::K6Call;
use per_runner_command::mentioned_runner_variable;

pub async fn local(mut options: LocalOptions) -> Result<ExitReason, Error> {
    // Reject an invalid `--min-runners` before creating anything.
    Quorum::new(&options.test.stage, runner_count(&options)?)?;
    let directory = prepare_directories(&mut options);
    if let Some(command) = options.users_command() {
        check_before_start(&options, &directory)?;
        let shared = CommandDirectory::create(&directory.path())?;
        if is_k6_itself(command, &shared).await {
            // Each runner starts it.
        } else if let Some(variable) = mentioned_runner_variable(command) {
            print_error_line(format_args!(
                "each runner runs the whole command, because it mentions {variable}. Its output is in runner-*.log"
            ));
        } else {
            return run_command_once(&options, shared).await;
        }
    }
    Ok(run_test(options, &directory).await?.verdict().reason())
}

/// Decides where the logs and the results go, and stores that in the options. Returns the directory for the logs.
fn prepare_directories(options: &mut LocalOptions) -> OutputDirectory {
    let path = options.dir.get_or_insert_with(new_directory).clone();
    let directory = options.test.result.output_directory(path);
    // Without `--results`, the result is written next to the logs.
    options.test.result.results.get_or_insert(directory.clone());
    directory
}

fn runner_count(options: &LocalOptions) -> Result<usize, Error> {
    Ok(options.scripts()?.iter().map(|script| script.runners).sum())
}

/// Whether a command is a `k6 run`, and not a program that starts one.
async fn is_k6_itself(command: &[OsString], shared: &CommandDirectory) -> bool {
    // The agents reject this one, with the reason.
    let is_k6_in_container = mistake_with_container(command).is_some();
    is_k6_in_container || k6_command(command, &shared.links()).await.is_some()
}

/// The result of a `k6 run`.
enum TestResult {
    Run(Box<Summary>),
    Search(Box<Search>),
}

impl TestResult {
    fn verdict(&self) -> Verdict {
        match self {
            Self::Run(summary) => summary.verdict(),
            Self::Search(search) => Verdict::of_search(search),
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
    let end = run_stages(options, directory, None).await?;
    Ok(TestResult::Run(Box::new(end.last)))
}

/// Runs the warm-up if there is one, and then the main test.
///
/// `supervisor`: lets `--find-limit` check the runners, and stop them early.
async fn run_stages(
    mut options: LocalOptions,
    directory: &OutputDirectory,
    supervisor: Option<Rc<dyn Supervisor>>,
) -> Result<RunEnd, Error> {
    if options.before.warm_up.is_some() {
        let reads_input = options.scripts()?[0].command.iter().any(|word| word == "-");
        check(!reads_input, "--warm-up runs the script twice, so it must be a file")?;
        // No stage listens while the next one is being started.
        let mut signals = Signals::listen();
        let mut run = prepare_stage(&options, &directory.join(WARM_UP), supervisor.clone())?;
        let warm_up = follow_to_end(&mut run, options.next_stage(), &options.test.result)
            .await
            .last;
        let was_stopped = signals.next().now_or_never().is_some();
        if was_stopped || warm_up.verdict().has_failed() {
            return Ok(skip_main_test(&run, &options.test.result, warm_up, was_stopped));
        }
        options.before.warm_up = None;
        options.test.stage.at = None;
    }
    let mut run = prepare_stage(&options, directory, supervisor)?;
    Ok(follow_to_end(&mut run, options.next_stage(), &options.test.result).await)
}

/// Ends a run after its warm-up. The main test's files must not be missing, or be those of an earlier run.
fn skip_main_test(
    run: &Run<Machine>,
    options: &ResultOptions,
    warm_up: Summary,
    was_stopped: bool,
) -> RunEnd {
    print_error_line("the main test does not run, because the warm-up did not pass");
    let outcome = Outcome {
        shows_stage: false,
        error: was_stopped.then(|| Error::Aborted(STOPPED_BY_SIGNAL.to_owned())),
        ..outcome_before_start(&run.backend, StageName::main(), warm_up.wanted)
    };
    let earlier = vec![Rc::new(warm_up)];
    let last = summarize_not_started(&outcome, &earlier);
    if !run.is_trial() {
        report::write_result(&last, options.results.as_ref());
        report::print_verdict_line(&last);
    }
    RunEnd { earlier, last }
}

/// Starts the runners of the next stage, which then wait for a start time.
fn prepare_stage(
    options: &LocalOptions,
    directory: &OutputDirectory,
    supervisor: Option<Rc<dyn Supervisor>>,
) -> Result<Run<Machine>, Error> {
    let mut run = start_runners(options, directory)?;
    // A single runner's output goes to the terminal, and a search names its directory only once.
    if !run.backend.has_single_runner() && supervisor.is_none() {
        print_log_directory(runner_count(options)?, directory);
    }
    run.supervisor = supervisor;
    run.has_added_warm_up = options.before.warm_up.is_some();
    Ok(run)
}

/// `--find-limit`: runs the test repeatedly. `directory` gets a subdirectory for each run's logs.
async fn search(
    options: LocalOptions,
    precision: f64,
    directory: &OutputDirectory,
) -> Result<Search, Error> {
    let search_options =
        SearchOptions { precision, limit: options.limit.clone(), test: options.test.clone() };
    // Only the first run warms up.
    let warm_up = Cell::new(options.before.warm_up);
    // `find_limit` calls the closure for each run of the test, with the `TestOptions` for that run.
    find_limit(search_options, async |test, supervisor, name_of_run| {
        let mut options_of_run = LocalOptions { test, ..options.clone() };
        options_of_run.before.warm_up = warm_up.take();
        run_stages(options_of_run, &directory.join(name_of_run), Some(supervisor)).await
    })
    .await
}

/// Creates a directory for a run, named after the time, and returns its path.
fn new_directory() -> PathBuf {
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

fn print_log_directory(runner_count: usize, directory: &OutputDirectory) {
    let runners = counted(runner_count, "runner");
    print_error_line(format_args!("{runners}, with their logs in {}", directory.path().display()));
}

/// Starts the runners, which then wait for a start time. Their logs go to `directory`.
fn start_runners(
    options: &LocalOptions,
    directory: &OutputDirectory,
) -> Result<Run<Machine>, Error> {
    let scripts = options.scripts()?;
    let quorum = Quorum::new(&options.test.stage, runner_count(options)?)?;
    let signals = Signals::listen();
    let absolute_directory = directory.absolute().map_err(on_file(directory.path()))?;
    let path_for_messages = directory.path();
    let machine = Machine::start_agents(options, &scripts, &absolute_directory, path_for_messages)?;
    Ok(Run::new(machine, quorum, options.test.stage.clone(), signals))
}

/// Gives the runners their start time, and waits until they finish.
async fn follow_to_end(
    run: &mut Run<Machine>,
    stage: StageName,
    options: &ResultOptions,
) -> RunEnd {
    // These runners have only one stage. It is a warm-up unless it is the last of all.
    let only_stage = [stage];
    let last_stage = [StageName::main()];
    let wait_for_end = true;
    // `--observe` needs a cluster.
    let no_target = Observation::default();
    // `run.backend` is the `Machine` with the agents. This future passes Ctrl-Z on to them for as long as the test runs.
    let forward_terminal_events = run.backend.follow_terminal();
    let test = async {
        let end =
            start_stages(run, options, &only_stage, &last_stage, wait_for_end, &no_target).await;
        end_agents(run).await;
        end
    };
    let mut end = tokio::select! {
        end = test => end,
        () = forward_terminal_events => unreachable!("it never returns"),
    };
    // Show what the agents logged last. `show_output` hides the log once the start time has passed, so pass none.
    let without_start_time = Published::default();
    run.backend.show_output(&without_start_time);
    // A command that runs in each runner can still fail after its k6 has passed.
    if !end.verdict().has_failed()
        && let Some((runner, failure)) = run.backend.failure_after_k6(&run.outcome.runners)
    {
        let finding = Finding::Runner(runner, RunnerFinding::CommandFailed(failure));
        add_late_finding(run, options, &mut end, finding);
    }
    end
}

/// Waits for the agents to exit, and kills those that do not.
async fn end_agents(run: &mut Run<Machine>) {
    // Do not wait for lost runners, because their agents may hang or be suspended.
    for runner in &run.outcome.runners {
        if let Status::Lost(_) = runner.status {
            run.backend.kill_agent(&runner.name).await;
        }
    }
    // Waiting longer is pointless if the runners did not stop after an abort.
    let runners_ignored_abort = matches!(run.outcome.error, Some(Error::NotStopped));
    if !runners_ignored_abort {
        let mut signals = Signals::listen();
        // After a complete test, wait without a timeout, because the user's command may have more to do after k6.
        let is_test_complete = run.outcome.error.is_none() && run.outcome.aborted_for.is_none();
        tokio::select! {
            () = run.backend.wait_for_agents() => {}
            () = sleep(STOPPED_WITHIN), if !is_test_complete => {}
            // The user does not want to wait.
            _signal = signals.next() => {}
        }
    }
    run.backend.kill_agents().await;
}
