//! Job control for `tminus local`: Ctrl-Z pauses the test until `fg`, and closing the terminal ends it.
//!
//! The terminal's signals do not reach the runners by themselves, because each runner has its own process group.

use std::future::pending;
use std::io;
use std::os::fd::AsFd;

use nix::sys::signal::{Signal, raise};
use nix::unistd::Pid;
use tokio::io::Interest;
use tokio::net::unix::pipe::Sender;
use tokio::signal::unix::{SignalKind, signal};

use super::local_agent::signal_with_children;

/// Reacts to Ctrl-Z and to a closed terminal. Never returns.
///
/// `agents`: the runners' tminus-agent processes. Each has started k6.
pub async fn follow_terminal(agents: Vec<Pid>) {
    tokio::join!(follow_ctrl_z(agents), end_when_stderr_is_closed());
}

async fn follow_ctrl_z(agents: Vec<Pid>) {
    let ctrl_z = SignalKind::from_raw(Signal::SIGTSTP as i32);
    let Ok(mut ctrl_z_presses) = signal(ctrl_z) else {
        // Without a handler, Ctrl-Z pauses only this process.
        return;
    };
    loop {
        ctrl_z_presses.recv().await;
        for agent in &agents {
            signal_with_children(*agent, Signal::SIGSTOP);
        }
        screen::pause();
        for agent in &agents {
            signal_with_children(*agent, Signal::SIGCONT);
        }
    }
}

/// Ends the run when standard error is closed, for example by a lost `ssh` connection or a cancelled pipeline.
///
/// Standard output is not watched, because the test should continue after `tminus local … | head`.
async fn end_when_stderr_is_closed() {
    if wait_until_stderr_is_closed().await.is_ok() {
        // A terminal sends the same signal when it is closed, and `tminus` then aborts the run.
        let _ = raise(Signal::SIGHUP);
    }
    // There is nothing more to watch, but `follow_terminal` must not return.
    pending().await
}

/// Fails at once if standard error cannot be watched, for example because it is a regular file.
async fn wait_until_stderr_is_closed() -> io::Result<()> {
    let stderr = io::stderr().as_fd().try_clone_to_owned()?;
    // Treat standard error as the writing end of a pipe, even if it is something else, such as a terminal.
    let pipe = Sender::from_owned_fd_unchecked(stderr)?;
    // The writing end of a pipe reports an error as soon as its reader is gone.
    pipe.ready(Interest::ERROR).await?;
    Ok(())
}
