//! How a run ends that is disturbed: each phase by each event. Nobody is left behind in any case.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use protocol::exit::{ABORTED, INCOMPLETE, NO_PLAN, SIGKILLED};
use serde_json::Value;
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, k6, program, script, until};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Event {
    AgentTerminated,
    AgentKilled,
    K6Killed,
    SchedulerTerminated,
    SchedulerKilled,
    /// Like a process that hangs.
    AgentSuspended,
    K6Suspended,
}
use Event::*;

/// Two runners. What happens to the first one, or to the scheduler, ends the other one as well.
struct Run {
    scheduler: Process,
    directory: tempfile::TempDir,
    target: Target,
}

impl Run {
    fn start(options: &[&str], variables: &[(&str, &str)]) -> Self {
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new(program("tminus"));
        command.args(["local", "--runners", "2", "--output", "json"]);
        command.args(["--on-lost", "abort", "--on-failure", "abort", "--dir"]);
        command
            .arg(directory.path())
            .args(options)
            .arg("--")
            .arg(k6());
        command
            .arg("run")
            .arg(script("load.js"))
            .env("TARGET", &target.url);
        command
            .current_dir(&directory)
            // The runners share a directory there.
            .env("TMPDIR", directory.path())
            .env("DURATION", "60s")
            .envs(variables.iter().copied());
        Self { scheduler: Process::start(&mut command), directory, target }
    }

    /// Waits until the first runner has reported a phase.
    fn wait_for(&self, phase: &str) {
        until(phase, || {
            let mut directories = fs::read_dir(self.directory.path()).ok()?.flatten();
            let shared =
                directories.find(|it| it.file_name().to_string_lossy().starts_with("tminus-"))?;
            let report = fs::read(shared.path().join("run/reports/main.runner-1")).ok()?;
            let report: Value = serde_json::from_slice(&report).ok()?;
            (report["phase"] == phase).then_some(())
        });
    }

    /// All agents and k6 of this run: its directory stands in their command lines.
    fn processes(&self) -> HashMap<String, Pid> {
        let directory = self.directory.path().to_string_lossy();
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let ours = processes.filter_map(|process| {
            let id = process.file_name().to_str()?.parse().ok()?;
            let line = fs::read(process.path().join("cmdline")).ok()?;
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            let program = Path::new(line.split(' ').next()?)
                .file_name()?
                .to_str()?
                .to_owned();
            let runner = ["runner-1", "runner-2"]
                .into_iter()
                .find(|it| line.contains(it))?;
            line.contains(&*directory)
                .then(|| (format!("{program} {runner}"), Pid::from_raw(id)))
        });
        // The agent has a child of the same name, which ends k6 with it.
        let mut ours: Vec<_> = ours.collect();
        ours.sort_by_key(|(_, id)| Reverse(*id));
        ours.into_iter().collect()
    }

    fn happens(&self, event: Event) {
        let signal = |process: &str, signal| {
            let id = until(process, || self.processes().get(process).copied());
            kill(id, signal).unwrap();
        };
        match event {
            AgentTerminated => signal("tminus-agent runner-1", Signal::SIGTERM),
            AgentKilled => signal("tminus-agent runner-1", Signal::SIGKILL),
            K6Killed => signal(&k6_of_first_runner(), Signal::SIGKILL),
            SchedulerTerminated => self.scheduler.signal(Signal::SIGTERM),
            SchedulerKilled => self.scheduler.signal(Signal::SIGKILL),
            AgentSuspended => signal("tminus-agent runner-1", Signal::SIGSTOP),
            K6Suspended => signal(&k6_of_first_runner(), Signal::SIGSTOP),
        }
    }
}

fn k6_of_first_runner() -> String {
    let k6 = k6();
    let program = k6.file_name().unwrap().to_string_lossy();
    format!("{program} runner-1")
}

/// `if_stopped`, `if_killed`: what the scheduler exits with if a runner gets SIGTERM or SIGKILL in this phase.
fn endings(
    phase: &str,
    options: &[&str],
    variables: &[(&str, &str)],
    if_stopped: u8,
    if_killed: u8,
) {
    for (event, code) in [
        (AgentTerminated, if_stopped),
        (AgentKilled, if_killed),
        (K6Killed, if_killed),
        (SchedulerTerminated, ABORTED),
        (SchedulerKilled, SIGKILLED),
    ] {
        let mut run = Run::start(options, variables);
        run.wait_for(phase);
        run.happens(event);
        let ended = run.scheduler.code();
        assert_eq!(ended, i32::from(code), "{phase}, {event:?}\n{}", run.scheduler.output());
        until("the end of all others", || run.processes().is_empty().then_some(()));
        // Whoever was set up in vain is torn down, unless it was killed.
        if event == SchedulerTerminated {
            for runner in ["runner-1", "runner-2"] {
                let times = |what| run.target.requests(&format!("/{what}/{runner}")).len();
                assert_eq!(times("teardown"), times("setup"), "{phase} {runner}");
            }
        }
    }
}

#[test]
fn while_k6_creates_its_vus() {
    endings("starting", &[], &[("SLOW", "runner-1")], NO_PLAN, NO_PLAN);
}

#[test]
fn while_the_other_runner_is_waited_for() {
    // Otherwise, the first runner would wait for the second one before it runs setup() and is ready.
    endings("ready", &["--setup", "k6"], &[("SLOW", "runner-2")], NO_PLAN, NO_PLAN);
}

#[test]
fn before_the_start_time() {
    endings("armed", &["--lead", "60s"], &[], INCOMPLETE, INCOMPLETE);
}

#[test]
fn while_the_load_runs() {
    endings("running", &["--lead", "1s"], &[], INCOMPLETE, SIGKILLED);
}

#[test]
fn a_process_that_hangs_does_not_hold_back_the_result() {
    // k6 may take 8 s for its load, 30 s for its last iterations, and these times for the rest. The load needs a planned
    // end here, after which k6 is overdue.
    let variables = [("DURATION", "8s"), ("K6_TEARDOWN_TIMEOUT", "1s"), ("TMINUS_GRACE", "1s")];
    let mut runs = Vec::new();
    for (event, problem, unfinished) in [
        (AgentSuspended, "runner-1: lost ", 1),
        // Its agent has all that it has measured.
        (K6Suspended, "runner-1: exit code 70: k6 hung", 0),
    ] {
        let run = Run::start(&["--lead", "1s"], &variables);
        // This takes a few seconds, because runners delay their reports.
        run.wait_for("running");
        run.happens(event);
        runs.push((run, problem, unfinished));
    }
    for (mut run, problem, unfinished) in runs {
        let output = run.scheduler.ends_with(78);
        let summary = summary(&output);
        assert!(output.contains(problem), "{output}");
        let list = summary["tminus"]["unfinished"].as_array();
        assert_eq!(list.map_or_default(Vec::len), unfinished, "{output}");
        let requests = summary["metrics"]["http_reqs"]["count"].as_u64();
        let of_other_runner = run.target.requests("/load/runner-2").len() as u64;
        assert!(requests >= Some(of_other_runner), "{output}");
        assert!(run.processes().is_empty(), "{:?}", run.processes());
    }
}
