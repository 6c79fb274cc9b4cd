//! Load tests to which something random happens. What holds all the same is in `Round::check`.
//!
//! `make faults` runs them in a cluster. TMINUS_ROUNDS says how many, and TMINUS_SEED repeats those of that seed.

mod place;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::mem;
use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant, SystemTime};

use chrono::{DateTime, TimeDelta, Utc};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use protocol::exit::{
    CANNOT_RUN, CLOCK, INCOMPLETE, K6_FAILED, NO_ACCESS, NO_PLAN, NOT_READY, SIGKILLED, THRESHOLDS,
};
use tminus_tests::{Daemon, Process, Random, random, until, until_within};

use place::Place;

const SIDE_BY_SIDE: usize = 10;
const RUNNERS: usize = 2;
/// Of each runner, in some five seconds. Who makes more has made its load twice.
const REQUESTS: usize = 200;
/// With a larger one, no runner starts.
const CLOCK_ERROR: TimeDelta = TimeDelta::milliseconds(50);
/// containerd's exit code for a container that it could not start.
const START_ERROR: u8 = 128;
const STARTS_AT: &str = "main: starts at ";
const FIRST_POD: &str = "pod --wait=false -l batch.kubernetes.io/job-completion-index=0";

/// Returns whether it has hit. It misses if what it aims at is not there.
type Strike = fn(&mut Round) -> bool;
/// A name, what happens, and the exit codes that `tminus` may have after it. It may also pass, if the load is whole.
type Fault = (&'static str, Strike, &'static [u8]);

const MUST_PASS: &[u8] = &[];
/// A runner is missing before the start, or after it.
const RUNNER_MISSING: &[u8] = &[NO_PLAN, INCOMPLETE];
const RUNNER_KILLED: &[u8] = &[NO_PLAN, INCOMPLETE, SIGKILLED];
/// The runner may miss its start, or have no clock that it trusts.
const RUNNER_DELAYED: &[u8] = &[NO_PLAN, INCOMPLETE, CLOCK, NOT_READY];
const DISK_FULL: &[u8] = &[NO_PLAN, INCOMPLETE, NO_ACCESS, NOT_READY, CANNOT_RUN, K6_FAILED];
const API_SERVER_AWAY: &[u8] = &[NO_ACCESS, NO_PLAN, INCOMPLETE];

const ANYWHERE: [Fault; 7] = [
    ("k6 is killed", Round::kill_k6, RUNNER_KILLED),
    ("k6 is stopped for a while", |round| round.pause("k6"), RUNNER_DELAYED),
    ("an agent is killed", Round::kill_agent, RUNNER_KILLED),
    (
        "an agent is stopped for a while",
        |round| round.pause("tminus-agent"),
        RUNNER_DELAYED,
    ),
    ("the scheduler is killed", Round::kill_scheduler, &[SIGKILLED]),
    ("the scheduler is killed and run again", Round::run_scheduler_again, MUST_PASS),
    (
        "the scheduler is stopped for a while",
        |round| round.pause("tminus"),
        RUNNER_MISSING,
    ),
];
const IN_PODS: [Fault; 5] = [
    ("a pod is deleted", |round| round.delete(FIRST_POD), RUNNER_KILLED),
    ("a pod is evicted", |round| round.place.evict_pod().is_some(), RUNNER_KILLED),
    ("the Leases are deleted", |round| round.delete("lease --all"), RUNNER_MISSING),
    (
        "the ConfigMap is deleted",
        |round| round.delete("configmap tminus-RUN"),
        RUNNER_MISSING,
    ),
    ("a pod's shared memory is full", Round::fill_disk, DISK_FULL),
];
const ON_THIS_MACHINE: [Fault; 3] = [
    ("an agent is killed and run again", Round::run_agent_again, RUNNER_KILLED),
    ("a clock is set", Round::set_clock, RUNNER_DELAYED),
    ("the disk is full", Round::fill_disk, DISK_FULL),
];

struct Round {
    seed: u64,
    random: Random,
    began: Instant,
    place: Place,
    scheduler: Process,
    /// What the schedulers have written that were killed before it.
    output: String,
    faults: Vec<String>,
    was_k6_killed: bool,
}

impl Round {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let place = if random.below(4) == 0 {
            Place::machine()
        } else {
            Place::pods(&format!("fault-{seed}"))
        };
        Self::at(place, seed, random)
    }

    fn at(place: Place, seed: u64, random: Random) -> Self {
        Self {
            seed,
            random,
            began: Instant::now(),
            scheduler: place.scheduler(),
            place,
            output: String::new(),
            faults: Vec::new(),
            was_k6_killed: false,
        }
    }

    fn run_without_faults(mut self) {
        self.scheduler.ends_with(0);
        self.check(0);
    }

    /// Returns whether a fault has hit.
    fn run(mut self, is_api_server_disturbed: bool) -> bool {
        let mut allowed = vec![0];
        if is_api_server_disturbed && matches!(self.place, Place::Pods(..)) {
            allowed.extend(API_SERVER_AWAY);
        }
        let mut has_any_hit = false;
        let here = if let Place::Pods(..) = self.place {
            &IN_PODS[..]
        } else {
            &ON_THIS_MACHINE
        };
        let faults = [&ANYWHERE, here].concat();
        self.wait_for_a_moment();
        for _ in 0..=self.random.below(2) {
            let (name, strike, codes) = faults[self.random.below(faults.len())];
            // A fault that misses is tried again for as long as the run lasts.
            let has_hit = until("a hit, or the end of the run", || {
                if self.scheduler.has_ended() {
                    return Some(false);
                }
                strike(&mut self).then_some(true)
            });
            let outcome = if has_hit { "hit" } else { "too late" };
            self.faults
                .push(format!("{name} ({outcome}) after {:.1?}", self.began.elapsed()));
            if has_hit {
                has_any_hit = true;
                allowed.extend(codes);
            }
            sleep(self.random.seconds(6));
        }
        let code = self.scheduler.code();
        // A runner's first k6 only reads the script. Without it, the thresholds cannot be evaluated over all runners.
        if self.was_k6_killed && self.scheduler.output().contains("`k6 archive` failed") {
            allowed.push(THRESHOLDS);
        }
        // The kubelet is restarted after an outage, which cancels any container that it is just starting.
        if is_api_server_disturbed && self.scheduler.output().contains("context canceled") {
            allowed.push(START_ERROR);
        }
        // A scheduler can be killed between its last message and its exit.
        if self.output.contains(" passed") && self.scheduler.output().contains("already delivered")
        {
            allowed.push(INCOMPLETE);
        }
        let is_allowed = allowed.iter().any(|allowed| i32::from(*allowed) == code);
        assert!(is_allowed, "the exit code is {code}, and not one of {allowed:?}");
        self.check(code);
        let (faults, lasted) = (self.faults.join(", "), self.began.elapsed());
        println!("round {}: {faults}; exit code {code} after {lasted:.1?}", self.seed);
        has_any_hit
    }

    /// What holds whatever has happened.
    fn check(&self, code: i32) {
        // On a full disk, an agent tries for two minutes to report, and then waits over a minute for the verdict.
        until_within(Duration::from_mins(4), "the end of all agents and k6", || {
            (self.processes("tminus-agent").is_empty() && self.processes("k6").is_empty())
                .then_some(())
        });
        let output = self.scheduler.output();
        let said = self.output.lines().chain(output.lines());
        let said = said.filter_map(|line| line.strip_prefix(STARTS_AT)?.split(' ').next());
        let all = said.map(str::to_owned).chain(self.place.start_time());
        let starts: BTreeSet<DateTime<Utc>> = all.map(|start| start.parse().unwrap()).collect();
        assert!(starts.len() <= 1, "several start times: {starts:?}");

        let loads = self.place.target().loads();
        for (runner, requests) in &loads {
            assert!(requests.len() <= REQUESTS, "{runner} has made its load twice");
            let first = DateTime::<Utc>::from(SystemTime::now() - requests[0].elapsed());
            let is_too_early = starts
                .first()
                .is_some_and(|start| first < *start - CLOCK_ERROR);
            assert!(!is_too_early, "{runner} has made load at {first}, before {starts:?}");
        }
        let is_whole = loads.len() == RUNNERS && loads.values().all(|it| it.len() == REQUESTS);
        assert!(is_whole || code != 0, "the exit code is 0, and load is missing");
        assert!(!output.contains('✗') || code != 0, "the exit code is 0 in spite of a problem");
    }

    /// Some time between the start of the first k6 and the end of the load.
    fn wait_for_a_moment(&mut self) {
        let moment = self.random.below(3);
        until("a moment", || {
            let has_come = match moment {
                0 => !self.processes("k6").is_empty(),
                1 => self.scheduler.output().contains(STARTS_AT),
                _ => !self.place.target().is_idle(),
            };
            // It may not come while the API server is away.
            (has_come || self.began.elapsed() > Duration::from_secs(40)).then_some(())
        });
        sleep(self.random.seconds(5));
    }

    /// Those of this round: the environment of agents and k6 names their run.
    fn processes(&self, program: &str) -> Vec<Pid> {
        if program == "tminus" {
            return vec![self.scheduler.id()];
        }
        let mark = self.place.mark();
        let ours = fs::read_dir("/proc").unwrap().flatten().filter(|process| {
            let read = |file| fs::read(process.path().join(file)).unwrap_or_default();
            read("comm").trim_ascii_end() == program.as_bytes()
                && String::from_utf8_lossy(&read("environ")).contains(&mark)
        });
        ours.filter_map(|it| Some(Pid::from_raw(it.file_name().to_str()?.parse().ok()?)))
            .collect()
    }

    fn pick(&mut self, program: &str) -> Option<Pid> {
        let processes = self.processes(program);
        processes
            .get(self.random.below(processes.len().max(1)))
            .copied()
    }

    fn kill_k6(&mut self) -> bool {
        let has_hit = self
            .pick("k6")
            .is_some_and(|k6| kill(k6, Signal::SIGKILL).is_ok());
        self.was_k6_killed |= has_hit;
        has_hit
    }

    /// First it stops its k6, which could end by itself otherwise before anybody sees that it has outlived its agent.
    fn kill_agent(&mut self) -> bool {
        let Some(agent) = self.pick("tminus-agent") else {
            return false;
        };
        let children = fs::read_to_string(format!("/proc/{agent}/task/{agent}/children"));
        for child in children.unwrap_or_default().split_whitespace() {
            let child = Pid::from_raw(child.parse().unwrap());
            // A child that is not k6 yet may still have to ask for the signal that ends it with its agent.
            if fs::read(format!("/proc/{child}/comm")).is_ok_and(|name| name == b"k6\n") {
                let _ = kill(child, Signal::SIGSTOP);
            }
        }
        kill(agent, Signal::SIGKILL).is_ok()
    }

    fn pause(&mut self, program: &str) -> bool {
        let Some(process) = self.pick(program) else {
            return false;
        };
        let is_stopped = kill(process, Signal::SIGSTOP).is_ok();
        sleep(self.random.seconds(15));
        let _ = kill(process, Signal::SIGCONT);
        is_stopped
    }

    fn kill_scheduler(&mut self) -> bool {
        kill(self.scheduler.id(), Signal::SIGKILL).is_ok()
    }

    fn run_scheduler_again(&mut self) -> bool {
        self.scheduler.signal(Signal::SIGKILL);
        let killed = mem::replace(&mut self.scheduler, self.place.scheduler());
        self.output += &killed.output();
        true
    }

    fn run_agent_again(&mut self) -> bool {
        let number = self.random.below(RUNNERS);
        self.place.run_agent_again(number);
        true
    }

    fn set_clock(&mut self) -> bool {
        let (number, ahead) = (self.random.below(RUNNERS + 1), self.random.below(600) as i64 - 300);
        self.place.set_clock(number, ahead);
        true
    }

    fn fill_disk(&mut self) -> bool {
        let Some(agent) = self.pick("tminus-agent") else {
            return false;
        };
        let file = File::create(self.place.disk(agent).join("full"));
        let written =
            file.and_then(|mut file| io::copy(&mut io::repeat(0).take(100 << 20), &mut file));
        written.is_err_and(|error| error.kind() == io::ErrorKind::StorageFull)
    }

    fn delete(&mut self, what: &str) -> bool {
        let answer = self.place.kubectl(&format!("delete {what}"));
        answer.is_some_and(|answer| answer.contains(" deleted"))
    }
}

impl Drop for Round {
    fn drop(&mut self) {
        if thread::panicking() {
            let (faults, output) = (self.faults.join(", "), self.scheduler.output());
            eprintln!("round {} has failed: {faults}\n{}{output}", self.seed, self.output);
        }
    }
}

/// The API server is killed, or its connections go silent, for up to a minute.
fn disturb_api_server(signal: Signal, after: Duration, lasting: Duration) {
    let server = Daemon("kube-apiserver");
    sleep(after);
    server.signal(signal);
    sleep(lasting);
    match signal {
        Signal::SIGSTOP => server.signal(Signal::SIGCONT),
        _ => server.start(),
    }
    Daemon::restart_clients_of_api_server();
}

/// Returns for each round whether a fault has hit, or its panic.
fn side_by_side(seeds: &[u64]) -> Vec<thread::Result<bool>> {
    println!("TMINUS_SEED={} TMINUS_ROUNDS={}:", seeds[0], seeds.len());
    let mut random = Random::new(!seeds[0]);
    let signal = [None, Some(Signal::SIGKILL), Some(Signal::SIGSTOP)][random.below(3)];
    let (after, lasting) = (random.seconds(15), random.seconds(60));
    let (setting_up, set_up) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let start = |seed: &u64| {
            let (seed, setting_up) = (*seed, setting_up.clone());
            scope.spawn(move || {
                let round = Round::new(seed);
                drop(setting_up);
                round.run(signal.is_some())
            })
        };
        let rounds: Vec<_> = seeds.iter().map(start).collect();
        drop(setting_up);
        // Returns when all of them have dropped theirs.
        let _ = set_up.recv();
        if let Some(signal) = signal {
            println!("the API server gets {signal} in {after:.1?}, for {lasting:.1?}");
            disturb_api_server(signal, after, lasting);
        }
        rounds.into_iter().map(|round| round.join()).collect()
    })
}

#[test]
fn whatever_happens_the_load_is_made_once_and_on_time_or_not_at_all() {
    let seeds = random::seeds(10);
    let rounds = seeds.len();
    let clean_rounds = [Place::machine(), Place::pods("no-fault")]
        .map(|place| Round::at(place, 0, Random::new(0)));
    clean_rounds.into_iter().for_each(Round::run_without_faults);

    let outcomes: Vec<_> = seeds.chunks(SIDE_BY_SIDE).flat_map(side_by_side).collect();
    let failed = outcomes.iter().filter(|outcome| outcome.is_err()).count();
    assert_eq!(failed, 0, "{failed} of {rounds} rounds failed");
    let hit = outcomes
        .iter()
        .filter(|outcome| matches!(outcome, Ok(true)))
        .count();
    assert!(hit >= rounds / 2, "a fault has hit in only {hit} of {rounds} rounds");
}
