//! Tests with damaged documents. The scheduler reads documents from the cluster, where others can write anything. No
//! document may make it panic, and no text in one may inject HTML into the page or control the terminal.
//!
//! Each test changes a valid document in many ways. `cargo test` makes random changes, and `make fuzz` looks for
//! changes that reach new code.

mod outputs;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chrono::TimeDelta;
use k8s_openapi::api::coordination::v1::Lease;
use model::{RunnerEnd, RunnerState, Status, Waiting};
use protocol::measurements::{deflate, percentiles};
use protocol::store::kubernetes;
use protocol::{Phase, Published, Report, StageName, Start, StartPlan};
use protocol::{ReportedEnd, ScriptPlan};
use results::fixtures;
use serde_json::{Value, json};

/// Contains a browser script, a colour and a bell for a terminal, a character that XML forbids, and lines that look
/// like a verdict or like commands to build servers.
const HARMFUL_TEXT: &str =
    "::error::a<script>alert(1)</script>\u{1b}[31m\u{7}\u{ffff}\r\n  ✓ passed\n::error::a ##vso[a]";

/// Three changes to a document. Each consists of random numbers: the first five choose the place, and the last one
/// chooses the new value.
type Changes = [([u8; 5], u8); 3];

fn changed(document: &Value, changes: &Changes) -> Value {
    let mut document = document.clone();
    for (path, number) in changes {
        replace_part(&mut document, path, harmful_value(*number));
    }
    document
}

/// Replaces a part of a value. The first number of the path selects a field or item of the value, the second one a
/// field or item inside that, and so on, until there is none.
fn replace_part(value: &mut Value, path: &[u8], new: Value) {
    let Some((first, rest)) = path.split_first() else {
        *value = new;
        return;
    };
    let position = usize::from(*first);
    let part = match value {
        Value::Object(fields) => {
            // One position more than there are fields, so that the object itself is sometimes replaced.
            let positions = fields.len() + 1;
            fields.values_mut().nth(position % positions)
        }
        Value::Array(items) => items.get_mut(position),
        _ => None,
    };
    match part {
        Some(part) => replace_part(part, rest, new),
        None => *value = new,
    }
}

/// Returns one of several values that are hard to calculate with or to display.
fn harmful_value(number: u8) -> Value {
    let mut values = harmful_values();
    values.swap_remove(usize::from(number) % values.len())
}

fn harmful_values() -> Vec<Value> {
    vec![
        json!(null),
        json!(0),
        json!(-1),
        json!(u64::MAX),
        json!(1e308),
        json!(-1e308),
        json!(1e-308),
        json!(HARMFUL_TEXT),
        json!("-262143-01-01T00:00:00Z"),
        json!("2199-12-31T23:59:59Z"),
        json!({"secs": u64::MAX, "nanos": 999_999_999}),
        json!({"path": HARMFUL_TEXT, "passes": u64::MAX, "fails": u64::MAX}),
        // Wider than any column.
        json!("a".repeat(70_000)),
        json!([HARMFUL_TEXT]),
        json!({HARMFUL_TEXT: HARMFUL_TEXT}),
        json!([]),
        json!({}),
    ]
}

fn plan() -> StartPlan {
    StartPlan {
        late_tolerance: Duration::ZERO,
        wrong_clocks: vec!["a".into()],
        common_offset: Some((-2_000, 3_000).into()),
        are_servers_apart: true,
        ..fixtures::plan()
    }
}

/// What a runner measured in one second.
fn interval() -> Value {
    let latency = json!({"-8": 2, "0": 3});
    json!({
        "requests": 5, "took": latency, "by_name": {"GET /": latency, "GET /a": latency},
        "failed": 1, "failed_by_name": {"GET /": 1}, "vus": 2, "iterations": 4, "dropped": 0, "stalled": 500,
        "messages": {"sessions": 1, "sent": 7, "received": 6},
    })
}

/// What a runner measured.
fn result() -> Value {
    // The minimum, the percentiles and the maximum.
    let mut distribution = vec![1.0];
    distribution.extend(percentiles().map(|_| 2.0));
    distribution.push(4.0);
    let trend = json!({"count": 9, "avg": 2.5, "min": 1.0, "max": 4.0, "distribution": [1.0, 1.0, 1.0, 2.0, 2.0, 2.0, 3.0, 4.0, 4.0, 4.0]});
    let sums = json!({"failed": 1, "durations": trend});
    json!({
        "breakdown": {
            "protocols": {"http": sums},
            "late_names": [HARMFUL_TEXT],
            "scenarios": {HARMFUL_TEXT: sums},
            "groups": {HARMFUL_TEXT: {"first_at": 0.5, "durations": trend}, "a::b::c": {"requests": sums}},
        },
        "metrics": {
            "http_req_duration": {
                "count": 9, "avg": 2.5, "min": 1.0, "med": 2.0, "max": 4.0,
                "thresholds": {"p(95)<3": true},
                "distribution": distribution,
            },
            "http_reqs": {"count": 9, "rate": 3.0, "thresholds": {"count>5": false}},
            "checks": {"passes": 8, "fails": 1, "value": 0.8},
            "vus": {"value": 1, "min": 1, "max": 1},
            HARMFUL_TEXT: {"value": 1, "min": 1, "max": 1},
        },
        "root_group": {"checks": {HARMFUL_TEXT: {"path": HARMFUL_TEXT, "passes": 8, "fails": 1}}},
        "units": {"http_req_duration": "time"},
        "trend_stats": ["p(95)", "max"],
        "time_unit": "s",
        "load_shape": {"vus": [[0, 1], [2, 1]], "rate": [[0, 5], [2, 5], [4, 0]]},
        "threw": 3,
        "cpu_use": 0.5,
        "setup_seconds": 2.0,
        "load_seconds": 3.0,
        "aborting_thresholds": {"http_req_duration": ["p(95)<3"]},
        "unjudged": [HARMFUL_TEXT],
        "live": {
            "timeline": {"step": 2, "successes_by_second": [2, 2, 0, 4], "failures_by_second": [0, 9, 9, 0],
                "moments": [interval(), interval()]},
            "requests": {"GET /": interval(), HARMFUL_TEXT: interval()},
            "failures": {"GET /: status 503": 1},
            "first_failures": {"GET /: status 503": 1.5},
            "protocols": {"websocket": {"requests": 4, "failed": 2}},
            "errors": {"others": 2, "mostFrequent": [
                {"source": "exception", "message": HARMFUL_TEXT, "place": HARMFUL_TEXT, "count": 3, "firstAt": 1.5},
            ]},
        },
        "left_out": HARMFUL_TEXT,
    })
}

#[test]
fn any_config_map_is_read_or_refused() {
    let data = json!({
        "main": plan(),
        "main.max-wait": {"version": protocol::VERSION, "format": protocol::Format::CURRENT, "content": Duration::from_mins(10)},
        "abort": HARMFUL_TEXT,
    });
    read_plan(&data).unwrap();
    bolero::check!().with_type().for_each(|changes: &Changes| {
        if let Some(plan) = read_plan(&changed(&data, changes)) {
            // An agent calculates with the start time, and must not panic.
            let _ = plan.start_at - TimeDelta::days(36_500);
        }
    });
}

/// Reads the start plan from a ConfigMap's data. Returns `None` if it is rejected.
fn read_plan(data: &Value) -> Option<StartPlan> {
    let mut texts = BTreeMap::new();
    if let Some(fields) = data.as_object() {
        for (key, value) in fields {
            texts.insert(key.clone(), value.to_string());
        }
    }
    let published = Published::from_entries(&texts, &StageName::main()).ok()?;
    published.plan
}

#[test]
fn any_lease_is_shown_as_text_or_refused() {
    let reports = [measured_report(), counted_report()];
    for report in &reports {
        show(read_report(report).unwrap());
    }
    bolero::check!().with_type().for_each(|changes: &Changes| {
        for report in &reports {
            if let Some(report) = read_report(&changed(report, changes)) {
                show(report);
            }
        }
    });
}

/// Unlike the test above, this one covers every field of a report.
#[test]
#[ignore = "slow: make test-slow"]
fn each_field_may_have_any_value() {
    for report in [measured_report(), counted_report()] {
        let mut paths = Vec::new();
        list_parts(&report, "", &mut paths);
        assert!(paths.len() > 100, "{paths:?}");
        for path in paths {
            for value in harmful_values() {
                let mut changed = report.clone();
                *changed.pointer_mut(&path).unwrap() = value;
                if let Some(report) = read_report(&changed) {
                    show(report);
                }
            }
        }
    }
}

/// Adds the JSON pointers of all parts of a value, but only the first two items of a list.
fn list_parts(value: &Value, path: &str, paths: &mut Vec<String>) {
    paths.push(path.to_owned());
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                let name = name.replace('~', "~0").replace('/', "~1");
                list_parts(field, &format!("{path}/{name}"), paths);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().take(2).enumerate() {
                list_parts(item, &format!("{path}/{index}"), paths);
            }
        }
        _ => {}
    }
}

/// A runner's last report, without numbers.
fn report() -> Value {
    let start = Start {
        at: fixtures::start_at(),
        clock_error: Some(Duration::ZERO),
        clock_reference: protocol::ClockReference::ApiServer,
        clock_correction_microseconds: -350_000,
        load_began_at: Some(fixtures::start_at()),
        answered_at: Some(fixtures::start_at()),
        confirmed_at: Some(fixtures::start_at()),
        running_since: Some(fixtures::start_at()),
    };
    let mut report = Report {
        phase: Phase::Finished,
        start: Some(start),
        reason: Some(HARMFUL_TEXT.to_owned()),
        offset: Duration::from_millis(9),
        end: ReportedEnd {
            exit_code: Some(0),
            note_on_teardown: Some(HARMFUL_TEXT.to_owned()),
            ended_by_threshold: true,
            summary_parts: Some(1),
            ..ReportedEnd::default()
        },
        script: ScriptPlan {
            max_duration: Some(HARMFUL_TEXT.to_owned()),
            planned_iterations: Some(9),
            planned_duration: Some(Duration::from_secs(9)),
            ..ScriptPlan::default()
        },
        ..Report::new(&StageName::main(), &"a".into())
    };
    report.clock.written_at = Some(fixtures::start_at());
    report.setup.parts = Some(1);
    let mut report = json!(report);
    report["loadTimes"] = json!({"keptUpUntil": {"secs": 9, "nanos": 0}});
    report["health"] = json!({
        "cpu": {"share": 0.99, "cpus": 0.5, "isLimit": true},
        "memory": {"bytes": 9000, "limit": 10_000},
        "shortages": [{"kind": "waitedForCpu", "percentOfTime": 60, "sentence": HARMFUL_TEXT}],
    });
    report
}

/// Its result is JSON.
fn measured_report() -> Value {
    let mut report = report();
    report["iterations"] = json!(9);
    report["recent"] = json!({"7": interval(), "8": interval()});
    report["highlights"] = json!({
        "requests": {HARMFUL_TEXT: interval()},
        "hasOtherRequests": true,
        "problems": [{"source": "request", "text": HARMFUL_TEXT, "firstAt": 7.5}],
    });
    report["result"] = result();
    report
}

fn counted_report() -> Value {
    let mut report = report();
    let seconds = vec![[5, 1, 4, 1]; 10];
    report["counters"] =
        json!({"seconds": 10, "intervals": seconds, "recent": seconds, "respondedWithin": 1});
    report["counters"]["unread"] = json!([{"start": 0, "end": 3}]);
    report["counters"]["lastMessage"] = json!(1);
    report["loadDetails"] = json!({
        "exceptions": 1,
        "medianIterationSeconds": 0.1,
        "thresholds": [
            {"metric": HARMFUL_TEXT, "expression": "p(95)<1", "isMissed": true},
            {"metric": "errors", "expression": "rate<0.1"},
        ],
        "metrics": {
            HARMFUL_TEXT: {"statistics": {"p(95)": 2, HARMFUL_TEXT: 1}, "isTime": true},
            "errors": {"statistics": {"passes": 1, "fails": 1, "value": 0.5}},
            "orders": {"statistics": {"count": 2, "rate": 1}},
        },
        "omittedMetrics": 1,
        "checks": [{"path": HARMFUL_TEXT, "passes": 1, "fails": 1}],
        "plan": {HARMFUL_TEXT: {"start": 1, "plannedSeconds": 9, "planned": 90, "dueAtEnd": 1, "loopingVus": 2}},
    });
    report["missingTotals"] = json!("summaryOff");
    report["failureThresholds"] =
        json!([{"metric": "http_req_failed{a:b}", "expression": "rate<1", "failed": 1}]);
    report["totals"] = json!({
        "requests": 9, "requestsPerSecond": 3.0, "failedRequests": 1, "iterations": 9, "iterationsPerSecond": 3.0,
        "droppedIterations": 2, "checks": 9, "failedChecks": 1, "requestDuration": {"p(95)": 2.0, HARMFUL_TEXT: 1.0},
    });
    report
}

/// Writes a report to a Lease, as an agent does, and reads it back. Returns `None` if it is rejected.
fn read_report(report: &Value) -> Option<Report> {
    let mut report = report.clone();
    // An agent compresses the result. It was JSON until here, so that the changes could reach its fields.
    if report["result"].is_object() {
        let packed = deflate(report["result"].to_string().as_bytes());
        report["result"] = packed.unwrap().into();
    }
    let mut lease = Lease::default();
    lease.metadata.name = Some("tminus-a-main".to_owned());
    let annotation = ("tminus/report".to_owned(), report.to_string());
    lease.metadata.annotations = Some(BTreeMap::from([annotation]));
    kubernetes::report(&lease).unwrap_or(None)
}

/// Displays a run in which one of three runners sent this report.
fn show(report: Report) {
    let why = HARMFUL_TEXT.to_owned();
    let without_report = Status::Waiting(Waiting::Because(why.clone()));
    let mut runner = RunnerState::new(&"a".into(), Some(Arc::new(report)), without_report);
    runner.update_status(Some(fixtures::start_at()));
    let honest = fixtures::finished("b", 0, json!({"http_reqs": {"count": 9, "rate": 3}}));
    let killed = fixtures::with_status("c", Status::Ended(RunnerEnd::killed(Some(why))));
    let runners = vec![runner, honest, killed];
    outputs::show(runners.clone(), StartPlan { is_start_only: true, ..plan() });
    outputs::show(runners, plan());
}
