//! `tminus` starts all runners of a load test at the same instant, and merges their results. Both people and pipelines
//! run it.

mod cli;
mod commands;
mod find_limit;
#[cfg(test)]
mod hostile;
mod jobs;
mod live_page;
mod live_view;
mod machine;
mod snapshot;
mod stages;

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;
use std::{env, fs, io};

use clap::CommandFactory;
use compare::summary_paths;
use model::Error;
use program::terminal;
use results::ExitReason;

use cli::{
    Cli, Command, UnparsedOptions, hint_for_unknown, with_script_before_baseline,
    with_texts_attached,
};
use commands::K6Call;

const NAME: &str = "tminus";
/// The archive and the image have this program under a second name.
const SECOND_NAME: &str = "tminus-scheduler";

/// The main function of `tminus`.
// Use only the main thread: the agents of `tminus local` ask Linux to signal them when their parent exits, and Linux
// takes the thread that spawned them as the parent.
#[tokio::main(flavor = "current_thread")]
pub async fn main() -> ExitCode {
    // The command of a `tminus local` starts this program as `k6`. Its test then has the options of that `tminus local`.
    // SAFETY: no other thread runs yet.
    let k6_call = match unsafe { K6Call::intercept() } {
        Ok(k6_call) => k6_call,
        Err(error) => return exit_code(Err(error)),
    };
    let words = match &k6_call {
        Some(k6_call) => k6_call.arguments_of_tminus(),
        None => env::args_os().collect(),
    };
    // `--baseline` takes any number of files, so clap would take a script after it for one of them.
    let arguments = with_script_before_baseline(with_texts_attached(words).into_iter());
    if k6_call.is_none() {
        remove_earlier_results(&arguments);
    }
    let subcommand = arguments.get(1).cloned().unwrap_or_default();
    let hint = |unknown: &str| Some(hint_for_unknown(unknown, &subcommand));
    let mut cli: Cli = program::options(arguments, hint);
    screen::set_up();
    if let Err(error) = cli
        .command
        .check_start_only()
        .and_then(|()| cli.command.read_baselines())
    {
        return exit_code(Err(error));
    }
    if k6_call.is_some() || cli.command.is_quiet() {
        screen::forbid_block();
    }
    // `local` has its own handler, which pauses its runners too.
    if matches!(cli.command, Command::Start(_) | Command::Run(_)) {
        tokio::spawn(screen::pause_on_ctrl_z());
    }
    let command_result = match cli.command {
        Command::Start(options) => commands::start(*options).await,
        Command::Run(options) => commands::run(*options).await,
        Command::Local(options) => match k6_call {
            Some(k6_call) => k6_call.run(options.with_other_names()).await,
            None => commands::local(options.with_other_names()).await,
        },
        Command::Compare(options) => commands::compare(&options),
        Command::Status(options) => commands::status(&options).await,
        Command::Completion { shell } => {
            clap_complete::generate(
                shell,
                &mut Cli::command(),
                name_of_program(),
                &mut io::stdout(),
            );
            Ok(ExitReason::Passed)
        }
        Command::Version => {
            terminal::print(&Cli::command().render_version());
            Ok(ExitReason::Passed)
        }
        Command::Setup(options) => commands::setup(&options).await,
        Command::Abort(options) => commands::abort(&options.backend).await,
    };
    exit_code(command_result)
}

/// Clears `--results` before anything can fail. Only a file that is also a `--baseline` stays.
fn remove_earlier_results(arguments: &[OsString]) {
    let words = arguments.get(1..).unwrap_or_default();
    let options = UnparsedOptions { words, variable: env::var_os };
    for directory in options.results_of_new_run() {
        let baselines = options.baselines();
        let files = baselines.iter().flat_map(|path| summary_paths(path));
        let needed: Vec<_> = files.flat_map(fs::canonicalize).collect();
        delivery::remove_earlier_results(&directory, &needed);
    }
    if let Some(path) = options.results_of_comparison() {
        delivery::remove_earlier_comparison(&path);
    }
}

/// Prints the error if there is one.
fn exit_code(command_result: Result<ExitReason, Error>) -> ExitCode {
    let reason = match command_result {
        Ok(reason) => reason,
        Err(error) => {
            terminal::print_error_line(format_args!("error: {error}"));
            ExitReason::from_error(&error)
        }
    };
    reason.exit_code().into()
}

/// The command name for shell completions: the one under which this program was started.
fn name_of_program() -> &'static str {
    let path = env::args_os().next().unwrap_or_default();
    let is_second_name = Path::new(&path).file_name() == Some(OsStr::new(SECOND_NAME));
    if is_second_name { SECOND_NAME } else { NAME }
}
