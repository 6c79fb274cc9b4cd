//! Old container runtimes forbid the system call with which glibc starts a thread. Rust and tokio then panic.

use std::sync::LazyLock;
use std::thread;

/// Fails, with advice, if this process cannot start threads. tokio also needs one to look up a host's name.
pub fn check_threads() -> Result<(), String> {
    static OUTCOME: LazyLock<Result<(), String>> = LazyLock::new(start_thread);
    OUTCOME.clone()
}

fn start_thread() -> Result<(), String> {
    match thread::Builder::new().spawn(|| ()) {
        Ok(_) => Ok(()),
        Err(error) => Err(format!(
            "cannot start a thread: {error}. Docker before 20.10.10 forbids it: update Docker, or start the container \
             with --security-opt seccomp=unconfined"
        )),
    }
}
