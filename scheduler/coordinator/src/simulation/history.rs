//! What happens to a simulated stage. All times count from the history's beginning.

use std::ops::Range;
use std::time::Duration;

use chrono::TimeDelta;
use clap::Parser;
use model::Stage;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::Options;
use crate::{CONTAINER_EXIT_TIMEOUT, StageOptions};

#[derive(Debug, Clone)]
pub struct History {
    /// None if it is not random.
    #[expect(dead_code, reason = "a failed test prints it")]
    pub seed: Option<u64>,
    pub options: String,
    pub is_warm_up: bool,
    pub wanted: usize,
    pub agents: Vec<Life>,
    pub schedulers: Vec<Scheduler>,
    /// How long a message takes to reach the store, and its answer to come back.
    pub latency: Duration,
    pub store_is_away: Range<Duration>,
    /// When somebody runs `tminus abort`.
    pub aborted_at: Option<Duration>,
    /// None if each agent is its container's main process.
    pub script: Option<EntrypointScript>,
    pub replaces_pods: bool,
}

/// The entrypoint script of all pods.
#[derive(Debug, Clone, Copy)]
pub struct EntrypointScript {
    pub tests: usize,
    /// The number of the test in which the first runner's samples fail a threshold.
    pub failing_test: Option<usize>,
    /// As with `set -e`.
    pub ends_at_failure: bool,
    /// How long the commands after each `k6` take.
    pub pause: Duration,
    pub fails_at_end: bool,
}

impl EntrypointScript {
    pub const ONE_TEST: Self = Self {
        tests: 1,
        failing_test: None,
        ends_at_failure: false,
        pause: Duration::from_secs(2),
        fails_at_end: false,
    };
}

/// What happens to one agent.
#[derive(Debug, Clone, Copy)]
pub struct Life {
    pub ready_at: Duration,
    pub has_setup: bool,
    pub setup_takes: Duration,
    pub load_takes: Duration,
    pub clock_ahead: TimeDelta,
    pub fault: Option<(Fault, Duration)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Its pod shows that.
    Killed,
    /// Its node is gone, and its pod still seems to run.
    Silent,
    Restarted,
    /// Its k6 ends with an error, which it reports.
    Fails,
    /// It goes on, but its last report has no result.
    LosesResult,
    /// A shell ignores the signal, so its pod goes on for a grace period of this many seconds.
    Evicted(u64),
    /// It goes on, but can no longer reach the store.
    CutOff,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Scheduler {
    pub begins_at: Duration,
    pub killed_at: Option<Duration>,
}

impl Life {
    pub const HEALTHY: Self = Self {
        ready_at: Duration::from_secs(1),
        has_setup: false,
        setup_takes: Duration::from_millis(500),
        load_takes: Duration::from_secs(4),
        clock_ahead: TimeDelta::zero(),
        fault: None,
    };

    pub fn has_right_clock(&self) -> bool {
        self.clock_ahead.is_zero()
    }
}

impl History {
    /// Nothing goes wrong, except with these agents.
    pub fn with_options(options: &str, agents: &[Life]) -> Self {
        Self {
            seed: None,
            options: options.to_owned(),
            is_warm_up: false,
            wanted: agents.len(),
            agents: agents.to_vec(),
            schedulers: vec![Scheduler::default()],
            latency: Duration::from_millis(7),
            store_is_away: Duration::ZERO..Duration::ZERO,
            aborted_at: None,
            script: None,
            replaces_pods: false,
        }
    }

    pub fn random(seed: u64) -> Self {
        let random = &mut StdRng::seed_from_u64(seed);
        let agents = random_agents(random);
        let options = random_options(random, agents.len());
        let mut history = Self { seed: Some(seed), ..Self::with_options(&options, &agents) };
        history.latency = Duration::from_millis(one_of(random, &[7, 7, 7, 130, 410]));
        if random.random_bool(0.25) {
            let from = up_to(random, 10);
            let longest = one_of(random, &[3, 3, 50]);
            history.store_is_away = from..from + up_to(random, longest);
        }
        if random.random_bool(0.3) {
            history.schedulers[0].killed_at = random.random_bool(0.5).then(|| up_to(random, 10));
            let latest = one_of(random, &[0, 12]);
            let second = Scheduler { begins_at: up_to(random, latest), killed_at: None };
            history.schedulers.push(second);
        }
        history.aborted_at = random.random_bool(0.1).then(|| up_to(random, 10));
        history
    }

    /// Its faults can come in any test, between two, or after the last.
    pub fn random_with_script(seed: u64) -> Self {
        let random = &mut StdRng::seed_from_u64(seed);
        let tests = one_of(random, &[1, 1, 2, 3]);
        let seconds = 15 * tests as u64;
        let has_setup = random.random_bool(0.2);
        let mut agents = Vec::new();
        for _ in 0..random.random_range(2..=3) {
            use Fault::{CutOff, Evicted, Fails, Killed, LosesResult, Silent};
            let fault = one_of(
                random,
                &[Evicted(1), Evicted(6), Evicted(30), Killed, Silent, Fails, LosesResult, CutOff],
            );
            agents.push(Life {
                has_setup,
                load_takes: Duration::from_secs(one_of(random, &[2, 2, 2, 5, 5, 9, 9, 80])),
                fault: random
                    .random_bool(0.25)
                    .then(|| (fault, up_to(random, seconds))),
                ..Life::HEALTHY
            });
        }
        let options =
            random_options(random, agents.len()) + one_of(random, &["", " --on-failure abort"]);
        let mut history = Self { seed: Some(seed), ..Self::with_options(&options, &agents) };
        history.replaces_pods = random.random_bool(0.6);
        history.script = Some(EntrypointScript {
            tests,
            failing_test: random
                .random_bool(0.3)
                .then(|| random.random_range(1..=tests)),
            ends_at_failure: random.random_bool(0.5),
            pause: up_to(random, 8),
            fails_at_end: random.random_bool(0.1),
        });
        if random.random_bool(0.2) {
            let from = up_to(random, seconds);
            let longest = one_of(random, &[3, 150]);
            history.store_is_away = from..from + up_to(random, longest);
        }
        if random.random_bool(0.4) {
            let killed_at = up_to(random, seconds);
            history.schedulers[0].killed_at = Some(killed_at);
            let second = Scheduler { begins_at: killed_at + up_to(random, 10), killed_at: None };
            history
                .schedulers
                .extend(random.random_bool(0.5).then_some(second));
        }
        history.aborted_at = random.random_bool(0.25).then(|| up_to(random, seconds));
        history.add_long_waits(random);
        history
    }

    fn add_long_waits(&mut self, random: &mut StdRng) {
        let script = self.script.as_mut().unwrap();
        if random.random_bool(0.15) {
            script.pause += CONTAINER_EXIT_TIMEOUT;
        }
        if random.random_bool(0.4) {
            self.options += &format!(" --tests {} --max-wait 3m", script.tests);
        }
        // A Job can replace a pod within this time.
        if random.random_bool(0.2) {
            self.options += " --lead 25s";
        }
    }

    pub fn stage(&self) -> Stage {
        if self.is_warm_up { Stage::added_warm_up() } else { Stage::main() }
    }

    pub fn stage_options(&self) -> StageOptions {
        let line = format!("tminus {}", self.options);
        Options::parse_from(line.split_whitespace()).stage
    }
}

fn random_agents(random: &mut StdRng) -> Vec<Life> {
    let has_setup = random.random_bool(0.3);
    let mut agents = Vec::new();
    for _ in 0..random.random_range(2..=5) {
        let latest = if random.random_bool(0.1) { 20 } else { 2 };
        let fault =
            one_of(random, &[Fault::Killed, Fault::Silent, Fault::Restarted, Fault::LosesResult]);
        agents.push(Life {
            ready_at: up_to(random, latest),
            has_setup,
            load_takes: Duration::from_secs(2) + up_to(random, 3),
            fault: random.random_bool(0.12).then(|| (fault, up_to(random, 10))),
            ..Life::HEALTHY
        });
    }
    // Only a majority can tell that a clock is wrong.
    if agents.len() >= 3 && random.random_bool(0.25) {
        agents[0].clock_ahead = TimeDelta::seconds(one_of(random, &[-3600, -8, 8, 3600]));
    }
    agents
}

fn random_options(random: &mut StdRng, wanted: usize) -> String {
    let minimum = wanted - one_of(random, &[0, 1]);
    let lead = one_of(random, &["1s", "3s"]);
    let late = one_of(random, &["", "", "--late join", "--late skip"]);
    let on_lost = one_of(random, &["continue", "abort"]);
    format!(
        "--min-runners {minimum} --wait-for-others 3s --max-wait 12s --lead {lead} --on-lost {on_lost} {late}"
    )
}

fn one_of<T: Copy>(random: &mut StdRng, all: &[T]) -> T {
    *all.choose(random).unwrap()
}

fn up_to(random: &mut StdRng, seconds: u64) -> Duration {
    Duration::from_millis(random.random_range(0..=1000 * seconds))
}
