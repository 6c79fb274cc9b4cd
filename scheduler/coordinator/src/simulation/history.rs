//! What happens to a simulated stage. All times count from the history's beginning.

use std::ops::Range;
use std::time::Duration;

use chrono::TimeDelta;
use clap::Parser;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::Options;
use crate::StageOptions;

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
}

/// What happens to one agent.
#[derive(Debug, Clone, Copy)]
pub struct Life {
    pub ready_at: Duration,
    pub has_setup: bool,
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
    pub fn of(options: &str, agents: &[Life]) -> Self {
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
        }
    }

    pub fn random(seed: u64) -> Self {
        let random = &mut StdRng::seed_from_u64(seed);
        let agents = random_agents(random);
        let options = random_options(random, agents.len());
        let mut history = Self { seed: Some(seed), ..Self::of(&options, &agents) };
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
            clock_ahead: TimeDelta::zero(),
            fault: random.random_bool(0.12).then(|| (fault, up_to(random, 10))),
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
    *all.choose(random).expect("there are some")
}

fn up_to(random: &mut StdRng, seconds: u64) -> Duration {
    Duration::from_millis(random.random_range(0..=1000 * seconds))
}
