//! An agent that `tminus local` started as a child process.
//!
//! Each runner has one agent, which runs `k6 run`, or a command that starts k6 and has to run in each runner.
//! For the latter, the agent puts itself on the PATH under the name `k6`, so that it can control the real k6.

use std::path::PathBuf;
use std::{env, fs};

use chrono::Utc;
use model::{RunnerEnd, RunnerState, Status, Waiting};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use program::posing::{K6_IS_OUT_OF_REACH, NEEDS_PLAIN_NAME, UNSEEN_LOAD};
use protocol::error_message::last_log_line;
use protocol::{RunnerName, exit};
use tokio::process::Child;

use super::runner_logs::RunnerOutput;

const PROGRAM: &str = "tminus-agent";

pub struct LocalAgent {
    pub runner: RunnerName,
    /// The name of the runner's script. `None` if all runners have the same one.
    pub script: Option<String>,
    pub process: Child,
    /// The path of the runner's log, which contains the output of the agent and its k6.
    pub log: PathBuf,
    /// Copies the process's output to `log`.
    pub output: RunnerOutput,
    /// Whether the log contains output of k6 or the script that the terminal has not shown.
    pub log_has_unshown_text: bool,
    /// The file that the agent writes its reason for exiting to.
    pub termination_log: PathBuf,
    /// `None` until `check_for_exit` finds that the process has exited.
    pub end: Option<RunnerEnd>,
}

impl LocalAgent {
    /// Records the end of the process if it has exited since the last call.
    pub fn check_for_exit(&mut self) {
        if self.end.is_none()
            && let Ok(Some(status)) = self.process.try_wait()
        {
            let code = exit::code_of(status);
            // The exit status gives no reason. The agent sends that in its last status report.
            self.end = Some(RunnerEnd { code, reason: None, at: Some(Utc::now()) });
        }
    }

    /// Kills the agent and its k6 if they are still running.
    pub async fn kill(&mut self) {
        let Some(id) = self.process.id() else {
            // The agent has exited, and its k6 with it.
            return;
        };
        // Kill all descendants too. The kernel ends only a direct child together with the agent, but k6 may have been
        // started indirectly, for example by a shell script.
        signal_with_children(Pid::from_raw(id.cast_signed()), Signal::SIGKILL);
        // An error means that the agent has already exited.
        let _ = self.process.kill().await;
    }

    /// The runner's status according to its process.
    pub fn status(&self) -> Status {
        match &self.end {
            Some(end) => Status::Ended(end.clone()),
            // The process is running, and only a status report can show more than that.
            None => Status::Waiting(Waiting::NoReport),
        }
    }

    /// Why the user's command failed after k6. It may do more then, such as sending a file. `None` if it did not fail.
    pub fn failure_after_k6(&self, runner: &RunnerState) -> Option<RunnerEnd> {
        let mut end = self.end.clone()?;
        let termination_log = fs::read_to_string(&self.termination_log).unwrap_or_default();
        // An agent runs only one test. If the command starts k6 again, the agent refuses with this message.
        let was_second_test_refused = termination_log.contains(exit::DOES_NOT_REPEAT);
        if was_second_test_refused && runner.code_after_test().is_some() {
            let reason = "the command starts k6 more than once, but a command that runs in each runner can have only \
                          one test: run `tminus local` once for each test";
            end.code = exit::INCOMPLETE;
            end.reason = Some(reason.to_owned());
        } else if runner.is_failure_after_k6(end.code) {
            let log = self.log.display();
            end.reason = Some(format!("the command failed after k6 had finished: see {log}"));
        } else {
            return None;
        }
        Some(end)
    }

    /// The state of a runner that never reported, according to its process. If the process has exited, this includes
    /// the reason.
    pub fn state_without_report(&self) -> RunnerState {
        let Some(end) = &self.end else {
            return RunnerState::new(&self.runner, None, self.status());
        };
        let ended = |code, reason| {
            let end = RunnerEnd { code, reason: Some(reason), at: end.at };
            RunnerState::new(&self.runner, None, Status::Ended(end))
        };
        if end.code == 0 {
            // The user's command succeeded, but it cannot have started `k6`, or there would be a report.
            let log = self.log.display();
            let reason = format!(
                "the command ended without starting `k6`, which must be on the PATH: see {log}. {UNSEEN_LOAD}"
            );
            return ended(exit::USAGE, reason);
        }
        let termination_log = fs::read_to_string(&self.termination_log).unwrap_or_default();
        if let Some(reason_of_agent) = termination_log.lines().next() {
            return ended(end.code, reason_of_agent.to_owned());
        }
        let log_bytes = fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log_bytes);
        // If the command bypasses the agent by starting k6 with a path, the agent makes k6 fail with this message.
        // Search the whole log, because the command may have logged its own failure afterwards.
        if log.contains(NEEDS_PLAIN_NAME) {
            return ended(end.code, K6_IS_OUT_OF_REACH.to_owned());
        }
        // The reason names no runner's own log, so that all of them can share a line.
        let directory = self.log.parent().unwrap_or(&self.log).display();
        let reason = format!("the command failed before its test: see the logs in {directory}");
        let mut runner = ended(end.code, reason);
        if let Some(line) = last_log_line(&log) {
            runner.ends_of_logs = vec![format!("the log ends with: {line}")];
        }
        runner
    }
}

/// Sends a signal to a process and to all its descendants.
pub fn signal_with_children(process: Pid, signal: Signal) {
    // List the children first, because a process that the signal kills no longer lists them.
    let children = child_processes(process);
    // An error means that it has already exited.
    let _ = kill(process, signal);
    for child in children {
        signal_with_children(child, signal);
    }
}

/// A process's children that are still running.
pub fn child_processes(process: Pid) -> Vec<Pid> {
    let mut children = Vec::new();
    // Each thread lists the children it started. The process may exit at any moment, and the lists with it.
    let Ok(threads) = fs::read_dir(format!("/proc/{process}/task")) else {
        return children;
    };
    for thread in threads.flatten() {
        let list = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        for id in list.split_whitespace() {
            if let Ok(id) = id.parse() {
                children.push(Pid::from_raw(id));
            }
        }
    }
    children
}

/// Finds the agent's binary: the one from `--agent`, or else the one next to this program, or else the first one on the
/// PATH. If there is none, returns the path next to this program, and the caller finds out that the file is missing.
pub fn agent_program(named_by_user: Option<&PathBuf>) -> PathBuf {
    if let Some(program) = named_by_user {
        return program.clone();
    }
    // `current_exe` fails without /proc. The fallback path then does not exist, so the search goes on to the PATH.
    let this_program = env::current_exe().unwrap_or("/proc/self/exe".into());
    let next_to_this_program = this_program.with_file_name(PROGRAM);
    if next_to_this_program.is_file() {
        return next_to_this_program;
    }
    for directory in env::split_paths(&env::var_os("PATH").unwrap_or_default()) {
        let program = directory.join(PROGRAM);
        // Skip relative directories: anyone may have put a program of this name into the working directory.
        if directory.is_absolute() && program.is_file() {
            return program;
        }
    }
    next_to_this_program
}
