//! What `tminus compare` says about runs with `--start-only`, and about starved runners in both modes.

use std::assert_matches;
use std::path::Path;

use record::RunRecord;
use record::summary_file::{Metrics, OverallChange, TminusFields};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{Baseline, FinishedRuns};

/// 1,000 requests in 10 s, as planned, except for these `changes`. Each replaces a key of `totals`, or else of `tminus`.
/// `export` has further metrics.
fn run(name: &str, changes: &Value) -> Baseline {
    let mut fields = json!({
        "subject": name, "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0, "startOnly": true,
        "wanted": 2, "started": 2, "plan": plan(1000), "load": {"planned": 1000, "made": 1000},
        "totals": {
            "requests": 1000, "requestsPerSecond": 100, "failedRequests": 0, "iterations": 1000,
            "iterationsPerSecond": 100, "droppedIterations": 0, "checks": 1000, "failedChecks": 0,
            "requestDuration": times(100, 200),
        },
        "series": {"step": 5, "requests": [200, 200], "failedRequests": [0, 0], "iterations": [200, 200], "droppedIterations": [0, 0]},
    });
    for (key, value) in changes.as_object().unwrap() {
        match fields["totals"].get_mut(key) {
            Some(total) => *total = value.clone(),
            None => fields[key] = value.clone(),
        }
    }
    let metrics = if fields["startOnly"] == true {
        json!({})
    } else {
        json!({"http_req_duration": {"med": 100}})
    };
    let json = json!({"metrics": metrics, "tminus": fields}).to_string();
    let mut file = RunRecord::parse(json.into(), Path::new(name)).unwrap();
    if let Ok(Metrics(exported)) = Metrics::deserialize(&changes["export"]) {
        file.metrics.0.extend(exported);
    }
    Baseline::chosen(name, file)
}

fn plan(iterations: u64) -> Value {
    json!([{"name": "load", "start": 0, "plannedSeconds": 10, "planned": iterations}])
}

/// Those of the slowest runner. The fastest never changes.
fn times(median: u64, p95: u64) -> Value {
    json!({"med": {"lowest": 10, "highest": median}, "p(95)": {"lowest": 20, "highest": p95}})
}

fn compare(before: &Value, now: &Value) -> TminusFields {
    let runs = FinishedRuns::compare(vec![run("old", before)], run("new", now), None);
    FinishedRuns::summary_file(&runs).tminus
}

#[test]
fn each_value_counts_and_the_line_speaks_of_the_totals() {
    let pay = |median: u64| json!({"http_req_duration{scenario:pay}": {"med": median, "thresholds": {"med<999": false}}});
    for (now, verdict) in [
        (
            json!({"requestsPerSecond": 101, "requestDuration": times(110, 200)}),
            "no clear change: no loss and no gain in the totals, which can hide one endpoint",
        ),
        (
            json!({"requestDuration": times(120, 200)}),
            "worse: the slowest runner's med of http_req_duration rose from 100ms to 120ms",
        ),
        (
            json!({"requestDuration": times(100, 100)}),
            "better: the slowest runner's p(95) of http_req_duration fell from 200ms to 100ms in the totals",
        ),
        (
            json!({"requestDuration": times(120, 100)}),
            "mixed: the slowest runner's med of http_req_duration rose from 100ms to 120ms, while the slowest",
        ),
        (
            json!({"export": pay(960)}),
            "worse: pay's median in the slowest runner rose from 120ms to 960ms",
        ),
        // Orders are polled more often.
        (json!({"requests": 3000, "requestsPerSecond": 300}), "no clear change"),
        // k6 waited for one late response.
        (json!({"requestsPerSecond": 70, "iterationsPerSecond": 70}), "no clear change"),
        (
            json!({"iterations": 800, "iterationsPerSecond": 70}),
            "worse: rate of iterations fell from 100/s to 80/s",
        ),
        (
            json!({"iterationsPerSecond": 200, "failedRequests": 50}),
            "worse: rate of http_req_failed rose",
        ),
        (
            json!({"iterationsPerSecond": 200, "failedChecks": 50}),
            "worse: rate of checks fell",
        ),
        (
            json!({"iterationsPerSecond": 200, "iterationsThatThrew": 50}),
            "worse: rate of script_exceptions rose",
        ),
        (
            json!({"totals": {"droppedIterations": 0, "requestDuration": {}}}),
            "worse: unlike before, no request has finished",
        ),
    ] {
        let said = compare(&json!({"iterationsThatThrew": 0, "export": pay(120)}), &now);
        assert!(said.verdict.starts_with(verdict), "{now}: {}", said.verdict);
        assert_eq!(said.exit_code, Some(0));
    }
}

#[test]
fn a_threshold_on_a_count_is_a_loss_if_it_is_missed_and_no_gain_after_a_stray_failure() {
    let run = |metric: &str, expression: &str, count: u32, is_missed: bool| json!({"export": {metric: {"count": count, "rate": 1, "thresholds": {expression: is_missed}}}});
    let errors = |count| run("errors", "count==0", count, count > 0);
    let orders = |count| run("orders", "count>50", count, count <= 50);
    for (before, now, verdict) in [
        (
            errors(0),
            errors(1),
            "worse: unlike before, the threshold errors count==0 was missed",
        ),
        (errors(0), errors(300), "worse: rate of errors per iteration rose"),
        (errors(1), errors(0), "no clear change"),
        (errors(300), errors(0), "better: rate of errors per iteration fell"),
        (
            orders(90),
            orders(9),
            "worse: unlike before, the threshold orders count>50 was missed",
        ),
        (
            orders(9),
            orders(90),
            "better: unlike before, the threshold orders count>50 held",
        ),
        (orders(90), orders(900), "no clear change"),
    ] {
        let said = compare(&before, &now);
        assert!(said.verdict.starts_with(verdict), "{now}: {}", said.verdict);
    }
}

#[test]
fn an_edited_script_is_named_and_takes_the_tick_from_a_gain() {
    for (median, change, is_amber) in [
        (100, OverallChange::Same, false),
        (50, OverallChange::Better, true),
        (200, OverallChange::Worse, true),
    ] {
        let now = json!({"tested": {"content": "new"}, "requestDuration": times(median, 200)});
        let said = compare(&json!({"tested": {"content": "old"}}), &now);
        assert_eq!((said.change, said.amber), (Some(change), is_amber), "{}", said.verdict);
        assert!(said.verdict.ends_with(", but the script was edited"), "{}", said.verdict);
    }
}

#[test]
fn the_gate_judges_the_totals_and_fails_without_them() {
    let slow = json!({"requestDuration": times(100, 270)});
    for (now, exit_code, verdict) in [
        (json!({}), 0, "passed --baseline-fail 10%"),
        (
            slow,
            99,
            "the slowest runner's p(95) of http_req_duration is worse than before: +35%",
        ),
        (
            json!({"requestDuration": times(100, 252)}),
            0,
            "p(95) of http_req_duration rose by 26%, which 1 earlier run cannot tell from chance",
        ),
        (json!({"failedRequests": 50}), 99, "rate of http_req_failed is worse"),
        (
            json!({"totals": null}),
            99,
            "not evaluated: not every runner has reported its totals",
        ),
    ] {
        let runs = FinishedRuns::compare(vec![run("old", &json!({}))], run("new", &now), Some(0.1));
        let said = FinishedRuns::summary_file(&runs).tminus;
        assert_eq!(said.exit_code, Some(exit_code), "{}", said.verdict);
        assert!(said.verdict.contains(verdict), "{now}: {}", said.verdict);
    }
}

#[test]
fn times_need_enough_requests_in_each_runner() {
    for (fewest_requests, median, p95, change) in [
        (200, 100, 300, OverallChange::Worse),
        (199, 100, 390, OverallChange::Same),
        (199, 100, 400, OverallChange::Worse),
        (50, 120, 200, OverallChange::Worse),
        (49, 140, 200, OverallChange::Same),
        (49, 160, 200, OverallChange::Worse),
    ] {
        let runners =
            [fewest_requests, 800].map(|requests| json!({"totals": {"requests": requests}}));
        let said = compare(
            &json!({}),
            &json!({"runners": runners, "requestDuration": times(median, p95)}),
        );
        assert_eq!(said.change, Some(change), "{fewest_requests}: {}", said.verdict);
    }
}

#[test]
fn with_grpc_or_websockets_gains_in_times_and_work_alone_draw_no_conclusion() {
    // A file with only the totals of HTTP does not say what else the test used.
    for metric in ["ws_sessions", "grpc_req_duration", "unknown"] {
        let run = |rate: u32, failed_checks: u32| {
            let mut export = json!({metric: {"count": 1000, "med": 10}});
            if metric != "unknown" {
                export["iteration_duration"] = json!({"med": 10});
            }
            json!({
                "requests": 2, "iterations": 10 * rate, "iterationsPerSecond": rate, "failedChecks": failed_checks,
                "export": export,
            })
        };
        for (before, now, verdict, is_amber) in [
            (
                run(100, 0),
                run(80, 0),
                "worse: rate of iterations fell from 100/s to 80/s",
                true,
            ),
            (run(100, 0), run(100, 0), "no clear change", false),
            (
                run(100, 0),
                run(200, 0),
                "no conclusion about the target: rate of iterations rose",
                true,
            ),
            (run(100, 300), run(200, 0), "better: rate of checks rose", false),
        ] {
            let said = compare(&before, &now);
            assert!(said.verdict.starts_with(verdict), "{now}: {}", said.verdict);
            assert_eq!(said.amber, is_amber, "{now}");
        }
    }
}

#[test]
fn only_whole_runs_with_one_plan_get_a_gain() {
    let slow = times(300, 600);
    for (mut other, why) in [
        (json!({"plan": plan(2000)}), "the runs did not plan the same load"),
        (json!({"totals": null}), "the earlier run lacked runners or their totals"),
        (json!({"started": 1}), "the earlier run lacked runners or their totals"),
        (json!({"plan": null, "iterations": 900}), "the runs did not plan the same load"),
    ] {
        other["requestDuration"] = slow.clone();
        let said = compare(&other, &json!({}));
        assert_eq!((said.change, said.amber), (Some(OverallChange::Same), true), "{other}");
        let beginning = format!("no conclusion about the target: {why}");
        assert!(said.verdict.starts_with(&beginning), "{other}: {}", said.verdict);
    }
}

#[test]
fn a_result_without_a_plan_gets_a_conclusion_if_as_many_iterations_were_due() {
    let old = json!({"plan": null, "iterations": 801, "droppedIterations": 200, "iterationsPerSecond": 80});
    assert_eq!(compare(&old, &json!({})).change, Some(OverallChange::Better));
}

#[test]
fn the_modes_are_not_compared() {
    let measured = json!({"startOnly": false, "totals": null, "series": null});
    for (said, why) in [
        (compare(&json!({}), &measured), "it ran with --start-only"),
        (compare(&measured, &json!({})), "it ran without --start-only"),
    ] {
        assert_eq!(said.change, None);
        assert_matches!(&said.notes[..], [only] if only.contains(why), "{:?}", said.notes);
    }
}

#[test]
fn a_starved_runner_is_named_in_both_modes() {
    for is_start_only in [true, false] {
        for (key, expected) in [
            ("shortOfCpu", "was short of CPU"),
            ("outOfPorts", "ran out of ports"),
            ("outOfOpenFiles", "reached its limit of open files"),
        ] {
            let healthy = json!({"startOnly": is_start_only});
            let starved = json!({"startOnly": is_start_only, key: true});
            for (said, run) in
                [(compare(&healthy, &starved), "new"), (compare(&starved, &healthy), "earlier")]
            {
                let ending = format!(", but a runner {expected} in the {run} run");
                assert!(said.verdict.ends_with(&ending), "{}", said.verdict);
            }
        }
    }
}

#[test]
fn a_run_that_hung_or_was_aborted_is_neither_better_nor_green() {
    for (mut now, change) in [
        (json!({}), OverallChange::Same),
        (json!({"requestDuration": times(50, 100)}), OverallChange::Same),
        (json!({"iterations": 500, "iterationsPerSecond": 50}), OverallChange::Worse),
    ] {
        now["cutShortAt"] = json!(9);
        let said = compare(&json!({}), &now);
        assert_eq!((said.change, said.amber), (Some(change), true), "{now}");
        assert!(
            said.verdict
                .ends_with("but the new run hung or was aborted at 0:09"),
            "{}",
            said.verdict
        );
    }
}

#[test]
fn a_baseline_that_was_aborted_is_named_and_excuses_nothing() {
    let said = compare(&json!({"cutShortAt": 4}), &json!({"failedRequests": 150}));
    assert_eq!(said.change, Some(OverallChange::Worse));
    assert!(
        said.verdict
            .ends_with("but the earlier run hung or was aborted at 0:04"),
        "{}",
        said.verdict
    );
}
