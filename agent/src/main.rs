//! The agent, which each runner starts instead of k6. It makes k6 start the test at the same instant as all other
//! runners.
//!
//! The runners get the start time from `tminus`, which is called the *scheduler* here.

mod agent_options;
mod clock;
mod dropped_variables;
mod end;
mod in_place_of_k6;
mod k6;
mod pod;
mod private_directory;
mod reporter;
mod runner;
mod show_clock;
mod trigger;
mod watched_command;

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process;

use program::find_k6::{find_k6, is_other_command_of_k6};
use program::posing::mistake_with_container;
use program::terminal::print_error_line;
use program::{Output, Signals, check_threads};
use protocol::Store;
use protocol::store::directory;

use agent_options::{Cli, Command, RunOptions};
use end::{EndReason, end_without_k6};
use in_place_of_k6::{is_in_command_of_runner, with_agent_as_k6};
use k6::script::parser_process::print_uses;
use show_clock::show_clock;

// k6 is started so that the kernel kills it when its parent thread ends. Only the main thread lives as long as the
// agent, so all tasks run on it, including the one that starts k6.
#[tokio::main(flavor = "current_thread")]
async fn main() {
    // SAFETY: no other thread runs yet.
    unsafe { dropped_variables::restore() };
    // If this program was started through a link named `k6`, this turns k6's arguments into the agent's.
    let arguments = in_place_of_k6::agent_arguments();
    let cli: Cli = program::options(arguments, |_unknown| None);
    let exit_code = match cli.command {
        Some(Command::Clock(clock_options)) => {
            program::log("info", Output::Text);
            show_clock(&clock_options).await
        }
        Some(Command::DroppedVariables) => {
            program::terminal::print(&dropped_variables::pack());
            0
        }
        Some(Command::ScriptUses) => u8::from(print_uses().is_err()),
        None => {
            program::log("info", cli.options.log_format);
            run(cli.options).await
        }
    };
    // Exit without waiting for background tasks.
    process::exit(exit_code.into())
}

/// Runs the command after `--`, which should start k6, and returns the agent's exit code.
async fn run(mut options: RunOptions) -> u8 {
    if let Err(advice) = check_threads() {
        return end_without_k6(&EndReason::NoThreads(advice), &options);
    }
    let command_line = options.k6.clone();
    if let Some(mistake) = mistake_in_command(&command_line) {
        return end_without_k6(&EndReason::Usage(mistake), &options);
    }
    // `mistake_in_command` has rejected an empty command, so it has a first word.
    let cannot_run = |error| EndReason::CannotRun(command_line[0].clone(), error);
    let may_generate_load = !is_other_command_of_k6(&command_line);
    if !may_generate_load || is_outside_any_run(&options) {
        if may_generate_load {
            print_error_line(
                "tminus-agent: not in Kubernetes, and no --run or --store: running plain k6",
            );
        }
        // An image whose entrypoint is the agent is still k6. The command replaces this process, so `exec` returns only
        // if that fails.
        let error = process::Command::new(&command_line[0])
            .args(&command_line[1..])
            .exec();
        return end_without_k6(&cannot_run(error), &options);
    }
    let Some(command) = find_k6(&command_line) else {
        // The command is not k6, but may start it, as `npm run load` does.
        return match run_around_k6(&options).await {
            Ok(exit_code) => exit_code,
            Err(reason) => end_without_k6(&reason, &options),
        };
    };

    // From here on, a signal no longer ends this process at once, so that `runner::run` can stop k6 first.
    let signals = Signals::listen();
    if let Some(mistake) = mistake_in_options(&options) {
        return end_without_k6(&EndReason::Usage(mistake.to_owned()), &options);
    }
    if !options.is_local() {
        // In a cluster, the scheduler identifies a runner by its pod's name, whatever --runner says.
        match pod::runner_name() {
            Ok(name) => options.runner = name,
            Err(error) => return end_without_k6(&EndReason::NoPod(error), &options),
        }
    }
    let store = match open_store(&options) {
        Ok(store) => store,
        Err(reason) => return end_without_k6(&reason, &options),
    };
    let private = if options.is_store_shared() {
        private_directory::create_if_needed(&store.runner_directory())
    } else {
        None
    };
    options.private_directory = private
        .as_ref()
        .map(|directory| directory.path().to_owned());
    runner::run(&options, command, store, signals).await
}

/// Runs the user's command with the agent on the `PATH` under the name `k6`. The command replaces this process, unless
/// only the agent can tell `tminus` how it ends.
async fn run_around_k6(options: &RunOptions) -> Result<u8, EndReason> {
    let cannot_run = |error| EndReason::CannotRun(options.k6[0].clone(), error);
    // The link would be in the store's directory. If that cannot be written, say so instead of blaming the command.
    let store = options
        .directory()
        .map(|path| directory::Store::open(path, &options.run))
        .transpose()?;
    let mut command = with_agent_as_k6(options, &options.directory_for_links());
    if let Some(store) = store
        && options.is_store_shared()
        && options.command_id.is_none()
    {
        return watched_command::run_and_report(command, &store)
            .await
            .map_err(cannot_run);
    }
    Err(cannot_run(command.exec()))
}

/// Whether nobody expects this agent to wait for a start time, as in `docker run` on a laptop.
fn is_outside_any_run(options: &RunOptions) -> bool {
    !options.names_run_or_store() && !pod::is_in_pod() && !is_in_command_of_runner()
}

/// Returns why the agent cannot start k6 with this command, and what to do.
fn mistake_in_command(command_line: &[OsString]) -> Option<String> {
    if command_line.is_empty() {
        return Some("add the k6 command: tminus-agent -- k6 run script.js".to_owned());
    }
    // The only other mistake is to start k6 through a program such as `docker`.
    mistake_with_container(command_line)
}

/// Returns what is wrong with the options, and how to correct it.
fn mistake_in_options(options: &RunOptions) -> Option<&'static str> {
    let run_id = &options.run;
    if run_id.is_empty() && is_in_command_of_runner() {
        return Some("the command has removed tminus' variables: start `k6` with its environment");
    }
    if run_id.is_empty() {
        return Some(
            "TMINUS_RUN is not set: in a pod, set it to the Job's UID with a fieldRef to \
             metadata.labels['batch.kubernetes.io/controller-uid']",
        );
    }
    // In a cluster, the runner's name is its pod's.
    let needs_name = options.is_local();
    if needs_name && options.runner.is_empty() {
        return Some("give this runner a name: --runner");
    }
    options.mistake_with_api_server()
}

/// Opens the store that this runner and its scheduler use to communicate: a directory, or objects in the cluster.
fn open_store(options: &RunOptions) -> Result<Store, EndReason> {
    if let Some(path) = options.directory() {
        return Ok(Store::Directory(directory::Store::open(path, &options.run)?));
    }
    let store = pod::open_store(&options.run).map_err(EndReason::NoPod)?;
    Ok(Store::Kubernetes(Box::new(store)))
}
