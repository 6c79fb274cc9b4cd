//! Signals for the user's command and its tests. They are in this process's group, so they get the terminal's signals
//! themselves, but not those that are sent to tminus alone.

use std::future::pending;
use std::time::Duration;

use nix::sys::signal::{Signal, kill, raise};
use nix::unistd::Pid;
use program::read_text;
use program::signals::may_be_from_keyboard;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::command_directory::CommandDirectory;
use crate::machine::child_processes;

/// How long the tests may take to pause after Ctrl-Z.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Passes a signal on, unless the terminal has done that.
///
/// `command`: the ID of the command's process. None if it has exited.
pub fn pass_on(signal: Signal, is_first: bool, command: Option<u32>, shared: &CommandDirectory) {
    if may_be_from_keyboard(signal) {
        return;
    }
    let tests = running_tests(shared);
    if let Some(command) = command {
        signal_all_but_tests(Pid::from_raw(command.cast_signed()), signal, &tests);
    }
    // A test takes a second signal as the order to kill its runners, and the first one may have been sent to the whole
    // group. So tests learn of the first one through the `CommandDirectory` instead.
    if !is_first {
        for test in tests {
            // An error means that it has already exited.
            let _ = kill(test, signal);
        }
    }
}

/// Sends a signal to a process and its descendants, except for the tests and their runners.
fn signal_all_but_tests(process: Pid, signal: Signal, tests: &[Pid]) {
    if tests.contains(&process) {
        return;
    }
    // List the children first, because a process that the signal kills no longer lists them.
    let children = child_processes(process);
    // An error means that it has already exited.
    let _ = kill(process, signal);
    for child in children {
        signal_all_but_tests(child, signal, tests);
    }
}

/// After Ctrl-Z, pauses this process only when the tests have paused. The shell accepts `fg` from then on, and a test
/// that paused after that would never be resumed.
pub async fn pause_after_tests(shared: &CommandDirectory) -> ! {
    let Ok(mut ctrl_z_presses) = signal(SignalKind::from_raw(Signal::SIGTSTP as i32)) else {
        pending().await
    };
    loop {
        ctrl_z_presses.recv().await;
        let tests_pause = async {
            while !running_tests(shared).into_iter().all(is_paused) {
                sleep(POLL_INTERVAL).await;
            }
        };
        // They do not pause if the signal was sent to this process alone.
        let _ = timeout(PAUSE_TIMEOUT, tests_pause).await;
        let _ = raise(Signal::SIGSTOP);
    }
}

fn running_tests(shared: &CommandDirectory) -> Vec<Pid> {
    let ids = shared
        .running_tests()
        .into_iter()
        .filter_map(|test| test.process);
    ids.map(|id| Pid::from_raw(id.cast_signed())).collect()
}

fn is_paused(process: Pid) -> bool {
    status_fields(process)
        .first()
        .is_some_and(|state| state == "T")
}

/// The fields of `/proc/PID/stat` after the program's name.
fn status_fields(process: Pid) -> Vec<String> {
    let stat = read_text(format!("/proc/{process}/stat")).unwrap_or_default();
    let (_name, fields) = stat.rsplit_once(')').unwrap_or_default();
    fields.split_whitespace().map(str::to_owned).collect()
}
