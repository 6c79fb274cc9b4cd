//! Runners with an arrival rate take turns, so that the target gets the load of one big k6 instead of bursts.

use std::fs;

use tminus_tests::run::summary;
use tminus_tests::{Local, Run, Target, number, script};

/// In lock-step, half of the requests of two runners come in bursts, and three quarters of those of four. A busy machine
/// bunches only a few.
const FEW: f64 = 0.3;

#[track_caller]
fn assert_even(target: &Target, path: &str, rate: f64, output: &str) {
    let share = target.share_in_bursts(path, rate);
    assert!(share < FEW, "{share} of the requests for {path} came in bursts: {output}");
}

#[test]
fn the_target_gets_no_bursts() {
    // The options for four runners, and the rate at which each path should then be requested.
    let cases: [(&str, &[(&str, f64)]); 6] = [
        ("RATES=1", &[("/1", 4.0)]),
        ("RATES=1,2", &[("/1", 4.0), ("/2", 8.0)]),
        ("RATES=1 RAMP=yes", &[("/1", 4.0)]),
        // The script already makes the runners take turns.
        ("RATES=1 STAGGER=250", &[("/1", 4.0)]),
        ("RATES=1 STAGGER=1000", &[("/1", 4.0)]),
        ("RATES=4 --split", &[("/4", 4.0)]),
    ];
    for (options, paths) in cases {
        let local = Local::default();
        let options = format!("--runners 4 --output json {options}");
        let output = local
            .start(&[&script("arrivals.js")], &options)
            .ends_with(0);
        for (path, rate) in paths {
            assert_even(&local.target, path, *rate, &format!("{options}: {output}"));
        }
        // No offsets suit the gaps of both rates exactly.
        let is_uneven = options.contains("RAMP") || options.contains("RATES=1,2");
        assert_eq!(output.contains("only --split is as even"), is_uneven, "{output}");
        let needs_offsets = !options.contains("--split") && !options.contains("STAGGER=250");
        assert_eq!(summary(&output)["tminus"]["interleaved"], needs_offsets, "{options}");
    }
}

#[test]
fn the_runners_of_each_script_take_turns_with_each_other() {
    let local = Local::default();
    let code = fs::read_to_string(script("arrivals.js")).unwrap();
    let [slow, fast] = [("slow.js", "'1'"), ("fast.js", "'2'")].map(|(name, rate)| {
        let file = local.directory.path().join(name);
        fs::write(&file, code.replace("__ENV.RATES", rate)).unwrap();
        file
    });
    let output = local
        .start(&[&slow, &fast], "TMINUS_RUNNERS=slow=3,fast=2")
        .ends_with(0);
    assert_even(&local.target, "/1", 3.0, &output);
    assert_even(&local.target, "/2", 4.0, &output);
    assert!(output.contains("so the load arrives as from one big k6"), "{output}");
}

#[test]
fn the_turns_are_those_of_the_runners_that_came() {
    let run = Run::default();
    let mut agents =
        ["a", "b", "c"].map(|name| run.agent_with(&script("arrivals.js"), name, &["DURATION=4s"]));
    let options = [
        "--runners",
        "12",
        "--min-runners",
        "3",
        "--wait-for-others",
        "0s",
        "--lead",
        "2s",
        "--wait",
    ];
    let output = run.start(&options).ends_with(78);
    agents.iter_mut().for_each(|agent| drop(agent.ends_with(0)));
    assert_even(&run.target, "/1", 3.0, &output);
}

#[test]
fn a_trial_takes_turns_at_its_own_rate() {
    let local = Local::default();
    // The first trial is for a sixteenth of the load. That is one of the four VUs, so k6 sends a quarter of the rate.
    let options = "--runners 4 --find-limit --trials 1 --output json RATES=8 VUS=4";
    let output = local
        .start(&[&script("arrivals.js")], options)
        .ends_with(78);
    assert_even(&local.target, "/8", 8.0, &output);
    assert_eq!(summary(&output)["tminus"]["interleaved"], true, "{output}");
}

#[test]
fn bursts_can_be_asked_for_and_are_not_compared_with_turns() {
    let local = Local::default();
    let run = |options: &str| {
        let options = format!("--runners 4 --history history --output json {options}");
        let output = local
            .start(&[&script("arrivals.js")], &options)
            .ends_with(0);
        summary(&output)["tminus"].take()
    };
    let bursts = run("--no-interleave");
    let share = local.target.share_in_bursts("/1", 4.0);
    assert!(share > FEW, "{share}: {bursts}");
    assert_eq!(number(&bursts["runners"][3]["offset"]), 0.0);

    let turns = run("");
    assert_eq!(number(&turns["runners"][3]["offset"]), 750.0);
    assert_eq!(turns["baseline"].as_array().map(Vec::len), Some(0), "{turns}");
    let page = fs::read_to_string(local.directory.path().join("history/history.html"));
    assert_eq!(page.unwrap().matches(": 1 run since").count(), 2);

    let saved = local.directory.path().join("turns.json");
    fs::copy(local.directory.path().join("out/summary.json"), saved).unwrap();
    let notes = run("--no-interleave --baseline turns.json")["notes"].to_string();
    assert!(notes.contains("only one of the runs interleaved"), "{notes}");
}
