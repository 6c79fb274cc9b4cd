//! The signals that a person, a pipeline or a kubelet uses to stop a program.

use std::fs::File;
use std::future::pending;
use std::mem::MaybeUninit;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr;

use nix::sys::signal::Signal;
use nix::unistd::{getpgrp, tcgetpgrp};
use tokio::signal::unix::{self, SignalKind, signal};

/// Receives the signals that would otherwise kill this process.
pub struct Signals {
    /// None under `nohup`. Listening for SIGHUP would undo `nohup`, whose purpose is to ignore that signal.
    hangup: Option<unix::Signal>,
    interrupt: unix::Signal,
    quit: unix::Signal,
    terminate: unix::Signal,
}

impl Signals {
    /// Starts to receive signals. From now on they do not kill this process, even if `next` is never called.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn listen() -> Self {
        let receive = |kind| signal(kind).expect("these signals can be received");
        let hangup = if ignores_hangup() {
            None
        } else {
            Some(receive(SignalKind::hangup()))
        };
        Self {
            hangup,
            interrupt: receive(SignalKind::interrupt()),
            quit: receive(SignalKind::quit()),
            terminate: receive(SignalKind::terminate()),
        }
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> Signal {
        let next_hangup = async {
            match &mut self.hangup {
                Some(receiver) => receiver.recv().await,
                // SIGHUP is ignored, so wait forever.
                None => pending().await,
            }
        };
        tokio::select! {
            _ = next_hangup => Signal::SIGHUP,
            _ = self.interrupt.recv() => Signal::SIGINT,
            _ = self.quit.recv() => Signal::SIGQUIT,
            _ = self.terminate.recv() => Signal::SIGTERM,
        }
    }
}

/// Whether this process ignores SIGHUP, as it does under `nohup`.
fn ignores_hangup() -> bool {
    let mut buffer = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: with a null pointer as the new action, `sigaction` changes nothing, and only writes the current action to
    // `buffer`, which has the right type for it.
    let action = unsafe {
        libc::sigaction(libc::SIGHUP, ptr::null(), buffer.as_mut_ptr());
        buffer.assume_init()
    };
    action.sa_sigaction == libc::SIG_IGN
}

/// Whether a terminal may have sent this signal, and then also to this process's children.
pub fn may_be_from_keyboard(signal: Signal) -> bool {
    let is_in_foreground = |terminal: File| tcgetpgrp(terminal) == Ok(getpgrp());
    matches!(signal, Signal::SIGINT | Signal::SIGQUIT)
        && File::open("/dev/tty").is_ok_and(is_in_foreground)
}

/// Prepares a command so that its process ends with this one: if this process dies, the kernel sends `signal` to the
/// child. It also shields the child from Ctrl-C, so that this process can stop it gracefully.
///
/// The kernel also sends `signal` when the thread that started the child ends. So that thread must live longer than the
/// child.
pub fn end_with_parent(command: &mut Command, signal: Signal) {
    // Give the child its own process group, because Ctrl-C in a terminal reaches a whole group.
    command.process_group(0);
    set_parent_death_signal(command, signal);
}

/// Makes the kernel send `signal` to the command's process if this one dies.
#[cfg(target_os = "linux")]
pub fn set_parent_death_signal(command: &mut Command, signal: Signal) {
    use nix::errno::Errno;
    use nix::unistd::{getpid, getppid};

    let parent = getpid();
    let ask_for_signal = move || {
        nix::sys::prctl::set_pdeathsig(signal)?;
        // The kernel sends nothing for a parent that has already died.
        if getppid() == parent { Ok(()) } else { Err(Errno::ESRCH.into()) }
    };
    // SAFETY: the closure runs in the child before its program starts, where only async-signal-safe functions may be
    // called. prctl and getppid are such, and the closure allocates nothing.
    unsafe { command.pre_exec(ask_for_signal) };
}

/// Only Linux has such a signal. Other systems do not need it, because tminus only runs k6 briefly there, to read a
/// script.
#[cfg(not(target_os = "linux"))]
pub fn set_parent_death_signal(_command: &mut Command, _signal: Signal) {}
