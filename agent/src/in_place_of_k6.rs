//! Lets the agent pose as `k6` on the `PATH`. Whatever starts `k6` then starts the agent instead, with the arguments
//! meant for k6. That may be npm, make, a shell script, or a company's own wrapper around k6.
//!
//! In a container, `tminus run` puts the agent on the `PATH`. Elsewhere, [`start_with_agent_as_k6`] does so.

use std::ffi::{OsStr, OsString};
use std::os::unix::fs::{MetadataExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::{env, fs, io};

use nix::sys::prctl;
use nix::sys::signal::Signal;
use program::k6_command::{ADDED_FLAGS, NEEDS_PLAIN_NAME, add_flags_of_variable};

/// Where k6's official image has its binary. The agent falls back to this if it finds no real k6 on the `PATH`.
const FALLBACK_DIRECTORY: &str = "/usr/bin";
/// The environment variable in which an agent passes its options, as a JSON list, to the agent that poses as `k6`.
const AGENT_OPTIONS: &str = "TMINUS_AGENT_OPTIONS";
/// This environment variable is set while an agent probes a command to see whether it starts the `k6` on the `PATH`
/// (see `find_k6.rs`). The agent that poses as that `k6` then exits without starting anything.
const IS_PROBE: &str = "TMINUS_IS_QUESTION";
/// These programs can start k6 in a container, out of the agent's reach. The agent poses as them too, so that it can
/// refuse such a command.
pub const CONTAINER_PROGRAMS: [&str; 3] = ["docker", "nerdctl", "podman"];
/// The agent uses this environment variable to stop a k6 that bypasses it, for example as `/opt/k6`, from running the
/// test without tminus. It sets the variable to the error message [`NEEDS_PLAIN_NAME`]. k6 accepts only `true` or
/// `false` there, so it refuses to start, and prints the message.
const K6_PAUSED: &str = "K6_PAUSED";

/// Returns this program's command line as the agent understands it.
///
/// Under the name `k6`, this program gets arguments for k6, as in `k6 run script.js`. That becomes
/// `k6 -- /usr/bin/k6 run script.js`, which makes the agent start the real k6.
pub fn agent_arguments() -> Vec<OsString> {
    let mut words: Vec<OsString> = env::args_os().collect();
    let Some(name) = program_posed_as(&words) else {
        return words;
    };
    if env::var_os(IS_PROBE).is_some() {
        // Print nothing. The probing agent then finds no help text, and concludes that the command is not k6 itself.
        process::exit(0);
    }
    let inherited_options = env::var(AGENT_OPTIONS).ok();
    // SAFETY: no other thread runs yet.
    unsafe {
        // The real program must not get the variables that are only for this one.
        env::remove_var(AGENT_OPTIONS);
        if env::var(K6_PAUSED).is_ok_and(|value| value == NEEDS_PLAIN_NAME) {
            env::remove_var(K6_PAUSED);
        }
    }
    let is_k6 = name == "k6";
    if is_k6 {
        // `tminus run` passes the user's k6 flags in this variable if the manifest has no k6 command to add them to.
        let added_flags = env::var(ADDED_FLAGS).ok();
        add_flags_of_variable(&mut words, added_flags.as_deref());
    }
    let fallback = Path::new(FALLBACK_DIRECTORY).join(&name);
    let program = find_real_program(&name).unwrap_or(fallback);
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

/// Runs a command with a `PATH` on which the agent poses as `k6` and as the [`CONTAINER_PROGRAMS`]. The command
/// replaces this process, so this returns only if that fails.
///
/// `directory`: where to put the agent under these names.
pub fn start_with_agent_as_k6(command: &[OsString], directory: &Path) -> io::Error {
    // The agent's own options are the arguments before `--`.
    let mut options = Vec::new();
    for word in env::args_os().skip(1).take_while(|word| word != "--") {
        options.push(word.to_string_lossy().into_owned());
    }
    let mut users_command = Command::new(&command[0]);
    users_command
        .args(&command[1..])
        .env(AGENT_OPTIONS, serde_json::json!(options).to_string())
        .env(K6_PAUSED, NEEDS_PLAIN_NAME);
    // An error can be ignored here: `K6_PAUSED` then keeps the real k6 from starting, and other commands still work.
    if let Ok(path) = path_with_agent_as_k6(directory) {
        users_command.env("PATH", path);
    }
    users_command.exec()
}

/// Turns a command into a probe: if it starts the `k6` on the `PATH`, it gets an agent that exits without any output.
///
/// `directory`: where to put the agent under the name `k6`.
pub fn prepare_question(command: &mut Command, directory: &Path) -> io::Result<()> {
    command
        .env("PATH", path_with_agent_as_k6(directory)?)
        .env(IS_PROBE, "true")
        .env(K6_PAUSED, NEEDS_PLAIN_NAME);
    Ok(())
}

/// Puts links to this program into a directory, and returns a PATH that begins with it.
fn path_with_agent_as_k6(directory: &Path) -> io::Result<OsString> {
    fs::create_dir_all(directory)?;
    let agent = env::current_exe()?;
    let mut names = vec!["k6"];
    // Do not pretend that Docker is installed where it is not.
    for name in CONTAINER_PROGRAMS {
        if find_real_program(name).is_some() {
            names.push(name);
        }
    }
    for name in names {
        // An existing link is fine, because an earlier call may have created it.
        if let Err(error) = symlink(&agent, directory.join(name))
            && error.kind() != io::ErrorKind::AlreadyExists
        {
            return Err(error);
        }
    }
    let old_path = env::var_os("PATH").unwrap_or_default();
    let mut directories = vec![directory.to_owned()];
    directories.extend(env::split_paths(&old_path));
    env::join_paths(directories).map_err(io::Error::other)
}

/// The program that the agent poses as: `k6` for `k6 run script.js`. None if the command line is meant for the agent.
///
/// A command line such as `k6 -- /opt/my-k6 run script.js` is meant for the agent too. `tminus run` writes it into a
/// manifest that starts k6 by its path.
fn program_posed_as(words: &[OsString]) -> Option<String> {
    let name = Path::new(words.first()?).file_name()?.to_str()?;
    let is_replaced = name == "k6" || CONTAINER_PROGRAMS.contains(&name);
    let is_meant_for_agent = words.get(1).is_some_and(|word| word == "--");
    (is_replaced && !is_meant_for_agent).then(|| name.to_owned())
}

/// Whether another agent started this program as its k6. Every agent sets both of these variables for its k6.
fn is_started_by_an_agent() -> bool {
    env::var_os("TMINUS_INDEX").is_some() && env::var_os("TMINUS_RUNNER").is_some()
}

/// Finds the first program of this name in the `PATH` that is not this one.
fn find_real_program(name: &str) -> Option<PathBuf> {
    // These two are usually the same file. They differ under an emulator such as QEMU, where /proc/self/exe opens the
    // emulator, and only `current_exe` leads to this program.
    let running_file = FileId::of(Path::new("/proc/self/exe"));
    let this_program = env::current_exe().ok().and_then(|path| FileId::of(&path));
    for directory in env::split_paths(&env::var_os("PATH")?) {
        let path = directory.join(name);
        let candidate = FileId::of(&path);
        let is_this_agent = candidate == running_file || candidate == this_program;
        if candidate.is_some() && !is_this_agent {
            return Some(path);
        }
    }
    None
}

/// Identifies a file, whatever path leads to it.
#[derive(PartialEq)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    /// None if there is no such file.
    fn of(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok()?;
        Some(Self { device: file.dev(), inode: file.ino() })
    }
}

/// The program in a command that would start k6 in a container: `docker` in `docker run grafana/k6`.
pub fn container_program_of_k6(command: &[OsString]) -> Option<&OsStr> {
    let is_container_program = |word: &OsString| {
        let name = Path::new(word).file_name().unwrap_or_default();
        CONTAINER_PROGRAMS.iter().any(|program| name == *program)
    };
    let position = command.iter().position(is_container_program)?;
    let mut words_after = command[position + 1..].iter();
    let mentions_k6 = words_after.any(|word| word.to_string_lossy().contains("k6"));
    if mentions_k6 { Some(&command[position]) } else { None }
}
