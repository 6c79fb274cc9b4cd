//! A target that stops answering is amber, and a healthy test that only looks silent is green.

use std::fs;
use std::time::Duration;

use tminus_tests::{Local, Mode, test_in_both_modes};

test_in_both_modes!(
    a_target_that_stops_answering_is_amber,
    a_hang_is_amber_although_its_requests_time_out,
    neither_teardown_nor_a_missing_tag_hides_a_hang,
    a_rare_arrival_that_outlasts_the_load_is_no_hang,
);

/// The target never answers `/hung`.
fn shop() -> Local {
    Local::with_latency(|path| Duration::from_secs(if path == "/hung" { 60 } else { 0 }))
}

/// Runs a script with two runners, and returns the last line. `exports`: its options and other functions.
fn verdict(local: &Local, mode: Mode, exports: &str, iteration: &str) -> String {
    let code = format!(
        "import http from 'k6/http'; import exec from 'k6/execution'; import {{ sleep }} from 'k6';
         export const {exports};
         const hangsAt8 = () => __ENV.TARGET + (exec.instance.currentTestRunDuration < 8000 ? '/' : '/hung');
         export default () => {{ {iteration}; sleep(0.1); }}"
    );
    fs::write(local.directory.path().join("a.js"), code).unwrap();
    let output = local
        .start(&[], &mode.with("a.js --runners 2"))
        .ends_with(0);
    output.trim_end().lines().last().unwrap().to_owned()
}

fn a_target_that_stops_answering_is_amber(mode: Mode) {
    let local = shop();
    let exports = "options = {scenarios: {a: {executor: 'constant-vus', duration: '14s', gracefulStop: '1s'}}}";
    let verdict = verdict(&local, mode, exports, "http.get(hangsAt8())");
    assert_eq!(local.target.requests("/hung").len(), 2);
    let reason = mode.choose("2 iterations did not finish", "nothing finished from");
    assert!(verdict.starts_with("! passed") && verdict.contains(reason), "{verdict}");
}

fn a_hang_is_amber_although_its_requests_time_out(mode: Mode) {
    let exports = "options = {duration: '17s', thresholds: {http_req_failed: ['rate<0.5']}}";
    let verdict = verdict(&shop(), mode, exports, "http.get(hangsAt8(), {timeout: '6s'})");
    let reason = mode.choose("no successful response", "all later requests failed");
    assert!(verdict.starts_with("! passed") && verdict.contains(reason), "{verdict}");
}

fn neither_teardown_nor_a_missing_tag_hides_a_hang(mode: Mode) {
    let local = shop();
    let exports = "options = {
        duration: '21s', systemTags: ['name', 'status', 'scenario'], thresholds: {http_req_failed: ['rate<0.5']},
    }, teardown = () => { for (let i = 0; i < 5; i++) http.get(`${__ENV.TARGET}/logout`); }";
    let verdict = verdict(&local, mode, exports, "http.get(hangsAt8(), {timeout: '5s'})");
    assert!(!local.target.requests("/logout").is_empty());
    let reason = mode.choose("no successful response", "all later requests failed");
    assert!(verdict.starts_with("! passed") && verdict.contains(reason), "{verdict}");
}

fn a_rare_arrival_that_outlasts_the_load_is_no_hang(mode: Mode) {
    let exports = "options = {scenarios: {
        shop: {executor: 'constant-vus', duration: '8s'},
        report: {executor: 'constant-arrival-rate', rate: 1, timeUnit: '1m', duration: '15s', preAllocatedVUs: 1},
    }}";
    let verdict = verdict(&shop(), mode, exports, "http.get(__ENV.TARGET)");
    assert!(verdict.starts_with("✓ passed"), "{verdict}");
}

#[test]
fn one_long_pause_passes_the_gate_in_amber_and_ten_hanging_vus_fail_it() {
    let script = "import http from 'k6/http'; import { sleep } from 'k6';
        export const options = {scenarios: {a: {executor: 'constant-vus', vus: 10, duration: '6s', gracefulStop: '4s'}}};
        export default () => {
            const isLate = __ITER === 5;
            http.get(__ENV.TARGET + (isLate && __ENV.HANGS ? '/hung' : '/'));
            sleep(isLate && __ENV.PAUSES && __VU === 1 ? 60 : 0.2);
        }";
    let local = Local::with_latency(|path| {
        Duration::from_millis(if path == "/hung" { 60_000 } else { 100 })
    });
    fs::write(local.directory.path().join("a.js"), script).unwrap();
    local.start(&[], "a.js --results before").ends_with(0);
    // Whatever a busy machine does to the times stays below this.
    let gated = "a.js --baseline before --baseline-fail 5000%";
    let paused = local.start(&[], &format!("{gated} PAUSES=1")).ends_with(0);
    assert!(paused.contains("1 iteration did not finish"), "{paused}");
    let hung = local.start(&[], &format!("{gated} HANGS=1")).ends_with(99);
    assert!(hung.contains("hung iterations rose from 0 to 10"), "{hung}");
}
