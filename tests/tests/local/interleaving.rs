//! Runners with an arrival rate take turns, so that the target gets the load of one big k6 instead of bursts.
//!
//! A k6 that resumes late keeps its late beat, which may be that of another runner. So only the module `alone` looks for
//! bursts at the target. The other tests check each runner's turn, which a busy machine can delay, but never hasten.

use std::fs;

use serde_json::Value;
use tminus_tests::run::summary;
use tminus_tests::{Local, Run, Target, number, script};

/// A load for four runners.
struct Case {
    options: &'static str,
    /// In ms.
    offsets: [f64; 4],
    /// The rate at which each path is requested by all together.
    rates: &'static [(&'static str, f64)],
}

const QUARTERS: [f64; 4] = [0.0, 250.0, 500.0, 750.0];

const CASES: [Case; 6] = [
    Case { options: "RATES=1", offsets: QUARTERS, rates: &[("/1", 4.0)] },
    Case {
        options: "RATES=1,2",
        offsets: [0.0, 600.0, 200.0, 800.0],
        rates: &[("/1", 4.0), ("/2", 8.0)],
    },
    Case { options: "RATES=1 RAMP=yes", offsets: QUARTERS, rates: &[("/1", 4.0)] },
    // The script already makes the runners take turns.
    Case {
        options: "RATES=1 STAGGER=250",
        offsets: [0.0; 4],
        rates: &[("/1", 4.0)],
    },
    Case {
        options: "RATES=1 STAGGER=1000",
        offsets: QUARTERS,
        rates: &[("/1", 4.0)],
    },
    Case { options: "RATES=4 --split", offsets: [0.0; 4], rates: &[("/4", 4.0)] },
];

fn run(local: &Local, options: &str) -> String {
    let options = format!("--runners 4 --output json {options}");
    local
        .start(&[&script("arrivals.js")], &options)
        .ends_with(0)
}

/// Checks the offset of each runner, in whole ms, and that none has sent its first request before its turn.
#[track_caller]
fn assert_turns(output: &str, expected: &[f64]) {
    let result = &summary(output)["tminus"];
    let runners = result["runners"].as_array().unwrap();
    let offset = |runner: &Value| number(&runner["offset"]).floor();
    assert_eq!(runners.iter().map(offset).collect::<Vec<_>>(), expected, "{output}");
    for runner in runners {
        assert!(number(&runner["lateness"]) >= offset(runner), "{output}");
    }
}

#[test]
fn each_runner_waits_for_its_turn() {
    for Case { options, offsets, .. } in CASES {
        let output = run(&Local::default(), &format!("DURATION=1s {options}"));
        assert_turns(&output, &offsets);
        // No offsets suit the gaps of both rates exactly.
        let is_uneven = options.contains("RAMP") || options.contains("RATES=1,2");
        assert_eq!(output.contains("only --split is as even"), is_uneven, "{output}");
        assert_eq!(summary(&output)["tminus"]["interleaved"], offsets != [0.0; 4], "{options}");
    }
}

#[test]
fn the_runners_of_each_script_take_turns_with_each_other() {
    let output = run_two_scripts(&Local::default());
    assert_turns(&output, &[0.0, 250.0, 0.0, 333.0, 666.0]);
    assert!(output.contains("so the load arrives as from one big k6"), "{output}");
}

/// Three runners request `/1` once a second, and two request `/2` twice a second.
fn run_two_scripts(local: &Local) -> String {
    let code = fs::read_to_string(script("arrivals.js")).unwrap();
    let [slow, fast] = [("slow.js", "'1'"), ("fast.js", "'2'")].map(|(name, rate)| {
        let file = local.directory.path().join(name);
        fs::write(&file, code.replace("__ENV.RATES", rate)).unwrap();
        file
    });
    local
        .start(&[&fast, &slow], "TMINUS_RUNNERS=fast=2,slow=3 --output json")
        .ends_with(0)
}

#[test]
fn the_turns_are_those_of_the_runners_that_came() {
    assert_turns(&run_three_of_twelve(&Run::default()), &[0.0, 333.0, 666.0]);
}

fn run_three_of_twelve(run: &Run) -> String {
    let agents =
        ["a", "b", "c"].map(|name| run.agent_with(&script("arrivals.js"), name, &["DURATION=4s"]));
    let options =
        "--runners 12 --min-runners 3 --wait-for-others 0s --lead 1s --wait --output json";
    let output = run
        .start(&options.split(' ').collect::<Vec<_>>())
        .ends_with(78);
    for mut agent in agents {
        agent.ends_with(78);
    }
    output
}

#[test]
fn a_trial_takes_turns_at_its_own_rate() {
    let local = Local::default();
    let output = run_one_trial(&local);
    assert_eq!(summary(&output)["tminus"]["interleaved"], true, "{output}");
    let trial = fs::read_to_string(local.directory.path().join("out/trial-01/summary.json"));
    assert_turns(&trial.unwrap().replace('\n', ""), &[0.0, 125.0, 250.0, 375.0]);
}

/// The first trial is for a sixteenth of the load. That is one of the four VUs, so k6 sends a quarter of the rate.
fn run_one_trial(local: &Local) -> String {
    let options = "--runners 4 --find-limit --trials 1 --output json RATES=8 VUS=4";
    local
        .start(&[&script("arrivals.js")], options)
        .ends_with(78)
}

#[test]
fn bursts_can_be_asked_for_and_are_not_compared_with_turns() {
    let local = Local::default();
    let run = |options: &str| run(&local, &format!("DURATION=1s --history history {options}"));
    assert_turns(&run("--no-interleave"), &[0.0; 4]);

    let output = run("");
    assert_turns(&output, &QUARTERS);
    let baseline = &summary(&output)["tminus"]["baseline"];
    assert_eq!(baseline.as_array().map(Vec::len), Some(0), "{output}");
    let page = fs::read_to_string(local.directory.path().join("history/history.html"));
    assert!(
        page.unwrap()
            .contains("plan changed (other turns of the runners)")
    );

    let saved = local.directory.path().join("turns.json");
    fs::copy(local.directory.path().join("out/summary.json"), saved).unwrap();
    let output = run("--no-interleave --baseline turns.json");
    let notes = summary(&output)["tminus"]["notes"].to_string();
    assert!(notes.contains("only one of the runs interleaved"), "{notes}");
}

mod alone {
    use super::*;

    /// In lock-step, half of the requests of two runners come in bursts, and three quarters of those of four.
    const FEW: f64 = 0.3;

    #[track_caller]
    fn assert_even(target: &Target, path: &str, rate: f64, output: &str) {
        let share = target.share_in_bursts(path, rate);
        assert!(share < FEW, "{share} of the requests for {path} came in bursts: {output}");
    }

    fn assert_no_bursts(Case { options, rates, .. }: &Case) {
        let local = Local::default();
        let output = run(&local, options);
        for (path, rate) in *rates {
            assert_even(&local.target, path, *rate, &format!("{options}: {output}"));
        }
    }

    #[test]
    fn the_target_gets_no_bursts() {
        assert_no_bursts(&CASES[0]);
    }

    #[test]
    #[ignore = "slow: make test-slow"]
    fn the_target_gets_no_bursts_from_several_scripts() {
        let local = Local::default();
        let output = run_two_scripts(&local);
        assert_even(&local.target, "/1", 3.0, &output);
        assert_even(&local.target, "/2", 4.0, &output);
    }

    #[test]
    #[ignore = "slow: make test-slow"]
    fn the_target_gets_no_bursts_if_runners_are_missing() {
        let run = Run::default();
        let output = run_three_of_twelve(&run);
        assert_even(&run.target, "/1", 3.0, &output);
    }

    #[test]
    #[ignore = "slow: make test-slow"]
    fn the_target_gets_no_bursts_in_a_trial() {
        let local = Local::default();
        let output = run_one_trial(&local);
        assert_even(&local.target, "/8", 8.0, &output);
    }

    #[test]
    #[ignore = "slow: make test-slow"]
    fn no_kind_of_rate_comes_in_bursts_unless_they_are_asked_for() {
        CASES.iter().for_each(assert_no_bursts);

        let local = Local::default();
        let output = run(&local, "--no-interleave");
        assert!(local.target.share_in_bursts("/1", 4.0) > FEW, "{output}");
    }
}
