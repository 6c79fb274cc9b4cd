//! A pseudo-terminal that k6 writes to and the agent reads from. It is used when `tminus local` starts a single runner
//! on the user's terminal, so that k6 prints its colours and its progress bar, as it does without tminus.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{
    OptionalActions, OutputModes, tcgetattr, tcgetwinsize, tcsetattr, tcsetwinsize,
};
use tokio::net::unix::pipe::Receiver;
use tokio::time::sleep;

/// The user's terminal, whatever the agent's own input and output are.
const TERMINAL_OF_USER: &str = "/dev/tty";
/// k6 redraws its progress this often.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The agent's end of the terminal.
pub struct Terminal {
    /// What k6 writes. Ends when k6 and the processes that it started have exited.
    pub output: Receiver,
    /// Keeps this terminal as large as the user's. Run [`SizeCopier::follow`] for that.
    pub size: SizeCopier,
}

/// Gives k6's terminal the size of the user's terminal.
pub struct SizeCopier {
    terminal_of_k6: OwnedFd,
    /// None if the agent has no such terminal. k6 then draws its progress bar for 80 columns.
    terminal_of_user: Option<File>,
}

/// Opens a pseudo-terminal, and returns the agent's end and k6's end.
pub fn open() -> io::Result<(Terminal, OwnedFd)> {
    // Both ends are opened with `NOCTTY`, so that this does not become the agent's controlling terminal.
    let own_end = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
    // Without these two steps, the other end cannot be opened.
    grantpt(&own_end)?;
    unlockpt(&own_end)?;
    // The other end is a device file, such as `/dev/pts/3`.
    let name_buffer = Vec::new();
    let path_of_k6_end = ptsname(&own_end, name_buffer)?;
    let k6_end = File::options()
        .read(true)
        .write(true)
        .custom_flags(OFlags::NOCTTY.bits().cast_signed())
        .open(OsStr::from_bytes(path_of_k6_end.as_bytes()))?;

    // Turn off output processing, which converts `\n` to `\r\n`. The user's terminal does that itself later.
    let mut attributes = tcgetattr(&k6_end)?;
    attributes.output_modes.remove(OutputModes::OPOST);
    tcsetattr(&k6_end, OptionalActions::Now, &attributes)?;

    let size = SizeCopier {
        // Both ends share one size, so the agent can set it on its own end.
        terminal_of_k6: own_end.try_clone()?,
        terminal_of_user: File::open(TERMINAL_OF_USER).ok(),
    };
    size.copy_size()?;
    // tokio has no type for terminals, so read this one like a pipe. The `unchecked` conversion skips the test for a
    // real pipe, but does not set `NONBLOCK`, which tokio needs.
    fcntl_setfl(&own_end, fcntl_getfl(&own_end)? | OFlags::NONBLOCK)?;
    let output = Receiver::from_owned_fd_unchecked(own_end)?;
    Ok((Terminal { output, size }, k6_end.into()))
}

impl SizeCopier {
    /// Runs forever. Copies the size whenever it changes, and then calls `notify_k6`. The kernel does not send k6 the
    /// usual SIGWINCH, because this is not k6's controlling terminal.
    pub async fn follow(&self, notify_k6: impl Fn()) -> ! {
        loop {
            sleep(SIZE_CHECK_INTERVAL).await;
            let has_changed = self.copy_size().unwrap_or(false);
            if has_changed {
                notify_k6();
            }
        }
    }

    /// Copies the size once, and returns whether it changed.
    fn copy_size(&self) -> io::Result<bool> {
        let Some(terminal_of_user) = &self.terminal_of_user else {
            return Ok(false);
        };
        let size = tcgetwinsize(terminal_of_user)?;
        let before = tcgetwinsize(&self.terminal_of_k6)?;
        let has_changed = (size.ws_col, size.ws_row) != (before.ws_col, before.ws_row);
        if has_changed {
            tcsetwinsize(&self.terminal_of_k6, size)?;
        }
        Ok(has_changed)
    }
}
