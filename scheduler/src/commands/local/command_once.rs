//! Runs the user's command once, such as `make load`. It gets this process's standard streams and its terminal.

use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use compare::ReplacedBaselines;
use model::{Error, on_file};
use nix::sys::signal::Signal;
use program::posing::pose_as_k6_in;
use program::{Output, Signals, signals};
use protocol::{StageName, exit};
use report::{CommandResult, Deliverable, TestOfCommand};
use results::command::CommandEnd;
use results::{ExitReason, ResultOptions};
use tokio::process::{Child, Command};
use tokio::time::sleep;

use super::command_directory::{CommandDirectory, Invocation, LOG_OUTPUT, TestRecord};
use super::command_signals::{pass_on, pause_after_tests};
use super::history_socket::answer_tests;
use crate::cli::{LocalOptions, name_of_test};

/// How often to look whether the tests that outlive the command have ended.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the command, and shows the result of its tests. Returns the reason for the command's verdict.
pub async fn run_command_once(
    options: &LocalOptions,
    shared: CommandDirectory,
) -> Result<ExitReason, Error> {
    let invocation = invocation(options).map_err(on_file("the working directory"))?;
    let permission = shared
        .allow_tests(&invocation)
        .map_err(on_file(&shared.path))?;
    let mut command = Command::new(&options.command[0]);
    command
        .args(&options.command[1..])
        // A warm-up happens within `k6 run`, so the command's own steps always belong to the main test.
        .env("TMINUS_STAGE", StageName::main().to_string())
        .envs(options.env.iter().cloned());
    let has_own_log_output =
        env::var_os(LOG_OUTPUT).is_some() || options.env.iter().any(|(name, _)| name == LOG_OUTPUT);
    if !has_own_log_output {
        command.env(LOG_OUTPUT, shared.log_output_of_other_k6());
    }
    pose_as_k6_in(command.as_std_mut(), &shared.links()).map_err(on_file(shared.links()))?;
    signals::set_parent_death_signal(command.as_std_mut(), Signal::SIGTERM);
    let output = options.test.result.output;
    if output == Output::Json {
        // Standard output must contain only the JSON result.
        command.stdout(io::stderr());
    }

    let signals = Signals::listen();
    let end = match command.spawn() {
        Ok(process) => follow(process, &shared, permission, signals, &options.test.result).await,
        Err(error) => CommandEnd::CannotRun {
            was_found: error.kind() != ErrorKind::NotFound,
            error: program::why_it_cannot_run(&options.command[0], &error),
        },
    };

    let has_gates = !options.test.result.gates().is_empty();
    let tests = results_of_tests(shared.tests(), has_gates);
    let mut result =
        CommandResult::new(invocation.name, end, shared.refusal(), tests, options.test.stage.tests);
    let options = &options.test.result;
    delivery::deliver_command(&mut result, options.results.clone(), options);
    Ok(result.verdict().reason())
}

fn invocation(options: &LocalOptions) -> io::Result<Invocation> {
    let sets_option = |name: &OsString| name.as_encoded_bytes().starts_with(b"TMINUS_");
    let mut variables: Vec<_> = env::vars_os()
        .filter(|(name, _value)| sets_option(name))
        .collect();
    for (name, value) in &options.env {
        variables.push((name.into(), value.into()));
    }
    let results = options.test.result.results.as_ref();
    Ok(Invocation {
        arguments: env::args_os().collect(),
        working_directory: env::current_dir()?.into(),
        variables,
        search_path: env::var_os("PATH").unwrap_or_default(),
        log_directory: options.dir.clone().expect("`local` has set it").into(),
        results_directory: results.expect("`local` has set it").path().into(),
        name: name_of_test(&options.command),
        unfinished_record: options.test.result.unfinished_record.clone(),
        baselines: ReplacedBaselines::from_options(&options.test.result),
    })
}

/// Waits for the command and for all its tests. Passes signals on to them, and answers their questions.
///
/// `permission`: closing this file stops the tests.
async fn follow(
    mut process: Child,
    shared: &CommandDirectory,
    permission: File,
    mut signals: Signals,
    options: &ResultOptions,
) -> CommandEnd {
    let mut permission = Some(permission);
    let mut stopped_by = None;
    let mut ctrl_z = pin!(pause_after_tests(shared));
    let socket = shared.history_socket();
    let mut questions = pin!(answer_tests(&socket, options));
    loop {
        let signal = tokio::select! {
            biased;
            signal = signals.next() => signal,
            never = &mut ctrl_z => match never {},
            never = &mut questions => match never {},
            code = wait_for_command_and_tests(&mut process, shared) => {
                return stopped_by.map_or(CommandEnd::Exited(code), CommandEnd::Stopped);
            }
        };
        let is_first = stopped_by.is_none();
        pass_on(signal, is_first, process.id(), shared);
        drop(permission.take());
        stopped_by = Some(signal.to_string());
    }
}

/// Returns the command's exit code.
async fn wait_for_command_and_tests(process: &mut Child, shared: &CommandDirectory) -> u8 {
    let status = process.wait().await.expect("it is a child process");
    // A test may run in the background, or still be stopping after a signal has killed its shell.
    while !shared.running_tests().is_empty() {
        sleep(POLL_INTERVAL).await;
    }
    exit::code_of(status)
}

pub(super) fn results_of_tests(records: Vec<TestRecord>, has_gates: bool) -> Vec<TestOfCommand> {
    records
        .into_iter()
        .zip(1..)
        .map(|(TestRecord { script, end, .. }, number)| {
            end.unwrap_or_else(|| TestOfCommand::killed(number, script, has_gates))
        })
        .collect()
}
