//! What `--baseline-fail` makes of earlier runs that are few, noisy, unusable or incomplete.

use results::{Context, ExitReason, Mismatch, Verdict, fixtures};
use serde_json::{Value, json};

use super::compare;
use crate::{Baseline, Baselines};

const RED: Verdict = Verdict::Failed(ExitReason::ThresholdFailed);
const AMBER: Verdict = Verdict::Doubtful;
const GREEN: Verdict = Verdict::Passed;

fn chosen(file: Value) -> Baseline {
    Baseline::chosen("old.json", fixtures::run(file))
}

fn stored(file: Value) -> Baseline {
    Baseline::from_history(fixtures::run(file))
}

fn latency(p95: u64) -> Value {
    json!({"metrics": {"http_req_duration": {"p(95)": p95}}})
}

/// `finding`: the beginning of the first finding. Empty if there must be no findings.
#[track_caller]
fn check(now: Value, baselines: Baselines, limit: Option<f64>, verdict: Verdict, finding: &str) {
    let findings = compare(&fixtures::run(now.clone()), &baselines, limit).findings;
    let found = Verdict::from_severities(findings.iter().map(|finding| finding.severity()));
    let text = format!("{findings:?}");
    assert_eq!((found, findings.is_empty()), (verdict, finding.is_empty()), "{now}: {text}");
    assert!(text[1..].starts_with(finding), "{now}: {text}");
}

#[test]
fn a_history_says_how_much_it_can_tell() {
    let gate = Some(0.5);
    for (now, before, limit, verdict, finding) in [
        (200, &[100][..], gate, RED, "Regression"),
        (200, &[100, 100], gate, RED, "Regression"),
        (100, &[100, 100], gate, GREEN, "ShortHistory"),
        (126, &[100, 100], Some(0.1), AMBER, "UnclearLoss"),
        (126, &[100, 100, 100], Some(0.1), RED, "Regression"),
        (200, &[100, 100, 100], gate, RED, "Regression"),
        (160, &[80, 100, 120], gate, RED, "Regression"),
        (160, &[70, 100, 130], gate, AMBER, "UnclearLoss"),
        (650, &[150, 800], gate, AMBER, "ShortHistory"),
        (650, &[150, 800, 800, 150], gate, AMBER, "Noisy"),
        (160, &[150, 800, 800, 150], gate, GREEN, "Noisy"),
        (100, &[100], None, GREEN, ""),
        (140, &[100], None, AMBER, "Loss"),
        (150, &[100, 105, 110], None, AMBER, "Loss"),
        (100, &[100, 60, 120], None, GREEN, "Noisy"),
    ] {
        let runs: Vec<_> = before.iter().map(|p95| stored(latency(*p95))).collect();
        check(latency(now), runs.into(), limit, verdict, finding);
    }
    for (limit, verdict) in [(gate, AMBER), (None, GREEN)] {
        let empty = Baselines { ruled_out: vec![Mismatch::NoRuns], ..Baselines::default() };
        check(latency(100), empty, limit, verdict, "NothingCompared");
    }
}

#[test]
fn an_unusable_baseline_fails_only_a_gate_that_has_no_other() {
    let bad = || chosen(json!({"metrics": {}}));
    check(latency(100), vec![bad()].into(), None, GREEN, "LeftOut");
    check(latency(100), vec![bad()].into(), Some(0.1), RED, "LeftOut");
    check(
        latency(100),
        vec![bad(), chosen(latency(100))].into(),
        Some(0.1),
        GREEN,
        "LeftOut",
    );
}

#[test]
fn no_time_drops_out_in_silence_and_nothing_else_is_missed() {
    let trend = |value: u64| json!({"avg": value, "p(95)": value, "p(99)": value, "max": value});
    let counter = |rate: u64| json!({"count": rate, "rate": rate});
    let one_error = || json!({"passes": 1, "fails": 0, "value": 1});
    let none = || json!({});
    for (metric, before, now, verdict, finding) in [
        ("http_req_duration", json!({"p(99)": 20}), trend(400), RED, "Regression"),
        ("http_req_duration", json!({"avg": 20}), trend(400), RED, "Regression"),
        ("http_req_duration", json!({"avg": 20}), trend(20), GREEN, ""),
        ("http_req_duration", json!({"p(95)": 20, "p(99)": 1}), trend(20), GREEN, ""),
        (
            "http_req_duration",
            json!({"max": 20}),
            trend(20),
            RED,
            "NotEvaluated(NoCommonStat",
        ),
        ("http_req_duration", json!({"avg": 20}), none(), RED, "NotEvaluated(Lost"),
        ("http_req_duration", none(), trend(20), AMBER, "NewTimes"),
        ("http_req_waiting", trend(20), trend(400), GREEN, ""),
        ("login_time", trend(20), trend(400), RED, "Regression"),
        ("login_time", trend(20), none(), RED, "NotEvaluated(Lost"),
        ("login_time{page:a}", trend(20), trend(400), GREEN, ""),
        ("items_sold", trend(20), trend(400), GREEN, ""),
        ("items_sold", trend(20), none(), GREEN, ""),
        ("of_an_old_file", trend(20), trend(400), AMBER, "UnknownUnits"),
        ("orders", counter(100), counter(1), GREEN, ""),
        ("http_reqs", counter(100), counter(0), RED, "Regression"),
        ("errors", one_error(), none(), GREEN, ""),
        ("checks", one_error(), none(), RED, "NotEvaluated(Lost"),
    ] {
        let units = json!({"units": {"login_time": "time", "items_sold": "plain"}});
        let run = |fields| json!({"metrics": {"iterations": counter(5), metric: fields}, "tminus": units});
        check(run(now), vec![chosen(run(before))].into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn a_latency_that_is_gone_is_named_without_a_gate_too() {
    check(json!({}), vec![chosen(latency(100))].into(), None, GREEN, "Incomplete(Lost");
}

#[test]
fn more_refused_websockets_fail_the_run() {
    let run = |failed: u64| json!({"tminus": {"protocols": {"websocket": {"requests": 40, "failed": failed}}}});
    check(run(20), vec![stored(run(0)); 3].into(), Some(0.1), RED, "Regression");
}

#[test]
fn a_small_script_does_not_hide_in_the_sum() {
    let checks = |good: u64, bad: u64| json!({"checks": {"passes": good, "fails": bad, "value": good as f64 / (good + bad) as f64}});
    let pay = json!({"script": "pay", "metrics": checks(3, 0)});
    let before = json!({"metrics": checks(1003, 0), "tminus": {"scripts": [pay]}});
    let baselines = vec![stored(before); 3].into();
    let compare = |now: &_, gate| compare(now, &baselines, gate);
    let context = Context { allowed_change: Some(0.1), ..Context::default() };
    for (pay, has_passed) in [(checks(3, 0), true), (checks(0, 3), false), (json!({}), false)] {
        let outcome = fixtures::outcome_of_scripts(vec![
            fixtures::finished("browse", 0, checks(1000, 0)),
            fixtures::finished("pay", 0, pay.clone()),
        ]);
        let summary = fixtures::compared_summary(&context, &outcome, compare);
        assert_eq!(summary.has_passed_gates(), has_passed, "{pay}");
    }
}

#[test]
fn a_slower_endpoint_fails_the_gate() {
    let by_name = |requests: u64, failed: u64, median: u64| {
        let pay = json!({"requests": requests, "failed": failed, "med": median, "p(95)": median});
        let names = json!({"GET pay": pay, "GET report": {"requests": 900, "med": 1200}});
        json!({"metrics": latency(1200)["metrics"], "tminus": {"byRequest": names}})
    };
    let by_tag = |median: u64| {
        let mut file = latency(1200);
        file["metrics"]["http_req_duration{name:pay}"] =
            json!({"med": median, "p(95)": median, "thresholds": {"p(95)<3000": false}});
        file
    };
    for (before, now, verdict, finding) in [
        (by_name(5, 0, 100), by_name(5, 0, 200), RED, "Regression"),
        (by_tag(100), by_tag(700), RED, "Regression"),
        (by_name(50, 0, 100), by_name(50, 0, 140), AMBER, "Loss"),
        (by_name(50, 0, 100), by_name(50, 0, 120), GREEN, ""),
        (by_name(4, 0, 100), by_name(5, 0, 700), GREEN, ""),
        (by_name(50, 0, 2), by_name(50, 0, 6), GREEN, ""),
        (by_name(50, 40, 2), by_name(50, 0, 700), GREEN, ""),
    ] {
        check(now, vec![chosen(before)].into(), Some(0.5), verdict, finding);
    }
}

#[test]
fn one_slow_sample_is_amber_but_several_are_red() {
    let run = |count: usize, slow: usize, usual: f64| {
        let times = [vec![usual; count - slow], vec![3000.0; slow]].concat();
        let at = |percent: f64| {
            let position = percent / 100.0 * (count - 1) as f64;
            let [below, above] = [position.floor(), position.ceil()].map(|at| times[at as usize]);
            below + position.fract() * (above - below)
        };
        let time = json!({"count": count, "med": at(50.0), "p(95)": at(95.0), "max": at(100.0)});
        let iterations =
            json!({"count": count, "rate": 1e3 * count as f64 / times.iter().sum::<f64>()});
        json!({"metrics": {"http_req_duration": time, "iteration_duration": time, "iterations": iterations}})
    };
    for (count, slow, usual, verdict, finding) in [
        (10, 1, 505.0, AMBER, "UnclearLoss"),
        (20, 1, 505.0, AMBER, "UnclearLoss"),
        (10, 2, 505.0, RED, "Regression"),
        (20, 8, 505.0, RED, "Regression"),
        (10, 1, 560.0, RED, "Regression"),
        (1, 1, 505.0, RED, "Regression"),
    ] {
        let before = chosen(run(count, 0, 500.0));
        check(run(count, slow, usual), vec![before].into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn quick_failures_set_no_bar() {
    let run = |failed: u64, p95: u64, rate: u64| {
        let share =
            json!({"passes": failed, "fails": 100 - failed, "value": failed as f64 / 100.0});
        let mut file = latency(p95);
        file["metrics"]["http_req_failed"] = share;
        file["metrics"]["http_reqs"] = json!({"count": 100, "rate": rate});
        file
    };
    let outage = || run(100, 2, 900);
    for (before, now, verdict, finding) in [
        (vec![outage()], run(0, 500, 10), AMBER, "Outage"),
        (
            vec![json!({"metrics": {"vus": {"value": 4}}})],
            run(0, 500, 10),
            AMBER,
            "Outage",
        ),
        (vec![outage(), run(0, 500, 10)], run(0, 500, 10), GREEN, "LeftOut"),
        (vec![outage(), run(0, 100, 10)], run(0, 500, 10), RED, "LeftOut"),
        (vec![run(30, 490, 14)], run(0, 500, 10), GREEN, ""),
        (vec![run(30, 100, 14)], run(0, 500, 10), RED, "Regression"),
        // All requests of this test are meant to be refused.
        (vec![outage()], run(100, 500, 900), RED, "Regression"),
    ] {
        let runs: Vec<_> = before.into_iter().map(chosen).collect();
        check(now, runs.into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn a_check_that_always_fails_opens_no_gate() {
    let run = |failed: u64, p95: u64| {
        let mut file = latency(p95);
        file["metrics"]["checks"] = json!({"passes": 50, "fails": 950, "value": 0.05});
        file["metrics"]["http_req_failed"] =
            json!({"passes": failed, "fails": 1000 - failed, "value": failed as f64 / 1e3});
        file
    };
    for (now, verdict, finding) in [
        (run(0, 100), GREEN, ""),
        (run(300, 100), RED, "Regression"),
        (run(0, 1000), RED, "Regression"),
    ] {
        check(now, vec![chosen(run(0, 100))].into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn a_lighter_baseline_opens_no_gate() {
    let run = |vus: u64, p95: u64| {
        let mut file = latency(p95);
        file["tminus"] =
            json!({"scenarios": [{"name": "a", "loopingVus": vus, "plannedSeconds": 10}]});
        file
    };
    for (p95, limit, verdict) in [
        (1000, Some(0.1), RED),
        (125, Some(0.1), AMBER),
        (140, Some(0.5), AMBER),
        (1000, None, GREEN),
    ] {
        check(run(10, p95), vec![chosen(run(9, 100))].into(), limit, verdict, "OtherLoad");
    }
}

#[test]
fn a_run_is_never_its_own_baseline() {
    let night = |day: u32, p95: u64| {
        let start = format!("2026-12-{day}T19:00:00Z");
        json!({"metrics": latency(p95)["metrics"], "tminus": {"subject": "a.js", "startAt": start}})
    };
    let export = || json!({"metrics": {"iteration_duration": {"avg": 500.123}}});
    for (before, now, verdict, finding) in [
        (vec![night(11, 500)], night(11, 500), AMBER, "OnlyItself"),
        (vec![export()], export(), AMBER, "OnlyItself"),
        (vec![night(10, 50), night(11, 500)], night(11, 500), RED, "LeftOut"),
    ] {
        let runs: Vec<_> = before.into_iter().map(chosen).collect();
        check(now, runs.into(), Some(0.25), verdict, finding);
    }
}

#[test]
fn a_runner_that_never_appeared_is_missing_and_makes_no_target_slower() {
    let requests = |count: u64| json!({"iterations": {"count": count, "rate": count}});
    let earlier = json!({"metrics": requests(200), "tminus": {"stage": "main"}});
    let baselines = vec![stored(earlier); 3].into();
    let compare = |now: &_, gate| compare(now, &baselines, gate);
    let context = Context { allowed_change: Some(0.1), ..Context::default() };
    for (wanted, reason) in [(1, ExitReason::ThresholdFailed), (2, ExitReason::Incomplete)] {
        let mut outcome = fixtures::outcome(vec![fixtures::finished("a", 0, requests(10))]);
        outcome.wanted = wanted;
        let summary = fixtures::compared_summary(&context, &outcome, compare);
        let failures = summary.findings.iter().filter(|it| it.is_failure());
        assert_eq!(failures.count(), 1, "{:?}", summary.findings);
        assert_eq!(summary.verdict().reason(), reason);
    }
}

#[test]
fn a_comparison_that_lacks_a_side_does_not_pass() {
    let trend = |count: u64| json!({"count": count, "avg": 1, "min": 1, "max": 1, "p(95)": 1, "distribution": vec![1; 10]});
    let earlier = json!({"metrics": {"pay": trend(5)}, "tminus": {"stage": "main"}});
    let baselines = vec![stored(earlier); 3].into();
    let compare = |now: &_, gate| compare(now, &baselines, gate);
    let context = Context { allowed_change: Some(0.1), ..Context::default() };
    for (metrics, reason) in [
        (json!({"pay": trend(5)}), ExitReason::Passed),
        (json!({"pay": trend(0)}), ExitReason::ThresholdFailed),
        (json!({}), ExitReason::ThresholdFailed),
    ] {
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
        let summary = fixtures::compared_summary(&context, &outcome, compare);
        assert_eq!(summary.verdict().reason(), reason);
    }
}

#[test]
fn no_part_fails_the_gate_for_failures_or_for_their_repair() {
    let run = |tag: &str, median: u64, failed: u64| {
        let mut file = latency(1200);
        file["metrics"][format!("http_req_duration{{{tag}}}")] = json!({"count": 100, "med": median, "p(95)": median, "thresholds": {"p(95)<3000": false}});
        file["metrics"]["http_req_failed"] =
            json!({"passes": failed, "fails": 1000 - failed, "value": failed as f64 / 1e3});
        file
    };
    for (tag, failed_before, verdict, finding) in [
        ("name:pay", 0, RED, "Regression"),
        ("status:200", 0, RED, "Regression"),
        ("name:pay", 100, AMBER, "Loss"),
        ("status:503", 0, AMBER, "Loss"),
        ("expected_response:false", 0, AMBER, "Loss"),
    ] {
        check(
            run(tag, 300, 0),
            vec![chosen(run(tag, 10, failed_before))].into(),
            Some(0.1),
            verdict,
            finding,
        );
    }
}

#[test]
fn the_tail_of_iterations_is_watched_only_without_many_requests() {
    let run = |requests: u64, p95: u64| {
        let mut file = latency(100);
        file["metrics"]["http_reqs"] = json!({"count": requests, "rate": 5});
        file["metrics"]["iteration_duration"] = json!({"count": 300, "med": 500, "p(95)": p95});
        file
    };
    for (requests, verdict, finding) in [(49, AMBER, "UnclearLoss"), (50, GREEN, "")] {
        check(
            run(requests, 1200),
            vec![chosen(run(requests, 1000))].into(),
            Some(0.1),
            verdict,
            finding,
        );
    }
}

#[test]
fn a_main_median_fails_the_gate_only_if_its_average_or_its_tail_has_followed() {
    let run = |median: u64, average: u64| {
        let times =
            json!({"count": 200, "med": median, "avg": average, "p(90)": 305, "p(95)": 310});
        json!({"metrics": {"http_req_duration": times}})
    };
    for (average, verdict, finding) in [(208, AMBER, "Loss"), (300, RED, "Regression")] {
        check(
            run(302, average),
            vec![chosen(run(110, 200))].into(),
            Some(0.1),
            verdict,
            finding,
        );
    }
}

#[test]
fn a_trend_that_triples_fails_the_gate_if_only_the_new_run_has_its_median() {
    let run = |login: Value| {
        let mut file = latency(900);
        file["metrics"]["http_reqs"] = json!({"count": 600, "rate": 5});
        file["metrics"]["login_time"] = login;
        file["tminus"] = json!({"units": {"login_time": "time"}});
        file
    };
    let before = run(json!({"avg": 100, "p(95)": 105, "max": 110}));
    let now = run(json!({"count": 60, "avg": 300, "med": 300, "p(95)": 305, "max": 310}));
    check(now, vec![chosen(before)].into(), Some(0.1), RED, "Regression");
}

/// `count` requests with this median and this p(95).
fn requests(count: u64, median: f64, p95: f64) -> Value {
    json!({"metrics": {
        "http_req_duration": {"count": count, "med": median, "p(95)": p95},
        "http_reqs": {"count": count, "rate": 20},
    }})
}

#[test]
fn only_a_short_history_allows_30_percent() {
    let run = |median| requests(500, median, 900.0);
    let mut accepted = run(100.0);
    accepted["tminus"] = json!({"acceptedChange": 0.1});
    for (before, median, verdict, finding) in [
        (vec![stored(run(100.0))], 129.0, AMBER, "Loss"),
        (vec![stored(run(100.0))], 131.0, RED, "Regression"),
        (vec![stored(run(100.0)); 2], 129.0, AMBER, "Loss"),
        (vec![stored(run(100.0)); 3], 112.0, RED, "Regression"),
        (vec![stored(accepted)], 129.0, AMBER, "Loss"),
        (vec![chosen(run(100.0))], 116.0, RED, "Regression"),
    ] {
        check(run(median), before.into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn a_value_that_is_new_in_a_long_history_is_allowed_30_percent_too() {
    let without_pay = requests(500, 100.0, 900.0);
    let run = |median: u64| {
        let mut file = without_pay.clone();
        let times = |median| json!({"requests": 250, "med": median, "p(95)": median});
        file["tminus"] = json!({"byRequest": {"GET /": times(100), "GET pay": times(median)}});
        file
    };
    for (runs_with_pay, median, verdict, finding) in [
        (2, 128, AMBER, "Loss"),
        (2, 160, RED, "Regression"),
        (3, 128, RED, "Regression"),
    ] {
        let mut before = vec![stored(without_pay.clone()); 5];
        before.extend(vec![stored(run(100)); runs_with_pay]);
        check(run(median), before.into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn a_loss_that_no_number_of_runs_would_call_a_change_is_green() {
    for (count, before, now, verdict, finding) in [
        (200, 0.064, 0.072, GREEN, ""),
        (200, 2.5, 3.1, GREEN, ""),
        (200, 2.5, 3.6, RED, "Regression"),
        (49, 2.5, 7.0, GREEN, ""),
    ] {
        let runs = vec![stored(requests(count, 0.01, before)); 3];
        check(requests(count, 0.01, now), runs.into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn the_tail_of_a_small_test_must_lie_far_beyond_each_earlier_run() {
    for (before, p95, verdict) in [
        (&[100.0, 100.0, 110.0][..], 144.0, RED),
        (&[100.0, 100.0, 110.0], 142.0, AMBER),
        (&[10.0, 10.0, 10.0], 14.0, AMBER),
        (&[100.0, 110.0], 221.0, RED),
        (&[100.0, 110.0], 219.0, AMBER),
        (&[20.0], 119.0, AMBER),
    ] {
        let runs: Vec<_> = before
            .iter()
            .map(|p95| chosen(requests(199, 5.0, *p95)))
            .collect();
        let finding = if verdict == RED { "Regression" } else { "UnclearLoss" };
        check(requests(199, 5.0, p95), runs.into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn one_cold_run_does_not_blind_the_gate_of_a_small_test() {
    for (before, p95, verdict) in [
        (&[900.0, 110.0, 110.0][..], 1100.0, RED),
        (&[110.0, 1100.0, 110.0], 1100.0, RED),
        (&[900.0, 110.0, 110.0], 220.0, RED),
        (&[900.0, 110.0, 110.0], 219.0, AMBER),
        (&[900.0, 40.0, 40.0], 139.0, AMBER),
        (&[900.0, 110.0], 1100.0, AMBER),
        (&[900.0, 400.0, 110.0, 110.0, 110.0], 1100.0, RED),
        // Its tail varies that much.
        (&[110.0, 1000.0, 110.0, 1100.0, 110.0], 1100.0, AMBER),
        // It is within their noise.
        (&[900.0, 110.0, 400.0], 1100.0, AMBER),
    ] {
        let runs: Vec<_> = before
            .iter()
            .map(|p95| chosen(requests(150, 5.0, *p95)))
            .collect();
        let finding = if verdict == RED { "Regression" } else { "UnclearLoss" };
        check(requests(150, 5.0, p95), runs.into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn a_few_more_cache_misses_do_not_fail_the_gate_of_a_small_test() {
    // k6's own export has no p(99).
    for highest in ["p(99)", "max"] {
        let run = |p90: f64, p95: f64, slowest: f64| {
            let mut run = requests(100, 100.0, p95);
            run["metrics"]["http_req_duration"]["p(90)"] = p90.into();
            run["metrics"]["http_req_duration"][highest] = slowest.into();
            run
        };
        for (usual_slowest, p90, verdict) in
            [(1200.0, 105.0, AMBER), (1200.0, 900.0, RED), (300.0, 105.0, RED)]
        {
            let usual = || run(105.0, 110.0, usual_slowest);
            let runs = [run(105.0, 900.0, 1200.0), usual(), usual()].map(chosen);
            let finding = if verdict == RED { "Regression" } else { "UnclearLoss" };
            check(run(p90, 1000.0, 1200.0), runs.to_vec().into(), Some(0.1), verdict, finding);
        }
    }
}

#[test]
fn after_a_cold_run_the_slowest_of_a_few_samples_still_fails_nothing() {
    let run = |second_slowest: f64, slowest: f64| {
        let p95 = 0.45 * second_slowest + 0.55 * slowest;
        json!({"metrics": {"http_req_duration": {"count": 10, "med": 100, "p(95)": p95, "max": slowest}}})
    };
    let runs = || {
        [900.0, 110.0, 110.0]
            .map(|time| chosen(run(time, time)))
            .to_vec()
            .into()
    };
    check(run(140.0, 1500.0), runs(), Some(0.1), AMBER, "UnclearLoss");
    check(run(800.0, 900.0), runs(), Some(0.1), RED, "Regression");
}

#[test]
fn hung_iterations_fail_the_gate_if_their_share_of_the_vus_rose_beyond_chance() {
    let run = |(stuck, vus): (u64, u64)| {
        let scenario = json!({"name": "a", "loopingVus": vus, "plannedSeconds": 600, "end": 600, "interrupted": stuck, "stuck": stuck});
        let mut file = requests(1_000_000, 100.0, 200.0);
        file["tminus"] = json!({"scenarios": [scenario]});
        chosen(file).file
    };
    for (before, now, fails) in [
        ((0, 6), (1, 6), false),
        ((0, 2), (2, 2), false),
        ((0, 3), (3, 3), true),
        ((0, 10), (10, 10), true),
        ((0, 5000), (2, 5000), false),
        ((0, 5000), (3, 5000), true),
        ((1, 10), (10, 10), true),
        ((2, 100), (7, 100), false),
        ((5, 100), (50, 1000), false),
    ] {
        let runs = vec![Baseline::from_history(run(before)); 3];
        let rows = compare(&run(now), &runs.into(), Some(2.0)).differences;
        assert_eq!(rows.iter().any(|row| row.fails), fails, "{before:?} {now:?}");
    }
}

#[test]
fn one_long_pause_does_not_narrow_the_margin_of_a_small_tests_rate() {
    let run = |rate: u64, stuck: u64| {
        let scenario = json!({"name": "a", "interrupted": stuck, "stuck": stuck});
        json!({"metrics": {"iterations": {"count": 40, "rate": rate}}, "tminus": {"scenarios": [scenario]}})
    };
    for (before, now) in [(run(100, 0), run(70, 1)), (run(100, 1), run(70, 0))] {
        check(now, vec![stored(before); 3].into(), Some(0.1), AMBER, "UnclearLoss");
    }
}

#[test]
fn the_rate_of_a_small_test_must_halve() {
    let run = |rate: u64| json!({"metrics": {"iterations": {"count": 40, "rate": rate}}});
    for (rate, verdict, finding) in [(50, RED, "Regression"), (51, AMBER, "UnclearLoss")] {
        check(run(rate), vec![stored(run(100)); 3].into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn the_rate_of_a_few_milliseconds_fails_nothing() {
    let run = |rate: u64| json!({"metrics": {"iterations": {"count": 200, "rate": rate}}});
    check(run(4_000), vec![stored(run(40_000)); 3].into(), Some(0.1), GREEN, "");
}

#[test]
fn a_percentage_under_ten_counts_against_three_runs() {
    let iterations = |rate: u64| json!({"metrics": {"iterations": {"count": 900, "rate": rate}}});
    for (before, now, verdict_against_one) in [
        (requests(500, 100.0, 200.0), requests(500, 107.0, 200.0), GREEN),
        (requests(500, 100.0, 200.0), requests(500, 100.0, 214.0), AMBER),
        (iterations(100), iterations(93), AMBER),
    ] {
        let runs = |count| vec![chosen(before.clone()); count].into();
        check(now.clone(), runs(3), Some(0.05), RED, "Regression");
        check(now.clone(), runs(3), Some(0.1), GREEN, "");
        let finding = if verdict_against_one == AMBER { "UnclearLoss" } else { "" };
        check(now, runs(1), Some(0.05), verdict_against_one, finding);
    }
}

#[test]
fn up_to_three_own_trends_are_watched() {
    let run = |trends: usize, time: f64| {
        let mut file = requests(500, 100.0, 200.0);
        for number in 0..trends {
            let name = format!("job_{number}");
            let median = if number == 0 { time } else { 200.0 };
            file["metrics"][&name] = json!({"count": 250, "med": median, "p(95)": 1.1 * median});
            file["tminus"]["units"][&name] = "time".into();
        }
        file
    };
    for (trends, verdict, finding) in [(3, AMBER, "UnclearLoss"), (4, GREEN, "")] {
        let before = vec![chosen(run(trends, 200.0))];
        check(run(trends, 260.0), before.into(), Some(0.1), verdict, finding);
    }
}

#[test]
fn exceptions_and_hangs_fail_the_gate_but_no_errors_that_a_threshold_allows() {
    let run = |threw: u64, stuck: u64, errors: u64| {
        let thresholds = json!({"count<50": errors >= 50});
        let scenario = json!({"name": "a", "loopingVus": 9, "plannedSeconds": 10, "end": 10, "interrupted": stuck, "stuck": stuck});
        let mut file = requests(1000, 100.0, 200.0);
        file["metrics"]["iterations"] = json!({"count": 1000, "rate": 100});
        file["metrics"]["errors"] = json!({"count": errors, "rate": 1, "thresholds": thresholds});
        file["tminus"] = json!({"iterationsThatThrew": threw, "scenarios": [scenario]});
        file
    };
    for (now, verdict, finding) in [
        (run(400, 0, 0), RED, "Regression"),
        (run(2, 0, 0), GREEN, ""),
        (run(0, 9, 0), RED, "Regression"),
        (run(0, 0, 49), AMBER, "Loss"),
        (run(0, 0, 50), RED, "Regression"),
    ] {
        check(now, vec![stored(run(0, 0, 0)); 3].into(), Some(0.5), verdict, finding);
    }
}

#[test]
fn dropped_iterations_fail_the_gate_unless_the_runners_explain_them() {
    let run = |dropped: u64, vus: u64, shortage: &str| {
        let mut file = json!({
            "metrics": {
                "vus_max": {"value": vus, "min": vus, "max": vus},
                "iterations": {"count": 200 - dropped, "rate": 20},
                "dropped_iterations": {"count": dropped, "rate": 1},
            },
            "tminus": {"scenarios": [{"name": "a", "planned": 200, "plannedSeconds": 10}]},
        });
        file["tminus"]["load"] = json!({"planned": 200, "made": 200 - dropped});
        if !shortage.is_empty() {
            file["tminus"][shortage] = true.into();
        }
        file
    };
    for (now, verdict, finding) in [
        (run(30, 60, ""), RED, "Regression"),
        (run(30, 6, ""), AMBER, "Loss"),
        (run(30, 60, "shortOfCpu"), AMBER, "Loss"),
        (run(30, 60, "outOfPorts"), AMBER, "Loss"),
    ] {
        check(now, vec![stored(run(0, 60, "")); 3].into(), Some(0.5), verdict, finding);
    }
}

#[test]
fn one_stray_failure_that_misses_a_threshold_does_not_fail_the_gate_too() {
    let run = |failed: u64| {
        let share = json!({"passes": failed, "fails": 1000 - failed, "value": failed as f64 / 1e3, "thresholds": {"rate==0": failed > 0}});
        json!({"metrics": {"http_req_failed": share}})
    };
    check(run(1), vec![stored(run(0)); 3].into(), Some(0.1), AMBER, "Loss");
}
