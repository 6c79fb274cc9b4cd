//! `tminus local -- COMMAND` runs the command once, and each `k6 run` in it looks like one k6.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::sys::signal::{Signal, killpg};
use serde_json::Value;
use tminus_tests::{Local, Mode, Process, program, test_in_both_modes, until, write_program};

test_in_both_modes!(
    a_test_counts_only_if_it_got_past_its_setup,
    a_command_cannot_ignore_a_test_that_never_started,
    a_retry_makes_up_for_a_test_that_never_started,
    another_test_of_its_script_passes_no_gate_for_a_test_that_never_started,
    a_command_can_search_what_k6_prints,
    no_command_reads_the_summary_of_an_earlier_run,
    the_exit_code_and_the_files_are_those_of_the_command,
    an_output_is_joined_or_named_wherever_it_is_set,
    the_name_of_a_test_has_no_values_from_the_command,
    a_signal_stops_the_test_once_and_ends_the_command,
    a_k6_that_crashes_at_once_is_still_k6,
);

/// It makes 6 orders. With `LIMIT=5`, its threshold holds for a part of them, but not for all.
const ORDERS: &str = "
import { check } from 'k6';
import { Counter } from 'k6/metrics';
const orders = new Counter('orders');
export const options = { vus: 3, iterations: 6, thresholds: { orders: [`count<${__ENV.LIMIT || 7}`] } };
export default function () { orders.add(1); check(1, { paid: () => true }); }
";
const WITH_REPORT: &str = "
export { default, options } from './orders.js';
export function handleSummary(data) {
  const orders = data.metrics.orders.values.count;
  return { stdout: `orders:\n${orders}`, 'report.txt': `${orders} orders` };
}
";
const LOGS_REPORT: &str = "
export { default } from './orders.js';
export function handleSummary() { console.log('is logged'); return { stderr: 'is written' }; }
";
const NO_LOGIN: &str = "
export { default, handleSummary } from './no-numbers.js';
export function setup() { throw new Error('no login'); }
";
const NO_NUMBERS: &str = "
export default function () {}
export const handleSummary = async () => ({ 'report.txt': 'new' });
";
const SLOW_FIRST: &str = "
import { sleep } from 'k6';
export default function () { sleep(__ENV.TMINUS_INDEX === '0' ? 1 : 0); }
";
const SLOW_REPORT: &str = "
export { default } from './slow-first.js';
export { handleSummary } from './no-numbers.js';
";
const THROWS: &str = "export default function () { throw new Error('no token'); }";
const ENDLESS: &str = "
import http from 'k6/http';
import { sleep } from 'k6';
export const options = { vus: 1, duration: '5m' };
export default function () { http.get(`${__ENV.TARGET}/load/a`); sleep(0.1); }
";
const MAKEFILE: &str = "
load:
\tmkdir build && cp *.js build/ && echo built >>steps
\tk6 version >/dev/null
\tcd build && k6 run -q with-report.js >printed.txt && echo first >>../steps
\tk6 run -q --summary-export summary.json --out csv=rows.csv -e LIMIT=$(MOST) build/orders.js
\tgrep -q '\"count\": 6' summary.json && echo checked >>steps
";

fn project() -> Local {
    let local = Local::default();
    for (name, content) in [
        ("orders.js", ORDERS),
        ("with-report.js", WITH_REPORT),
        ("logs-report.js", LOGS_REPORT),
        ("no-login.js", NO_LOGIN),
        ("no-numbers.js", NO_NUMBERS),
        ("slow-first.js", SLOW_FIRST),
        ("slow-report.js", SLOW_REPORT),
        ("throws.js", THROWS),
        ("endless.js", ENDLESS),
        ("Makefile", MAKEFILE),
    ] {
        fs::write(local.directory.path().join(name), content).unwrap();
    }
    local
}

fn shell(local: &Local, options: &str, line: &str) -> Command {
    let mut command = local.command(&[], options);
    command.args(["--", "sh", "-c", line]);
    command
}

/// Empty if there is no such file.
fn read(local: &Local, file: &str) -> String {
    fs::read_to_string(local.directory.path().join(file)).unwrap_or_default()
}

fn json(local: &Local, file: &str) -> Value {
    serde_json::from_str(&read(local, file)).unwrap_or_default()
}

/// The names of the files in the project, without those of tminus and of single runners.
fn files(local: &Local) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for directory in [".", "build"] {
        for file in fs::read_dir(local.directory.path().join(directory)).unwrap() {
            names.insert(format!("{directory}/{}", file.unwrap().file_name().display()));
        }
    }
    names.retain(|name| name != "./out");
    names
}

#[test]
fn a_makefile_does_the_same_as_with_plain_k6() {
    for (limit, code, steps) in [("7", 0, "built\nfirst\nchecked\n"), ("5", 2, "built\nfirst\n")] {
        let (plain, ours) = (project(), project());
        let make = format!("make MOST={limit} load");
        let mut plain_shell = Command::new("sh");
        plain_shell.args(["-c", &format!("PATH=$PWD/bin:$PATH {make}")]);
        let mut plain_run = Process::start(plain_shell.current_dir(&plain.directory));
        let output =
            Process::start(&mut shell(&ours, "--runners 3 --split", &make)).ends_with(code);
        plain_run.ends_with(code);

        assert_eq!(files(&ours), files(&plain), "{output}");
        assert_eq!(read(&ours, "steps"), steps, "{output}");
        for file in ["steps", "build/report.txt", "build/printed.txt"] {
            assert_eq!(read(&ours, file), read(&plain, file), "{file}: {output}");
        }
        let (summary, of_k6) = (json(&ours, "summary.json"), json(&plain, "summary.json"));
        for part in [
            "/root_group",
            "/metrics/checks",
            "/metrics/orders/count",
            "/metrics/orders/thresholds",
        ] {
            assert!(of_k6.pointer(part).is_some(), "{part}: {of_k6}");
            assert_eq!(summary.pointer(part), of_k6.pointer(part), "{part}: {output}");
        }
        for row in ["metric_name,", "\norders,"] {
            let count = |local| read(local, "rows.csv").matches(row).count();
            assert_eq!(count(&ours), count(&plain), "{row}: {output}");
        }

        assert_eq!(json(&ours, "out/summary.json")["tminus"]["exitCode"], code);
        for test in ["test-1", "test-2"] {
            assert_eq!(
                json(&ours, &format!("out/{test}/summary.json"))["metrics"]["orders"]["count"],
                6
            );
        }
        let junit = read(&ours, "out/junit.xml");
        assert!(junit.contains("test-2.main.thresholds"), "{junit}");
        assert_eq!(junit.contains("<failure"), code != 0, "{junit}");
        let last_lines = output.lines().rev().take(3).collect::<Vec<_>>().join("\n");
        assert!(
            last_lines.contains("with-report.js") && last_lines.contains("orders.js"),
            "{output}"
        );
    }
}

fn a_command_can_search_what_k6_prints(mode: Mode) {
    let line =
        "k6 run orders.js >summary; k6 run -q with-report.js >report; k6 run logs-report.js 2>log";
    let (plain, ours) = (project(), project());
    let mut plain_shell = Command::new("sh");
    plain_shell.args(["-c", &format!("PATH=$PWD/bin:$PATH; {line}")]);
    Process::start(plain_shell.current_dir(&plain.directory)).ends_with(0);
    Process::start(&mut shell(&ours, &mode.with("--runners 2 LIMIT=13"), line)).ends_with(0);
    let summaries = mode.choose(1, 2);
    for (file, text) in [
        ("summary", "p(95)="),
        ("report", "orders:\n"),
        ("log", "is logged"),
        ("log", "is written"),
    ] {
        let count = |local| read(local, file).matches(text).count();
        assert_eq!([count(&plain), count(&ours)], [1, summaries], "{text}: {}", read(&ours, file));
    }
    assert_eq!(read(&ours, "report"), mode.choose("orders:\n12", "orders:\n6\norders:\n6\n"));
}

fn no_command_reads_the_summary_of_an_earlier_run(mode: Mode) {
    for k6 in [
        "k6 run no-numbers.js",
        "k6 run no-login.js",
        "k6 run --summary-export report.txt orders.js",
        "(cd bin && K6_SUMMARY_EXPORT=../report.txt k6 run ../orders.js)",
        ": $TMINUS_INDEX; k6 run --summary-export=report.txt slow-first.js",
        ": $TMINUS_INDEX; k6 run slow-report.js",
    ] {
        let local = project();
        fs::write(local.directory.path().join("report.txt"), "yesterday").unwrap();
        let line = format!("{k6}; ! grep yesterday report.txt");
        let code = if k6.contains("no-login") { 78 } else { 0 };
        let output = Process::start(&mut shell(&local, &mode.with("--runners 2 LIMIT=13"), &line))
            .ends_with(code);
        let has_whole = mode == Mode::Measuring;
        assert_eq!(local.directory.path().join("report.txt").exists(), has_whole, "{k6}: {output}");
        assert_eq!(output.contains("out/parts/report.runner-"), !has_whole, "{k6}: {output}");
    }
}

fn the_exit_code_and_the_files_are_those_of_the_command(mode: Mode) {
    let missed = mode.choose("count of orders is 12", "thresholds on metrics");
    let mut runs = Vec::new();
    for (line, code, says) in [
        ("k6 run -e LIMIT=6 orders.js && echo released", 99, missed),
        ("k6 run orders.js; exit 3", 3, "its own exit code, after 1 of 1 test failed"),
        (
            "k6 run -e LIMIT=13 orders.js; exit 3",
            3,
            "the command failed, but none of its tests",
        ),
        ("k6 run orders.js || true", 0, "the command ignored"),
        (
            "env -i LIMIT=13 K6_NO_USAGE_REPORT=true $(command -v k6) run - <orders.js",
            0,
            "passed",
        ),
        ("k6 run orders.js; exit $((TMINUS_INDEX * 3))", 99, missed),
        (
            "LIMIT=13 k6 run orders.js; exit $((TMINUS_INDEX * 3))",
            3,
            "failed after k6 had finished",
        ),
    ] {
        let local = project();
        let run = Process::start(&mut shell(&local, &mode.with("--runners 2 LIMIT=6"), line));
        runs.push((line, code, says, local, run));
    }
    for (line, code, says, local, mut run) in runs {
        let output = run.ends_with(code);
        assert!(!output.contains("released"), "{output}");
        assert_eq!(
            output.contains("runs the whole command"),
            line.contains("TMINUS_INDEX"),
            "{output}"
        );
        let summary = json(&local, "out/summary.json");
        assert_eq!(summary["tminus"]["exitCode"], code, "{line}");
        assert_eq!(
            summary["metrics"]["orders"]["count"].as_u64(),
            mode.choose(Some(12), None),
            "{line}"
        );
        let markdown = read(&local, "out/summary.md");
        assert!(
            markdown
                .lines()
                .next()
                .is_some_and(|verdict| verdict.contains(says)),
            "{markdown}"
        );
        assert!(read(&local, "out/report.html").contains(says), "{line}");
        assert!(code == 0 || read(&local, "out/junit.xml").contains("<failure"), "{line}");
    }
}

#[test]
fn a_command_hides_neither_a_warning_nor_a_failed_gate() {
    let gate = "--threshold iterations:count>100";
    let mut runs = Vec::new();
    for (options, line, code, colour, says) in [
        (
            "",
            "k6 run orders.js; k6 run throws.js",
            0,
            "doubtful",
            "passed: 2 tests, but in test 2, throws.js, 1 of 1 iterations threw an exception",
        ),
        (
            gate,
            "k6 run orders.js | cat; k6 run orders.js | cat",
            99,
            "failed",
            "test 1, orders.js did not pass",
        ),
        (
            "--min-load 90%",
            "k6 run orders.js; k6 run missing.js || true",
            255,
            "failed",
            "test 2",
        ),
        (
            "--min-load 90%",
            "LIMIT=1 k6 run orders.js | cat",
            0,
            "doubtful",
            "the command ignored",
        ),
    ] {
        let local = project();
        let run = Process::start(&mut shell(&local, options, line));
        runs.push((line, code, colour, says, local, run));
    }
    for (line, code, colour, says, local, mut run) in runs {
        run.ends_with(code);
        let output = run.exact_output();
        let summary = json(&local, "out/summary.json");
        let verdict = summary["tminus"]["verdict"].as_str().unwrap();
        assert!(verdict.contains(says), "{line}: {verdict}");
        assert!(output.trim_end().ends_with(verdict), "{output}");
        let page = read(&local, "out/report.html")
            .replace("&gt;", ">")
            .replace("&quot;", "\"")
            .replace("&#39;", "'");
        assert!(page.contains(&format!(r#"<b class="{colour}">{verdict}"#)), "{page}");
        assert!(page.contains(r#"href="test-1/report.html""#), "{page}");
        assert!(read(&local, "out/test-1/report.html").contains("orders"), "{line}");
        assert!(read(&local, "out/summary.md").contains(" test 1, orders.js: "), "{line}");
    }
}

fn an_output_is_joined_or_named_wherever_it_is_set(mode: Mode) {
    for flags in ["--out csv --out json", "--config k6.json"] {
        let local = project();
        let line = format!(
            r#"mkdir load && cd load && echo '{{"out": ["csv", "json"]}}' >k6.json && k6 run {flags} ../orders.js"#
        );
        let output = Process::start(&mut shell(&local, &mode.with("--runners 2 --split"), &line))
            .ends_with(0);
        let rows = read(&local, "load/file.csv");
        assert_eq!(
            rows.lines()
                .filter(|row| row.starts_with("orders,"))
                .count(),
            6,
            "{output}"
        );
        assert_eq!(
            output.contains("the samples are in the runners' logs"),
            mode == Mode::Measuring,
            "{output}"
        );
        assert_eq!(output.contains(r#""type":"Point""#), mode == Mode::StartOnly, "{output}");
    }
}

fn the_name_of_a_test_has_no_values_from_the_command(mode: Mode) {
    for (command, name) in [
        (
            &["sh", "-c", "k6 run -e PASSWORD=hunter2 orders.js >/dev/null"][..],
            "orders.js",
        ),
        (&["sh", "-c", "k6 run orders.js; : $TMINUS_INDEX hunter2"], "sh"),
        (&["sh", "load.sh", "PASSWORD=hunter2"], "orders.js"),
        (&["sh", "load.sh"], "load.sh"),
    ] {
        let local = project();
        fs::write(local.directory.path().join("load.sh"), "k6 run orders.js").unwrap();
        Process::start(local.command(&[], &mode.with("")).arg("--").args(command)).ends_with(0);
        assert_eq!(json(&local, "out/summary.json")["tminus"]["subject"], name, "{command:?}");
    }
}

#[test]
fn no_command_passes_baseline_fail_without_a_comparison() {
    let local = project();
    let line = "k6 run orders.js && k6 run with-report.js";
    Process::start(&mut shell(&local, "--results old", line)).ends_with(0);
    Process::start(&mut shell(
        &local,
        "--results other",
        "k6 run no-numbers.js; k6 run no-numbers.js",
    ))
    .ends_with(0);
    fs::write(local.directory.path().join("empty.json"), r#"{"metrics": {}}"#).unwrap();
    for (baselines, code, says) in [
        ("old/test-1/summary.json old/test-2/summary.json", 0, "passed: 2 tests"),
        ("old/test-1/summary.json", 0, "this test is new"),
        ("other", 99, "--baseline has none of these tests"),
        ("other/test-1", 64, "needs a summary.json of the same script"),
        ("old/summary.json", 0, "passed: 2 tests"),
        ("old/test-1 empty.json", 99, "no baseline can be used"),
        ("empty.json", 64, "it has no metrics"),
    ] {
        // The tests take milliseconds, so their times vary a lot.
        let options = format!("--baseline {baselines} --baseline-fail 100000000%");
        let output = Process::start(&mut shell(&local, &options, line)).ends_with(code);
        assert!(output.contains(says), "{baselines}: {output}");
    }
}

#[test]
fn a_gate_fails_if_a_failed_suite_lacks_an_earlier_test() {
    let local = project();
    let run = |results: &str, line: &str| {
        Process::start(&mut shell(&local, &format!("--results {results}"), line)).code()
    };
    run("old", "k6 run orders.js; k6 run with-report.js; k6 run no-numbers.js");
    for (line, compared, code) in [
        ("k6 run orders.js; k6 run with-report.js", "new", 0),
        ("k6 run orders.js; k6 run with-report.js; exit 1", "new", 99),
        ("k6 run orders.js; exit 1", "new", 99),
        ("k6 run orders.js; exit 1", "new/test-1", 0),
    ] {
        run("new", line);
        let mut compare = Command::new(program("tminus"));
        compare.args(["compare", "old", compared, "--baseline-fail", "100000000%"]);
        let output = Process::start(compare.current_dir(&local.directory)).ends_with(code);
        assert_eq!(output.trim_end().ends_with("lacks an earlier test"), code != 0, "{output}");
    }
}

#[test]
fn a_script_has_the_name_of_its_file_and_matches_an_old_result_with_that_of_its_url() {
    let local = project();
    let run = |options| {
        Process::start(&mut shell(
            &local,
            options,
            "cat orders.js >'größe %41.js'; echo //$$ >>'größe %41.js'; k6 run g*.js",
        ))
        .ends_with(0)
    };
    run("");
    let mut old = json(&local, "out/summary.json");
    assert_eq!(old["tminus"]["tested"]["scripts"][0], "größe %41.js");
    old["tminus"]["tested"]["scripts"][0] = "gr%C3%B6%C3%9Fe%20%2541.js".into();
    old["tminus"]["version"].take();
    fs::write(local.directory.path().join("old.json"), old.to_string()).unwrap();
    run("--baseline old.json --baseline-fail 100000000%");
    assert!(json(&local, "out/summary.json")["tminus"]["change"].is_string());
}

fn a_command_cannot_ignore_a_test_that_never_started(mode: Mode) {
    for (options, line) in [
        ("--runners 2 --warm-up 50%", "k6 run no-login.js; true"),
        ("--runners 1", "k6 run missing.js; k6 run orders.js"),
    ] {
        let local = project();
        let output = Process::start(&mut shell(&local, &mode.with(options), line)).ends_with(78);
        assert!(output.contains("the command exited with 0, but test 1"), "{output}");
    }
}

fn a_retry_makes_up_for_a_test_that_never_started(mode: Mode) {
    for (options, line, code) in [
        (
            mode.choose("--threshold iterations:count>0", ""),
            "k6 run -e A=1 -e B=2 a.js || (cd bin; UP=1 k6 run -e B=2 --env=A=1 ../a.js)",
            0,
        ),
        ("", "k6 run a.js || k6 run -e UP=1 a.js", 0),
        ("", "cp a.js bin; k6 run a.js || k6 run -e UP=1 bin/a.js", 78),
        ("", "k6 run - <a.js || k6 run -e UP=1 - <a.js", 0),
        ("", "cat a.js | k6 run - || cat orders.js | k6 run -", 78),
    ] {
        let local = project();
        let script = "export function setup() { if (!__ENV.UP) throw new Error('down'); }
            export default function () {}";
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        let output = Process::start(&mut shell(&local, &mode.with(options), line)).ends_with(code);
        assert_eq!(output.contains("ignored that 1 of 2 tests failed"), code == 0, "{output}");
    }
}

fn another_test_of_its_script_passes_no_gate_for_a_test_that_never_started(mode: Mode) {
    let mut gates = vec![("--history history --baseline-fail 10%", 78)];
    gates.extend(mode.choose(Some(("--threshold iterations:count>0", 107)), None));
    for (gate, code) in gates {
        let local = project();
        let script =
            "export function setup() { if (__ENV.TEST === 'browse') throw new Error('down'); }
            export default function () {}";
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        let line = "k6 run -e TEST=browse a.js; k6 run -e TEST=pay a.js; true";
        let output = Process::start(&mut shell(&local, &mode.with(gate), line)).ends_with(code);
        assert!(output.contains("the command exited with 0, but test 1"), "{output}");
    }
}

#[test]
fn a_retry_has_the_baseline_of_its_first_attempt() {
    let local = project();
    let line = "cp orders.js a.js; k6 run a.js";
    Process::start(&mut shell(&local, "--results before", line)).ends_with(0);
    let retry = format!("cp no-login.js a.js; k6 run a.js || {{ {line}; }}");
    let output = Process::start(&mut shell(&local, "--baseline before", &retry)).ends_with(0);
    assert!(
        json(&local, "out/test-2/summary.json")["tminus"]["change"].is_string(),
        "{output}"
    );
}

fn a_test_counts_only_if_it_got_past_its_setup(mode: Mode) {
    for (function, code) in [
        ("function setup() { throw new Error('down'); }", 78),
        ("async function setup() { throw new Error('down'); }", 78),
        ("const setup = function logIn() { throw new Error('down'); };", 78),
        ("function setup() { exec.test.abort('down'); }", 78),
        (
            "function setup() {}; export function teardown() { sleep(3); throw new Error('down'); }",
            0,
        ),
        ("async function setup() { throw 'without a stack trace'; }", 78),
        (
            "function setup() {}; export function teardown() { sleep(3); exec.test.abort(); }",
            0,
        ),
        ("function setup() { return true; }", 0),
    ] {
        for runners in [1, 2] {
            let local = project();
            let load =
                "export default function (aborts) { if (aborts) { sleep(3); exec.test.abort(); } }";
            let script = format!(
                "import exec from 'k6/execution'; import {{ sleep }} from 'k6'; export {function}; {load}"
            );
            fs::write(local.directory.path().join("a.js"), script).unwrap();
            let options = mode.with(&format!("--runners {runners} --tests 1"));
            let output =
                Process::start(&mut shell(&local, &options, "k6 run a.js || true")).ends_with(code);
            assert_eq!(output.contains("0 of 1 test ran"), code != 0, "{output}");
        }
    }
}

fn a_signal_stops_the_test_once_and_ends_the_command(mode: Mode) {
    for (signal, is_for_group, code) in [
        (Signal::SIGTERM, false, 76),
        (Signal::SIGTERM, true, 76),
        (Signal::SIGKILL, false, 137),
    ] {
        let local = project();
        let mut command =
            shell(&local, &mode.with("--runners 2"), "k6 run endless.js; touch released");
        let mut run = Process::start(command.process_group(0));
        until("the load", || (!local.target.is_idle()).then_some(()));
        if is_for_group {
            killpg(run.id(), signal).unwrap();
        } else {
            run.signal(signal);
        }
        let output = run.ends_with(code);
        let summary =
            until("the result", || Some(json(&local, "out/summary.json")).filter(Value::is_object));
        assert_eq!(summary["tminus"]["exitCode"], 76, "{output}");
        assert_eq!(
            summary["tminus"]["unfinished"],
            Value::Array(Vec::new()),
            "no runner was killed"
        );
        assert!(!local.directory.path().join("released").exists(), "{output}");
    }
}

fn a_k6_that_crashes_at_once_is_still_k6(mode: Mode) {
    let local = project();
    let path = local.directory.path().join("shims/k6");
    fs::create_dir(path.parent().unwrap()).unwrap();
    let crash = "#!/bin/sh\nprintf 'panic: no license\\n\\nmain.main()\\n' >&2\nexit 2\n";
    write_program(&path, crash);
    let mut command = local.command(&[], &mode.with(""));
    Process::start(command.args(["--", "shims/k6", "run", "orders.js"])).ends_with(2);
    let markdown = read(&local, "out/summary.md");
    assert!(markdown.contains("panic: no license"), "{markdown}");
}

#[test]
fn each_test_is_compared_with_the_results_that_its_command_replaces() {
    let local = project();
    let line = "k6 run orders.js && k6 run with-report.js";
    Process::start(&mut shell(&local, "", line)).ends_with(0);
    let field = |test: usize, name: &str| {
        json(&local, &format!("out/test-{test}/summary.json"))["tminus"][name].clone()
    };
    let starts = [1, 2].map(|test| field(test, "startAt"));
    Process::start(&mut shell(&local, "--baseline out", line)).ends_with(0);
    assert_eq!([1, 2].map(|test| field(test, "baselineRuns")[0]["startAt"].clone()), starts);
}

#[test]
fn the_steps_of_a_command_belong_to_the_main_stage() {
    let local = project();
    let script = "export default () => console.log(`k6 is in ${__ENV.TMINUS_STAGE}`);";
    fs::write(local.directory.path().join("a.js"), script).unwrap();
    let line = "k6 run a.js && echo $TMINUS_STAGE >>stages";
    let output = Process::start(&mut shell(&local, "--warm-up 100%", line)).ends_with(0);
    assert_eq!(read(&local, "stages"), "main\n", "{output}");
    assert!(
        read(&local, "out/warm-up/runner-1.log").contains("k6 is in warm-up"),
        "{output}"
    );
}

#[test]
fn an_installed_k6_may_choose_its_version_in_a_branch() {
    let local = project();
    let installed = local.directory.path().join("bin/k6");
    fs::rename(&installed, local.directory.path().join("bin/k6-new")).unwrap();
    let shim = "case $VERSION in\n  old) k6-old \"$@\" ;;\n  *) k6-new \"$@\" ;;\nesac";
    write_program(&installed, format!("#!/bin/sh\n{shim}\n"));
    let output = local
        .start(&[], "orders.js --runners 2 LIMIT=13")
        .ends_with(0);
    assert_eq!(json(&local, "out/summary.json")["metrics"]["orders"]["count"], 12, "{output}");
}
