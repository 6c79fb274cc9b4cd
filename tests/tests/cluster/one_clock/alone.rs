//! How close together six pods start by the API server's clock. These tests need the CPUs to themselves.
#![cfg(target_arch = "x86_64")] // for tests/skew.c

use std::ops::Range;
use std::time::Instant;

use chrono::{TimeDelta, Utc};
use tminus_tests::api_server::{FIRST_ADDRESS, FIRST_NAME, load_balancer};
use tminus_tests::node::spread_over;
use tminus_tests::{ApiServer, Job, Mode, Node, assert_median_start_is_together, script};

use super::{Delivered, Tminus, assert_api_server_is_the_reference, corrections, start_time};

const OTHER_NAME: &str = "10.89.0.200:443";

/// The shipped Job, with its six pods and its warm-up.
fn job(name: &str, ntp: &str) -> Job {
    Job::new(name, 0).with_script("pack.js").with_ntp(ntp)
}

/// Runs the Job once.
fn start(job: &Job, mode: Mode) -> Delivered {
    job.target.forget();
    job.create();
    let mut options = vec!["--lead", "3s"];
    options.extend(mode.option());
    let outcome = Tminus::start(job, &options).passes();
    job.delete();
    outcome
}

/// The nodes' clocks are right, `ahead` and `behind`, in milliseconds. Each node has two runners.
#[track_caller]
fn assert_wrong_nodes_are_corrected(outcome: &Delivered, ahead: f64, behind: f64) {
    assert_api_server_is_the_reference(outcome);
    let Delivered { output, stages } = outcome;
    let expected = [-ahead, -ahead, 0.0, 0.0, behind, behind];
    for corrections in stages.iter().map(corrections) {
        for (found, expected) in corrections.iter().zip(expected) {
            assert!((found - expected).abs() < 100.0, "{corrections:?}: {output}");
        }
        assert_eq!(corrections[2..4], [0.0, 0.0], "{output}");
    }
    for node in ["node-2", "node-3"] {
        let is_named = |line: &str| line.contains("corrected") && line.contains(node);
        assert!(output.lines().any(is_named), "{node}: {output}");
    }
    assert!(verdict(output).starts_with('✓'), "{output}");
}

/// `first_requests` are those of the main test.
#[track_caller]
fn assert_right_clocks_are_kept(outcome: &Delivered, first_requests: &Range<Instant>) {
    let Delivered { output, stages } = outcome;
    for result in stages {
        assert_eq!(corrections(result), [0.0; 6], "{output}");
    }
    assert!(!output.lines().any(|line| line.contains("corrected")), "{output}");
    assert!(verdict(output).starts_with('✓'), "{output}");
    // Runners that all took the clock of a server that is 2 s off would start together too.
    let start_at = start_time(stages.last().unwrap());
    let started_at = Utc::now() - first_requests.start.elapsed();
    assert!((started_at - start_at).abs() < TimeDelta::seconds(1), "{started_at}: {output}");
}

fn verdict(output: &str) -> &str {
    output.lines().last().unwrap()
}

#[test]
fn nodes_that_are_under_a_second_apart_start_together() {
    let nodes = [Node::add(2, 0.35), Node::add(3, -0.45)];
    let job = job("near-clocks", "api-server")
        .without_warm_up()
        .on_nodes(&nodes);
    assert_median_start_is_together(|| {
        assert_wrong_nodes_are_corrected(&start(&job, Mode::Measuring), 350.0, 450.0);
        [job.target.start_of_spike("main", 6)]
    });
}

#[test]
fn the_same_nodes_are_amber_if_nothing_checks_their_clocks() {
    let nodes = [Node::add(2, 0.35), Node::add(3, -0.45)];
    let job = job("unchecked-clocks", "none")
        .without_warm_up()
        .on_nodes(&nodes);
    for mode in [Mode::Measuring, Mode::StartOnly] {
        let Delivered { output, stages } = start(&job, mode);
        let first_requests = job.target.start_of_spike("main", 6);
        assert!((first_requests.end - first_requests.start).as_millis() > 500, "{output}");
        let verdict = verdict(&output);
        assert!(verdict.starts_with('!') && verdict.contains("clock"), "{output}");
        let result = &stages[0]["tminus"];
        assert!(result["spread"]["atMost"].is_null(), "{output}");
        assert!(result["runners"][0]["clockReference"].is_null(), "{output}");
    }
}

#[test]
fn nodes_that_are_18_s_apart_start_together_in_each_stage_of_run() {
    let nodes = [Node::add(2, 7.0), Node::add(3, -11.0)];
    let job = Job::new("far-clocks", 0);
    let script = script("pack.js");
    let target = format!("TARGET={}", job.target.url);
    let pod = spread_over(&nodes);
    let mut words = vec!["run", script.to_str().unwrap(), "-e", &target, "--pod", &pod];
    words.extend(["--ntp", "api-server", "--runners", "6", "--warm-up", "100%"]);
    words.push("--start-only");
    assert_median_start_is_together(|| {
        job.target.forget();
        let outcome = Tminus::spawn(&job, &words).passes();
        assert_wrong_nodes_are_corrected(&outcome, 7_000.0, 11_000.0);
        ["warm-up", "main"].map(|stage| job.target.start_of_spike(stage, 6))
    });
}

#[test]
fn wrong_nodes_start_together_although_two_named_servers_differ() {
    let nodes = [Node::add(2, 0.35), Node::add(3, -0.45)];
    let second = ApiServer::add(OTHER_NAME, 0.3);
    let both = load_balancer(&[FIRST_ADDRESS, &second.address]);
    let job = job("two-names", "api-server")
        .on_nodes(&nodes)
        .with_api_server_at(&both.address);
    assert_median_start_is_together(|| {
        assert_wrong_nodes_are_corrected(&start(&job, Mode::Measuring), 350.0, 450.0);
        ["warmup", "main"].map(|stage| job.target.start_of_spike(stage, 6))
    });
}

#[test]
fn right_clocks_are_kept_if_the_server_is_wrong() {
    for (name, seconds_ahead, mode) in [
        ("server-15ms-off", 0.015, Mode::Measuring),
        ("server-2s-off", -2.0, Mode::StartOnly),
    ] {
        let server = ApiServer::add(OTHER_NAME, seconds_ahead);
        let job = job(name, "api-server")
            .without_warm_up()
            .with_api_server_at(&server.address);
        assert_median_start_is_together(|| {
            let outcome = start(&job, mode);
            let first_requests = job.target.start_of_spike("main", 6);
            assert_api_server_is_the_reference(&outcome);
            assert_right_clocks_are_kept(&outcome, &first_requests);
            [first_requests]
        });
    }
}

#[test]
fn right_clocks_are_kept_if_servers_of_one_name_differ() {
    let second = ApiServer::add(FIRST_NAME, 2.0);
    let both = load_balancer(&[FIRST_ADDRESS, &second.address]);
    let job = job("one-name", "api-server").with_api_server_at(&both.address);
    assert_median_start_is_together(|| {
        let outcome = start(&job, Mode::StartOnly);
        let [warm_up, main] = ["warmup", "main"].map(|stage| job.target.start_of_spike(stage, 6));
        assert_right_clocks_are_kept(&outcome, &main);
        // It would take one clock to prove a bound.
        let bound = &outcome.stages[1]["tminus"]["spread"]["atMost"];
        assert!(bound.is_null(), "{}", outcome.output);
        [warm_up, main]
    });
}
