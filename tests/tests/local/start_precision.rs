//! The result says how far each runner was from its start time.

use std::thread::sleep;
use std::time::Duration;

use chrono::{DateTime, Utc};
use nix::sys::signal::Signal;
use tminus_tests::run::summary;
use tminus_tests::{Local, Run, number, script, until};

#[test]
fn the_result_bounds_how_far_apart_the_runners_reach_the_target() {
    let local = Local::default();
    let options = "--runners 6 --output json";
    let output = local.start(&[&script("load.js")], options).ends_with(0);
    assert_eq!(local.target.loads().len(), 6);
    // The target cannot get a request before k6 sends it, nor after k6 has the answer. So this holds on a busy machine,
    // too.
    let seen = local.target.spread();
    let said = number(&summary(&output)["tminus"]["spread"]["answered"]);
    assert!(seen.as_secs_f64() * 1e3 <= said, "{seen:?}: {output}");
}

#[test]
fn a_wait_that_the_script_plans_is_no_bad_start() {
    for (name, options) in [
        ("planned-waits.js", "WAIT=sleep"),
        ("planned-waits.js", "WAIT=startTime"),
        ("planned-waits.js", "WAIT=ramp"),
        ("planned-waits.js", "WAIT=setup --setup k6"),
        ("arrivals.js", "--split"),
    ] {
        let local = Local::default();
        let options = format!("--runners 2 --output json {options}");
        let output = local.start(&[&script(name)], &options).ends_with(0);
        let result = &summary(&output)["tminus"];
        let second_runner_waited = number(&result["runners"][1]["lateness"]);
        let spread = number(&result["spread"]["measured"]);
        assert!(second_runner_waited >= 990.0, "{options}: {output}");
        assert!(spread < second_runner_waited - 500.0, "{options}: {output}");
    }
}

#[test]
fn a_runner_that_is_held_up_is_behind_its_plan() {
    let run = Run::default();
    let options = ["--runners", "2", "--lead", "4s", "--wait", "--output", "json"];
    let mut scheduler = run.start(&options);
    let agents = ["a", "b"].map(|name| run.agent(name, &[]));
    let start_at: DateTime<Utc> = until("the start time", || {
        let said = scheduler.output();
        said.split(' ').find_map(|word| word.parse().ok())
    });
    agents[1].signal(Signal::SIGSTOP);
    let held_until = start_at + Duration::from_millis(500);
    sleep((held_until - Utc::now()).to_std().unwrap_or_default());
    agents[1].signal(Signal::SIGCONT);
    let output = scheduler.ends_with(0);
    let result = &summary(&output)["tminus"];
    assert!(number(&result["runners"][1]["behindPlan"]) >= 500.0, "{output}");
    assert!(number(&result["spread"]["measured"]) >= 500.0, "{output}");
}
