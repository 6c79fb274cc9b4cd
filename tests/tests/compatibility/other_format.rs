//! Programs of different formats refuse each other, and the target gets no request, not even from setup().
//!
//! These tests need a last release whose format is not today's.

use std::process::Command;

use protocol::VERSION;
use tminus_tests::{Local, Mode, Process, Run, program, script, test_in_both_modes, until};

use crate::released_program;

test_in_both_modes!(
    local_refuses_a_released_agent,
    start_refuses_a_released_agent,
    an_agent_refuses_a_released_local,
    an_agent_refuses_a_released_start,
    a_released_latecomer_sends_nothing_and_the_others_go_on,
);

const USAGE: i32 = 64;

fn cure_for_released_agent() -> String {
    format!("has tminus-agent 0.21.0. Replace it with {VERSION}.")
}

fn cure_for_released_tminus() -> String {
    format!("cannot work with tminus-agent {VERSION}. Use the same version of both.")
}

fn start(run: &Run, mode: Mode, options: &str) -> Process {
    run.start(&mode.with(options).split(' ').collect::<Vec<_>>())
}

fn local_refuses_a_released_agent(mode: Mode) {
    for runners in [1, 2] {
        let local = Local::default();
        let options = mode.with(&format!("--runners {runners}"));
        let mut command = local.command(&[&script("load.js")], &options);
        command.arg("--agent").arg(released_program("tminus-agent"));
        let output = Process::start(&mut command).ends_with(USAGE);
        assert!(output.contains(&cure_for_released_agent()), "{output}");
        assert_eq!(local.target.all_requests(), [], "{output}");
    }
}

fn start_refuses_a_released_agent(mode: Mode) {
    let mut run = Run::default();
    let mut todays = run.agent("a", &[]);
    run.agent = released_program("tminus-agent");
    let mut released = run.agent("b", &[]);
    let output = start(&run, mode, "--wait --runners 2").ends_with(USAGE);
    assert!(output.contains(&format!("b {}", cure_for_released_agent())), "{output}");
    assert_ne!(todays.code(), 0);
    assert_ne!(released.code(), 0);
    assert_eq!(run.target.all_requests(), [], "{output}");
}

fn an_agent_refuses_a_released_local(mode: Mode) {
    for runners in [1, 2] {
        let local = Local::default();
        let options = mode.with(&format!("--runners {runners}"));
        let todays = local.command(&[&script("load.js")], &options);
        let mut released = Command::new(released_program("tminus"));
        released
            .args(todays.get_args())
            .arg("--agent")
            .arg(program("tminus-agent"))
            .envs(
                todays
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .current_dir(&local.directory);
        let mut scheduler = Process::start(&mut released);
        assert_ne!(scheduler.code(), 0);
        let output = scheduler.output();
        assert!(output.contains(&cure_for_released_tminus()), "{output}");
        assert_eq!(local.target.all_requests(), [], "{output}");
    }
}

fn an_agent_refuses_a_released_start(mode: Mode) {
    let run = Run { scheduler: released_program("tminus"), ..Run::default() };
    let mut agent = run.agent("a", &[]);
    let mut scheduler = start(&run, mode, "--wait --runners 1");
    assert_ne!(scheduler.code(), 0);
    for output in [scheduler.output(), agent.ends_with(USAGE)] {
        assert!(output.contains(&cure_for_released_tminus()), "{output}");
    }
    assert_eq!(run.target.all_requests(), []);
}

fn a_released_latecomer_sends_nothing_and_the_others_go_on(mode: Mode) {
    let mut run = Run::default();
    let mut todays = run.agent("a", &["DURATION=until-enough"]);
    let mut scheduler = start(
        &run,
        mode,
        "--wait --runners 2 --min-runners 1 --wait-for-others 0s --late join",
    );
    run.wait_for("a", "running");
    run.agent = released_program("tminus-agent");
    assert_ne!(run.agent("b", &[]).code(), 0);
    run.target.end_load();
    todays.code();
    scheduler.code();
    let output = scheduler.output();
    assert!(output.contains(&cure_for_released_agent()), "{output}");
    let requests = run.target.all_requests();
    assert!(requests.iter().all(|(path, _time)| !path.ends_with("/b")), "{requests:?}");
}

#[test]
fn a_released_run_cannot_be_joined_or_taken_over_but_can_be_aborted() {
    let mut run = Run {
        agent: released_program("tminus-agent"),
        scheduler: released_program("tminus"),
        ..Run::default()
    };
    let mut released = run.agent("a", &["DURATION=until-enough"]);
    run.start(&["--runners", "1", "--late", "join"])
        .ends_with(0);
    run.agent = program("tminus-agent");
    run.scheduler = program("tminus");

    let output = run.agent("b", &[]).ends_with(USAGE);
    assert!(output.contains(&cure_for_released_tminus()), "{output}");
    assert_eq!(run.target.requests("/setup/b"), []);

    for mut second in [run.start(&["--wait", "--runners", "1"]), run.status()] {
        assert_ne!(second.code(), 0);
        let output = second.output();
        assert!(output.contains("has started this run. Follow it with that version"), "{output}");
    }
    let load_so_far = run.load_of("a");
    until("the load to go on", || (run.load_of("a") > load_so_far + 40).then_some(()));

    run.abort().ends_with(0);
    assert_ne!(released.code(), 0);
    assert!(released.output().contains("aborted"), "{}", released.output());
}
