//! Parses a script in a process of its own: `tminus-agent script-uses`.
//!
//! oxc recurses without a limit, and a stack overflow cannot be caught. An allocator may also keep freed memory, which
//! k6 needs. Both end with that process.

use std::io::{self, BufWriter, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::{env, thread};

use anyhow::{Context, anyhow, ensure};
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::Signal;
use program::signals;
use tracing::info;

use super::module_reader::Code;
use super::script_uses::{Modules, ScriptUses};

/// Enough for a sum of 100,000 terms. Only the part that is used takes up memory.
const STACK_SIZE: usize = 64 << 20;
/// Some nested TypeScript takes exponential time.
const MAX_CPU_SECONDS: u64 = 10;

/// Gives the cautious answers if the process fails.
pub fn find_uses(modules: &Modules) -> ScriptUses {
    ask_process(modules).unwrap_or_else(|error| {
        info!("cannot parse the script, so any word in it counts as a use: {error}");
        ScriptUses::new(modules, |_code, _module| false)
    })
}

fn ask_process(modules: &Modules) -> anyhow::Result<ScriptUses> {
    let mut command = Command::new(env::current_exe()?);
    command
        // Under the name `k6`, the agent would pose as k6.
        .arg0("tminus-agent")
        .arg("script-uses")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    signals::end_with_parent(&mut command, Signal::SIGKILL);
    let mut child = command.spawn()?;
    let stdin = child.stdin.take().context("the parser has no input")?;
    // If this fails, so does the process.
    let _ = serde_json::to_writer(BufWriter::new(stdin), modules);
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "the parser ended with {}", output.status);
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// The work of the process: it reads [`Modules`], and prints their [`ScriptUses`].
pub fn print_uses() -> anyhow::Result<()> {
    // Parsing works without these two limits, which a sandbox may refuse.
    let _ = setrlimit(Resource::RLIMIT_CORE, 0, 0);
    let _ = setrlimit(Resource::RLIMIT_CPU, MAX_CPU_SECONDS, MAX_CPU_SECONDS);
    let modules: Modules = serde_json::from_str(&io::read_to_string(io::stdin())?)?;
    let parser = thread::Builder::new()
        .stack_size(STACK_SIZE)
        .spawn(move || ScriptUses::new(&modules, Code::add_module))?;
    let uses = parser
        .join()
        .map_err(|_panic| anyhow!("the parser panicked"))?;
    Ok(writeln!(io::stdout(), "{}", serde_json::to_string(&uses)?)?)
}
