//! One script's load, dealt out to several runners.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tminus_tests::run::summary;
use tminus_tests::{Local, Mode, Process, k6, program, script, test_in_both_modes};

test_in_both_modes!(an_upper_limit_on_a_counter_is_for_the_whole_load);

fn an_upper_limit_on_a_counter_is_for_the_whole_load(mode: Mode) {
    let code = "export const options = { vus: 2, iterations: 12, thresholds: { iterations: [__ENV.LIMIT] } };
        export default function () {}";
    for (options, exit_code) in [
        ("--split a.js LIMIT=count<10", 99),
        ("--split LIMIT=count<10 -- k6 run a.js", 99),
        ("--split a.js LIMIT=count<13", 0),
        // Each k6 judges the whole load of the script.
        ("a.js LIMIT=count<13", mode.choose(99, 0)),
        ("--split a.js LIMIT=count>10", mode.choose(0, 99)),
    ] {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), code).unwrap();
        let output = local
            .start(&[], &mode.with(&format!("--runners 2 {options}")))
            .ends_with(exit_code);
        assert_eq!(output.contains("✗ iterations"), exit_code == 99, "{options}: {output}");
    }
}

#[test]
fn with_start_only_the_last_line_says_if_the_sum_reaches_a_lower_limit() {
    let code = "export const options = { vus: 2, iterations: 12, thresholds: { iterations: [__ENV.LIMIT] } };
        export default function () {}";
    for (options, is_reached) in [
        ("--split a.js LIMIT=count>10", true),
        ("--split LIMIT=count==12 -- sh load", true),
        ("--split a.js LIMIT=count>12", false),
        ("a.js LIMIT=count>12", false),
    ] {
        let local = Local::default();
        fs::write(local.directory.path().join("a.js"), code).unwrap();
        fs::write(local.directory.path().join("load"), "k6 run a.js").unwrap();
        let output = local
            .start(&[], &format!("--start-only --runners 2 {options}"))
            .ends_with(99);
        let last_line = output.lines().last().unwrap();
        for (place, text) in [
            (last_line, "holds for the sum of the runners"),
            (&output, "write the limit for one runner"),
        ] {
            assert_eq!(place.contains(text), is_reached, "{options}: {output}");
        }
    }
}

#[test]
fn several_runners_make_the_load_of_one() {
    for (options, iterations) in [(&["--split"][..], 20), (&[], 60)] {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new(program("tminus"));
        command.args(["local", "--runners", "3", "--lead", "1s", "--output", "json"]);
        command
            .args(options)
            .arg("--dir")
            .arg(directory.path())
            .arg("--")
            .arg(k6());
        command
            .arg("run")
            .arg(script("shared.js"))
            .args(["--out", "json=samples.json"]);
        let summary = summary(&Process::start(command.current_dir(&directory)).ends_with(0));
        assert_eq!(summary["metrics"]["iterations"]["count"], iterations);
        // Each knows its part of the test data.
        for index in 0..3 {
            let share = &summary["metrics"][format!("runner_{index}_of_3")]["count"];
            assert!(share.as_u64() > Some(0), "{summary}");
        }
        let samples = fs::read_to_string(directory.path().join("parts/samples.runner-2.json"));
        let samples = samples.unwrap();
        let point = samples
            .lines()
            .find(|line| line.contains(r#""metric":"iterations","type":"Point""#));
        let point: Value = serde_json::from_str(point.unwrap()).unwrap();
        assert_eq!(point["data"]["tags"]["runner"], "runner-2");
        assert_eq!(point["data"]["tags"]["team"], "shop");
    }
}

#[test]
fn the_summary_of_a_runner_without_load_is_no_error_of_the_test() {
    let directory = tempfile::tempdir().unwrap();
    let code = "export default function () {}
        export function handleSummary(data) { return { stdout: `${data.metrics.iterations.values.count} in all` }; }";
    fs::write(directory.path().join("one.js"), code).unwrap();
    let mut command = Command::new(program("tminus"));
    command.args(["local", "--runners", "2", "--lead", "1s", "--split", "--"]);
    command.arg(k6()).args(["run", "one.js"]);
    let output = Process::start(command.current_dir(&directory)).ends_with(0);
    assert!(output.contains("1 in all"), "{output}");
    assert!(!output.contains("ERRORS"), "{output}");
}
