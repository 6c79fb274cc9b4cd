//! Finds out how a command starts k6: directly, like `nice -n 5 ./my-k6 run script.js`, or through another program that
//! then starts `k6`, like `npm run load`.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::process::Command;
use tokio::time::timeout;

use crate::k6::guessed_k6::is_named_like_k6;
use crate::k6::k6_command::to_strings;
use crate::k6::posing::{ENDS_PROBE, IS_PROBE, pose_as_k6_in};
use crate::k6::wrapper_script::{WrapperScript, is_binary, locate};
use crate::signals::end_with_parent;
use crate::{Action, K6Command};

/// A flag that `k6 run --help` lists, and that no other program has.
const FLAG_OF_K6: &str = "--execution-segment";
/// Go writes one of these when a program crashes.
const CRASH_MARKS: [&str; 2] = ["panic: ", "fatal error: "];
/// How long a program may take to print its help. npm takes half a second, but k6 can take over 10 s with `nice` on a
/// busy machine.
const HELP_TIMEOUT: Duration = Duration::from_secs(30);

/// What to change in a script that runs several times.
pub const HOW_TO_RUN_ONCE: &str = "let it call `k6` by that name, without a path or sudo, and add directories only at \
    the end of the PATH. If it already does, start it with `sh -c '…'`. See docs/entrypoint-scripts.md";
/// Programs in these languages are tried out, because their words do not show how they start k6.
const UNREAD_EXTENSIONS: [&str; 6] = [".js", ".cjs", ".mjs", ".ts", ".php", ".pl"];

/// How a command starts k6.
#[derive(Default)]
pub struct FoundK6 {
    /// None if the command starts k6 only through another program, or not at all.
    pub command: Option<K6Command>,
    /// A script that runs more than once: it was asked for k6's help, or runs whenever k6 does, as for `k6 archive`.
    pub repeated_script: Option<String>,
}

pub fn warning_of_repeated_script(script: &str) -> String {
    format!("{script} runs several times, with its commands. To run it once, {HOW_TO_RUN_ONCE}")
}

/// `directory`: where to put a link named `k6` that points to this program. `ask_for_help` needs it.
pub async fn find_k6(words: &[OsString], directory: &Path) -> FoundK6 {
    let Some(position) = position_of_plain_k6(words).or_else(|| position_before_run(words)) else {
        return FoundK6::default();
    };
    let program = &words[..=position];
    let is_plain_k6 = words[position] == "k6";
    let mut scripts = WrapperScript::all_in(&to_strings(program));
    let script_calls_k6 = if is_plain_k6 {
        scripts.retain(WrapperScript::is_entrypoint);
        !scripts.is_empty()
    } else {
        scripts.iter().any(WrapperScript::calls_k6)
    };
    let may_bypass_path = scripts.iter().any(WrapperScript::may_bypass_path)
        || WrapperScript::from_words(to_strings(program)).may_bypass_path();
    if script_calls_k6 && !may_bypass_path {
        return FoundK6::default();
    }
    let repeated_script = scripts
        .pop()
        .map(|script| script.name)
        .or_else(|| unread_program(program));
    let is_k6 = if !is_plain_k6 {
        answers_like_k6(program, directory).await
    } else if repeated_script.is_some() {
        bypasses_this_program(program, directory).await
    } else {
        true
    };
    let command = is_k6.then(|| K6Command::with_program(words.to_vec(), position));
    FoundK6 { command, repeated_script }
}

fn unread_program(words: &[OsString]) -> Option<String> {
    let is_unread = |word: &String| {
        UNREAD_EXTENSIONS
            .iter()
            .any(|extension| word.ends_with(extension))
    };
    to_strings(words).into_iter().find(is_unread)
}

/// Tries out a script whose arguments end in `k6`. If it starts this program, that ends it. Otherwise it shows k6's
/// help, or at least succeeds.
async fn bypasses_this_program(words: &[OsString], directory: &Path) -> bool {
    let help = ask_for_help(words, directory).await;
    help.is_some_and(|help| help.status.success() || contains(&help.stdout, FLAG_OF_K6))
}

/// Looks for a `k6` whose subcommand is `run`. It need not be the first word, as in `sudo -u load k6 run script.js`,
/// or even the first `k6`: in `gosu k6 k6 run script.js`, that is a user name.
fn position_of_plain_k6(words: &[OsString]) -> Option<usize> {
    let action_at = |position| K6Command::with_program(words.to_vec(), position).action;
    (0..words.len()).find(|&position| words[position] == "k6" && action_at(position) == Action::Run)
}

/// The word before `run` may be a k6 binary of any name, or a script that passes its arguments on to one.
fn position_before_run(words: &[OsString]) -> Option<usize> {
    let run_position = words.iter().position(|word| word == "run")?;
    let position = run_position.checked_sub(1)?;
    // Asking for help runs the command, so spare one that cannot be k6, such as `./tasks.sh run load`.
    let may_be_k6 = is_named_like_k6(&words[position].to_string_lossy())
        || words[run_position + 1..].iter().any(may_be_script);
    may_be_k6.then_some(position)
}

/// `words`: those before `run`.
async fn answers_like_k6(words: &[OsString], directory: &Path) -> bool {
    let program = words[words.len() - 1].to_string_lossy();
    match ask_for_help(words, directory).await {
        Some(help) if contains(&help.stdout, FLAG_OF_K6) => true,
        Some(help) if help.status.success() => false,
        Some(help) if help.status.signal() == Some(ENDS_PROBE as i32) => false,
        // A broken k6 has no help. It must still count as k6, so that the agent reports why it fails.
        Some(help) if CRASH_MARKS.iter().any(|mark| contains(&help.stderr, mark)) => true,
        // A script with a name such as `run-k6` may be a wrapper that rejects `--help`.
        _failed_or_too_late => {
            Path::new(&*program).ends_with("k6")
                || (is_named_like_k6(&program)
                    && locate(&program).is_some_and(|file| is_binary(&file)))
        }
    }
}

/// Whether a word may be a file, a URL, or standard input.
fn may_be_script(word: &OsString) -> bool {
    word == "-" || word.as_encoded_bytes().contains(&b'.') || Path::new(word).is_file()
}

fn contains(output: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(output).contains(text)
}

/// Whether a command uses k6 for something other than running a test here, such as `k6 archive script.js`.
pub fn is_other_command_of_k6(words: &[OsString]) -> bool {
    let is_k6 = Path::new(&words[0])
        .file_name()
        .is_some_and(|name| name == "k6");
    let position_of_k6 = 0;
    let command = K6Command::with_program(words.to_vec(), position_of_k6);
    let only_shows_help = command.flag_names().any(|flag| flag == "help");
    is_k6 && (command.action != Action::Run || only_shows_help)
}

/// Runs `program`, followed by `run --help`. None if it cannot be run, or takes too long.
///
/// A wrapper script that starts the `k6` on the `PATH` deliberately gets no help. It is handled by posing as that `k6`,
/// which also shows the flags that the script adds.
async fn ask_for_help(program: &[OsString], directory: &Path) -> Option<Output> {
    let mut help_command = Command::new(&program[0]);
    help_command
        .args(&program[1..])
        .args(["run", "--help"])
        .env(IS_PROBE, "true")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    end_with_parent(help_command.as_std_mut(), Signal::SIGKILL);
    // If there is no place for the links, nothing can pose as k6 later either. A wrapper then counts as k6 itself.
    let _ = pose_as_k6_in(help_command.as_std_mut(), directory);
    timeout(HELP_TIMEOUT, help_command.output())
        .await
        .ok()?
        .ok()
}
