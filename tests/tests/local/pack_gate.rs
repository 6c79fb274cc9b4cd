//! `--baseline-fail` guards each test of a pack, and `--accept` makes a slower one the new normal.

use std::fs;

use tminus_tests::{Local, Mode, test_in_both_modes};

test_in_both_modes!(a_slower_scenario_fails_the_gate_until_it_is_accepted);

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
    assert!(!next.contains("takes effect only"), "{next}");
    let page = fs::read_to_string(local.directory.path().join("history/history.html")).unwrap();
    assert_eq!(page.matches(">accepted</td>").count(), 1, "{page}");
}
