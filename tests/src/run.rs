//! A run without a cluster. The test starts its scheduler and each of its agents, which share a directory.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use protocol::{Phase, Report};
use serde_json::Value;
use tempfile::TempDir;

use crate::busy_machine::LATE_TOLERANCE;
use crate::{Process, SkewedClock, Target, k6, program, script, until};

/// The name of the run, and of its directory in the shared directory.
const NAME: &str = "r";

pub struct Run {
    /// The directory that scheduler and agents share.
    pub directory: TempDir,
    /// The server that gets the load.
    pub target: Target,
    /// The program of the agents that are started from here on. It may be of a released version.
    pub agent: PathBuf,
    /// The program of the scheduler. It may be of a released version.
    pub scheduler: PathBuf,
}

impl Default for Run {
    /// # Panics
    /// If this machine has no room for the directory, or no port for the target.
    fn default() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            target: Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap(),
            agent: program("tminus-agent"),
            scheduler: program("tminus"),
        }
    }
}

impl Run {
    /// Makes a command take part in this run.
    pub fn join(&self, mut command: Command) -> Command {
        let mut store = OsString::from("dir:");
        store.push(self.directory.path());
        command.env("TMINUS_STORE", store).env("TMINUS_RUN", NAME);
        // An agent that a test kills cannot remove its own files.
        command.env("TMPDIR", self.directory.path());
        command
    }

    /// Starts an agent whose k6 makes load for two seconds, unless `DURATION=…` among the options says otherwise.
    pub fn agent(&self, runner: &str, options: &[&str]) -> Process {
        self.agent_with(&script("load.js"), runner, options)
    }

    /// Starts an agent whose k6 runs this script.
    pub fn agent_with(&self, script: &Path, runner: &str, options: &[&str]) -> Process {
        self.start_agent(Command::new(&self.agent), script, runner, options)
    }

    /// The same on a machine with this clock.
    pub fn agent_with_clock(
        &self,
        clock: &SkewedClock,
        script: &Path,
        runner: &str,
        options: &[&str],
    ) -> Process {
        self.start_agent(clock.command(&self.agent), script, runner, options)
    }

    fn start_agent(
        &self,
        agent: Command,
        script: &Path,
        runner: &str,
        options: &[&str],
    ) -> Process {
        let mut command = self.join(agent);
        command
            .env("TMINUS_NTP", "none")
            // It would overrule the scheduler's.
            .env_remove(LATE_TOLERANCE)
            .env("TARGET", &self.target.url)
            .env("DURATION", "2s")
            .args(["--runner", runner]);
        add_options(&mut command, options);
        command.arg("--").arg(k6()).arg("run").arg(script);
        Process::start(&mut command)
    }

    /// `tminus start`
    pub fn start(&self, options: &[&str]) -> Process {
        self.start_scheduler(Command::new(&self.scheduler), options)
    }

    /// The same on a machine with this clock.
    pub fn start_with_clock(&self, clock: &SkewedClock, options: &[&str]) -> Process {
        self.start_scheduler(clock.command(&self.scheduler), options)
    }

    fn start_scheduler(&self, scheduler: Command, options: &[&str]) -> Process {
        let mut command = self.join(scheduler);
        command.arg("start");
        add_options(&mut command, options);
        Process::start(&mut command)
    }

    /// `tminus status`
    pub fn status(&self) -> Process {
        Process::start(self.join(Command::new(&self.scheduler)).arg("status"))
    }

    /// `tminus abort`
    pub fn abort(&self) -> Process {
        Process::start(self.join(Command::new(&self.scheduler)).arg("abort"))
    }

    /// Waits until a runner has reported a phase, such as `armed`, or a later one.
    #[track_caller]
    pub fn wait_for(&self, runner: &str, phase: &str) {
        let awaited: Phase = serde_json::from_value(phase.into()).unwrap();
        until(&format!("{runner} to be {phase}"), || {
            (self.report_of(runner)?.phase >= awaited).then_some(())
        });
    }

    /// A runner's last report. None if there is none yet.
    pub fn report_of(&self, runner: &str) -> Option<Report> {
        let reports = self.directory.path().join(NAME).join("reports");
        let json = fs::read(reports.join(format!("main.{runner}"))).ok()?;
        serde_json::from_slice(&json).ok()
    }

    /// How many requests a runner has made, without those of setup() and teardown().
    pub fn load_of(&self, runner: &str) -> usize {
        self.target.requests(&format!("/load/{runner}")).len()
    }
}

/// Adds options to a command. One with a `=`, such as `DURATION=5s`, becomes an environment variable.
pub fn add_options(command: &mut Command, options: &[&str]) {
    for option in options {
        if let Some((name, value)) = option.split_once('=') {
            command.env(name, value);
        } else {
            command.arg(option);
        }
    }
}

/// The result that a scheduler has written with `--output json`: its first line of JSON.
///
/// # Panics
/// If there is none, or it violates the schema.
#[track_caller]
pub fn summary(output: &str) -> Value {
    let json = output.lines().find(|line| line.starts_with('{'));
    let json = json.unwrap_or_else(|| panic!("no JSON in {output}"));
    let summary = serde_json::from_str(json).unwrap();
    crate::schema::assert_valid(&summary);
    summary
}
