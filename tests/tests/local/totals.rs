//! With `--start-only`, the result adds up what each k6 has counted, and k6 works as without that.

use std::fs;

use serde_json::{Value, json};
use tminus_tests::{Local, Mode, Process, k6, k6_has, script, test_in_both_modes, write_program};

test_in_both_modes!(the_counts_are_what_the_target_saw);
test_in_both_modes!(a_rate_includes_the_time_of_setup_and_teardown);
test_in_both_modes!(failures_are_amber_unless_a_threshold_judges_them);
test_in_both_modes!(an_exception_is_amber_and_a_logged_error_is_not);

fn run(local: &Local, options: &str, code: i32) -> String {
    local
        .start(&[&script("totals.js")], options)
        .ends_with(code)
}

fn read(local: &Local, path: &str) -> String {
    fs::read_to_string(local.directory.path().join(path)).unwrap()
}

fn read_json(local: &Local, path: &str) -> Value {
    serde_json::from_str(&read(local, path)).unwrap()
}

fn totals(local: &Local, directory: &str) -> Value {
    read_json(local, &format!("{directory}/summary.json"))["tminus"]["totals"].take()
}

fn count_requests(local: &Local, prefix: &str) -> usize {
    let requests = local.target.all_requests();
    requests
        .iter()
        .filter(|(path, _at)| path.starts_with(prefix))
        .count()
}

fn the_counts_are_what_the_target_saw(mode: Mode) {
    for (options, code) in [
        ("--runners 1", 0),
        ("--runners 3 --setup once", 0),
        ("--runners 2 STRICT=iterations", 99),
        ("--runners 2 K6_SUMMARY_EXPORT=own.json", 0),
        ("--runners 2 -- --summary-export own.json", 0),
    ] {
        let local = Local::default();
        let output = run(&local, &mode.with(options), code);
        let result = read_json(&local, "out/summary.json");
        for (metric, total, prefix) in [
            ("http_reqs/count", "requests", "/main/"),
            ("http_req_failed/passes", "failedRequests", "/main/bad"),
            ("iterations/count", "iterations", "/main/good"),
            ("checks/fails", "failedChecks", "/main/good"),
        ] {
            let key = mode.choose(format!("/metrics/{metric}"), format!("/tminus/totals/{total}"));
            assert_eq!(
                result.pointer(&key),
                Some(&json!(count_requests(&local, prefix))),
                "{key}: {output}"
            );
        }
        let junit = read(&local, "out/junit.xml");
        let cases = junit.split("<testcase name=\"");
        let failed: Vec<_> = cases.filter(|case| case.contains("<failure")).collect();
        assert_eq!(failed.len(), usize::from(code == 99), "{junit}");
        assert!(
            failed
                .iter()
                .all(|case| case.starts_with("iterations count")),
            "{junit}"
        );
        assert_eq!(result["metrics"] == json!({}), mode == Mode::StartOnly);
        // With --start-only, no k6 has a summary of the whole test.
        let has_export = options.contains("own.json") && mode != Mode::StartOnly;
        assert_eq!(local.directory.path().join("own.json").exists(), has_export);
        assert!(!format!("{output}{result}").contains("not-for-results"), "{output}");
    }
}

fn failures_are_amber_unless_a_threshold_judges_them(mode: Mode) {
    for (allowed, named, unnamed) in [
        ("checks", "6 of 14 requests failed", "checks failed"),
        ("http_req_failed{scenario:load}", "6 of 12 checks failed", "requests failed"),
    ] {
        let output =
            run(&Local::default(), &mode.with(&format!("--runners 2 ALLOWED={allowed}")), 0);
        let verdict = output.trim_end().lines().last().unwrap();
        assert!(verdict.starts_with("! passed"), "{output}");
        assert!(verdict.contains(named) && !verdict.contains(unnamed), "{output}");
    }
}

fn an_exception_is_amber_and_a_logged_error_is_not(mode: Mode) {
    let local = Local::default();
    let code =
        "export default () => { console.error('logged'); if (__ITER == 0) throw Error('thrown'); }";
    fs::write(local.directory.path().join("a.js"), code).unwrap();
    let output = local
        .start(&[], &mode.with("a.js --runners 2 -- --iterations 3"))
        .ends_with(0);
    let verdict = output.trim_end().lines().last().unwrap();
    assert!(verdict.starts_with("! passed"), "{output}");
    assert!(verdict.contains("2 of 6 iterations threw an exception"), "{output}");
}

#[test]
fn thresholds_that_a_summary_has_rewritten_are_not_called_missed() {
    let local = Local::default();
    let code = "export const options = { thresholds: { iterations: ['count>0'] } }; export default () => {};
        export function handleSummary(data) { data.metrics.iterations.thresholds['count>0'] = 'ok'; return {}; }";
    fs::write(local.directory.path().join("a.js"), code).unwrap();
    let output = local
        .start(&[], "a.js --runners 2 --start-only")
        .ends_with(0);
    assert!(totals(&local, "out").is_object() && !output.contains("THRESHOLDS"), "{output}");
}

#[test]
fn an_empty_flag_turns_the_export_off() {
    let local = Local::default();
    let mut command = local.command(&[&script("totals.js")], "--runners 2 --start-only --");
    let output = Process::start(command.arg("--summary-export=")).ends_with(0);
    assert!(output.contains("runner-2: an empty --summary-export="), "{output}");
    assert_eq!(totals(&local, "out"), Value::Null);
}

#[test]
fn a_warm_up_and_each_test_of_a_suite_have_their_own() {
    let local = Local::default();
    let output = run(&local, "--runners 2 --start-only --warm-up 100%", 0);
    assert_eq!(totals(&local, "out/warm-up")["requests"], count_requests(&local, "/warm-up/"));
    assert_eq!(output.matches("\n  all ").count(), 2, "{output}");

    let local = Local::default();
    let k6_run = format!("k6 run '{}'", script("totals.js").display());
    write_program(
        &local.directory.path().join("suite.sh"),
        format!("#!/bin/sh\n{k6_run}\n{k6_run} -i 1\n"),
    );
    local
        .start(&[], "--runners 2 --start-only -- ./suite.sh")
        .ends_with(0);
    assert_eq!(totals(&local, "out/test-1")["requests"], 14);
    assert_eq!(totals(&local, "out/test-2")["requests"], 6);
}

#[test]
fn a_starved_runner_is_amber_and_the_advised_threshold_fails_it() {
    let advice = "dropped_iterations: ['count==0']";
    let options = "--runners 2 --start-only STARVED=runner-2";
    let output = run(&Local::default(), options, 0);
    let verdict = output.trim_end().lines().last().unwrap();
    assert!(
        verdict.starts_with("! passed") && verdict.contains("runner-2 was the weakest"),
        "{output}"
    );
    assert!(output.contains(advice), "{output}");

    let output = run(&Local::default(), &format!("{options} STRICT=dropped_iterations"), 99);
    assert!(!output.contains(advice), "{output}");
    assert!(run(&Local::default(), "--start-only --min-load 90%", 64).contains(advice));
}

#[test]
fn without_a_summary_an_old_export_is_not_read() {
    let is_v2 = k6_has("--summary-mode=disabled in place of --no-summary", [2, 0]);
    let summary_off = if is_v2 { "--summary-mode disabled" } else { "--no-summary" };
    let options = "--runners 2 --start-only -- --summary-export own.json";
    let local = Local::default();
    run(&local, &options.replace("--runners 2", "--runners 1"), 0);
    let export = read(&local, "own.json");

    let output = run(&local, &format!("{options} {summary_off}"), 0);
    assert!(
        output.contains("no totals from runner-1, runner-2: k6's summary is off"),
        "{output}"
    );
    assert_eq!(totals(&local, "out"), Value::Null);
    assert_eq!(read(&local, "own.json"), export);
}

#[test]
fn no_file_of_the_user_is_lost_for_the_totals() {
    for (wrapper, summary, has_totals) in [
        (
            "exec REAL \"$@\"",
            "return {[__ENV.K6_SUMMARY_EXPORT || 'own.json']: '{}'};",
            true,
        ),
        ("exec REAL \"$@\"", "delete data.root_group; return {'own.json': '{}'};", false),
        (
            "exec REAL \"$@\"",
            "data.metrics = {a: data.metrics.checks}; return {'own.json': '{}'};",
            false,
        ),
        (
            "exec REAL \"$@\"",
            "for (const key of ['root_group']) delete data[key]; return {'own.json': '{}'};",
            false,
        ),
        (
            "exec REAL \"$@\"",
            "for (const key in data) data[key] = key === 'metrics' ? data[key] : undefined; return {'own.json': '{}'};",
            false,
        ),
        (
            "exec REAL \"$@\"",
            "delete data.metrics.data_sent; return {'own.json': '{}'};",
            true,
        ),
        (". ./settings; exec REAL \"$@\"", "", false),
        (
            "action=$1; shift; exec REAL $action --summary-export own.json \"$@\"",
            "",
            false,
        ),
    ] {
        let local = Local::default();
        let directory = local.directory.path();
        let line = wrapper.replace("REAL", &format!("'{}'", k6().display()));
        fs::remove_file(directory.join("bin/k6")).unwrap();
        write_program(&directory.join("bin/k6"), format!("#!/bin/sh\n{line}\n"));
        fs::write(directory.join("settings"), "export K6_SUMMARY_EXPORT=own.json").unwrap();
        let code = format!(
            "export default () => {{}}; export function handleSummary(data) {{ {summary} }}"
        );
        fs::write(directory.join("a.js"), code).unwrap();

        let output = local.start(&[], "a.js --start-only").ends_with(0);
        assert!(directory.join("own.json").exists(), "{wrapper} {summary}: {output}");
        assert_eq!(totals(&local, "out").is_object(), has_totals, "{wrapper} {summary}: {output}");
    }
}

/// Each runner counts 20 in the function PART, which takes 4 s, and one more in a load of 0.5 s.
const SLOW_FUNCTION: &str = "import { sleep } from 'k6'; import { Counter } from 'k6/metrics';
    const orders = new Counter('orders');
    export const options = { thresholds: { orders: [__ENV.THRESHOLD] } };
    const prepare = (part) => { if (part === __ENV.PART) { orders.add(20); sleep(4); } };
    export const setup = () => prepare('setup');
    export const teardown = () => prepare('teardown');
    export default () => { orders.add(1); sleep(0.5); };";

fn a_rate_includes_the_time_of_setup_and_teardown(mode: Mode) {
    for part in ["setup", "teardown"] {
        for (threshold, code) in [("rate>11", 99), ("rate<11", 0)] {
            let local = Local::default();
            fs::write(local.directory.path().join("a.js"), SLOW_FUNCTION).unwrap();
            let options = format!("a.js --runners 2 PART={part} THRESHOLD={threshold}");
            let output = local.start(&[], &mode.with(&options)).ends_with(code);
            let mark = if code == 0 { '✓' } else { '✗' };
            assert!(output.contains(&format!("{mark} orders {threshold}")), "{output}");
        }
    }
}

#[test]
fn the_verdict_blames_no_threshold_that_only_k6_has_missed() {
    let local = Local::default();
    let script = SLOW_FUNCTION.replace("{ orders: [", "{ iterations: ['rate<1'], orders: [");
    fs::write(local.directory.path().join("a.js"), script).unwrap();
    let options = "a.js --runners 2 --start-only PART=teardown THRESHOLD=rate>11";
    let output = local.start(&[], options).ends_with(99);
    assert!(output.contains("✓ iterations rate<1"), "{output}");
    assert!(!output.lines().last().unwrap().contains("iterations"), "{output}");
}

#[test]
fn after_an_abort_the_rest_of_the_plan_is_not_called_unfinished() {
    let script = "import exec from 'k6/execution';
        export const options = { scenarios: { a: { executor: 'constant-arrival-rate', rate: 5, duration: '10m', preAllocatedVUs: 5 } } };
        export default () => { if (exec.scenario.iterationInInstance >= 10) exec.test.abort(); };";
    let local = Local::default();
    fs::write(local.directory.path().join("a.js"), script).unwrap();
    let log = local
        .start(&[], "a.js --runners 2 --start-only")
        .ends_with(108);
    assert!(log.contains("never began") && !log.contains("did not finish"), "{log}");
}
