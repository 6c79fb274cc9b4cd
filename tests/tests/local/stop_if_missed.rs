//! `--stop-if-missed` ends a test whose target has collapsed.

use std::fs;
use std::process::Command;

use tminus_tests::run::summary;
use tminus_tests::{Local, Process, Run, program, script};

const BRAKE: [&str; 2] = ["--stop-if-missed", "http_req_failed: rate<0.1 for 1s"];
const STOPPED: &str = "http_req_failed rate<0.1 was missed from 0:0";

#[test]
fn a_collapse_ends_the_test_with_its_teardown_and_its_result() {
    for (options, teardowns, result) in [
        ("--runners 1", 1, "out/summary.md"),
        ("--runners 2 --setup once", 1, "out/summary.md"),
        // The main test does not start.
        ("--runners 2 --warm-up 100%", 2, "out/warm-up/summary.md"),
    ] {
        let local = Local::default();
        let mut command = local.command(&[&script("collapses.js")], options);
        let output = Process::start(command.args(BRAKE)).ends_with(99);
        let verdict = output.lines().last().unwrap_or_default();
        assert!(verdict.contains("stopped at 0:") && verdict.contains(STOPPED), "{output}");
        assert_eq!(local.target.requests("/teardown").len(), teardowns, "{options}: {output}");
        let written = fs::read_to_string(local.directory.path().join(result));
        assert!(written.unwrap().contains("stopped at 0:"), "{options}");
    }
}

#[test]
fn a_later_command_gives_the_same_verdict() {
    let run = Run::default();
    let options = ["--runners", "2", "--lead", "1s", "--wait", "--output", "json"];
    let mut first = run.start(&[&options[..], &BRAKE].concat());
    let _agents = ["a", "b"].map(|runner| run.agent_with(&script("collapses.js"), runner, &[]));
    let result = summary(&first.ends_with(99));
    let problems = &result["tminus"]["problems"];
    assert!(problems[0].to_string().contains(STOPPED) && problems[1].is_null(), "{problems}");
    let refused = run.target.requests("/refused/order").len();
    assert!(refused > 0);
    let again = &summary(&run.start(&options).ends_with(99))["tminus"]["problems"];
    assert_eq!(again[0], problems[0]);
    assert!(
        again[1].to_string().contains("already delivered") && again[2].is_null(),
        "{again}"
    );
}

#[test]
fn a_pipe_does_not_hide_the_stop() {
    let local = Local::default();
    let mut command = local.command(&[], "--runners 2 --output json");
    command
        .args(BRAKE)
        .args(["--", "sh", "-c", r#"k6 run "$0" | tee log"#]);
    let result = summary(&Process::start(command.arg(script("collapses.js"))).ends_with(99));
    assert!(result["tminus"]["verdict"].to_string().contains(STOPPED), "{result}");
    assert_eq!(result["tminus"]["stop"]["threshold"], "http_req_failed rate<0.1");
}

#[test]
fn nothing_after_the_load_is_judged() {
    let local = Local::default();
    let script = local.directory.path().join("a.js");
    let code = "import http from 'k6/http'; import { sleep } from 'k6';
        export default () => {};
        export function teardown() { for (let n = 0; n < 8; n++) { sleep(1); http.get(`${__ENV.TARGET}/refused/a`); } }";
    fs::write(&script, code).unwrap();
    Process::start(local.command(&[&script], "--runners 1").args(BRAKE)).ends_with(0);
    assert_eq!(local.target.requests("/refused/a").len(), 8);
}

#[test]
fn what_cannot_be_guarded_is_refused_before_the_load() {
    for (arguments, reason) in [
        (&["local", "a.js", "--stop-if-missed", "checks: rate>0.9"][..], "knows only"),
        (&["local", "a.js", "--find-limit", BRAKE[0], BRAKE[1]], "--find-limit"),
        (&["start", "--job", "a", BRAKE[0], BRAKE[1]], "needs --wait"),
    ] {
        let output = Process::start(Command::new(program("tminus")).args(arguments)).ends_with(64);
        assert!(output.contains(reason), "{output}");
    }
}
