//! Load tests in two clusters to which something random happens: `make faults`. TMINUS_ROUNDS says how many, and
//! TMINUS_SEED repeats those of that seed.

use std::collections::BTreeSet;
use std::thread::{self, sleep};
use std::time::SystemTime;

use chrono::{DateTime, TimeDelta, Utc};
use nix::sys::signal::Signal;
use protocol::exit::{ABORTED, INCOMPLETE, NO_ACCESS, NO_PLAN};
use serde_json::Value;
use tminus_tests::{Clusters, Random, random, until};

const SIDE_BY_SIDE: usize = 5;
/// With a larger one, no runner starts.
const CLOCK_ERROR: TimeDelta = TimeDelta::milliseconds(50);
const STARTS_AT: &str = "main: starts at ";
const CALLED_OFF: &str = "main: aborted: us: the API server did not confirm the start time";

/// What may happen: the way to one of the API servers is cut for a while, the scheduler is killed and run again, or both.
fn run_round(seed: u64) {
    let mut random = Random::new(seed);
    let clusters = Clusters::new(&format!("fault-{seed}"));
    let mut scheduler = clusters.run("load.js", &["--max-wait", "60s", "-e", "DURATION=5s"]);
    let mut output = String::new();
    let fault = random.below(3);
    until("both Jobs", || {
        scheduler
            .output()
            .contains("us: created the Job")
            .then_some(())
    });
    sleep(random.seconds(10));
    let outcome = if scheduler.has_ended() { "too late" } else { "hit" };
    if fault != 0 {
        clusters.way_to_us.cut();
    }
    if fault != 1 {
        sleep(random.seconds(5));
        scheduler.signal(Signal::SIGKILL);
        output += &scheduler.output();
        scheduler = clusters.command(&["start", "--wait", "--job", "load", "--max-wait", "60s"]);
    }
    sleep(random.seconds(20));
    clusters.way_to_us.mend();
    let code = scheduler.code();
    output += &scheduler.output();
    println!("round {seed}: fault {fault} ({outcome}); exit code {code}");
    let allowed: &[u8] = match fault {
        // The first scheduler had delivered the result before the signal came.
        0 if output.contains("already delivered") && output.contains(" passed") => &[INCOMPLETE],
        // A mere restart of the scheduler must not fail the test.
        0 => &[0],
        // The first scheduler called the start off, and the second one finds an aborted run.
        2 if output.contains(CALLED_OFF) => &[ABORTED, NO_ACCESS],
        _ => &[0, NO_PLAN, INCOMPLETE, NO_ACCESS],
    };
    let is_allowed = allowed.iter().any(|allowed| i32::from(*allowed) == code);
    assert!(is_allowed, "the exit code is {code}, and not one of {allowed:?}\n{output}");

    let mut starts = BTreeSet::new();
    let mut loads = Vec::new();
    for line in output.lines() {
        if let Some(after) = line.strip_prefix(STARTS_AT) {
            let start = after.split(' ').next().unwrap();
            starts.insert(start.parse::<DateTime<Utc>>().unwrap());
        }
    }
    for cluster in ["eu", "us"] {
        let plans =
            ["get", "configmaps", "-o", "jsonpath={range .items[*]}{.data.main}{'\\n'}{end}"];
        for plan in clusters.kubectl(cluster, &plans).lines() {
            if let Ok(plan) = serde_json::from_str::<Value>(plan) {
                let start = plan["startAt"].as_str().unwrap();
                starts.insert(start.parse().unwrap());
            }
        }
        loads.extend(clusters.loads(cluster));
    }
    assert!(starts.len() <= 1, "several start times: {starts:?}\n{output}");
    for load in &loads {
        if let (Some(first), Some(start)) = (load.first(), starts.first()) {
            let first = DateTime::<Utc>::from(SystemTime::now() - first.elapsed());
            assert!(first > *start - CLOCK_ERROR, "load at {first}, before {start}\n{output}");
        }
    }
    let is_whole = loads.len() == 2 && loads.iter().all(|load| !load.is_empty());
    assert!(is_whole || code != 0, "the exit code is 0, and load is missing\n{output}");
}

fn run_round_without_faults() {
    let clusters = Clusters::new("no-fault");
    let output = clusters
        .run("load.js", &["-e", "K6_ITERATIONS=20", "-e", "K6_DURATION=60s"])
        .ends_with(0);
    for cluster in ["eu", "us"] {
        let requests: Vec<_> = clusters.loads(cluster).iter().map(Vec::len).collect();
        assert_eq!(requests, [20], "{cluster}: {output}");
    }
}

#[test]
fn whatever_happens_the_runners_of_both_clusters_have_one_start_time() {
    run_round_without_faults();
    let seeds = random::seeds(3);
    println!("TMINUS_SEED={} TMINUS_ROUNDS={}:", seeds[0], seeds.len());
    let failed: usize = seeds.chunks(SIDE_BY_SIDE).map(side_by_side).sum();
    assert_eq!(failed, 0, "{failed} rounds failed");
}

/// Returns how many of them have failed.
fn side_by_side(seeds: &[u64]) -> usize {
    thread::scope(|scope| {
        let start = |seed: &u64| {
            let seed = *seed;
            scope.spawn(move || run_round(seed))
        };
        let rounds: Vec<_> = seeds.iter().map(start).collect();
        rounds
            .into_iter()
            .filter_map(|round| round.join().err())
            .count()
    })
}
