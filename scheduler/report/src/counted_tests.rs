//! What a result says about a broken test with `--start-only`.

use model::RunnerState;
use model::fixtures::counting;
use protocol::{Phase, exit};
use results::{Summary, fixtures};
use screen::{Window, plain_text};
use serde_json::{Value, json};

use crate::document::shown_metrics::ShownMetrics;
use crate::document::tables;
use crate::junit::junit_file::CaseStatus;
use crate::text::{self, MetricForm};
use crate::wording::judging::finding_lists::notes;
use crate::wording::judging::warnings::warnings_text;
use crate::{json, junit};

/// A finished runner whose report has these further fields.
fn runner(name: &str, load: &[(usize, u64)], fields: Value) -> RunnerState {
    let mut report = json!(counting(name, Phase::Finished, load).report.as_deref());
    report["totals"] = json!({"iterations": 4000});
    report
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    fixtures::from_report(serde_json::from_value(report).unwrap())
}

fn summary(runners: Vec<RunnerState>) -> Summary {
    let mut outcome = fixtures::outcome(runners);
    outcome.plan.as_mut().unwrap().is_start_only = true;
    fixtures::summary(&outcome)
}

fn log(summary: &Summary) -> String {
    plain_text(
        &text::render(summary, &crate::TargetParts::default(), MetricForm::Table, Window::LOG)
            .lines(),
    )
}

#[test]
fn a_silence_has_a_line_and_is_amber_only_if_nothing_succeeds_after_it() {
    let time = |seconds| json!({"secs": seconds, "nanos": 0});
    let hang = &[(12, 5), (28, 0)][..];
    let with_timeouts = "nothing finished from 0:12 to 0:40, and all later requests failed";
    let until_end = "nothing finished from 0:12 to 0:40";
    // What only k6's export has: further iterations, further failures, and the longest request in seconds.
    for (load, [late_iterations, timeouts, longest], line, is_amber) in [
        (
            &[(12, 5), (8, 0), (10, 5)][..],
            [0, 0, 8],
            "nothing finished from 0:12 to 0:20",
            false,
        ),
        (
            &[(120, 5), (8, 0), (10, 5)],
            [1, 1, 8],
            "nothing finished from 2:00 to 2:08",
            false,
        ),
        (hang, [0, 0, 1], until_end, true),
        (hang, [1, 0, 28], until_end, false),
        (hang, [1, 1, 28], with_timeouts, true),
        // In these two, the failure may be that of teardown().
        (hang, [2, 1, 28], until_end, false),
        (hang, [1, 1, 1], until_end, false),
    ] {
        let counted = counting("a", Phase::Finished, load)
            .counters()
            .unwrap()
            .total();
        let fields = json!({
            "loadTimes": {"keptUpUntil": time(130)},
            "loadDetails": {"medianIterationSeconds": 0.1},
            "failureThresholds": [{"metric": "http_req_failed", "expression": "rate<0.05"}],
            // One request is that of teardown().
            "totals": {
                "requests": counted.requests + timeouts + 1,
                "failedRequests": counted.failed + timeouts,
                "iterations": counted.iterations + late_iterations,
                "requestDuration": {"max": 1000 * longest},
            },
        });
        let summary = summary(vec![runner("a", load, fields)]);
        assert!(log(&summary).lines().any(|shown| shown == line), "{}", log(&summary));
        assert_eq!(warnings_text(&summary).as_deref(), is_amber.then_some(line));
        assert_eq!(json::render(&summary)["tminus"]["cutShortAt"], json!(is_amber.then_some(12)));
        assert_eq!(summary.verdict().exit_code(), 0);
    }
}

#[test]
fn held_sockets_are_healthy_if_they_get_messages() {
    for (last_message, is_amber) in [(json!(9), false), (Value::Null, true)] {
        let counters =
            json!({"seconds": 1, "intervals": [[0, 0, 0, 0]], "lastMessage": last_message});
        let summary = summary(vec![runner("a", &[], json!({"counters": counters, "totals": {}}))]);
        assert_eq!(warnings_text(&summary).is_some(), is_amber);
    }
}

#[test]
fn exceptions_are_counted_as_far_as_they_are_known_and_are_amber_from_one_percent() {
    // Each runner has 4,000 iterations.
    for (counts, scripts, text, is_amber) in [
        ([Some(0), None], "aa", None, false),
        ([Some(79), Some(0)], "aa", Some("79 of 8,000"), false),
        ([Some(79), Some(1)], "aa", Some("80 of 8,000"), true),
        ([Some(40), Some(0)], "ab", Some("40 of 8,000"), true),
        ([Some(3), None], "aa", Some("at least 3 of 8,000"), false),
        ([Some(40), None], "aa", Some("at least 40 of 8,000"), true),
    ] {
        let mut runners = Vec::new();
        for ((name, count), script) in ["a", "bb"].into_iter().zip(counts).zip(scripts.chars()) {
            let mut runner = runner(name, &[(2, 5)], json!({"loadDetails": {"exceptions": count}}));
            runner.script = Some(script.to_string());
            runners.push(runner);
        }
        let summary = summary(runners);
        let text = text.map(|count| format!("{count} iterations threw an exception"));
        let (warning, note) = if is_amber { (text, None) } else { (None, text) };
        assert_eq!(warnings_text(&summary), warning);
        assert_eq!(notes(&summary).pop(), note);
    }
}

#[test]
fn a_few_exceptions_hide_no_other_failure() {
    let few = json!({"loadDetails": {"exceptions": 1}, "exitCode": exit::THRESHOLDS});
    assert_eq!(
        summary(vec![runner("a", &[(2, 5)], few)])
            .verdict()
            .exit_code(),
        exit::THRESHOLDS
    );
}

#[test]
fn a_peak_says_how_many_of_its_requests_failed() {
    for (failed, expected) in [(9, ""), (10, ", but 1.00% of them failed")] {
        let counters = json!({"seconds": 10, "intervals": vec![[1000, failed, 1, 0]; 10]});
        let summary = summary(vec![runner("a", &[], json!({"counters": counters}))]);
        let line = format!("peak: about 1,000 requests/s over 10 s, from 0:00{expected}");
        assert!(log(&summary).lines().any(|shown| shown == line), "{}", log(&summary));
        assert_eq!(
            json::render(&summary)["tminus"]["peak"]["failedShare"],
            f64::from(failed) / 1e3
        );
    }
}

#[test]
fn readings_that_end_before_the_load_are_named() {
    for (unread_until, is_named) in [(13, false), (39, true)] {
        let counters = json!({"seconds": 13, "intervals": vec![[5, 0, 5, 0]; 13], "unread": [5..unread_until]});
        let log = log(&summary(vec![runner("a", &[], json!({"counters": counters}))]));
        assert_eq!(log.contains("after 0:13, the rate may lack load from a"), is_named, "{log}");
    }
}

#[test]
fn only_a_missed_threshold_with_a_test_of_its_own_spares_all_runners_ran() {
    let late = json!({"at": fixtures::start_at() + chrono::TimeDelta::seconds(5)});
    for (case, more, expected) in [
        ("missed", json!({}), &["checks rate>0.9"][..]),
        ("no export", json!({"totals": null}), &["all runners ran"]),
        (
            "crashed too",
            json!({"exitCode": exit::SCRIPT_THREW}),
            &["all runners ran", "checks rate>0.9"],
        ),
        (
            "ended early",
            json!({"endedByThreshold": true}),
            &["all runners ran", "checks rate>0.9"],
        ),
        ("late", json!({"start": late}), &["all runners ran", "checks rate>0.9"]),
    ] {
        let details = |is_missed| json!({"thresholds": [{"metric": "checks", "expression": "rate>0.9", "isMissed": is_missed}]});
        let mut fields = json!({"exitCode": exit::THRESHOLDS, "loadDetails": details(true)});
        fields
            .as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        let healthy = runner("bb", &[(2, 5)], json!({"loadDetails": details(false)}));
        let summary = summary(vec![runner("a", &[(2, 5)], fields), healthy]);
        let cases = junit::suites(&summary)
            .into_iter()
            .flat_map(|suite| suite.cases);
        let failed: Vec<_> = cases
            .filter(|case| case.status == CaseStatus::Failed)
            .map(|case| case.name)
            .collect();
        assert_eq!(failed, expected, "{case}");
        assert!(summary.verdict().has_failed(), "{case}");
    }
}

#[test]
fn a_threshold_that_judged_nothing_has_no_tick() {
    let (rate, zeros) = (Some(r#"{"passes": 0, "fails": 0, "value": 0}"#), Some(r#"{"max": 0}"#));
    let none = Some(r#"{"max": 0, "count": 0}"#);
    let some_zeros = Some(r#"{"max": 0, "count": 3}"#);
    for (metric, expression, of_runners, is_missed, row, is_amber) in [
        ("wait", "max<9", [none, none], false, "? no samples in 2 runners", true),
        ("wait", "max<9", [none, zeros], false, "? only zeros in 2 runners", false),
        ("wait", "max<9", [none, some_zeros], false, "✓ held in 2 of 2 runners", false),
        (
            "wait{status:500}",
            "max<9",
            [none, none],
            false,
            "✓ no samples in 2 runners",
            false,
        ),
        ("checks", "rate>0.9", [None, None], false, "✓ held in 2 of 2 runners", false),
        ("checks", "rate>0.9", [rate, None], false, "✓ held in 2 of 2 runners", false),
        ("checks", "rate>0.9", [rate, rate], false, "? no samples in 2 runners", true),
        (
            "http_req_failed",
            "rate<0.1",
            [rate, rate],
            false,
            "? no samples in 2 runners",
            true,
        ),
        ("paid", "rate>0.9", [rate, rate], false, "? no samples in 2 runners", true),
        ("errors", "rate<0.1", [rate, rate], false, "✓ no samples in 2 runners", false),
        (
            "failed{status:500}",
            "rate>0.9",
            [rate, rate],
            false,
            "? no samples in 2 runners",
            true,
        ),
        (
            "http_req_failed{status:5xx}",
            "rate==0",
            [rate, rate],
            false,
            "? no samples in 2 runners",
            true,
        ),
        (
            "http_req_failed{status:500}",
            "rate==0",
            [rate, rate],
            false,
            "✓ no samples in 2 runners",
            false,
        ),
        (
            "http_req_failed{status:500}",
            "rate==0",
            [None, rate],
            true,
            "✗ missed in 2 of 2 runners",
            false,
        ),
        (
            "wait{status:429}",
            "max>=0",
            [zeros, zeros],
            false,
            "✓ no samples above 0 in 2 runners",
            false,
        ),
        (
            "wait{status:429}",
            "max<50",
            [zeros, zeros],
            false,
            "? only zeros in 2 runners",
            false,
        ),
        ("wait", "max<9", [zeros, zeros], false, "? only zeros in 2 runners", false),
        ("wait", "max>9", [zeros, zeros], true, "✗ missed in 2 of 2 runners", false),
    ] {
        let runners = ["a", "bb"].into_iter().zip(of_runners).map(|(name, empty)| {
            let statistics: Value = serde_json::from_str(empty.unwrap_or(r#"{"passes": 1, "fails": 0, "value": 1}"#)).unwrap();
            let threshold = json!({"metric": metric, "expression": expression, "isMissed": is_missed});
            let details = json!({"thresholds": [threshold], "metrics": {metric: {"statistics": statistics}}});
            let code = if is_missed { exit::THRESHOLDS } else { 0 };
            runner(name, &[(2, 5)], json!({"exitCode": code, "loadDetails": details}))
        });
        let summary = summary(runners.collect());
        let (mark, words) = row.split_once(' ').unwrap();
        let log = log(&summary);
        let (_, below_name) = log
            .split_once(&format!("\n{mark} {metric} {expression}"))
            .unwrap();
        assert!(below_name.lines().nth(1).unwrap().contains(words), "{log}");
        assert_eq!(warnings_text(&summary).is_some(), is_amber, "{row}");
        assert_eq!(summary.verdict().has_failed(), is_missed, "{row}");
        let case = &junit::suites(&summary)[1].cases[0];
        assert_eq!(case.status == CaseStatus::Passed, mark == "✓", "{row}");
    }
}

#[test]
fn the_file_says_how_many_runners_each_script_and_cluster_had() {
    let mut only = runner("a", &[(2, 5)], json!({}));
    only.script = Some("shop".to_owned());
    only.cluster = Some("eu".to_owned());
    let file = json::render(&summary(vec![only]));
    assert_eq!(file["tminus"]["scripts"][0]["started"], 1);
    assert_eq!(file["tminus"]["clusters"][0]["started"], 1);
}

#[test]
fn one_line_says_how_much_of_the_plan_ran() {
    let rate = json!({"planned": 120, "plannedSeconds": 6});
    let ramp = json!({"planned": 120, "plannedSeconds": 6, "dueAtEnd": 1});
    let looping = json!({"loopingVus": 5, "plannedSeconds": 6});
    // The counts are those of the second runner. The first ran its 120 iterations.
    for (plan, counts, expected) in [
        (json!({"a": rate}), Some([120, 0]), Some("ran 240 of 240 planned iterations")),
        (json!({"a": rate}), Some([121, 0]), Some("ran 240 of 240 planned iterations")),
        (
            json!({"a": rate}),
            Some([119, 1]),
            Some("ran 239 of 240 planned iterations (99%): k6 dropped 1"),
        ),
        (json!({"a": ramp}), Some([119, 0]), Some("ran 239 of 239 planned iterations")),
        (
            json!({"a": ramp}),
            Some([119, 1]),
            Some("ran 239 of 240 planned iterations (99%): k6 dropped 1"),
        ),
        (
            json!({"a": rate, "b": rate}),
            Some([120, 0]),
            Some("ran 240 of 480 planned iterations (50%): 240 did not finish"),
        ),
        (json!({"a": rate}), None, None),
        (json!({"a": looping}), Some([120, 0]), None),
        (json!({"a": rate, "b": looping}), Some([120, 0]), None),
        (json!({}), Some([120, 0]), None),
    ] {
        let finished = |name, counts: Option<[u64; 2]>| {
            let totals = counts
                .map(|[ran, dropped]| json!({"iterations": ran, "droppedIterations": dropped}));
            runner(name, &[], json!({"totals": totals, "loadDetails": {"plan": plan}}))
        };
        let summary = summary(vec![finished("a", Some([120, 0])), finished("bb", counts)]);
        let log = log(&summary);
        assert_eq!(log.lines().find(|line| line.starts_with("ran ")), expected, "{plan}: {log}");
        assert_eq!(json::render(&summary)["tminus"]["load"].is_object(), expected.is_some());
        assert_eq!(warnings_text(&summary), None);
    }
}

#[test]
fn the_log_the_verdict_and_junit_agree_on_the_plan() {
    let rate = json!({"a": {"planned": 1520, "plannedSeconds": 6}});
    let mixed = json!({"a": rate["a"], "b": {"loopingVus": 5}});
    for (plan, [ran, dropped], in_case, warning) in [
        (&rate, [1520, 0], Some("ran 1,520 of 1,520 planned iterations"), None),
        (
            &rate,
            [1140, 0],
            Some("ran 1,140 of 1,520 planned iterations (75%): 380 did not finish"),
            None,
        ),
        (
            &rate,
            [1459, 69],
            Some("ran 1,451 of 1,520 planned iterations (95%): k6 dropped 69"),
            Some("k6 dropped 69 of 1,520 iterations"),
        ),
        (
            &rate,
            [760, 700],
            Some(
                "ran 760 of 1,520 planned iterations (50%): k6 dropped 700, and 60 did not finish",
            ),
            Some("k6 dropped 700 of 1,520 iterations"),
        ),
        (&mixed, [1520, 0], None, None),
        (
            &mixed,
            [1459, 69],
            Some("k6 dropped 69 of 1,528 iterations"),
            Some("k6 dropped 69 of 1,528 iterations"),
        ),
    ] {
        let totals = json!({"iterations": ran, "droppedIterations": dropped});
        let only = runner("a", &[], json!({"totals": totals, "loadDetails": {"plan": plan}}));
        let summary = summary(vec![only]);
        assert_eq!(warnings_text(&summary).as_deref(), warning);
        assert!(log(&summary).contains(in_case.unwrap_or_default()), "{}", log(&summary));
        let cases = &junit::suites(&summary)[0].cases;
        let case = cases
            .iter()
            .find(|case| case.name == "the planned load was made");
        assert_eq!(case.map(|case| case.text.as_str()), in_case);
        let status = if ran < 1520 { CaseStatus::Warning } else { CaseStatus::Passed };
        assert!(case.is_none_or(|case| case.status == status), "{ran} {dropped}");
    }
}

#[test]
fn a_runner_near_its_cpu_limit_is_named_once_next_to_dropped_iterations() {
    let shortage = json!({"kind": "noCpuLeft", "percentOfTime": 95, "sentence": "had no CPU left"});
    for (shortages, expected) in [
        (json!([]), "k6 dropped 10 of 100 iterations, and a used 96% of its 2 CPUs"),
        (
            json!([shortage]),
            "a runner was short of CPU, and k6 dropped 10 of 100 iterations",
        ),
    ] {
        let health =
            json!({"cpu": {"share": 0.96, "cpus": 2, "isLimit": true}, "shortages": shortages});
        let totals = json!({"iterations": 90, "droppedIterations": 10});
        let summary = summary(vec![runner("a", &[], json!({"totals": totals, "health": health}))]);
        assert_eq!(warnings_text(&summary).unwrap(), expected);
    }
}

/// The result of two runners with 4,000 iterations each, and these further details.
fn with_details(of_runners: [Value; 2]) -> Summary {
    let runners = ["a", "bb"]
        .into_iter()
        .zip(of_runners)
        .map(|(name, details)| {
            // Equal totals would be from a shared file.
            let totals =
                json!({"iterations": 4000, "iterationsPerSecond": 400, "checks": name.len()});
            runner(name, &[(2, 5)], json!({"loadDetails": details, "totals": totals}))
        });
    summary(runners.collect())
}

/// The same with one threshold, whose metric has these statistics.
fn with_threshold(metric: &str, expression: &str, of_runners: [Value; 2]) -> Summary {
    with_details(of_runners.map(|statistics| {
        json!({
            "thresholds": [{"metric": metric, "expression": expression}],
            "metrics": {metric: {"statistics": statistics, "isTime": metric == "wait"}},
        })
    }))
}

fn rate(passes: f64, fails: f64) -> Value {
    json!({"passes": passes, "fails": fails, "value": passes / (passes + fails).max(1.0)})
}

/// Of a test of 10 s.
fn counter(count: f64) -> Value {
    json!({"count": count, "rate": count / 10.0})
}

#[test]
fn a_threshold_shows_the_range_of_the_runners_and_their_sum() {
    let time = |value: f64| json!({"med": value, "p(95)": value});
    let counted = |value: f64, count: u64| json!({"med": value, "count": count});
    for (metric, expression, of_runners, expected) in [
        ("wait", "p(95)<500", [time(104.9), time(103.2)], &["103–105ms"][..]),
        ("wait", "p(95)>=0", [time(950.0), time(1200.0)], &["950ms–1.2s"]),
        ("wait", "p(50)<500", [time(40.0), time(40.01)], &["40ms"]),
        ("wait", "med<500", [time(40.0), time(0.0)], &["0s–40ms"]),
        ("wait", "med<500", [counted(40.0, 9), counted(0.0, 0)], &["40ms"]),
        ("backlog", "value<9", [json!({"value": 0}), json!({"value": 5})], &["0–5"]),
        (
            "errors",
            "rate<0.1",
            [rate(0.0, 20.0), rate(1.0, 79.0)],
            &["0.00–1.25%", "1.00%"],
        ),
        ("errors", "rate<0.1", [rate(0.0, 0.0), rate(1.0, 79.0)], &["1.25%", "1.25%"]),
        ("orders", "rate>5", [counter(120.0), counter(145.0)], &["12/s–14.5/s", "26.5/s"]),
        ("orders", "count>5", [counter(10.0), counter(10.0)], &["10", "20"]),
        ("orders", "count>=0", [counter(0.0), counter(14.0)], &["0–14", "14"]),
        ("items", "med<5", [time(2.5), time(3.0)], &["2.5–3"]),
        (
            "data_received",
            "count<9000",
            [counter(2000.0), counter(2000.0)],
            &["2 kB", "4 kB"],
        ),
        ("wait", "med<500", [time(0.0), time(0.0)], &["only zeros in 2 runners"]),
        ("wait", "p(99)<500", [time(40.0), time(40.0)], &[]),
    ] {
        let summary = with_threshold(metric, expression, of_runners);
        let table = tables::thresholds(&summary);
        assert_eq!(table.rows[0].cells[1..], *expected, "{metric} {expression}");
        let advice = "To see the missing values, add p(99) to the script's summaryTrendStats.";
        assert_eq!(table.conclusion.as_deref(), expected.is_empty().then_some(advice));
        let message = &junit::suites(&summary)[1].cases[0].text;
        assert!(expected.iter().all(|text| message.contains(text)), "{message}");
    }
}

#[test]
fn a_threshold_on_errors_has_their_number_among_its_samples_or_the_iterations() {
    for (expression, of_runners, expected) in [
        ("count==0", [counter(1.0), counter(2.0)], Some((3, 8000))),
        ("rate<1", [counter(1.0), counter(2.0)], Some((3, 8000))),
        ("rate<0.1", [rate(1.0, 9.0), rate(2.0, 8.0)], Some((3, 20))),
        ("rate>0.9", [rate(9.0, 1.0), rate(8.0, 2.0)], Some((3, 20))),
        // The script adds nothing but its errors.
        ("rate<0.1", [rate(1.0, 0.0), rate(0.0, 0.0)], Some((1, 8000))),
        ("count>5", [counter(1.0), counter(2.0)], None),
        ("p(95)<5", [json!({"p(95)": 1}), json!({"p(95)": 1})], None),
        ("max<5", [json!({"max": 1, "count": 9}), json!({"max": 1, "count": 9})], None),
    ] {
        let summary = with_threshold("errors", expression, of_runners);
        let failures = summary.counted().unwrap().thresholds[0].failures;
        assert_eq!(failures.map(|all| (all.failed, all.requests)), expected, "{expression}");
    }
}

#[test]
fn the_count_of_a_trend_is_the_sum_of_all_runners_or_unknown() {
    let trend = |count: u64| json!({"max": count.min(1), "count": count});
    for (of_runners, expected) in [
        ([trend(17), trend(17)], "34"),
        ([trend(17), trend(0)], "17"),
        ([trend(17), json!({"max": 1})], ""),
    ] {
        let summary = with_threshold("wait", "max<5", of_runners);
        assert_eq!(ShownMetrics::new(&summary).text("wait", "count"), expected);
    }
}

fn export(slowness: f64) -> Value {
    let trend = |med: f64| json!({"statistics": {"med": med, "p(95)": 2.0 * med, "max": 3.0 * med}, "isTime": true});
    let good = "http_req_duration{expected_response:true}";
    json!({
        "metrics": {
            "orders": {"statistics": counter(10.0)},
            "paid": {"statistics": rate(9.0, 1.0)},
            "backlog": {"statistics": {"value": slowness, "min": 0, "max": slowness}},
            "ws_connecting": trend(10.0 * slowness),
            "order_time": trend(100.0 * slowness),
            "wait{step:never}": trend(0.0),
            good: trend(slowness),
        },
        "thresholds": [
            {"metric": "orders", "expression": "count>0"},
            {"metric": good, "expression": "p(95)<500"},
            {"metric": "order_time", "expression": "p(99)<500", "isMissed": slowness > 1.0},
        ],
        "checks": [{"path": "::pay::order is paid", "passes": 9, "fails": 1}, {"path": "::is 200", "passes": 5, "fails": 0}],
    })
}

#[test]
fn the_log_shows_all_that_k6_has_exported() {
    let summary = with_details([export(1.0), export(2.0)]);
    let result = text::render(
        &summary,
        &crate::TargetParts::default(),
        MetricForm::Table,
        Window { columns: 80, ..Window::LOG },
    );
    insta::assert_snapshot!(plain_text(&result.lines()));
}

#[test]
fn a_comparison_reads_the_sums_and_the_slowest_runner() {
    let written = json::render(&with_details([export(1.0), export(2.0)]));
    assert_eq!(written["metrics"], json!({}));
    assert_eq!(written["root_group"]["checks"]["::pay::order is paid"]["fails"], 2);
    let file = fixtures::run(written);
    for (metric, statistic, expected) in [
        ("orders", "count", Some(20.0)),
        ("orders", "rate", Some(2.0)),
        ("paid", "rate", Some(0.9)),
        ("ws_connecting", "p(50)", Some(20.0)),
        ("order_time", "p(95)", Some(400.0)),
        ("wait{step:never}", "med", None),
    ] {
        assert_eq!(file.metrics.value(metric, statistic), expected, "{metric} {statistic}");
    }
    assert_eq!(file.unit("order_time"), Some(record::Unit::Time));
    assert!(file.metrics.0["order_time"].thresholds["p(99)<500"]);
}

#[test]
fn a_metric_that_one_runner_had_no_room_for_has_no_sum() {
    let crowded = json!({"metrics": {"paid": {"statistics": rate(1.0, 1.0)}}, "omittedMetrics": 7});
    let log = log(&with_details([export(1.0), crowded]));
    assert!(log.contains("10 out of 12") && log.contains("7 are left out"), "{log}");
    assert!(!log.contains("orders..."), "{log}");
}
