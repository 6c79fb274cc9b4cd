//! A program that ends with its test at the latest.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};
use std::thread;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::NamedTempFile;

use crate::busy_machine::{as_with_enough_cpu, tolerate_late_runners};
use crate::until;

pub struct Process {
    child: Child,
    output: NamedTempFile,
    what: String,
}

impl Process {
    /// # Panics
    /// If it cannot be started.
    #[track_caller]
    pub fn start(command: &mut Command) -> Self {
        let output = NamedTempFile::new().unwrap();
        let copy = || Stdio::from(output.as_file().try_clone().unwrap());
        command.stdin(Stdio::null()).stdout(copy()).stderr(copy());
        // k6 reports its use to its makers over the internet.
        command
            .env("K6_NO_USAGE_REPORT", "true")
            .env("NO_COLOR", "1");
        tolerate_late_runners(command);
        let what = format!("{command:?}");
        let child = until("the program's file to be closed", || match command.spawn() {
            // A program that was just copied stays open for a moment in each process that another test was starting.
            Err(error) if error.kind() == ErrorKind::ExecutableFileBusy => None,
            started => Some(started),
        });
        Self {
            child: child.unwrap_or_else(|error| panic!("{what}: {error}")),
            output,
            what,
        }
    }

    pub fn id(&self) -> Pid {
        Pid::from_raw(self.child.id().cast_signed())
    }

    pub fn signal(&self, signal: Signal) {
        let _ = kill(self.id(), signal);
    }

    /// What it has written so far, with the verdict that it has on an idle machine.
    pub fn output(&self) -> String {
        as_with_enough_cpu(&self.exact_output())
    }

    /// For a test about a lack of CPU, or one that compares the output with a file.
    pub fn exact_output(&self) -> String {
        let output = fs::read(self.output.path()).unwrap_or_default();
        String::from_utf8_lossy(&output).into_owned()
    }

    pub fn has_ended(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Waits for its end. 128 + n stands for a signal, as in a shell.
    #[track_caller]
    pub fn code(&mut self) -> i32 {
        let what = format!("the end of {}", self.what);
        let status = until(&what, || self.child.try_wait().ok().flatten());
        let signal = || 128 + status.signal().unwrap_or_default();
        status.code().unwrap_or_else(signal)
    }

    /// For a program that ends by itself, but may take longer than [`code`](Self::code) waits.
    pub fn wait_however_long_it_takes(&mut self) {
        let _ = self.child.wait();
    }

    /// Waits for its end, and returns the most memory that it has needed, in kB.
    #[track_caller]
    pub fn most_memory_until_end(&mut self) -> usize {
        let status = format!("/proc/{}/status", self.id());
        let what = format!("the end of {}", self.what);
        let mut most_memory = 0;
        until(&what, || {
            // The kernel keeps the highest value. It is gone as soon as the process has ended.
            let status = fs::read_to_string(&status).unwrap_or_default();
            let line = status.lines().find(|line| line.starts_with("VmHWM:"));
            let value = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
            most_memory = value.unwrap_or(most_memory);
            self.child.try_wait().ok().flatten()
        });
        most_memory
    }

    /// Waits for its end, with a code that is expected, and returns its output.
    ///
    /// # Panics
    /// If it is another one.
    #[track_caller]
    pub fn ends_with(&mut self, code: i32) -> String {
        let ended = self.code();
        let output = self.output();
        assert_eq!(ended, code, "{}\n{output}", self.what);
        output
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if thread::panicking() && !self.has_ended() {
            eprintln!("{} was still running:\n{}", self.what, self.exact_output());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
