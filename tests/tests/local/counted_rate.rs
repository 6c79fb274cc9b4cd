//! With `--start-only`, the rate over time comes from k6's own counters.

use serde_json::Value;
use tminus_tests::run::summary;
use tminus_tests::{Run, k6_has, script, until};

const START: [&str; 8] =
    ["--runners", "2", "--lead", "2s", "--start-only", "--wait", "--output", "json"];

fn sum(counts: &Value) -> u64 {
    counts
        .as_array()
        .unwrap()
        .iter()
        .map(|count| count.as_u64().unwrap())
        .sum()
}

#[test]
fn status_and_the_result_have_the_load_without_setup_and_teardown() {
    let run = Run::default();
    let mut scheduler = run.start(&START);
    let script = script("fails-around-load.js");
    let _agents = [("a", "early"), ("b", "k6")]
        .map(|(name, setup)| run.agent_with(&script, name, &["--setup", setup]));
    for name in ["a", "b"] {
        until("counted responses", || {
            let report = run.report_of(name)?;
            report
                .numbers
                .counted()?
                .counters
                .as_ref()?
                .responded_within
        });
    }
    let status = run.status().ends_with(0);
    assert!(
        status.contains(" requests/s, ") && status.contains(" so far, 0 failed"),
        "{status}"
    );
    run.target.end_load();

    let result = &summary(&scheduler.ends_with(0))["tminus"];
    let sent = run.target.requests("/load").len() as u64;
    assert!((1..=sent).contains(&sum(&result["series"]["requests"])), "{sent}: {result}");
    assert_eq!(sum(&result["series"]["failedRequests"]), 0, "{result}");
    assert_eq!(result["totals"]["failedRequests"], 4, "{result}");
}

#[test]
fn a_k6_that_counts_nothing_has_no_rate_and_raises_no_alarm() {
    let run = Run::default();
    let mut scheduler = run.start(&START);
    let is_v2 = k6_has("--summary-mode=disabled in place of --no-summary", [2, 0]);
    let summary_off = if is_v2 { "K6_SUMMARY_MODE=disabled" } else { "K6_NO_SUMMARY=true" };
    let options = ["DURATION=until-enough", "K6_NO_THRESHOLDS=true", summary_off];
    let _agents = ["a", "b"].map(|name| run.agent(name, &options));
    for name in ["a", "b"] {
        run.wait_for(name, "running");
        until("a reading", || {
            run.report_of(name).filter(|report| {
                report
                    .numbers
                    .counted()
                    .is_none_or(|counted| counted.counters.is_none())
            })
        });
    }
    run.target.end_load();

    let result = &summary(&scheduler.ends_with(0))["tminus"];
    assert_eq!(result["series"], Value::Null, "{result}");
    assert!(!result["verdict"].as_str().unwrap().contains("finished"), "{result}");
}
