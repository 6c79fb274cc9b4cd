//! Says what to type instead of an unknown subcommand, option or argument.

use std::ffi::OsString;

use clap::{Command, CommandFactory};
use program::k6_command::is_flag_of_k6;

use super::Cli;
use super::script_position::is_script;

/// `first_argument`: what the user has typed as the subcommand.
pub fn hint_for_unknown(unknown: &str, first_argument: &OsString) -> String {
    if is_script(first_argument) {
        return format!(
            "On this machine: tminus local {unknown}\nIn a cluster: tminus run {unknown}"
        );
    }
    let mut cli = Cli::command();
    let Some(command) = cli.find_subcommand_mut(first_argument) else {
        return part_of_help(&cli, "Commands:\n{subcommands}");
    };
    let name = command.get_name();
    if matches!(name, "local" | "run") && is_flag_of_k6(unknown) {
        "Write k6's flags after `--`, as in: script.js -- --vus 2 --duration 10s".to_owned()
    } else if unknown.starts_with('-') || !matches!(name, "start" | "status" | "abort") {
        part_of_help(command, &format!("Common options of `tminus {name}`:\n{{options}}"))
    } else if name == "start" && is_script(&unknown.into()) {
        format!("`start` is for a Job that exists. To create one: tminus run {unknown}")
    } else {
        format!("Name the Job with --job: tminus {name} --job {unknown}")
    }
}

fn part_of_help(command: &Command, template: &str) -> String {
    let help = command
        .clone()
        .max_term_width(80)
        .help_template(template.to_owned())
        .render_help();
    help.to_string().trim_end().to_owned()
}
