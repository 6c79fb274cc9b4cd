//! How far apart the runners reach the target. `make test` runs this by itself, because other tests would take the CPUs.

use std::process::Command;

use tminus_tests::run::summary;
use tminus_tests::{Local, Process, assert_median_start_is_together, number, script};

#[test]
fn six_runners_reach_the_target_together_in_each_stage() {
    assert_median_start_is_together(|| {
        let local = Local::default();
        let options = "--runners 6 --lead 1s --warm-up 100%";
        local.start(&[&script("pack.js")], options).ends_with(0);
        ["warm-up", "main"].map(|stage| local.target.start_of_spike(stage, 6))
    });
}

#[test]
fn a_rate_beside_a_spike_does_not_spread_it() {
    assert_median_start_is_together(|| {
        ["RATE=1", "RATE=200"].map(|rate| {
            let local = Local::default();
            let options = format!("--runners 4 --lead 1s --output json {rate}");
            let output = local.start(&[&script("pack.js")], &options).ends_with(0);
            let has_bursts = rate == "RATE=1";
            assert_eq!(output.contains("arrives in bursts"), has_bursts, "{output}");
            let result = &summary(&output)["tminus"];
            assert_eq!(result["interleaved"], !has_bursts, "{output}");
            assert!(number(&result["runners"][3]["offset"]) < 10.0, "{output}");
            local.target.start_of_spike("main", 4)
        })
    });
}

#[test]
fn these_tests_have_the_usual_late_tolerance_however_they_are_started() {
    let mut printenv = Process::start(Command::new("printenv").arg("TMINUS_LATE_TOLERANCE"));
    assert_eq!(printenv.ends_with(0), "1s\n");
}
