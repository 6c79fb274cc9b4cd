//! What an old agent cannot do is said in one line, and never passes unchecked.

use std::io::{self, Write};

use tminus_tests::run::summary;
use tminus_tests::{Local, Process, Run, script, until};

use crate::Version::{self, V0_2, V0_3, V0_4, V0_6, V0_7, V0_9, V0_10};
use crate::{tested_releases, words};

/// The tested releases that `is_old` accepts.
fn releases(is_old: impl Fn(Version) -> bool) -> Vec<Version> {
    let mut versions = tested_releases();
    versions.retain(|version| is_old(*version));
    if versions.is_empty() {
        // The test harness would hide `eprintln!`.
        let _ = writeln!(io::stderr(), "not tested, because RELEASES lacks it: an old agent");
    }
    versions
}

/// Whether `RELEASES` lacks this version. If so, this says `what` is not tested.
fn is_left_out(version: Version, what: &str) -> bool {
    if version.is_tested() {
        return false;
    }
    let number = version.number().unwrap();
    // The test harness would hide `eprintln!`.
    let _ = writeln!(io::stderr(), "not tested, because RELEASES lacks {number}: {what}");
    true
}

#[test]
fn an_agent_that_cannot_interleave_starts_at_the_start_time() {
    for version in releases(|version| version <= V0_6) {
        let mut run = Run::default();
        let mut scheduler = run.start(&words("--runners 2 --lead 2s --wait --output json"));
        let _today = run.agent_with(&script("arrivals.js"), "a", &[]);
        run.agent = version.program("tminus-agent");
        let _old = run.agent_with(&script("arrivals.js"), "b", &[]);
        let output = scheduler.ends_with(0);
        let number = version.number().unwrap();
        let note = format!("b: tminus-agent {number} cannot interleave arrivals");
        assert_eq!(output.matches(&note).count(), 1, "{output}");
        let runners = &summary(&output)["tminus"]["runners"];
        assert_eq!([&runners[0]["offset"], &runners[1]["offset"]], [500.0, 0.0], "{output}");
    }
}

#[test]
fn only_an_agent_of_0_7_lets_a_rate_spread_a_spike_and_is_named() {
    if is_left_out(V0_7, "a spike beside a rate") {
        return;
    }
    for (scheduler, agent, offset) in [(V0_7, Version::Today, 0.0), (Version::Today, V0_7, 500.0)] {
        let run = Run {
            scheduler: scheduler.program("tminus-scheduler"),
            agent: agent.program("tminus-agent"),
            ..Run::default()
        };
        let mut scheduler = run.start(&words("--runners 2 --lead 2s --wait --output json"));
        let _agents = ["a", "b"].map(|name| run.agent_with(&script("pack.js"), name, &["RATE=1"]));
        let output = scheduler.ends_with(0);
        assert_eq!(summary(&output)["tminus"]["runners"][1]["offset"], offset, "{output}");
        let note = "a, b: tminus-agent 0.7.0 delays a scenario without a rate";
        assert_eq!(output.contains(note), agent == V0_7, "{output}");
    }
}

#[test]
fn an_added_threshold_is_evaluated_if_the_agent_measures_its_metric() {
    for version in releases(|version| version < V0_4) {
        // Each of the two runners makes 3 requests.
        for (threshold, code, expected) in [
            ("http_reqs: count<6", 99, "count of http_reqs is 6, not <6"),
            ("http_reqs{name:shop}: count>5", 99, "only if the script has a threshold on it"),
        ] {
            let run = Run { agent: version.program("tminus-agent"), ..Run::default() };
            let mut scheduler = run.start(
                &[&words("--runners 2 --lead 2s --wait --threshold")[..], &[threshold]].concat(),
            );
            let _agents =
                ["a", "b"].map(|name| run.agent_with(&script("three-requests.js"), name, &[]));
            let output = scheduler.ends_with(code);
            assert!(output.contains(expected), "{version:?}, {threshold}: {output}");
        }
    }
}

#[test]
fn a_threshold_with_a_tag_passes_with_a_warning_if_the_script_measures_it() {
    for version in releases(|version| version <= V0_9) {
        let run = Run { agent: version.program("tminus-agent"), ..Run::default() };
        let options = "--runners 2 --lead 2s --wait --threshold http_reqs{name:row}:count>23";
        let mut scheduler = run.start(&words(options));
        let _agents =
            ["a", "b"].map(|name| run.agent_with(&script("rows.js"), name, &["MEASURES_ROWS=1"]));
        let output = scheduler.ends_with(0);
        assert_eq!(
            output
                .matches("only if the script has a threshold on it")
                .count(),
            1,
            "{version:?}: {output}"
        );
    }
}

#[test]
fn settings_that_an_agent_cannot_take_are_refused_before_the_load() {
    for version in releases(|version| version <= V0_9) {
        for (option, says) in [("--split", "TMINUS_SPLIT"), ("--setup once", "TMINUS_SETUP")] {
            let run = Run { agent: version.program("tminus-agent"), ..Run::default() };
            let mut scheduler = run.start(&words(&format!("--runners 1 --wait {option}")));
            let mut agent = run.agent_with(&script("rows.js"), "a", &[]);
            let output = scheduler.ends_with(64);
            assert!(output.contains(says), "{version:?}: {output}");
            agent.ends_with(76);
            assert!(run.target.rows("main").is_empty(), "{version:?}: {output}");
        }
    }
}

#[test]
fn cut_off_iterations_are_missing_load_if_the_agent_cannot_rule_out_a_hang() {
    for version in releases(|version| (V0_9..=V0_10).contains(&version)) {
        let run = Run { agent: version.program("tminus-agent"), ..Run::default() };
        let mut scheduler = run.start(&words("--runners 1 --lead 2s --wait --min-load 95%"));
        let _agent = run.agent_with(&script("long-visits.js"), "a", &[]);
        let output = scheduler.ends_with(99);
        assert!(output.contains("cannot rule out a hang"), "{version:?}: {output}");
    }
}

/// `--find-limit` needs `tminus local`, which cannot start an agent of 0.2.0.
#[test]
fn an_agent_that_cannot_scale_its_load_prevents_a_search() {
    if is_left_out(V0_3, "--find-limit with an old agent") {
        return;
    }
    let local = Local::default();
    let mut command = local.command(&[&script("arrivals.js")], "--runners 2 --find-limit --agent");
    let output = Process::start(command.arg(V0_3.program("tminus-agent"))).ends_with(64);
    let expected = "runner-1 has tminus-agent 0.3.0, which cannot scale its load";
    assert!(output.contains(expected), "{output}");
    assert!(local.target.requests("/1").is_empty());
}

#[test]
fn an_agent_that_does_not_know_the_warm_up_is_named() {
    if is_left_out(V0_6, "--warm-up with an old agent") {
        return;
    }
    // `tminus local` cannot start an agent of 0.2.0.
    for version in releases(|version| version > V0_2 && version <= V0_6) {
        let local = Local::default();
        let options = "--runners 2 --warm-up 50%,1s --agent";
        let mut command = local.command(&[&script("three-requests.js")], options);
        let output = Process::start(command.arg(version.program("tminus-agent"))).ends_with(0);
        let number = version.number().unwrap();
        let note = format!("tminus-agent {number} does not know --warm-up");
        assert_eq!(output.matches(&note).count(), 1, "{output}");
    }
}

/// A scheduler of 0.2.0 does not choose an agent to run setup(), so the agents wait until the run is aborted.
#[test]
fn a_scheduler_of_0_2_0_shows_that_its_agents_wait_for_setup() {
    if is_left_out(V0_2, "--setup once with an old scheduler") {
        return;
    }
    let run = Run { scheduler: V0_2.program("tminus-scheduler"), ..Run::default() };
    let mut scheduler = run.start(&words("--runners 1"));
    let mut agent = run.agent("a", &words("--setup once"));
    until("the scheduler to name setup()", || {
        scheduler.output().contains("setup()").then_some(())
    });
    run.abort().ends_with(0);
    scheduler.ends_with(76);
    agent.ends_with(76);
}
