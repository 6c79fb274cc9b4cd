//! Today's programs and those of the last release have the same format, so they run a test together.

use std::fs;

use tminus_tests::{Local, Mode, Process, Run, script, test_in_both_modes};

use crate::released_program;

test_in_both_modes!(
    a_released_agent_runs_beside_one_of_today,
    a_released_agent_gives_a_history_its_runs,
    a_released_tminus_starts_an_agent_of_today,
);

fn start(run: &Run, mode: Mode, options: &str) -> Process {
    run.start(&mode.with(options).split(' ').collect::<Vec<_>>())
}

fn a_released_agent_runs_beside_one_of_today(mode: Mode) {
    let mut run = Run::default();
    let mut todays = run.agent("a", &[]);
    run.agent = released_program("tminus-agent");
    let mut released = run.agent("b", &[]);
    let output = start(&run, mode, "--wait --runners 2").ends_with(0);
    assert!(output.contains("2 of 2 runners"), "{output}");
    todays.ends_with(0);
    released.ends_with(0);
    assert!(run.load_of("a") > 0 && run.load_of("b") > 0, "{output}");
}

fn a_released_agent_gives_a_history_its_runs(mode: Mode) {
    let local = Local::default();
    for _build in 0..2 {
        let options = mode.with("--runners 2 --history history");
        let mut command = local.command(&[&script("load.js")], &options);
        command.arg("--agent").arg(released_program("tminus-agent"));
        Process::start(&mut command).ends_with(0);
    }
    let csv = fs::read_to_string(local.directory.path().join("history/history.csv")).unwrap();
    assert_eq!(csv.lines().count(), 1 + 2, "{csv}");
    assert!(csv.contains("p(95) of http_req_duration"), "{csv}");
}

fn a_released_tminus_starts_an_agent_of_today(mode: Mode) {
    let run = Run { scheduler: released_program("tminus"), ..Run::default() };
    let mut agent = run.agent("a", &[]);
    let output = start(&run, mode, "--wait --runners 1").ends_with(0);
    agent.ends_with(0);
    assert!(run.load_of("a") > 0, "{output}");
}
