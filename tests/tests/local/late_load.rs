//! If the load does not begin at the start time, tminus says why.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tminus_tests::run::summary;
use tminus_tests::{Local, Mode, Process, Run, number, script, test_in_both_modes, until};

test_in_both_modes!(
    a_k6_that_answers_the_resume_late_makes_the_verdict_amber,
    many_services_get_a_note_if_many_vus_begin_at_once,
);

fn k6_of(agent: &Process) -> Pid {
    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", agent.id()));
    Pid::from_raw(children.unwrap().trim().parse().unwrap())
}

fn a_k6_that_answers_the_resume_late_makes_the_verdict_amber(mode: Mode) {
    let run = Run::default();
    let options = mode.with("--runners 2 --lead 1s --late-tolerance 3s --wait --output json");
    let mut scheduler = run.start(&options.split(' ').collect::<Vec<_>>());
    let stalled = run.agent("a", &["K6_NO_SETUP=true"]);
    run.wait_for("a", "ready");
    kill(k6_of(&stalled), Signal::SIGSTOP).unwrap();
    let _punctual = run.agent("b", &[]);
    until("the load", || (run.load_of("b") > 0).then_some(()));
    sleep(Duration::from_secs(4));
    kill(k6_of(&stalled), Signal::SIGCONT).unwrap();

    let output = scheduler.ends_with(0);
    let result = &summary(&output)["tminus"];
    assert_eq!(result["amber"], true, "{output}");
    assert!(result["verdict"].to_string().contains("a resumed late"), "{output}");
    assert!(number(&result["runners"][0]["resumed"]) >= 4000.0, "{output}");
    assert!(number(&result["spread"]["measured"]) >= 4000.0, "{output}");
}

fn many_services_get_a_note_if_many_vus_begin_at_once(mode: Mode) {
    for (options, notes) in [("VUS=130", 1), ("VUS=130 --split", 0), ("VUS=130 RAMP=1", 0)] {
        let local = Local::default();
        let options = mode.with(&format!("--runners 2 {options}"));
        let mut command = local.command(&[&script("many-vus.js")], &options);
        for service in 0..1000 {
            command
                .env(format!("S{service}_SERVICE_HOST"), "a")
                .env(format!("S{service}_PORT"), "1");
        }
        let output = Process::start(&mut command).ends_with(0);
        assert_eq!(
            output.matches("enableServiceLinks: false").count(),
            notes,
            "{options}: {output}"
        );
    }
}
