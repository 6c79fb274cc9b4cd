//! What a result shows of the totals and counters of `--start-only`.

use std::sync::Arc;

use model::fixtures::counting;
use model::{RunnerEnd, RunnerState, Status};
use protocol::{Phase, ReportedNumbers};
use results::{Summary, Verdict, fixtures};
use screen::{Window, plain_text};
use serde_json::{Value, json};

use crate::html::charts::page_charts;
use crate::text::{self, MetricForm};
use crate::wording::judging::warnings::warnings_text;
use crate::{json, junit};

fn runner(index: usize, totals: Value) -> RunnerState {
    let mut runner = fixtures::finished(&format!("load-{index}"), 0, json!({}));
    let report = Arc::make_mut(runner.report.as_mut().unwrap());
    report.numbers = ReportedNumbers::NoneYet;
    // Runners with equal counts have read the same export.
    let counted = fixtures::counted_in(report);
    counted.load_details =
        serde_json::from_value(json!({"k6Seconds": totals["requests"]})).unwrap();
    counted.totals = serde_json::from_value::<Option<_>>(totals).unwrap().map(Ok);
    runner
}

fn summary(totals: Vec<Value>) -> Summary {
    let runners = totals
        .into_iter()
        .enumerate()
        .map(|(index, totals)| runner(index, totals));
    summary_of(runners.collect())
}

fn http(requests: u64, dropped: u64, p95: f64) -> Value {
    json!({
        "requests": requests, "requestsPerSecond": requests as f64 / 47.0, "failedRequests": dropped / 5000,
        "iterations": requests, "droppedIterations": dropped, "requestDuration": {"p(95)": p95},
    })
}

#[test]
fn the_table_has_the_totals() {
    let many =
        (0..30).map(|index| http(9000 - index, u64::from(index == 4), 900.0 + 10.0 * index as f64));
    let tests = [
        ("starved", vec![http(846_012, 0, 41.2), http(571_340, 274_660, 212.0)]),
        ("partial", vec![http(10, 5, 1.0), Value::Null]),
        ("one shared file", vec![http(10, 0, 1.0), http(10, 0, 1.0)]),
        ("no HTTP", vec![json!({"iterations": 6, "iterationsPerSecond": 1.5}), json!({})]),
        ("one login", vec![json!({"requests": 1, "failedRequests": 0, "iterations": 37})]),
        ("equally weak", vec![http(50, 50, 1.0), http(48, 52, 1.0)]),
        ("many", many.collect()),
    ];
    let texts = tests.map(|(name, totals)| {
        let window = Window { columns: 80, ..Window::LOG };
        let result = text::render(
            &summary(totals),
            &crate::TargetParts::default(),
            MetricForm::Table,
            window,
        );
        format!("=== {name}{}", plain_text(&result.lines()))
    });
    insta::assert_snapshot!(texts.join("\n"));
}

fn summary_of(runners: Vec<RunnerState>) -> Summary {
    let mut outcome = fixtures::outcome(runners);
    outcome.plan.as_mut().unwrap().is_start_only = true;
    fixtures::summary(&outcome)
}

fn pack(name: &str) -> RunnerState {
    counting(name, Phase::Finished, &[(2, 9000), (45, 36_000), (203, 12_000)])
}

#[test]
fn the_result_has_the_rate_over_time_and_says_what_it_lacks() {
    let mut killed = counting("b", Phase::Running, &[(23, 36_000)]);
    killed.status = Status::Ended(RunnerEnd::killed(None));
    let tests = [
        ("whole", pack("b")),
        ("late", counting("b", Phase::Finished, &[(3, 0), (9, 1000)])),
        ("unanswered", counting("b", Phase::Finished, &[(250, 0)])),
        ("killed", killed),
        ("no counters", runner(1, Value::Null)),
    ];
    let texts = tests.map(|(name, other)| {
        let summary = summary_of(vec![pack("a"), other]);
        let result = text::render(
            &summary,
            &crate::TargetParts::default(),
            MetricForm::Table,
            Window::terminal(80, 24),
        );
        let section = plain_text(&result.lines())
            .split("\n\n")
            .nth(1)
            .unwrap()
            .to_owned();
        let peak = &json::render(&summary)["tminus"]["peak"];
        format!("=== {name}\n{section}\n{peak}\n")
    });
    insta::assert_snapshot!(texts.join("\n"));
}

#[test]
fn the_charts_have_an_outage_in_its_own_seconds_and_at_its_full_height() {
    // The counts are requests, failures, iterations and dropped iterations.
    let (healthy, failing, hanging) = ([40, 0, 40, 0], [40, 40, 40, 0], [0, 0, 0, 40]);
    let seconds = [healthy, healthy, failing, failing, healthy, healthy, hanging, healthy];
    let mut report = json!(counting("a", Phase::Finished, &[(8, 40)]).report.as_deref());
    report["counters"] = json!({"seconds": 8, "intervals": seconds});
    let runner = fixtures::from_report(serde_json::from_value(report).unwrap());
    let charts = page_charts(&summary_of(vec![runner]), &crate::TargetParts::default());

    let html = charts.first.into_string();
    let on_hover: Vec<_> = html
        .split("<title>")
        .filter_map(|rest| {
            let (title, _rest) = rest.split_once("</title>")?;
            let (time, _time_of_day) = title.split_once(" (from ")?;
            let (_time, values) = title.split_once('\n')?;
            Some(format!("{time} {}", values.replace('\n', ", ")))
        })
        .collect();
    assert_eq!(
        on_hover,
        [
            "0:00 to 0:02 failed: 0, all: 40",
            "0:02 to 0:04 failed: 40, all: 40",
            "0:04 to 0:06 failed: 0, all: 40",
            "0:06 to 0:07 failed: 0, all: 0",
            "0:07 to 0:08 failed: 0, all: 40",
            "0:00 to 0:06 dropped: 0, completed: 40",
            "0:06 to 0:07 dropped: 40, completed: 0",
            "0:07 to 0:08 dropped: 0, completed: 40",
        ]
    );
}

#[test]
fn counters_are_no_measurements() {
    let stalled = counting("b", Phase::Finished, &[(30, 900), (20, 0), (30, 900)]);
    let summary = summary_of(vec![stalled]);
    let file = json::render(&summary);
    assert_eq!(summary.verdict(), Verdict::Passed);
    assert_eq!(file["metrics"], json!({}));
    for key in ["events", "steps", "overTime"] {
        assert_eq!(file["tminus"][key], json!([]), "{key}");
    }
    assert_eq!(file["tminus"]["series"]["requests"][29], 900);
}

#[test]
fn dropping_one_percent_is_amber_and_fails_nothing() {
    for (dropped, verdict) in [
        (0, Verdict::Passed),
        (9, Verdict::Passed),
        (10, Verdict::Doubtful),
        (500, Verdict::Doubtful),
    ] {
        let summary = summary(vec![http(500, 0, 1.0), http(500 - dropped, dropped, 2.0)]);
        assert_eq!(summary.verdict(), verdict, "{dropped}");
        assert!(!junit::render(&summary).unwrap().contains("<failure"));
    }
}

/// The verdict's doubts about a runner that has counted 100 requests, and has these further fields in its report.
fn doubts(fields: &Value) -> String {
    let mut report = json!(counting("a", Phase::Finished, &[(2, 50)]).report.as_deref());
    report
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let runner = fixtures::from_report(serde_json::from_value(report).unwrap());
    warnings_text(&summary_of(vec![runner])).unwrap_or_default()
}

#[test]
fn one_percent_of_failures_is_amber_unless_a_threshold_judges_them() {
    for (requests, checks, threshold, expected) in [
        (1, 1, ("", "", 0), ""),
        (2, 0, ("", "", 0), "2 of 200 requests failed"),
        (50, 2, ("http_req_failed", "rate<0.5", 0), "2 of 200 checks failed"),
        (2, 50, ("checks", "rate>=0", 0), "2 of 200 requests failed"),
        (50, 0, ("http_req_failed{name:a}", "rate<0.9", 50), ""),
        (50, 0, ("http_req_failed{name:a}", "rate<0.9", 40), "50 of 200 requests failed"),
        (50, 0, ("http_req_failed{name:a}", "rate>=0", 50), "50 of 200 requests failed"),
    ] {
        let (metric, expression, failed) = threshold;
        let fields = json!({
            "totals": {"requests": 200, "failedRequests": requests, "iterations": 200, "checks": 200, "failedChecks": checks},
            "failureThresholds": [{"metric": metric, "expression": expression, "failed": failed}],
        });
        assert_eq!(doubts(&fields), expected, "{fields}");
    }
}

#[test]
fn without_the_export_a_tagged_threshold_may_allow_any_share_but_the_whole() {
    for (metric, expression, failed, expected) in [
        ("http_req_failed{name:a}", "rate<0.9", 8, ""),
        ("http_req_failed{name:a}", "rate<0.9", 9, "at least 9 of the requests failed"),
        ("http_req_failed{name:a}", "rate>=0", 8, "at least 8 of the requests failed"),
        ("http_req_failed", "rate>=0", 9, ""),
    ] {
        let fields = json!({
            "counters": {"seconds": 1, "intervals": [[9, failed, 9, 0]]},
            "totals": null,
            "failureThresholds": [{"metric": metric, "expression": expression}],
        });
        assert_eq!(doubts(&fields), expected, "{fields}");
    }
}

#[test]
fn the_counters_tell_what_the_totals_lack() {
    let nothing = "no iteration and no request finished";
    // The counts are requests, failures, iterations and dropped iterations.
    for (case, counts, totals, expected) in [
        ("hung", [0, 0, 0, 0], json!({}), nothing),
        ("hung after setup()", [0, 0, 0, 0], json!({"requests": 1}), nothing),
        ("one long iteration", [0, 0, 0, 0], json!({"iterations": 1}), ""),
        ("the same without totals", [0, 0, 0, 0], Value::Null, ""),
        ("deleted iterations", [0, 0, 900, 1], json!({"droppedIterations": 1}), ""),
        (
            "deleted drops",
            [0, 0, 1, 9],
            json!({"iterations": 1, "droppedIterations": 0}),
            "k6 dropped at least 9 of its iterations",
        ),
        ("no export", [9, 9, 9, 0], Value::Null, "at least 9 of the requests failed"),
    ] {
        let fields = json!({"counters": {"seconds": 1, "intervals": [counts]}, "totals": totals});
        assert_eq!(doubts(&fields), expected, "{case}");
    }
}

#[test]
fn json_has_only_a_whole_sum_and_no_metrics() {
    let whole = json::render(&summary(vec![http(3, 0, 1.0), http(4, 0, 2.0)]));
    assert_eq!(whole["tminus"]["totals"]["requests"], 7);
    assert_eq!(
        whole["tminus"]["totals"]["requestDuration"],
        json!({"p(95)": {"lowest": 1.0, "highest": 2.0}})
    );
    assert_eq!(whole["metrics"], json!({}));

    let partial = json::render(&summary(vec![http(3, 0, 1.0), Value::Null]));
    assert_eq!(partial["tminus"]["totals"], Value::Null);
    assert_eq!(partial["tminus"]["runners"][0]["totals"]["requests"], 3);
}
