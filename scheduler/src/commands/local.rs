//! `local`: starts several runners on this machine.
//!
//! A command such as `npm run load` runs once (`command_once.rs`). It finds tminus under the name `k6`, so each of its
//! `k6 run` is another tminus process, which runs one test (`k6_call.rs`).

mod command_directory;
mod command_once;
mod command_signals;
mod history_socket;
mod k6_call;
mod one_test;
mod per_runner_command;

use std::ffi::OsString;

use coordinator::Quorum;
use delivery::{begin_build, end_with_error, new_directory};
use model::Error;
use program::find_k6::find_k6;
use program::posing::mistake_with_container;
use results::ExitReason;

use crate::cli::{CommandRuns, LocalOptions};
use crate::machine::check_before_start;
use crate::stages::before_load::{check_directories, check_target_thresholds};
use command_directory::CommandDirectory;
use command_once::run_command_once;
pub use k6_call::K6Call;
use one_test::{prepare_directories, run_test, runner_count, subject};
use per_runner_command::how_often;

pub async fn local(mut options: LocalOptions) -> Result<ExitReason, Error> {
    let subject = subject(&options)?;
    begin_build(&subject, &mut options.test.result);
    let result_options = options.test.result.clone();
    run_locally(options)
        .await
        .inspect_err(|error| end_with_error(error, subject, &result_options))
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

/// Whether a command is a `k6 run`, and not a program that starts one.
fn is_k6_itself(command: &[OsString]) -> bool {
    // The agents reject a container, with the reason.
    mistake_with_container(command).is_some() || find_k6(command).is_some()
}
