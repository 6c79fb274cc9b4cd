//! Finds out how a command starts k6: directly, like `nice -n 5 ./my-k6 run script.js`, or through another program that
//! then starts `k6`, like `npm run load`.

use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use program::{Action, K6Command};
use tokio::process::Command;
use tokio::time::timeout;

use crate::in_place_of_k6::prepare_question;

/// A flag that `k6 run --help` lists, and that no other program has.
const FLAG_OF_K6: &str = "--execution-segment";
/// How long a program may take to print its help. npm takes half a second, but k6 can take over 10 s with `nice` on a
/// busy machine.
const HELP_TIMEOUT: Duration = Duration::from_secs(30);

/// Parses a command line that runs k6 directly. None if it starts k6 only through another program, or not at all.
///
/// `directory`: where to put a link named `k6` that points to the agent. [`prints_help_of_k6`] needs it.
pub async fn k6_command(words: &[OsString], directory: &Path) -> Option<K6Command> {
    // Look for a `k6` whose subcommand is `run`. It need not be the first word, as in `sudo -u load k6 run script.js`,
    // or even the first `k6`: in `gosu k6 k6 run script.js`, that is a user name.
    for (position, word) in words.iter().enumerate() {
        let command = K6Command::with_program(words.to_vec(), position);
        if word == "k6" && command.action == Action::Run {
            return Some(command);
        }
    }
    // The word before `run` may be a k6 binary of any name, or a script that passes its arguments on to one.
    let run_position = words.iter().position(|word| word == "run")?;
    let program_position = run_position.checked_sub(1)?;
    if prints_help_of_k6(&words[..run_position], directory).await {
        Some(K6Command::with_program(words.to_vec(), program_position))
    } else {
        None
    }
}

/// Whether a command uses k6 for something other than running a test here, such as `k6 archive script.js`.
pub fn is_other_command_of_k6(words: &[OsString]) -> bool {
    let is_k6 = Path::new(&words[0])
        .file_name()
        .is_some_and(|name| name == "k6");
    let position_of_k6 = 0;
    let command = K6Command::with_program(words.to_vec(), position_of_k6);
    is_k6 && command.action != Action::Run
}

/// Whether `program`, followed by `run --help`, prints k6's help.
///
/// This is deliberately false for a wrapper script that starts the `k6` on the `PATH`. The agent handles such a script
/// by posing as that `k6`, which also lets it see the flags that the script adds.
async fn prints_help_of_k6(program: &[OsString], directory: &Path) -> bool {
    let mut help_command = Command::new(&program[0]);
    help_command
        .args(&program[1..])
        .args(["run", "--help"])
        .stdin(Stdio::null())
        .kill_on_drop(true);
    // Put a silent agent on the command's `PATH` under the name `k6`, so that a wrapper script prints no help.
    if prepare_question(help_command.as_std_mut(), directory).is_err() {
        return false;
    }
    match timeout(HELP_TIMEOUT, help_command.output()).await {
        Ok(Ok(help)) => String::from_utf8_lossy(&help.stdout).contains(FLAG_OF_K6),
        _cannot_run_or_too_late => false,
    }
}
