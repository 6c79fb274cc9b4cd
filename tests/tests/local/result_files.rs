//! tminus removes only the files that it has written, and loses none of its own. What a script logs or throws is
//! in none of them.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tminus_tests::{Local, Mode, Run, test_in_both_modes};

fn project(code: &str) -> Local {
    let local = Local::default();
    fs::write(local.directory.path().join("a.js"), code).unwrap();
    local
}

/// The paths of the files below a directory that contain a text.
fn files_with(text: &str, directory: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_with(text, &path));
        } else if String::from_utf8_lossy(&fs::read(&path).unwrap()).contains(text) {
            found.push(path.display().to_string());
        }
    }
    found
}

#[test]
fn another_programs_files_outlast_any_number_of_runs() {
    let local = project(
        "export default () => {}; export const handleSummary = () => ({'a.txt': 'script'});",
    );
    fs::write(local.directory.path().join("two.sh"), "k6 run a.js; k6 run a.js").unwrap();
    let results = local.directory.path().join("results");
    let run = |options: &str| local.start(&[], &format!("--results results --runners 2 {options}"));
    run("a.js").ends_with(0);
    let mut count = 0;
    for options in ["-- sh two.sh", "a.js", "a.js --start-only"] {
        fs::create_dir_all(results.join("handleSummary")).unwrap();
        for name in ["junit.xml", "handleSummary/a.txt"] {
            fs::write(results.join(name), "of unit tests").unwrap();
            count += 1;
        }
        let output = run(options).ends_with(0);
        assert_eq!(files_with("of unit tests", &results).len(), count, "{output}");
        let junit = fs::read_to_string(results.join("junit.xml")).unwrap();
        assert!(junit.contains("<testsuite"), "{output}");
        assert_eq!(results.join("test-1").exists(), options.contains("two.sh"), "{output}");
    }
    // A run that is refused leaves nothing else.
    run("a.js --typo").ends_with(64);
    let left = files_with("", &results);
    assert_eq!(left.len(), count);
    assert!(!left.iter().any(|path| path.ends_with("junit.xml")), "{left:?}");
}

#[test]
fn a_result_that_cannot_be_written_fails_the_run_after_it_is_printed() {
    let code = "import http from 'k6/http'; export default () => { http.get(__ENV.TARGET); };";
    let cases = [
        ("a.js", "results/junit.xml"),
        ("a.js --start-only", "results/junit.xml"),
        ("a.js", "history/history.html"),
        ("-- sh ignores.sh", "results/junit.xml"),
        ("-- sh two.sh", "results/test-1/junit.xml"),
    ];
    let started = cases.map(|(options, blocked)| {
        let local = project(code);
        let directory = local.directory.path();
        fs::write(directory.join("ignores.sh"), "k6 run a.js || true").unwrap();
        fs::write(directory.join("two.sh"), "k6 run a.js; k6 run a.js").unwrap();
        // No file can replace a directory.
        fs::create_dir_all(directory.join(blocked)).unwrap();
        let options = format!("--runners 2 --results results --history history {options}");
        (local.start(&[], &options), local)
    });
    for (mut tminus, local) in started {
        let output = tminus.ends_with(78);
        let last_line = output.lines().last().unwrap();
        assert!(last_line.contains("78") && last_line.contains("could not be"), "{output}");
        assert!(output.contains("p(95)"), "{output}");
        let json = fs::read(local.directory.path().join("results/summary.json")).unwrap();
        let summary: Value = serde_json::from_slice(&json).unwrap();
        assert_eq!(summary["tminus"]["exitCode"], 78, "{output}");
    }
}

test_in_both_modes!(only_the_terminal_has_the_words_of_a_script);

const SECRET: &str = "hunter-two";
const SCRIPT: &str = "import exec from 'k6/execution'; import { fail } from 'k6';
const secret = __ENV.PASSWORD, at = (place) => __ENV.AT === place;
if (at('init')) throw new TypeError(secret);
export function setup() { if (at('setup')) throw new RangeError(secret); if (at('promise')) Promise.reject(secret); }
export default function () {
  if (at('log')) console.error(secret);
  if (at('fail')) fail(secret);
  if (at('abort')) exec.test.abort(secret);
  if (at('mark')) exec.test.fail(secret);
}
export function teardown() { if (at('teardown')) throw secret; }";

fn only_the_terminal_has_the_words_of_a_script(mode: Mode) {
    let cases = [
        ("AT=init a.js", 107, "TypeError at a.js:3"),
        ("AT=setup a.js", 107, "setup() failed: RangeError at a.js:4"),
        ("AT=setup a.js --setup k6", 107, "RangeError at a.js:4"),
        ("AT=setup K6_LOG_FORMAT=raw a.js --setup k6", 107, "RangeError at a.js:4"),
        ("AT=promise a.js", 255, "setup() failed"),
        ("AT=log a.js", 0, "a logged error"),
        ("AT=fail a.js", 0, "a.js:7"),
        ("AT=abort a.js", 108, "the script aborted the test"),
        ("AT=abort -- sh two.sh", 108, "the script aborted the test"),
        ("AT=mark a.js", 110, "marked as failed"),
        ("AT=teardown a.js", 107, "teardown() failed: an exception at a.js:11"),
    ];
    for (options, code, in_page) in cases {
        let local = Local::default();
        let directory = local.directory.path();
        fs::write(directory.join("a.js"), SCRIPT).unwrap();
        fs::write(directory.join("two.sh"), "k6 run a.js; k6 run a.js").unwrap();
        let files = "--results files/results --history files/history";
        let options = mode.with(&format!("PASSWORD={SECRET} --runners 2 {files} {options}"));
        let output = local.start(&[], &options).ends_with(code);
        assert!(output.contains(SECRET), "{options}: {output}");
        assert!(!output.lines().last().unwrap().contains(SECRET), "{options}: {output}");
        assert_eq!(files_with(SECRET, &directory.join("files")), [""; 0], "{options}");
        let page = fs::read_to_string(directory.join("files/results/report.html")).unwrap();
        assert!(page.contains(in_page), "{options}: {page}");
    }
}

test_in_both_modes!(only_the_terminal_has_the_last_line_of_a_failed_command);

fn only_the_terminal_has_the_last_line_of_a_failed_command(mode: Mode) {
    let local = project("export default function () {}");
    let directory = local.directory.path();
    let command = "echo \"no login with $PASSWORD\"; exit 3; k6 run a.js";
    fs::write(directory.join("load.sh"), command).unwrap();
    let files = "--results files/results --history files/history";
    let options =
        format!("PASSWORD={SECRET} --runners 2 --command-runs per-runner {files} -- sh load.sh");
    let output = local.start(&[], &mode.with(&options)).ends_with(3);
    assert!(
        output.contains(&format!("the log ends with: no login with {SECRET}")),
        "{output}"
    );
    assert!(!output.lines().last().unwrap().contains(SECRET), "{output}");
    assert_eq!(files_with(SECRET, &directory.join("files")), [""; 0]);
    for file in ["results/summary.md", "results/junit.xml", "history/history.csv"] {
        let text = fs::read_to_string(directory.join("files").join(file)).unwrap();
        assert!(text.contains("the command failed") && text.contains("exit code 3"), "{text}");
    }
}

#[test]
fn a_pods_status_has_only_the_kind_and_the_place() {
    for (place, expected) in [("init", "TypeError at a.js:3"), ("setup", "RangeError at a.js:4")] {
        let local = Local::default();
        let [script, status] = ["a.js", "status"].map(|name| local.directory.path().join(name));
        fs::write(&script, SCRIPT).unwrap();
        let variables = [
            &format!("AT={place}")[..],
            &format!("PASSWORD={SECRET}"),
            &format!("TMINUS_TERMINATION_LOG={}", status.display()),
        ];
        let run = Run::default();
        let mut agent = run.agent_with(&script, "a", &variables);
        run.start(&["--runners", "1", "--wait"]).ends_with(107);
        let log = agent.ends_with(107);
        assert!(log.contains(SECRET), "{log}");
        let message = fs::read_to_string(status).unwrap();
        assert!(message.contains(expected) && !message.contains(SECRET), "{message}");
    }
}
