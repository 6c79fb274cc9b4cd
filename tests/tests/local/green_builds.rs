//! A build is green only if every test ran, and every command after it succeeded.

use std::fs;
use std::process::Command;

use tminus_tests::{Local, Process, program, script, write_program};

/// Its Trend has the value of the variable TIME. A comment at its end tells the copies apart.
const TIMED: &str = "import { Trend } from 'k6/metrics';
const took = new Trend('took', true);
export default function () { for (let i = 0; i < 500; i++) took.add(Number(__ENV.TIME || 10)); } //";

fn run(local: &Local, options: &str, line: &str, code: i32) -> String {
    let directory = local.directory.path();
    for name in ["a.js", "b.js", "c.js"] {
        fs::write(directory.join(name), format!("{TIMED} {name}")).unwrap();
    }
    fs::copy(script("limit-at-4-vus.js"), directory.join("stress.js")).unwrap();
    write_program(&directory.join("suite.sh"), format!("#!/bin/sh\n{line}\n"));
    local
        .start(&[], &format!("{options} -- ./suite.sh"))
        .ends_with(code)
}

fn read(local: &Local, path: &str) -> String {
    fs::read_to_string(local.directory.path().join(path)).unwrap()
}

#[test]
fn a_command_must_run_as_many_tests_as_the_user_says() {
    for (options, line, code, expected) in [
        ("--tests 2", "k6 run a.js; k6 run b.js", 0, "passed: 2 tests"),
        ("--tests 1", "k6 run a.js; k6 run b.js", 0, "passed: 2 tests"),
        ("--tests 3", "k6 run a.js; k6 run b.js", 78, "2 of 3 tests ran"),
        ("--tests 2 --start-only", "k6 run a.js; exit 0", 78, "1 of 2 tests ran"),
        ("--tests 2", "k6 run a.js; k6 run missing.js; true", 78, "1 of 2 tests ran"),
        ("--tests 2", "k6 run a.js; exit 3", 3, "1 of 2 tests ran"),
    ] {
        let output = run(&Local::default(), options, line, code);
        assert!(output.contains(expected), "{line}: {output}");
    }
}

#[test]
fn a_stress_test_passes_at_its_limit_also_for_its_script() {
    let local = Local::default();
    let line = "k6 run a.js && k6 run -e ABORTS=1 stress.js";
    let output = run(&local, "--runners 2 --pass-at-limit", line, 0);
    assert!(
        output.contains("in test 2, stress.js, the load that held was 8 VUs"),
        "{output}"
    );
    assert!(!read(&local, "out/junit.xml").contains("<failure"));
    assert!(read(&local, "out/test-2/summary.json").contains(r#""failedAtLimit": true"#));
    assert!(read(&local, "out/report.html").contains("16 VUs"));
    for test in ["test-1", "test-2"] {
        assert!(
            read(&local, &format!("out/{test}/report.html")).contains(r#"href="../report.html""#)
        );
    }
}

#[test]
fn only_its_limit_is_excused() {
    for (line, code) in [("k6 run stress.js && exit 3", 3), ("k6 run -e HOLDS=0 stress.js", 99)] {
        let local = Local::default();
        run(&local, "--pass-at-limit", line, code);
        assert!(read(&local, "out/summary.json").contains(r#""failedAtLimit": false"#), "{line}");
    }
}

#[test]
fn a_new_test_leaves_the_others_their_earlier_runs() {
    let local = Local::default();
    for _night in 0..3 {
        run(&local, "--history runs --results old", "k6 run b.js; k6 run c.js", 0);
    }
    // Whatever a busy machine does to the other numbers stays far below this.
    let gate = "--baseline-fail 1000000%";
    let line = "k6 run a.js; k6 run -e TIME=1000000 b.js; k6 run c.js";
    let output = run(&local, &format!("--history runs {gate}"), line, 99);
    assert!(output.contains("✗ test 2, b.js: failed"), "{output}");

    run(&local, "--results new", line, 0);
    for paths in ["old new", "old/test-1 old/test-2 new/test-1 new/test-2 new/test-3"] {
        let mut compare = Command::new(program("tminus"));
        compare
            .args(format!("compare {paths} {gate} --results compared").split(' '))
            .current_dir(&local.directory);
        let output = Process::start(&mut compare).ends_with(99);
        for expected in [
            "! test 1, a.js: no earlier run",
            "✗ test 2, b.js: failed",
            "test 3, c.js: passed",
        ] {
            assert!(output.contains(expected), "{paths}: {output}");
        }
        assert_eq!(
            read(&local, "compared/junit.xml")
                .matches("<failure")
                .count(),
            2,
            "the median and the p(95) of b.js"
        );
    }
}
