//! With `--store`, no kubelet tells `tminus` how the command around k6 has ended. So the agent waits for that command,
//! instead of being replaced by it.

use std::io;
use std::process::Command;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use program::{Signals, signals};
use protocol::exit;
use protocol::store::directory;
use tracing::warn;

/// Runs the command, and stores and returns its exit code.
pub async fn run_and_report(mut command: Command, store: &directory::Store) -> io::Result<u8> {
    let command_id: u32 = rand::random();
    command.env(program::variable_of_option("command-id"), command_id.to_string());
    signals::set_parent_death_signal(&mut command, Signal::SIGKILL);
    let mut signals = Signals::listen();
    let mut process = tokio::process::Command::from(command).spawn()?;
    let status = loop {
        let signal = tokio::select! {
            status = process.wait() => break status?,
            signal = signals.next() => signal,
        };
        if !signals::may_be_from_keyboard(signal)
            && let Some(id) = process.id()
        {
            // An error means that it has already exited.
            let _ = kill(Pid::from_raw(id.cast_signed()), signal);
        }
    };
    let exit_code = exit::code_of(status);
    if let Err(error) = store.write_end_of_command(command_id, exit_code) {
        warn!("tminus cannot learn that the command has ended: {error}");
    }
    Ok(exit_code)
}
