//! Starts by NTP, whatever the machines' own clocks say.

use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::ntp::{Chronyd, faketime, start_liar};
use tminus_tests::{Process, Run, program};

#[test]
fn a_majority_of_the_servers_is_believed() {
    let good = Chronyd::start("local stratum 1");
    let also_good = Chronyd::start("local stratum 1");
    let unsure = Chronyd::start("");
    let liar = start_liar("127.0.0.1:0", 300).expect("it listens");
    let nobody = "127.0.0.1:1".to_owned();
    for (servers, is_fit) in [
        (vec![&good.address], true),
        (vec![&good.address, &liar, &also_good.address], true),
        (vec![&good.address, &nobody], true),
        (vec![&good.address, &liar], false),
        (vec![&unsure.address], false),
        (vec![&nobody], false),
    ] {
        let servers: Vec<_> = servers.into_iter().cloned().collect();
        let mut command = Command::new(program("tminus-agent"));
        command.args(["clock", "--output", "json", "--ntp", &servers.join(",")]);
        let output = Process::start(&mut command).ends_with(if is_fit { 0 } else { 71 });
        let clock: Value = serde_json::from_str(&output).expect("it is JSON");
        assert_eq!(clock["fit"], is_fit, "{output}");
        let error = clock["errorSeconds"].as_f64();
        assert_eq!(error.is_some_and(|error| error < 0.05), is_fit, "{output}");
    }
}

#[test]
fn a_clock_that_may_be_off_by_more_than_allowed_is_not_fit() {
    let chronyd = Chronyd::start("local stratum 1");
    let mut command = Command::new(program("tminus-agent"));
    command.args(["clock", "--ntp", &chronyd.address, "--max-clock-error", "1ns"]);
    let output = Process::start(&mut command).ends_with(71);
    assert!(output.contains("--max-clock-error"), "{output}");
}

/// Has an agent see another wall clock than this machine's.
fn wall_clock(ahead: &str) -> [String; 3] {
    [
        format!("LD_PRELOAD={}", faketime().display()),
        format!("FAKETIME={ahead}"),
        "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
    ]
}

#[test]
fn a_clock_that_was_never_set_is_not_fit() {
    let mut command = Command::new(program("tminus-agent"));
    let wall_clock = wall_clock("@1969-12-31 12:00:00");
    command.envs(wall_clock.iter().filter_map(|it| it.split_once('=')));
    let output = Process::start(command.args(["clock", "--ntp", "none"])).ends_with(71);
    assert!(output.contains("1969"), "{output}");
}

#[test]
fn wall_clocks_that_are_wrong_do_no_harm_with_ntp() {
    let chronyd = Chronyd::start("local stratum 1");
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "3", "--lead", "5s", "--wait"]);
    let mut agents = [("a", "+0"), ("b", "-130"), ("c", "+420")].map(|(runner, ahead)| {
        let wall_clock = wall_clock(ahead);
        let mut options: Vec<&str> = wall_clock.iter().map(String::as_str).collect();
        options.extend(["--ntp", &chronyd.address]);
        run.agent(runner, &options)
    });
    agents.iter_mut().for_each(|agent| drop(agent.ends_with(0)));
    scheduler.ends_with(0);
    assert_eq!(run.target.loads().len(), 3);
    let spread = run.target.spread();
    assert!(spread < Duration::from_secs(1), "{spread:?}");
}

#[test]
fn a_runner_whose_clock_contradicts_the_others_does_not_start() {
    let run = Run::default();
    let options = ["--runners", "3", "--min-runners", "2", "--wait-for-others", "3s", "--wait"];
    let mut scheduler = run.start(&options);
    let wall_clock = wall_clock("+420");
    let options: Vec<&str> = wall_clock.iter().map(String::as_str).collect();
    let mut wrong = run.agent("wrong", &options);
    run.wait_for("wrong", "starting");
    let mut agents = ["a", "b"].map(|runner| run.agent(runner, &[]));
    agents.iter_mut().for_each(|agent| drop(agent.ends_with(0)));
    wrong.ends_with(71);
    let output = scheduler.ends_with(78);
    assert!(output.contains("wrong: did not start"), "{output}");
    assert_eq!(run.load_of("wrong"), 0);
}
