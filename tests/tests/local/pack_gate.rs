//! `--baseline-fail` guards each test of a pack, and `--accept` makes a slower one the new normal.

use std::fs;

use serde_json::Value;
use tminus_tests::{Local, Mode, test_in_both_modes};

test_in_both_modes!(a_slower_scenario_fails_the_gate_until_it_is_accepted);
test_in_both_modes!(a_second_build_fails_only_for_a_loss_of_over_30_percent);
test_in_both_modes!(a_scenario_that_begins_to_throw_fails_the_gate);

/// The script records its own times, so that a busy machine cannot move them. The quicker scenario hides in their total.
const SCRIPT: &str = "import {Trend} from 'k6/metrics';
    const wait = new Trend('wait', true);
    const test = (time, iterations) => ({executor: 'per-vu-iterations', vus: 1, iterations, env: {TIME: time}});
    export const options = {
        scenarios: {browse: test(__ENV.BROWSE, 1), search: test('900', 1)},
        thresholds: {'wait{scenario:browse}': [`p(95)<${__ENV.LIMIT || 800}`], 'wait{scenario:search}': ['p(95)<2000']},
    };
    export default () => { for (let sample = 0; sample < 200; sample++) wait.add(Number(__ENV.TIME)); };";

/// The time of an iteration is up to this machine, so the gate allows more than that can vary.
fn a_slower_scenario_fails_the_gate_until_it_is_accepted(mode: Mode) {
    let local = Local::default();
    fs::write(local.directory.path().join("pack.js"), SCRIPT).unwrap();
    let build = |options: &str, code: i32| {
        let options = mode.with(&format!("pack.js --history history {options}"));
        local.start(&[], &options).ends_with(code)
    };
    for _ in 0..3 {
        build("BROWSE=0.01", 0);
    }
    let gate = "--baseline-fail 100000%";
    let failed = build(&format!("{gate} BROWSE=20 TMINUS_ACCEPT="), 99);
    assert!(failed.contains("of wait{scenario:browse} is worse than before"), "{failed}");
    assert!(!failed.contains("--accept"), "{failed}");
    // It excuses only the gate.
    build(&format!("{gate} BROWSE=20 LIMIT=10 TMINUS_ACCEPT=true"), 99);

    let accepted = build(&format!("{gate} BROWSE=20 TMINUS_ACCEPT=1"), 0);
    let last_line = accepted.lines().last().unwrap();
    assert!(
        last_line.starts_with("! passed") && last_line.contains("--accept"),
        "{accepted}"
    );
    let junit = fs::read_to_string(local.directory.path().join("out/junit.xml")).unwrap();
    assert!(!junit.contains("<failure"), "{junit}");

    let next = build(&format!("{gate} BROWSE=20"), 0);
    assert!(next.contains("cannot show how much the target varies"), "{next}");
    let page = fs::read_to_string(local.directory.path().join("history/history.html")).unwrap();
    assert_eq!(page.matches(">accepted</td>").count(), 1, "{page}");
}

fn a_second_build_fails_only_for_a_loss_of_over_30_percent(mode: Mode) {
    let script = "import {Trend} from 'k6/metrics';
        const wait = new Trend('wait', true);
        export const options = {thresholds: {wait: ['p(95)<800']}};
        export default () => { for (let sample = 0; sample < 200; sample++) wait.add(Number(__ENV.TIME)); };";
    for (time, fails, names_accept) in [(125, false, false), (200, true, true), (900, true, false)]
    {
        let local = Local::default();
        let directory = local.directory.path();
        fs::write(directory.join("wait.js"), script).unwrap();
        let options = mode.with("wait.js --history history --baseline-fail 10%");
        local
            .start(&[], &format!("TIME=100 {options}"))
            .ends_with(0);
        let mut second = local.start(&[], &format!("TIME={time} {options}"));
        let code = second.code();
        let log = second.output();
        assert!(log.contains("so --baseline-fail allows 30% instead of 10%"), "{log}");

        // The time of the iteration is up to this machine, and may fail the gate too.
        let json = fs::read(directory.join("out/summary.json")).unwrap();
        let summary: Value = serde_json::from_slice(&json).unwrap();
        let mut rows = summary["tminus"]["baseline"].as_array().unwrap().iter();
        let median = rows
            .find(|row| row["metric"] == "wait" && row["method"] == "med")
            .unwrap();
        assert!(median["meaning"] == "worse" && median["fails"] == fails, "{log}");
        if fails {
            // A lack of CPU can take its room in the last line.
            assert_eq!((code, log.contains("use --accept")), (99, names_accept), "{log}");
        }
    }
}

fn a_scenario_that_begins_to_throw_fails_the_gate(mode: Mode) {
    let script = "import {sleep} from 'k6';
        const test = (exec, vus) => ({executor: 'per-vu-iterations', exec, vus, iterations: 1});
        export const options = {scenarios: {browse: test('browse', 12), pay: test('pay', 8)}};
        export function browse() { sleep(1); }
        export function pay() { sleep(1); JSON.parse(__ENV.ANSWER); }";
    let local = Local::default();
    fs::write(local.directory.path().join("pack.js"), script).unwrap();
    // A busy machine would have to add 20 s to an iteration.
    let options = mode.with("pack.js --history history --baseline-fail 2000%");
    local
        .start(&[], &format!("ANSWER=1 {options}"))
        .ends_with(0);
    let log = local
        .start(&[], &format!("ANSWER=none {options}"))
        .ends_with(99);
    assert!(log.contains("script_exceptions is worse than before: +40 points"), "{log}");
}
