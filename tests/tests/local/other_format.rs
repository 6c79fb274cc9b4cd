//! Programs of different formats refuse each other, and the target gets no request, not even from setup().
//!
//! The other program is a stand-in, which writes only what all formats have in common.

use std::fs;
use std::path::PathBuf;

use protocol::VERSION;
use serde_json::{Value, json};
use tminus_tests::{Local, Mode, Process, Run, script, test_in_both_modes, write_program};

test_in_both_modes!(
    local_refuses_an_agent,
    start_refuses_an_agent,
    a_latecomer_is_named_and_the_others_go_on,
);

const USAGE: i32 = 64;
const INCOMPLETE: i32 = 78;
const OTHER_VERSION: &str = "99.0.0";
const OTHER_FORMAT: u32 = 99;

/// Writes `$REPORT` under its runner's name, and waits for the abort.
const OTHER_AGENT: &str = r#"#!/bin/sh
while [ "$1" != -- ]; do
    case $1 in
        --store) store=${2#dir:} ;;
        --run) run=$2 ;;
        --runner) runner=$2 ;;
    esac
    shift
done
cd "$store/$run" || exit
echo "$REPORT" | sed "s/RUNNER/$runner/" >"$runner.draft"
mv "$runner.draft" "reports/main.$runner"
while [ -d "$store/$run" ] && [ ! -e published/abort ] && [ ! -e published/main.abort ]; do sleep 0.1; done
"#;

fn cure_for_other_agent() -> String {
    format!("has tminus-agent {OTHER_VERSION}. Replace it with {VERSION}.")
}

fn other_report(runner: &str, phase: &str) -> Value {
    json!({"version": OTHER_VERSION, "format": OTHER_FORMAT, "stage": "main", "runner": runner, "phase": phase})
}

fn other_message() -> Value {
    json!({"version": OTHER_VERSION, "format": OTHER_FORMAT, "content": "unknown"})
}

fn path_in_store(run: &Run, name: &str) -> PathBuf {
    run.directory.path().join("r").join(name)
}

fn write_to_store(run: &Run, name: &str, document: &Value) {
    let path = path_in_store(run, name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let draft = path_in_store(run, "draft");
    fs::write(&draft, document.to_string()).unwrap();
    fs::rename(draft, path).unwrap();
}

fn start(run: &Run, mode: Mode, options: &str) -> Process {
    run.start(&mode.with(options).split(' ').collect::<Vec<_>>())
}

fn local_refuses_an_agent(mode: Mode) {
    for runners in [1, 2] {
        let local = Local::default();
        let agent = local.directory.path().join("other-agent");
        write_program(&agent, OTHER_AGENT);
        let options = mode.with(&format!("--runners {runners}"));
        let mut command = local.command(&[&script("load.js")], &options);
        command.arg("--agent").arg(agent);
        command.env("REPORT", other_report("RUNNER", "ready").to_string());
        let output = Process::start(&mut command).ends_with(USAGE);
        assert!(output.contains(&cure_for_other_agent()), "{output}");
    }
}

fn start_refuses_an_agent(mode: Mode) {
    let run = Run::default();
    let mut todays = run.agent("a", &[]);
    write_to_store(&run, "reports/main.b", &other_report("b", "ready"));
    let output = start(&run, mode, "--wait --runners 2").ends_with(USAGE);
    assert!(output.contains(&format!("b {}", cure_for_other_agent())), "{output}");
    assert_ne!(todays.code(), 0);
    assert!(!path_in_store(&run, "published/main").exists(), "there is a start time");
    assert_eq!(run.target.all_requests(), [], "{output}");
}

fn a_latecomer_is_named_and_the_others_go_on(mode: Mode) {
    let run = Run::default();
    let mut todays = run.agent("a", &["DURATION=until-enough"]);
    let options = "--wait --runners 2 --min-runners 1 --wait-for-others 0s --late join";
    let mut scheduler = start(&run, mode, options);
    run.wait_for("a", "running");
    write_to_store(&run, "reports/main.b", &other_report("b", "ready"));
    run.target.end_load();
    let output = scheduler.ends_with(INCOMPLETE);
    todays.ends_with(mode.choose(INCOMPLETE, 0));
    assert!(output.contains(&cure_for_other_agent()), "{output}");
    assert!(run.load_of("a") > 0, "{output}");
}

#[test]
fn an_agent_refuses_each_message_that_would_end_its_wait() {
    let cure = format!(
        "tminus {OTHER_VERSION} cannot work with tminus-agent {VERSION}. Use the same version of both."
    );
    for key in ["main.further-tests", "main.settings", "main.max-wait", "main"] {
        let run = Run::default();
        write_to_store(&run, &format!("published/{key}"), &other_message());
        let output = run.agent("a", &[]).ends_with(USAGE);
        assert!(output.contains(&cure), "{key}: {output}");
        assert_eq!(run.target.all_requests(), [], "{key}");

        // The other `tminus` learns from the report which agent it has met.
        let report = run.report_of("a").unwrap();
        assert_eq!((&*report.version, report.format), (VERSION, protocol::Format::CURRENT));
    }
}

#[test]
fn a_run_cannot_be_taken_over_but_can_be_aborted() {
    let run = Run::default();
    write_to_store(&run, "published/main", &other_message());
    write_to_store(&run, "reports/main.a", &other_report("a", "running"));
    let abort = path_in_store(&run, "published/abort");

    let cure = format!("tminus {OTHER_VERSION} has started this run. Follow it with that version");
    for mut second in [run.start(&["--wait", "--runners", "1"]), run.status()] {
        assert_ne!(second.code(), 0);
        let output = second.output();
        assert!(output.contains(&cure), "{output}");
    }
    assert!(!abort.exists() && !path_in_store(&run, "published/main.abort").exists());

    let output = run.abort().ends_with(0);
    assert!(output.contains("the run is aborted"), "{output}");
    // Agents of all formats read this message, so it is plain text.
    assert_eq!(fs::read_to_string(abort).unwrap(), "tminus abort");
}

#[test]
fn an_agent_obeys_the_abort_of_any_tminus() {
    let run = Run::default();
    let mut agent = run.agent("a", &["DURATION=until-enough"]);
    run.start(&["--runners", "1", "--lead", "1s"]).ends_with(0);
    run.wait_for("a", "running");
    fs::write(path_in_store(&run, "published/abort"), "tminus abort").unwrap();
    assert_ne!(agent.code(), 0);
    assert!(agent.output().contains("aborted"), "{}", agent.output());
}
