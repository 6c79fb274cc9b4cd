//! Lets the agent pose as `k6` on the `PATH`. Whatever starts `k6` then starts the agent instead, with the arguments
//! meant for k6. That may be npm, make, a shell script, or a company's own wrapper around k6.
//!
//! In a container, `tminus run` puts the agent on the `PATH`. Elsewhere, [`with_agent_as_k6`] does so.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::sys::prctl;
use nix::sys::signal::Signal;
use program::k6_command::{ADDED_FLAGS, add_flags_of_variable};
use program::posing::{self, MOVED_K6_DIRECTORY, installed_program, program_posed_as};

use crate::agent_options::{LINKS_PREFIX, RunOptions};

/// The environment variable in which an agent passes its options, as a JSON list, to the agent that poses as `k6`.
const AGENT_OPTIONS: &str = "TMINUS_AGENT_OPTIONS";

/// Returns this program's command line as the agent understands it.
///
/// Under the name `k6`, this program gets arguments for k6, as in `k6 run script.js`. That becomes
/// `k6 -- /usr/bin/k6 run script.js`, which makes the agent start the real k6.
pub fn agent_arguments() -> Vec<OsString> {
    let mut words: Vec<OsString> = env::args_os().collect();
    let inherited_options = env::var(AGENT_OPTIONS).ok();
    // SAFETY: no other thread runs yet.
    unsafe {
        // The real program must not get the variables that are only for this one. That also holds if a script behind
        // one agent starts another by its own name.
        env::remove_var(AGENT_OPTIONS);
        posing::remove_guard();
    }
    let Some(name) = program_posed_as(&words) else {
        return words;
    };
    let is_k6 = name == "k6";
    if is_k6 {
        // `tminus run` passes the user's k6 flags in this variable if the manifest has no k6 command to add them to.
        let added_flags = env::var(ADDED_FLAGS).ok();
        add_flags_of_variable(&mut words, added_flags.as_deref());
    }
    // If there is none, starting this path fails. The bare name would start this program again.
    let missing = Path::new(MOVED_K6_DIRECTORY).join(&name);
    let program = installed_program(&name).unwrap_or(missing);
    // If another agent started this one, there are two cases. Either it passed on its options, so that this one takes
    // over. Or it passed on none, because it meant to start the real k6, but the image has an agent under that name.
    let is_mistaken_for_k6 = is_started_by_an_agent() && inherited_options.is_none();
    if is_mistaken_for_k6 {
        // Replace this process with the real k6. If that fails, carry on: the agent tries again, and reports the error.
        let _ = Command::new(&program).args(&words[1..]).exec();
    }

    // Build the agent's command line: `k6 [AGENT'S OPTIONS] -- REAL_PROGRAM [ARGUMENTS]`.
    let mut agent_words = vec![words[0].clone()];
    if let Some(json) = inherited_options {
        // A program such as npm started this agent. Ask the kernel for a signal if that program dies, so that the agent
        // stops k6.
        let _ = prctl::set_pdeathsig(Signal::SIGTERM);
        let options: Vec<String> = serde_json::from_str(&json).unwrap_or_default();
        agent_words.extend(options.into_iter().map(OsString::from));
    }
    agent_words.push("--".into());
    agent_words.push(program.into());
    agent_words.extend_from_slice(&words[1..]);
    agent_words
}

/// The user's command, with a `PATH` on which the agent poses as `k6`.
///
/// `directory`: where to put the agent under these names.
pub fn with_agent_as_k6(run_options: &RunOptions, directory: &Path) -> Command {
    let command = &run_options.k6;
    // The agent's own options are the arguments before `--`.
    let mut options: Vec<_> = env::args_os()
        .skip(1)
        .take_while(|word| word != "--")
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    // The command may change its directory, so the store's absolute path replaces the one that the user wrote.
    if let Some(store) = run_options.directory().and_then(Path::to_str) {
        options.push(format!("--store=dir:{store}"));
    }
    let mut users_command = Command::new(&command[0]);
    users_command
        .args(&command[1..])
        // The steps after k6 read this to skip a warm-up.
        .env("TMINUS_STAGE", run_options.stage.to_string())
        .env(AGENT_OPTIONS, serde_json::json!(options).to_string());
    // Without the links, the real k6 refuses to start, and other commands still work.
    let _ = posing::pose_as_k6_in(&mut users_command, directory);
    users_command
}

/// Whether this program was started under the name `k6`.
pub fn is_posing() -> bool {
    let words: Vec<_> = env::args_os().collect();
    program_posed_as(&words).is_some()
}

/// Whether [`with_agent_as_k6`] made the command around this agent, which may have cleared all other variables.
pub fn is_in_command_of_runner() -> bool {
    env::var_os("PATH").is_some_and(|path| path.to_string_lossy().contains(LINKS_PREFIX))
}

/// Whether another agent started this program as its k6. Every agent sets both of these variables for its k6.
fn is_started_by_an_agent() -> bool {
    env::var_os("TMINUS_INDEX").is_some() && env::var_os("TMINUS_RUNNER").is_some()
}
