//! With `--start-only`, a team learns whether it reached its plan, and whether it beat its last run.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Local, Process, program};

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
fn a_run_is_compared_with_the_last_one_and_no_exit_code_depends_on_it() {
    let local = shop();
    for (results, options, expected) in [
        ("fast", "--history history", "there is no earlier run yet"),
        ("slow", "--history history SPEED=slow", "worse: "),
        ("mended", "--history history", "better: "),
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
    assert!(
        compare(&local, "fast slow --baseline-fail 10%", 64)
            .contains("give the script a threshold")
    );

    let log = run(&local, "measured", "--history history --baseline-fail 10%");
    assert!(
        log.contains(
            "compared nothing, because the earlier runs differ from this one in --start-only"
        ),
        "{log}"
    );
    assert!(compare(&local, "fast measured", 64).contains("it ran with --start-only"));
    let page = read(&local, "history/history.html");
    for expected in [
        "with --start-only: 3 runs",
        "95th percentile of the slowest runner",
        "<b>worse</b>",
        ">runners</th>",
        "Stage main: 1 run",
    ] {
        assert!(page.contains(expected), "{expected}: {page}");
    }

    let gate = "shop.js --runners 2 --baseline fast --baseline-fail 10%";
    let refusal = local.start(&[], gate).ends_with(64);
    assert!(refusal.contains("--baseline-fail has nothing to compare with"), "{refusal}");
}
