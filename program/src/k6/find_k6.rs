//! Finds out how a command starts k6: directly, like `nice -n 5 ./my-k6 run script.js`, or through another program that
//! then starts `k6`, like `npm run load`.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use crate::k6::guessed_k6::is_named_like_k6;
use crate::k6::posing::{ENDS_PROBE, IS_PROBE, find_real_program, pose_as_k6_in};
use crate::{Action, K6Command};

/// A flag that `k6 run --help` lists, and that no other program has.
const FLAG_OF_K6: &str = "--execution-segment";
/// Go writes one of these when a program crashes.
const CRASH_MARKS: [&str; 2] = ["panic: ", "fatal error: "];
/// How long a program may take to print its help. npm takes half a second, but k6 can take over 10 s with `nice` on a
/// busy machine.
const HELP_TIMEOUT: Duration = Duration::from_secs(30);

/// Parses a command line that runs k6 directly. None if it starts k6 only through another program, or not at all.
///
/// `directory`: where to put a link named `k6` that points to this program. `ask_for_help` needs it.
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
    let program = words[program_position].to_string_lossy();
    // Asking for help runs the command, so spare one that cannot be k6, such as `./tasks.sh run load`.
    if !is_named_like_k6(&program) && !words[run_position + 1..].iter().any(may_be_script) {
        return None;
    }
    let is_k6 = match ask_for_help(&words[..run_position], directory).await {
        Some(help) if contains(&help.stdout, FLAG_OF_K6) => true,
        Some(help) if help.status.success() => false,
        Some(help) if help.status.signal() == Some(ENDS_PROBE as i32) => false,
        // A broken k6 has no help. It must still count as k6, so that the agent reports why it fails.
        Some(help) if CRASH_MARKS.iter().any(|mark| contains(&help.stderr, mark)) => true,
        // A script with a name such as `run-k6` may be a wrapper that rejects `--help`.
        _failed_or_too_late => {
            Path::new(&*program).ends_with("k6")
                || (is_named_like_k6(&program) && is_binary(&program))
        }
    };
    is_k6.then(|| K6Command::with_program(words.to_vec(), program_position))
}

/// Whether a word may be a file, a URL, or standard input.
fn may_be_script(word: &OsString) -> bool {
    word == "-" || word.as_encoded_bytes().contains(&b'.') || Path::new(word).is_file()
}

fn contains(output: &[u8], text: &str) -> bool {
    String::from_utf8_lossy(output).contains(text)
}

/// Whether a program is a compiled one, and not a script.
fn is_binary(program: &str) -> bool {
    let path = find_real_program(program).filter(|_| !program.contains('/'));
    let Ok(mut file) = File::open(path.unwrap_or(PathBuf::from(program))) else {
        return false;
    };
    let mut magic = [0; 4];
    file.read_exact(&mut magic).is_ok() && magic == *b"\x7fELF"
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
        .process_group(0)
        .kill_on_drop(true);
    // If there is no place for the links, nothing can pose as k6 later either. A wrapper then counts as k6 itself.
    let _ = pose_as_k6_in(help_command.as_std_mut(), directory);
    timeout(HELP_TIMEOUT, help_command.output())
        .await
        .ok()?
        .ok()
}
