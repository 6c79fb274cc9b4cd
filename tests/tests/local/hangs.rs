//! A target that stops answering is amber, and a healthy test that only looks silent is green.

use std::fs;
use std::time::Duration;

use tminus_tests::{Local, Mode, test_in_both_modes};

test_in_both_modes!(
    a_target_that_stops_answering_is_amber,
    a_hang_is_amber_although_its_requests_time_out,
    a_rare_arrival_that_outlasts_the_load_is_no_hang,
);

/// Runs a script with two runners, and returns the last line. The target never answers `/hung`.
fn verdict(mode: Mode, options: &str, iteration: &str) -> String {
    let local =
        Local::with_latency(|path| Duration::from_secs(if path == "/hung" { 60 } else { 0 }));
    let code = format!(
        "import http from 'k6/http'; import exec from 'k6/execution'; import {{ sleep }} from 'k6';
         export const options = {options};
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
    let options =
        "{scenarios: {a: {executor: 'constant-vus', duration: '14s', gracefulStop: '1s'}}}";
    let verdict = verdict(mode, options, "http.get(hangsAt8())");
    let reason = mode.choose("2 iterations did not finish", "nothing finished from");
    assert!(verdict.starts_with("! passed") && verdict.contains(reason), "{verdict}");
}

fn a_hang_is_amber_although_its_requests_time_out(mode: Mode) {
    let options = "{duration: '17s', thresholds: {http_req_failed: ['rate<0.5']}}";
    let verdict = verdict(mode, options, "http.get(hangsAt8(), {timeout: '6s'})");
    let reason = mode.choose("no successful response", "all later requests failed");
    assert!(verdict.starts_with("! passed") && verdict.contains(reason), "{verdict}");
}

fn a_rare_arrival_that_outlasts_the_load_is_no_hang(mode: Mode) {
    let options = "{scenarios: {
        shop: {executor: 'constant-vus', duration: '8s'},
        report: {executor: 'constant-arrival-rate', rate: 1, timeUnit: '1m', duration: '15s', preAllocatedVUs: 1},
    }}";
    let verdict = verdict(mode, options, "http.get(__ENV.TARGET)");
    assert!(verdict.starts_with("✓ passed"), "{verdict}");
}
