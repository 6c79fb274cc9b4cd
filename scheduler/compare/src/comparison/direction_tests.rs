//! In which direction each compared metric fails `--baseline-fail`.

use protocol::measurements::percentiles;
use results::{Context, fixtures};
use serde_json::{Value, json};

use crate::{Baseline, compare};
use results::ENOUGH_RUNS;

/// Makes a metric whose compared number is the argument.
type MetricWith = fn(f64) -> Value;

fn counter(rate: f64) -> Value {
    json!({"count": 10.0 * rate, "rate": rate})
}

fn share(percent: f64) -> Value {
    json!({"passes": 1e3 * percent, "fails": 1e3 * (100.0 - percent), "value": percent / 100.0})
}

fn trend(time: f64) -> Value {
    // The minimum, each percentile, and the maximum.
    let distribution = vec![time; percentiles().count() + 2];
    json!({"count": 900, "avg": time, "min": time, "p(95)": time, "max": time, "distribution": distribution})
}

/// The numbers of the script `pay` that fail `--baseline-fail 10%`.
fn regressions(metric: &str, before: Value, now: Value) -> Vec<String> {
    let script = json!({"script": "pay", "metrics": {metric: before}});
    let earlier = json!({"metrics": {metric: before}, "tminus": {"scripts": [script]}});
    let baselines = vec![Baseline::from_history(fixtures::run(earlier)); ENOUGH_RUNS].into();
    let compare = |now: &_, gate| compare(now, &baselines, gate);
    let context = Context { allowed_change: Some(0.1), ..Context::default() };
    let outcome = fixtures::outcome_of_scripts(vec![
        fixtures::finished("browse", 0, json!({})),
        fixtures::finished("pay", 0, json!({metric: now})),
    ]);
    let summary = fixtures::compared_summary(&context, &outcome, compare);
    let failed = summary.differences.iter().filter(|it| it.fails);
    let mut names: Vec<_> = failed.map(|it| it.metric.clone()).collect();
    names.sort();
    assert_eq!(summary.verdict().has_failed(), !names.is_empty(), "{:?}", summary.findings);
    names
}

#[test]
fn each_metric_fails_only_if_it_is_worse_by_more_than_is_allowed() {
    // The earlier value, the values that pass, one that fails, and whether each script is judged too.
    let cases = [
        ("iterations", counter as MetricWith, 100.0, [200.0, 90.0], 89.0, false),
        ("grpc_streams_msgs_received", counter, 100.0, [200.0, 90.0], 89.0, false),
        ("ws_msgs_received", counter, 100.0, [200.0, 90.0], 89.0, false),
        ("http_req_failed", share, 40.0, [0.0, 43.0], 45.0, true),
        ("browser_http_req_failed", share, 40.0, [0.0, 43.0], 45.0, false),
        // The failed checks grow from 20% to 23%, although the share of the others falls by only 4%.
        ("checks", share, 80.0, [100.0, 79.0], 77.0, true),
        ("http_req_duration", trend, 100.0, [50.0, 110.0], 111.0, true),
        ("iteration_duration", trend, 100.0, [50.0, 110.0], 111.0, false),
    ];
    for (metric, with, before, passing, failing, is_judged_by_script) in cases {
        for now in passing {
            let failed = regressions(metric, with(before), with(now));
            assert!(failed.is_empty(), "{now}: {failed:?}");
        }
        let mut expected = vec![metric.to_owned()];
        if is_judged_by_script {
            expected.push(format!("{metric}{{script:pay}}"));
        }
        assert_eq!(regressions(metric, with(before), with(failing)), expected);
    }
}

#[test]
fn a_rate_that_is_no_work_never_fails() {
    for metric in [
        "http_reqs",
        "grpc_streams",
        "grpc_streams_msgs_sent",
        "ws_sessions",
        "ws_msgs_sent",
    ] {
        let failed = regressions(metric, counter(100.0), counter(10.0));
        assert!(failed.is_empty(), "{failed:?}");
    }
}
