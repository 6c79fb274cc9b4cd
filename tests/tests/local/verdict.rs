//! A green result means what its reader thinks: the last lines say what k6 lets pass, and why a run has failed.

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::{Local, Process, Target, k6, k6_has, number, program, script};

struct Case {
    script: &'static str,
    /// Options of `tminus local`.
    options: &'static [&'static str],
    /// Variables of the script.
    variables: &'static [(&'static str, &'static str)],
    code: i32,
    /// Texts in the output.
    says: &'static [&'static str],
}

const TWO_RUNNERS: &[&str] = &["--runners=2"];
const ONE_RUNNER: &[&str] = &["--runners=1"];

const CASES: &[Case] = &[
    // The load is not what the script plans.
    Case {
        script: "asks-for-too-much",
        options: TWO_RUNNERS,
        variables: &[("EXECUTOR", "rate")],
        code: 0,
        says: &["% of 400\n", " of 400 planned iterations", "! passed, but ran "],
    },
    Case {
        script: "asks-for-too-much",
        options: &["--runners=2", "--split", "--min-load=50%"],
        variables: &[("EXECUTOR", "rate")],
        code: 99,
        says: &[" of 200 planned iterations", "% of the planned iterations, not 50%"],
    },
    Case {
        script: "asks-for-too-much",
        options: &["--runners=2", "--min-load=1%"],
        variables: &[("EXECUTOR", "shared")],
        code: 0,
        says: &[" of 400 planned iterations", "! passed, but ran "],
    },
    Case {
        script: "asks-for-too-much",
        options: &["--runners=1", "--min-load=95%"],
        variables: &[("EXECUTOR", "shared"), ("WITH_VUS", "yes")],
        code: 99,
        says: &[" of 200 planned iterations", "% of the planned iterations, not 95%"],
    },
    Case {
        script: "fails-checks",
        options: &["--runners=2", "--min-load=100%"],
        variables: &[],
        code: 0,
        says: &["completed...: 100% of 6\n", "! passed, but 6 of 6 checks failed\n"],
    },
    // The script itself says how many checks may fail.
    Case {
        script: "fails-checks",
        options: ONE_RUNNER,
        variables: &[("JUDGED", "yes")],
        code: 0,
        says: &["✓ passed: 1 of 1 threshold holds\n"],
    },
    // This threshold only makes k6 show the scenario's failures.
    Case {
        script: "shows-failures-by-scenario",
        options: ONE_RUNNER,
        variables: &[],
        code: 0,
        says: &["! passed: 1 of 1 threshold holds, but 3 of 3 requests failed"],
    },
    // k6 takes 0 for the value of a Trend without samples.
    Case {
        script: "misspells-a-tag",
        options: TWO_RUNNERS,
        variables: &[("THRESHOLD", "p(95)<500")],
        code: 0,
        says: &[
            "? waiting{shop:bern}",
            "passed: 1 threshold holds, but waiting{shop:bern} has no samples\n",
        ],
    },
    Case {
        script: "misspells-a-tag",
        options: ONE_RUNNER,
        variables: &[("THRESHOLD", "p(95)>5")],
        code: 99,
        says: &["p(95) of waiting{shop:bern} is 0, not >5\n"],
    },
    // Both thresholds hold over all runners.
    Case {
        script: "one-runner-is-bad",
        options: &["--runners=2", "--on-failure=continue"],
        variables: &[],
        code: 99,
        says: &[
            "exit code 99: runner-2: ended early after ",
            " s by broken rate<0.6, which was 100.00%\n",
            "broken rate<0.6 holds over all runners, but abortOnFail judges each runner alone. --stop-if-missed",
        ],
    },
    Case {
        script: "one-runner-is-bad",
        options: &["--runners=4", "--on-failure=continue"],
        variables: &[],
        code: 99,
        says: &["3 runners: ended early by broken rate<0.6\n"],
    },
    // The only threshold holds, and is not the reason.
    Case {
        script: "aborts-itself",
        options: &["--runners=2", "--on-failure=continue"],
        variables: &[],
        code: 108,
        says: &[
            "✗ failed with exit code 108: runner-1, runner-2: the script aborted the test at aborts-itself.js:6",
        ],
    },
    Case {
        script: "wants-rows-in-seconds",
        options: TWO_RUNNERS,
        variables: &[],
        code: 0,
        says: &[
            "iterations{scenario:default}: 4 ",
            "iteration_duration{scenario:default}\n",
            "waiting................   0.20s    0.20s",
        ],
    },
    Case {
        script: "near-its-limit",
        options: ONE_RUNNER,
        variables: &[],
        code: 0,
        says: &["✓ passed: 3 of 3 thresholds hold\n"],
    },
    Case {
        script: "fails-at-once",
        options: TWO_RUNNERS,
        variables: &[],
        code: 0,
        says: &["http_req_duration{expected_response:true}\n"],
    },
    // k6 counts iterations with an exception like all others.
    Case {
        script: "throws",
        options: TWO_RUNNERS,
        variables: &[],
        code: 0,
        says: &["! passed, but 6 of 8 iterations threw an exception\n"],
    },
    Case {
        script: "throws",
        options: TWO_RUNNERS,
        variables: &[("K6_LOG_FORMAT", "json")],
        code: 0,
        says: &["! passed, but 6 of 8 iterations threw an exception\n"],
    },
    Case {
        script: "throws",
        options: TWO_RUNNERS,
        variables: &[("K6_LOG_OUTPUT", "none")],
        code: 0,
        says: &[
            "! 2 runners could not count ",
            "! passed, but exceptions could not be counted\n",
        ],
    },
    // 20 orders in 2 s of setup(), and some 10 in 2 s of load.
    Case {
        script: "orders-in-setup",
        options: TWO_RUNNERS,
        variables: &[],
        code: 99,
        says: &["/s, not >20/s\n"],
    },
    // A `--min-load` that cannot be checked.
    Case {
        script: "../load",
        options: &["--runners=1", "--min-load=95%"],
        variables: &[("DURATION", "1s")],
        code: 64,
        says: &["no scenario plans its iterations"],
    },
];

fn start(case: &Case, target: &Target, directory: &Path) -> Process {
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--lead=1s", "--dir=out"])
        .args(case.options)
        .arg("--")
        .arg(k6())
        .args(["run", "--quiet"])
        .arg(script("verdict").join(case.script).with_extension("js"))
        .env("TARGET", &target.url)
        .envs(case.variables.iter().copied())
        .current_dir(directory);
    Process::start(&mut command)
}

/// `/slow` answers later than all others.
fn target() -> Target {
    let latency = |path: &str| Duration::from_millis(if path == "/slow" { 30 } else { 0 });
    Target::start("127.0.0.1:0", latency).unwrap()
}

#[test]
fn the_last_lines_say_what_the_result_is_worth() {
    let target = target();
    let mut wrong = Vec::new();
    // A few at once, as most of them only wait.
    for cases in CASES.chunks(4) {
        let mut started = Vec::new();
        for case in cases {
            let directory = TempDir::new().unwrap();
            started.push((case, start(case, &target, directory.path()), directory));
        }
        for (case, mut run, directory) in started {
            let code = run.code();
            let output = run.output();
            let says_all = case.says.iter().all(|text| output.contains(text));
            if code != case.code || !says_all {
                let Case { script, variables, says, .. } = case;
                wrong.push(format!("{script} {variables:?}: {code}, and not {says:?}\n{output}"));
            }
            // Some build servers read only this file.
            let junit =
                std::fs::read_to_string(directory.path().join("out/junit.xml")).unwrap_or_default();
            if matches!(code, 0 | 99) && junit.contains("<failure") != (code == 99) {
                wrong.push(format!("{} {:?}: {code}, but\n{junit}", case.script, case.options));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn an_error_in_the_init_code_is_also_that_of_a_warm_up() {
    for mode in ["", "--start-only"] {
        let local = Local::default();
        let source = "throw new Error('no users'); export default () => {};";
        fs::write(local.directory.path().join("a.js"), source).unwrap();
        let options = format!("a.js --runners 1 --warm-up 50% {mode}");
        let output = local.start(&[], options.trim_end()).ends_with(107);
        assert!(output.contains("no users"), "{output}");
    }
}

#[test]
fn an_error_before_the_start_is_told_once_and_by_the_verdict() {
    for (source, error, kind) in [
        ("export default function () { let x = ; }", "Unexpected", ""),
        (
            "open('./users.csv');\nexport default function () {}",
            "users.csv",
            "GoError at a.js:1",
        ),
        (
            "export function setup() { throw new Error('login refused'); }\nexport default function () {}",
            "login refused",
            "setup() failed: Error at a.js:1",
        ),
    ] {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), source).unwrap();
        let mut run = local.start(&[Path::new("a.js")], "--runners 3");
        let code = run.code();
        let output = run.output();
        // The code of a syntax error depends on k6's version.
        assert!([107, 255].contains(&code), "{code}: {output}");
        let verdict = output.lines().last().unwrap_or_default();
        assert!(!output.contains("REST API"), "{output}");
        // A syntax error has none of the script's words, and k6's version decides how its position is written.
        if error == "Unexpected" {
            assert!(verdict.contains(error), "{output}");
            assert!(verdict.contains("a.js:1:") || verdict.contains("a.js: Line 1:"), "{output}");
        } else {
            assert!(verdict.contains(kind) && !verdict.contains(error), "{output}");
        }
        let copies = output
            .lines()
            .filter(|line| line.contains(error) && !line.contains(r"\n\tat setup"));
        assert_eq!(copies.count(), 1, "{output}");
    }
}

/// The rate of a Counter of `ends-itself`. `runner`: the command that comes before k6.
fn rate_of_orders(runner: &[&str], end: &str, code: i32) -> f64 {
    let directory = TempDir::new().unwrap();
    let file = if runner.is_empty() { "summary.json" } else { "out/summary.json" };
    let mut command = Command::new(k6());
    if !runner.is_empty() {
        command = Command::new(program("tminus"));
        command.args(runner).args(["--dir=out", "--"]).arg(k6());
    }
    command.args(["run", "--quiet"]);
    if runner.is_empty() {
        command.arg("--summary-export=summary.json");
    }
    command
        .arg(script("verdict/ends-itself.js"))
        .env("END", end)
        .current_dir(&directory);
    Process::start(&mut command).ends_with(code);
    let summary = fs::read(directory.path().join(file)).unwrap();
    let summary: Value = serde_json::from_slice(&summary).unwrap();
    let rate = &summary["metrics"]["orders"]["rate"];
    rate.as_f64().unwrap()
}

/// k6 divides by the time of setup(), the load and teardown(). How long it waits after that does not count.
#[test]
fn rates_are_those_of_k6_however_the_load_ends() {
    let mut endings = vec![("abort", 108), ("in time", 0)];
    if k6_has("exec.test.fail()", [1, 0]) {
        endings.push(("fail", 110));
    }
    thread::scope(|scope| {
        for (end, code) in endings {
            scope.spawn(move || assert_rate_is_that_of_k6(end, code));
        }
    });
}

fn assert_rate_is_that_of_k6(end: &str, code: i32) {
    let expected = rate_of_orders(&[], end, code);
    for setup in ["--setup=early", "--setup=once"] {
        let rate = rate_of_orders(&["local", "--runners=1", setup], end, code);
        let difference = (rate / expected - 1.0).abs();
        assert!(difference < 0.2, "{end}, {setup}: {rate}, with k6 alone {expected}");
    }
}

#[test]
fn programs_read_how_much_of_the_load_was_made() {
    let directory = TempDir::new().unwrap();
    // The first one plans 400 iterations.
    start(&CASES[0], &target(), directory.path()).ends_with(0);
    let read = |file: &str| fs::read_to_string(directory.path().join("out").join(file));

    let summary = read("summary.json").unwrap();
    let summary: Value = serde_json::from_str(&summary).unwrap();
    let load = &summary["tminus"]["load"];
    assert_eq!(load["planned"], 400.0, "{summary}");
    assert_eq!(load["made"], number(&summary["metrics"]["iterations"]["count"]));

    let junit = read("junit.xml").unwrap();
    let (_, test) = junit
        .split_once("the planned load was made")
        .expect("there is a test for it");
    let message = format!(r#"<skipped message="{} of 400 planned iterations"/>"#, load["made"]);
    let message = message.replace(".0 ", " ");
    assert!(test.contains(&message), "{junit}");
}

#[test]
fn a_failed_test_says_in_each_format_what_went_wrong_and_when() {
    let case = Case {
        script: "goes-wrong",
        options: TWO_RUNNERS,
        variables: &[],
        code: 99,
        says: &[],
    };
    let directory = TempDir::new().unwrap();
    let target = target();
    let mut run = start(&case, &target, directory.path());
    assert_eq!(run.code(), case.code, "{}", run.output());
    let read = |file: &str| fs::read_to_string(directory.path().join("out").join(file));
    let [page, markdown, junit, json] =
        ["report.html", "summary.md", "junit.xml", "summary.json"].map(|file| read(file).unwrap());

    let output = run.output();
    for error in ["order … refused with status 500", "user … has no cart", "goes-wrong.js:15"] {
        assert!(output.contains(error), "{error}: {output}");
    }
    assert!(!output.contains("secret-of-url"), "{output}");
    for text in [&page, &markdown, &junit, &json] {
        assert!(text.contains("goes-wrong.js:15") && text.contains("a logged error"), "{text}");
        assert!(!text.contains("secret-of-") && !text.contains("has no cart"), "{text}");
    }
    for text in [
        "4 of 4 WebSocket connections failed",
        "/chat: status 200",
        "/products/{id}?key=…",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }

    let summary: Value = serde_json::from_str(&json).unwrap();
    // 8 HTTP requests and 4 WebSockets. `--find-limit` divides the failures of all protocols by this number.
    assert_eq!(summary["tminus"]["scenarios"][0]["requests"], 12, "{summary}");
    let errors = &summary["tminus"]["errors"]["mostFrequent"];
    assert!(errors[2].is_null(), "a failed threshold is no error: {errors}");
    let (logged, thrown) = (&errors[0], &errors[1]);
    assert_eq!([&logged["count"], &thrown["count"]], [8, 4], "{errors}");
    let logged_at = logged["firstAt"].as_f64().unwrap();
    let thrown_at = thrown["firstAt"].as_f64().unwrap();
    assert!(thrown_at >= 0.9, "{errors}");
    assert!(logged_at <= thrown_at, "{errors}");
}
