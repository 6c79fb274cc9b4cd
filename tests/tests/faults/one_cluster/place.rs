//! Where the runners of a round are, and what can only happen there.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use serde_json::Value;
use tminus_tests::job::try_kubectl;
use tminus_tests::{Job, Process, Run, SkewedClock, Target, script, until};

use super::{REQUESTS, RUNNERS};

/// How long an agent waits for a scheduler.
const DEADLINE: &str = "40s";
/// The time limit of the iterations, even if k6 is stopped twice. Without a scheduler, an agent waits that long before
/// teardown(), and k6's default of 10 minutes would outlast the round.
const MAX_LOAD_DURATION: &str = "60s";

/// The clock of each agent, and then that of the scheduler.
type Clocks = [SkewedClock; RUNNERS + 1];

pub enum Place {
    /// The pods of a Job, with its UID.
    Pods(Job, String),
    /// Agents with a small disk of their own.
    Machine(Run, [Process; RUNNERS], Clocks),
}
use Place::{Machine, Pods};

impl Place {
    pub fn pods(name: &str) -> Self {
        let variables = format!(
            "- {{name: K6_ITERATIONS, value: '{REQUESTS}'}}\n            \
             - {{name: K6_DURATION, value: {MAX_LOAD_DURATION}}}\n            \
             - {{name: TMINUS_DEADLINE, value: {DEADLINE}}}\n            - {{name: DURATION"
        );
        let job = Job::new(name, 0)
            .without_warm_up()
            .with("parallelism: 6", &format!("parallelism: {RUNNERS}"))
            .with("completions: 6", &format!("completions: {RUNNERS}"))
            .with("- {name: DURATION", &variables);
        job.create();
        let run = job.get(&["job", &job.name, "-o", "jsonpath={.metadata.uid}"]);
        Pods(job, run)
    }

    pub fn machine() -> Self {
        let run = Run::default();
        let mut mount = Command::new("mount");
        mount
            .args(["-t", "tmpfs", "-o", "size=4m", "tmpfs"])
            .arg(run.directory.path());
        assert!(mount.status().unwrap().success());
        let clocks = [0.0; RUNNERS + 1].map(SkewedClock::ahead_by);
        let agents = [0, 1].map(|number| start_agent(&run, &clocks, number));
        Machine(run, agents, clocks)
    }

    pub fn scheduler(&self) -> Process {
        match self {
            Pods(job, _) => job.scheduler(&["start", "--wait", "--max-wait", "60s"]),
            Machine(run, _, clocks) => {
                let options = ["--wait", "--max-wait", "60s", "--runners", "2"];
                run.start_with_clock(&clocks[RUNNERS], &options)
            }
        }
    }

    pub fn target(&self) -> &Target {
        match self {
            Pods(job, _) => &job.target,
            Machine(run, ..) => &run.target,
        }
    }

    /// What stands in the environment of each agent and k6, and in no other one.
    pub fn mark(&self) -> String {
        match self {
            Pods(_, run) => run.clone(),
            Machine(run, ..) => run.directory.path().display().to_string(),
        }
    }

    /// The start time that stands in the end.
    pub fn start_time(&self) -> Option<String> {
        let plan = match self {
            Pods(..) => until("the API server", || {
                self.kubectl("get configmap tminus-RUN --ignore-not-found -o jsonpath={.data.main}")
            }),
            Machine(run, ..) => {
                fs::read_to_string(run.directory.path().join("r/published/main")).ok()?
            }
        };
        let plan: Value = serde_json::from_str(&plan).ok()?;
        Some(plan["startAt"].as_str()?.to_owned())
    }

    /// None if the API server is away, or refuses it. RUN stands for the run.
    pub fn kubectl(&self, command: &str) -> Option<String> {
        let Pods(job, run) = self else { return None };
        let command = format!("--request-timeout=5s -n {} {command}", job.name).replace("RUN", run);
        try_kubectl(&command.split(' ').collect::<Vec<_>>()).ok()
    }

    pub fn evict_pod(&self) -> Option<String> {
        let Pods(job, _) = self else { return None };
        let pods = self.kubectl("get pods -o name")?;
        job.evict(pods.lines().next()?.strip_prefix("pod/")?).ok()
    }

    /// The disk on which an agent keeps its files.
    pub fn disk(&self, agent: Pid) -> PathBuf {
        match self {
            Pods(..) => format!("/proc/{agent}/root/dev/shm").into(),
            Machine(run, ..) => run.directory.path().to_owned(),
        }
    }

    pub fn run_agent_again(&mut self, number: usize) {
        if let Machine(run, agents, clocks) = self {
            agents[number].signal(Signal::SIGKILL);
            agents[number].code();
            agents[number] = start_agent(run, clocks, number);
        }
    }

    /// Lets a wall clock be so many seconds ahead from now on: that of an agent, or after them the scheduler's.
    pub fn set_clock(&self, number: usize, ahead: i64) {
        if let Machine(.., clocks) = self {
            clocks[number].set_ahead_by(ahead as f64);
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Machine(run, ..) = self {
            let _ = Command::new("umount")
                .arg("--lazy")
                .arg(run.directory.path())
                .status();
        }
    }
}

fn start_agent(run: &Run, clocks: &Clocks, number: usize) -> Process {
    let requests = format!("K6_ITERATIONS={REQUESTS}");
    let duration = format!("K6_DURATION={MAX_LOAD_DURATION}");
    // The cluster's node has a time server.
    let options = ["--ntp", "10.89.0.1", "--deadline", DEADLINE, &requests, &duration];
    run.agent_with_clock(&clocks[number], &script("load.js"), &number.to_string(), &options)
}
