//! Which NTP servers an agent believes.

use std::process::Command;

use serde_json::Value;
use tminus_tests::ntp::{Chronyd, start_liar};
use tminus_tests::{Process, program};

#[test]
fn a_majority_of_the_servers_is_believed() {
    let good = Chronyd::start("local stratum 1");
    let also_good = Chronyd::start("local stratum 1");
    let unsure = Chronyd::start("");
    let liar = start_liar("127.0.0.1:0", 300).unwrap();
    let nobody = "127.0.0.1:1".to_owned();
    for (servers, is_fit) in [
        (vec![&good.address], true),
        (vec![&good.address, &liar, &also_good.address], true),
        (vec![&good.address, &nobody], true),
        (vec![&good.address, &liar], false),
        (vec![&liar, &nobody, &nobody], false),
        (vec![&unsure.address], false),
        (vec![&nobody], false),
    ] {
        let servers: Vec<_> = servers.into_iter().cloned().collect();
        let mut command = Command::new(program("tminus-agent"));
        command.args(["clock", "--output", "json", "--ntp", &servers.join(",")]);
        let output = Process::start(&mut command).ends_with(if is_fit { 0 } else { 71 });
        let clock: Value = serde_json::from_str(&output).unwrap();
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
