//! Reads a program's options from the command line and from environment variables.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::{env, process};

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, Command, CommandFactory, FromArgMatches};

/// The exit code for wrong options.
pub const USAGE_EXIT_CODE: u8 = 64;
/// In a pod, what a program writes to this file appears in the pod's status.
pub const TERMINATION_LOG: &str = "/dev/termination-log";

/// Reads this program's options, or exits if they are wrong. Each option can also be set by an environment variable,
/// such as `--max-wait` by `TMINUS_MAX_WAIT`.
///
/// `hint` says what to do about an unknown option or subcommand.
pub fn options<O: CommandFactory + FromArgMatches>(
    arguments: impl IntoIterator<Item = OsString>,
    hint: impl Fn(&str) -> Option<String>,
) -> O {
    let command = with_env_variables(O::command());
    let matches = match command.try_get_matches_from(arguments) {
        Ok(matches) => matches,
        Err(error) => show_and_exit(error, hint),
    };
    match O::from_arg_matches(&matches) {
        Ok(options) => options,
        Err(error) => show_and_exit(error, hint),
    }
}

/// Shows a clap message, and exits.
fn show_and_exit(mut error: clap::Error, hint: impl Fn(&str) -> Option<String>) -> ! {
    // clap also returns the texts of `--help` and `--version` as errors, but prints those to standard output.
    let is_mistake = error.use_stderr();
    // clap would advise `-- -u` for an unknown `-u`, which also hands the script and all later options to k6.
    error.remove(ContextKind::Suggested);
    // It would also suggest `abort` for `report`.
    error.remove(ContextKind::SuggestedSubcommand);
    // And `--replace`, which deletes a running Job, for `--replicas`.
    if error
        .get(ContextKind::SuggestedArg)
        .is_some_and(|option| option.to_string() == "--replace")
    {
        error.remove(ContextKind::SuggestedArg);
        // The usage line has the suggestion too.
        error.remove(ContextKind::Usage);
    }
    let _ = error.print();
    let unknown = match error.kind() {
        ErrorKind::UnknownArgument => error.get(ContextKind::InvalidArg),
        ErrorKind::InvalidSubcommand => error.get(ContextKind::InvalidSubcommand),
        _ => None,
    };
    if let Some(hint) = unknown.and_then(|word| hint(&word.to_string())) {
        let _ = writeln!(io::stderr(), "\n{hint}");
    }
    // A pipeline may read a pod's status, but not its log.
    if is_mistake && let Ok(mut file) = File::options().write(true).open(TERMINATION_LOG) {
        let _ = writeln!(file, "{}", mistake_in_one_line(&error));
    }
    process::exit(if is_mistake { USAGE_EXIT_CODE.into() } else { 0 })
}

fn mistake_in_one_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let mistake = text
        .lines()
        .next()
        .unwrap_or_default()
        .trim_start_matches("error: ");
    // Such as `--max-run <TIME>`.
    let option = error
        .get(ContextKind::InvalidArg)
        .map_or_default(ToString::to_string);
    let name = option
        .trim_start_matches('-')
        .split(' ')
        .next()
        .unwrap_or_default();
    let variable = variable_of_option(name);
    match env::var_os(&variable) {
        Some(_) => format!("{variable}: {mistake}"),
        None => mistake.to_owned(),
    }
}

/// `TMINUS_MAX_WAIT` for `max-wait`.
pub fn variable_of_option(name: &str) -> String {
    format!("TMINUS_{}", name.to_uppercase().replace('-', "_"))
}

/// Lets environment variables set the options of a command and of its subcommands.
fn with_env_variables(command: Command) -> Command {
    command
        .mut_args(with_env_variable)
        .mut_subcommands(with_env_variables)
}

/// Lets an environment variable such as `TMINUS_MAX_WAIT` set an option such as `--max-wait`.
fn with_env_variable(argument: Arg) -> Arg {
    let variable = match argument.get_long() {
        // An argument without a long name is not an option. `--help` and `--version` only show a text.
        None | Some("help" | "version") => return argument,
        Some(name) => variable_of_option(name),
    };
    // clap needs a name that exists until the program exits.
    let variable: &'static str = variable.leak();
    let option = argument.env(variable).hide_env(true);
    let is_switch = !option.get_action().takes_values();
    if is_switch {
        return option;
    }
    // The help of each option explains its values, so clap need not list them.
    option.hide_possible_values(true)
}
