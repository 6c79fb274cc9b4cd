//! With `--start-only`, a team learns whether it reached its plan, and whether it beat its last run.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, Mode, Process, program, test_in_both_modes};

test_in_both_modes!(each_output_says_which_runs_are_called_before);

/// Each VU sends its requests one after the other, so all of them run, however slow this machine is.
const SCRIPT: &str = "import http from 'k6/http';
    export const options = {scenarios: {load: {executor: 'per-vu-iterations', vus: 2, iterations: Number(__ENV.EACH || 1)}}};
    export default () => { http.get(`${__ENV.TARGET}/${__ENV.SPEED}`); };";

fn shop() -> Local {
    let local =
        Local::with_latency(|path| Duration::from_secs(if path.ends_with("slow") { 3 } else { 0 }));
    fs::write(local.directory.path().join("shop.js"), SCRIPT).unwrap();
    local
}

fn run(local: &Local, results: &str, options: &str) -> String {
    let options = format!("shop.js --runners 2 --results {results} {options}");
    local.start(&[], &options).ends_with(0)
}

fn read(local: &Local, path: &str) -> String {
    fs::read_to_string(local.directory.path().join(path)).unwrap()
}

fn compare(local: &Local, arguments: &str, code: i32) -> String {
    let mut command = Command::new(program("tminus"));
    command.arg("compare").args(arguments.split(' '));
    Process::start(command.current_dir(&local.directory)).ends_with(code)
}

#[test]
fn each_output_says_how_much_of_the_plan_ran() {
    for (options, planned) in [("EACH=3", 12), ("EACH=3 --split", 6)] {
        let local = shop();
        let log = run(&local, "new", &format!("--start-only {options}"));
        let line = format!("ran {planned} of {planned} planned iterations");
        let files = ["new/summary.md", "new/report.html", "new/junit.xml"];
        for output in files
            .map(|path| read(&local, path))
            .into_iter()
            .chain([log])
        {
            assert!(output.contains(&line), "{options}: {output}");
        }
        let result: Value = serde_json::from_str(&read(&local, "new/summary.json")).unwrap();
        assert_eq!(result["tminus"]["load"]["made"], f64::from(planned));
    }
}

#[test]
fn a_run_is_compared_with_earlier_ones_of_its_mode_and_can_fail_a_gate() {
    let local = shop();
    for (results, options, expected) in [
        ("slow", "--history history SPEED=slow", "there is no earlier run yet"),
        ("fast", "--history history", "better: "),
        ("slow-again", "--history history SPEED=slow", "worse: "),
        (
            "longer",
            "--baseline slow EACH=2",
            "(4 iterations by 4 VUs before, 8 iterations by 4 VUs now)",
        ),
    ] {
        let log = run(&local, results, &format!("--start-only {options}"));
        assert!(log.contains(expected), "{results}: {log}");
    }
    assert!(compare(&local, "fast slow", 0).contains("! worse: "));
    assert!(compare(&local, "slow longer", 0).contains("! no conclusion"));
    let gate = "shop.js --runners 2 --start-only --baseline fast --baseline-fail 10% SPEED=slow";
    let failure = local.start(&[], gate).ends_with(99);
    assert!(failure.contains("is worse than before"), "{failure}");
    assert!(read(&local, "out/junit.xml").contains("<failure"));

    let log = run(&local, "measured", "--history history --baseline-fail 10%");
    assert!(
        log.contains(
            "judged nothing, because the earlier runs differ from this one in --start-only"
        ),
        "{log}"
    );
    assert!(compare(&local, "fast measured", 64).contains("it ran with --start-only"));
    let page = read(&local, "history/history.html");
    for expected in [
        ">4 builds. ",
        "each time is the slowest runner",
        "worse than ",
        ">runners</th>",
        "plan changed",
    ] {
        assert!(page.contains(expected), "{expected}: {page}");
    }

    let gate = "shop.js --runners 2 --baseline fast --baseline-fail 10%";
    let refusal = local.start(&[], gate).ends_with(64);
    assert!(refusal.contains("--baseline-fail has nothing to compare with"), "{refusal}");
}

fn each_output_says_which_runs_are_called_before(mode: Mode) {
    let local = shop();
    let first_build = "--history history GIT_COMMIT=4f2a9c1d77 BUILD_URL=https://ci.example.com/41";
    run(&local, "first", &mode.with(first_build));
    let log = run(&local, "second", &mode.with("--history history"));
    let file = |path| serde_json::from_str::<Value>(&read(&local, path)).unwrap()["tminus"].clone();
    let start = file("first/summary.json")["startAt"].clone();
    let time = start.as_str().unwrap()[..19].replace('T', " ");
    let files = ["second/summary.md", "second/report.html", "second/junit.xml"]
        .map(|path| read(&local, path));
    for output in files
        .into_iter()
        .chain([log, compare(&local, "first second", 0)])
    {
        // Markdown escapes punctuation.
        let text = output.replace('\\', "");
        assert!(
            text.contains(&format!("the run of {time} UTC, commit 4f2a9c1d, build")),
            "{output}"
        );
    }
    assert_eq!(file("second/summary.json")["baselineRuns"][0]["startAt"], start);

    run(&local, "third", &mode.with(""));
    let several = compare(&local, "second first third", 0);
    assert!(
        several.contains(&format!("before: the median of 2 runs, from {time} UTC to")),
        "{several}"
    );
}
