//! Which values count, and what the conclusion makes of them.

use std::path::Path;

use record::RunRecord;
use record::summary_file::OverallChange;
use record::summary_file::OverallChange::{Better, Mixed, Same, Worse};
use results::Comparison;
use serde_json::{Value, json};

use crate::{Baseline, compare};

fn compared(before: &Value, now: &Value, limit: Option<f64>) -> Comparison {
    let read = |json: &Value| RunRecord::parse(json.to_string().into(), Path::new("a")).unwrap();
    compare(&read(now), &vec![Baseline::chosen("old", read(before))].into(), limit)
}

/// Checks the comparison in both directions. `fact`: the beginning of the largest loss, or else of the largest gain.
#[track_caller]
fn check(before: &Value, now: &Value, change: OverallChange, fact: &str) {
    let conclusion = compared(before, now, None).conclusion.unwrap();
    let largest = conclusion.loss.as_ref().or(conclusion.gain.as_ref());
    let found = largest.map(|row| format!("{} {}", row.metric, row.statistic));
    assert_eq!(conclusion.change, change, "{conclusion:?}");
    assert!(found.unwrap_or_default().starts_with(fact), "{conclusion:?}");
    let opposite = match change {
        Better => Worse,
        Worse => Better,
        Mixed | Same => change,
    };
    let backwards = compared(now, before, None).conclusion.unwrap();
    assert_eq!(backwards.change, opposite, "{backwards:?}");
}

fn rate(true_ones: u64) -> Value {
    json!({"passes": true_ones, "fails": 1000 - true_ones, "value": true_ones as f64 / 1e3})
}

/// `failed`: how many of the 1000 requests failed.
fn totals(median: u64, p95: u64, failed: u64) -> Value {
    let metrics = json!({
        "http_req_duration": {"count": 1000, "med": median, "p(95)": p95, "p(99)": p95 * p95},
        "http_req_failed": rate(failed),
    });
    json!({"metrics": metrics, "tminus": {"stage": "main"}})
}

fn with(mut run: Value, metric: &str, fields: Value) -> Value {
    run["metrics"][metric] = fields;
    run
}

/// Each step has its mark, its loads, its successes per second and, after `!`, its failures among 200: `✗30-40:25!9`.
fn stress(steps: &str, median: u64) -> Value {
    let mut all = Vec::new();
    for (word, from) in steps.split(' ').zip((0..).step_by(10)) {
        let holds = word.starts_with(['✓', '✗']).then(|| word.starts_with('✓'));
        let numbers = word
            .trim_start_matches(['✓', '✗', '?'])
            .split(['-', ':', '!']);
        let numbers: Vec<u64> = numbers.map(|text| text.parse().unwrap()).collect();
        all.push(json!({
            "from": from, "to": from + 10, "rate": numbers[..2], "goodPerSecond": numbers[2], "holds": holds,
            "requests": 200, "failed": numbers.get(3).unwrap_or(&0), "med": median,
        }));
    }
    let mut run = totals(900, 2000, 0);
    run["tminus"]["steps"] = all.into();
    run
}

#[test]
fn each_value_counts_and_the_largest_loss_is_named() {
    let healthy = || totals(100, 200, 0);
    let checks = |passed| with(healthy(), "checks", rate(passed));
    let only = |metric: &str, median: u64| json!({"metrics": {metric: {"med": median}, "iteration_duration": {"med": 1000}}, "tminus": {"units": {"queue": "time"}}});
    let tagged = |median: u64| {
        let time = json!({"med": median, "thresholds": {"med<900": false}});
        with(healthy(), "http_req_duration{name:pay}", time)
    };
    let sleeping = |median: u64| with(healthy(), "iteration_duration", json!({"med": median}));
    let sleeping_at_random = |median: u64| {
        let time = json!({"count": 50, "med": median, "p(95)": median + 900});
        with(healthy(), "iteration_duration", time)
    };
    for (before, now, change, fact) in [
        (healthy(), totals(114, 258, 2), Same, ""),
        (healthy(), totals(116, 262, 0), Worse, "http_req_duration p(95)"),
        (healthy(), totals(116, 200, 0), Worse, "http_req_duration med"),
        (healthy(), totals(200, 300, 0), Worse, "http_req_duration med"),
        (healthy(), totals(100, 200, 8), Worse, "http_req_failed"),
        (healthy(), totals(200, 200, 8), Worse, "http_req_duration med"),
        (healthy(), totals(50, 400, 0), Mixed, "http_req_duration p(95)"),
        // A dead target has only another way of failing.
        (totals(3, 9, 1000), with(healthy(), "checks", rate(0)), Same, ""),
        (totals(3, 9, 600), totals(3, 9, 1000), Worse, "failed requests or checks"),
        (healthy(), totals(3, 9, 700), Worse, "http_req_failed"),
        (totals(3, 9, 1000), healthy(), Better, "http_req_failed"),
        (totals(3, 9, 1000), totals(30, 90, 1000), Same, ""),
        (checks(1000), with(totals(3, 9, 0), "checks", rate(500)), Worse, "checks"),
        (only("grpc_req_duration", 50), only("grpc_req_duration", 40), Better, "grpc"),
        (only("queue", 50), only("queue", 40), Better, "queue"),
        (tagged(100), tagged(700), Worse, "http_req_duration{name:pay} med"),
        (tagged(100), tagged(145), Same, ""),
        (sleeping(1000), sleeping(1200), Worse, "iteration_duration med"),
        (sleeping_at_random(1000), sleeping_at_random(1250), Same, ""),
        (
            sleeping_at_random(1000),
            sleeping_at_random(1600),
            Worse,
            "iteration_duration med",
        ),
    ] {
        check(&before, &now, change, fact);
    }
}

#[test]
fn one_slow_request_changes_no_small_test() {
    let run = |second_slowest: f64, slowest: f64| {
        let p95 = 0.45 * second_slowest + 0.55 * slowest;
        json!({"metrics": {"http_req_duration": {"count": 10, "med": 300, "p(95)": p95, "max": slowest}}})
    };
    check(&run(305.0, 310.0), &run(305.0, 1400.0), Same, "");
    let twice = compared(&run(305.0, 310.0), &run(1300.0, 1400.0), None);
    assert_eq!(twice.conclusion.unwrap().change, Worse);
}

#[test]
fn a_target_that_stops_answering_is_worse_however_quick_it_was() {
    let run = |p95: u64, completed: u64, stuck: u64| {
        let mut run =
            with(totals(100, p95, 0), "iterations", json!({"count": completed, "rate": 1}));
        run["metrics"]["http_reqs"] = json!({"count": completed, "rate": 1});
        run["tminus"]["scenarios"] = json!([{
            "name": "a", "loopingVus": 9, "plannedSeconds": 10, "end": 10, "interrupted": stuck, "stuck": stuck,
        }]);
        run
    };
    let healthy = run(200, 1000, 0);
    let quicker_but_hung = compared(&healthy, &run(120, 700, 9), None)
        .conclusion
        .unwrap();
    assert_eq!(quicker_but_hung.change, Worse);
    check(&healthy, &run(200, 1000, 3), Worse, "hung iterations");
    check(&healthy, &run(200, 1000, 2), Same, "");
    let with_long_pause = compared(&healthy, &run(200, 1000, 1), None).conclusion;
    assert!(!with_long_pause.unwrap().is_reassuring());
    check(&run(200, 1000, 1), &run(200, 990, 3), Same, "");
    check(&run(200, 1000, 1), &run(120, 700, 9), Mixed, "iterations rate");
    check(&healthy, &run(200, 850, 0), Same, "");
    let silent = json!({"metrics": {"vus": {"value": 9}}});
    check(&healthy, &silent, Worse, "http_reqs count");
    check(&healthy, &run(200, 400, 0), Worse, "iterations rate");
    check(&silent, &silent, Same, "");
}

#[test]
fn two_overloads_are_compared_by_their_steps() {
    for (before, now, change, fact) in [
        ("✓30-30:30 ✗45-45:40 ✗60-60:40", "✓30-30:30 ✓45-45:45 ✗60-60:41", Same, ""),
        (
            "✓9-9:9 ✗20-20:9 ✗30-30:9 ✗60-60:9",
            "✓9-9:9 ✓20-20:20 ✓30-30:30 ✗60-60:9",
            Better,
            "held_load",
        ),
        (
            "✓9-9:9 ✗20-20:9 ✗30-30:9 ✗60-60:9",
            "✓9-9:9 ✗20-20:20 ✓30-30:30 ✗60-60:9",
            Same,
            "",
        ),
        ("✓10-20:15 ✗20-30:22 ✗30-40:22", "✓10-20:15 ✓20-30:24 ✗30-40:24", Same, ""),
        ("✓30-30:30 ✗60-60:40", "✓30-30:30 ✗60-60:47", Better, "good requests"),
        ("✓30-30:30 ✗60-60:40", "✓30-30:30 ✗60-60:45", Same, ""),
        // An old file lets a step hold in which all requests failed.
        (
            "✓9-9:9 ✓30-30:30 ✗60-60:40",
            "✓9-9:9 ✓30-30:0!200 ✓60-60:0!200",
            Worse,
            "good requests",
        ),
        // There are no thresholds.
        (
            "?9-9:9 ?20-20:0!200 ?30-30:0!200 ?60-60:0!200",
            "?9-9:9 ?20-20:20 ?30-30:30 ?60-60:0!200",
            Better,
            "held_load",
        ),
        ("✓9-9:9 ✗60-60:0!200", "✓9-9:9 ✗60-60:1!190", Same, ""),
        ("✓9-9:9 ✓30-30:30 ✗60-60:40", "✗9-9:9 ✗30-30:30 ✗60-60:40", Worse, "held_load"),
        // A target that misses at any load is not overloaded.
        ("✗30-30:29 ✗60-60:40", "✗30-30:30 ✗60-60:60", Same, ""),
    ] {
        check(&stress(before, 100), &stress(now, 100), change, fact);
    }
}

#[test]
fn light_load_shows_what_an_overload_hides() {
    let run = |median| stress("✓30-30:30 ✗60-60:60", median);
    check(&run(100), &run(155), Worse, "duration at light load");
    check(&run(100), &run(145), Same, "");
}

#[test]
fn times_of_an_overload_count_if_the_highest_load_shows_them() {
    let run = |overall: u64, at_peak: u64, p95: u64| {
        let requests = |median| json!({"home": {"requests": 99, "med": 9}, "pay": {"requests": 99, "med": median}});
        let mut run = stress("✓30-30:30 ✗60-60:60", 100);
        run["tminus"]["byRequest"] = requests(overall);
        run["tminus"]["steps"][1]["byRequest"] = requests(at_peak);
        run["tminus"]["steps"][1]["p(95)"] = p95.into();
        with(
            run,
            "http_req_duration{team:pay}",
            json!({"med": overall, "thresholds": {"med<9": true}}),
        )
    };
    for (now, change, fact) in [
        (run(900, 500, 600), Same, ""),
        (run(900, 100, 600), Same, ""),
        (run(200, 1500, 600), Same, ""),
        (run(900, 1500, 600), Worse, "http_req_duration{name:pay} med"),
        (run(200, 500, 1100), Same, ""),
        (run(200, 500, 1300), Worse, "duration at the highest load"),
    ] {
        check(&run(200, 500, 600), &now, change, fact);
    }
}

#[test]
fn thresholds_say_what_held_means() {
    let allowing = |limit: &str, steps: &str| {
        let mut run = stress(steps, 100);
        run["metrics"]["http_req_failed"]["thresholds"] = json!({limit: false});
        run
    };
    let before = allowing("rate<0.1", "✓9-9:9 ✓20-20:20 ✓30-30:30 ✗60-60:40");
    for (limit, steps, change, fact) in [
        ("rate<0.1", "✓9-9:9 ✓20-20:20!9 ✓30-30:29!9 ✗60-60:40", Same, ""),
        (
            "rate<0.1",
            "✓9-9:9!9 ✓20-20:20!9 ✓30-30:29!9 ✗60-60:40",
            Worse,
            "failed requests at light",
        ),
        ("rate==0", "✓9-9:9 ✗20-20:20!1 ✗30-30:30!1 ✗60-60:40", Same, ""),
    ] {
        check(&before, &allowing(limit, steps), change, fact);
    }
}

#[test]
fn another_load_makes_no_gain_and_a_loss_only_if_it_is_not_heavier() {
    let users = |vus: u32| json!({"name": "a", "loopingVus": vus, "plannedSeconds": 10});
    let arrivals = |rate: u32, seconds: u32| json!({"name": "a", "planned": rate * seconds, "plannedSeconds": seconds});
    for (of_quick, of_slow, is_worse) in [
        (users(4), users(20), false),
        (users(20), users(4), true),
        (arrivals(4, 90), arrivals(20, 10), false),
        (arrivals(20, 10), arrivals(20, 90), true),
    ] {
        let mut quick = totals(100, 200, 0);
        let mut slow = totals(300, 600, 0);
        quick["tminus"]["scenarios"] = json!([of_quick]);
        slow["tminus"]["scenarios"] = json!([of_slow]);
        let slower = compared(&quick, &slow, None).conclusion.unwrap();
        assert_eq!((slower.change == Worse, slower.is_withheld), (is_worse, !is_worse));
        let quicker = compared(&slow, &quick, None).conclusion.unwrap();
        assert!(quicker.change == Same && quicker.is_withheld, "{quicker:?}");
    }
}

#[test]
fn a_lighter_baseline_excuses_no_failures() {
    let planned = |failed, vus: u32| {
        let mut run = totals(100, 200, failed);
        run["tminus"]["scenarios"] =
            json!([{"name": "a", "loopingVus": vus, "plannedSeconds": 10}]);
        run
    };
    for (failed, fails) in [(0, false), (300, true), (1000, true)] {
        let differences = compared(&planned(0, 9), &planned(failed, 10), Some(0.1)).differences;
        assert_eq!(differences.iter().any(|row| row.fails), fails, "{failed}");
    }
}

#[test]
fn the_p95_of_iterations_counts_if_a_test_has_hardly_any_requests() {
    for iterations in [40, 150, 1000] {
        let run = |p95: u64| {
            json!({"tminus": {}, "metrics": {
                "http_reqs": {"count": 1},
                "http_req_duration": {"med": 20, "p(95)": 20},
                "iterations": {"count": iterations},
                "iteration_duration": {"med": 300, "p(95)": p95},
            }})
        };
        for (p95, fails) in [(360, false), (5000, true)] {
            let differences = compared(&run(330), &run(p95), Some(0.1)).differences;
            assert_eq!(differences.iter().any(|row| row.fails), fails, "{iterations} {p95}");
        }
    }
}

#[test]
fn more_load_with_wrong_answers_is_no_gain() {
    let before = with(stress("✓9-9:9 ✗30-30:20 ✗60-60:20", 100), "checks", rate(1000));
    let now = with(stress("✓9-9:9 ✓30-30:30 ✗60-60:50", 100), "checks", rate(400));
    let comparison = compared(&before, &now, None);
    assert_eq!(comparison.conclusion.map(|it| it.change), Some(Worse));
}

#[test]
fn an_error_page_that_only_the_script_notices_is_worse_however_quick_it_is() {
    let run = |median: u64, own: Value| {
        let counted =
            with(totals(median, 2 * median, 0), "iterations", json!({"count": 1000, "rate": 9}));
        with(counted, "own", own)
    };
    let own_rate = |passes: u64, fails: u64, expression: &str, has_failed: bool| json!({"passes": passes, "fails": fails, "value": 0, "thresholds": {expression: has_failed}});
    let counter =
        |count: u64| json!({"count": count, "rate": 1, "thresholds": {"count<5": count >= 5}});
    for (healthy, broken, fact) in [
        (
            own_rate(0, 1000, "rate<0.1", false),
            own_rate(1000, 0, "rate<0.1", true),
            "own rate",
        ),
        (
            own_rate(1000, 0, "rate>0.9", false),
            own_rate(0, 1000, "rate>0.9", true),
            "not own rate",
        ),
        (
            own_rate(0, 0, "rate<0.1", false),
            own_rate(900, 0, "rate<0.1", true),
            "own per iteration",
        ),
        (counter(0), counter(1000), "own per iteration"),
    ] {
        let (healthy, broken) = (run(100, healthy), run(3, broken));
        check(&healthy, &broken, Worse, fact);
        let fails_gate = |before, now| {
            compared(before, now, Some(0.1))
                .differences
                .iter()
                .any(|value| value.fails)
        };
        assert!(fails_gate(&healthy, &broken) && !fails_gate(&broken, &healthy), "{fact}");
    }
    let throwing = |median: u64, exceptions: u64| {
        let mut run = run(median, counter(0));
        run["tminus"]["iterationsThatThrew"] = exceptions.into();
        run
    };
    check(&throwing(100, 0), &throwing(3, 780), Worse, "script_exceptions");
}

#[test]
fn a_target_that_stays_down_after_an_overload_is_worse() {
    // The target answers 20 requests per second, and none from `down_from` on.
    let run = |steps: &str, down_from: usize| {
        let mut run = stress(steps, 100);
        let second = |second| json!({"second": second, "requests": 20, "failed": if second < down_from { 0 } else { 20 }});
        run["tminus"]["overTime"] = (0..30).map(second).collect();
        run["tminus"]["requests"] = json!({"step": 1, "counts": []});
        run
    };
    let spike = "✓8-8:8 ✗40-40:20 ?8-8:8";
    check(&run(spike, 99), &run(spike, 22), Worse, "downtime");
    check(&run(spike, 99), &run(spike, 29), Same, "");
    check(&run(spike, 21), &run(spike, 24), Same, "");
    // The earlier run never had the load at which the new one crashed.
    let further =
        compared(&run("✓8-8:8 ✗20-20:9", 99), &run("✓8-8:8 ✓30-30:30 ✗40-40:0!200", 20), None);
    assert_eq!(further.conclusion.map(|it| it.change), Some(Mixed));
    assert!(format!("{:?}", further.findings).contains("EndedDown { second: 20"));
}

#[test]
fn the_load_after_the_last_step_shows_whether_the_target_has_recovered() {
    // The steps end at 20 s. Each second from 15 s on has a letter: `O` is 40 successes, `o` one, `f` six failures, `t` six
    // timeouts after 6 s, `s` six failures beside one success, and `-` no request.
    let run = |seconds: &str| {
        let mut counts = vec![(40, 0, 20); 15];
        counts.extend(seconds.replace(' ', "").chars().map(|letter| match letter {
            'O' => (40, 0, 20),
            'o' => (1, 0, 20),
            'f' => (6, 6, 20),
            't' => (6, 6, 6000),
            's' => (7, 6, 20),
            _ => (0, 0, 0),
        }));
        // teardown()
        counts.push((9, 0, 20));
        let second = |(second, (requests, failed, time))| json!({"second": second, "requests": requests, "failed": failed, "med": time});
        let mut run = stress("✓8-8:8 ✗40-40:20", 100);
        run["tminus"]["overTime"] = counts.into_iter().enumerate().map(second).collect();
        run["tminus"]["requests"] = json!({"step": 1, "counts": []});
        run["tminus"]["scenarios"] =
            json!([{"name": "a", "plannedSeconds": 28, "end": 28.1, "completed": 9}]);
        run
    };
    for (now, change, fact) in [
        ("OOOOO ffffffff", Worse, "downtime"),
        ("OOOOO offfffsf", Worse, "downtime"),
        ("fffff ffffffff", Worse, "downtime"),
        // Another service goes on answering a background load.
        ("sssss oooooooo", Worse, "downtime"),
        ("sssss ssoooooo", Worse, "downtime"),
        ("sssss OOOOOOOO", Same, ""),
        // The peak's timeouts end after it.
        ("OOOOO ffffffoo", Same, ""),
        ("fffff fff-o-o-", Same, ""),
        ("OOOOO tttttttt", Same, ""),
        // The target gets no further requests.
        ("OOOff --------", Same, ""),
    ] {
        check(&run("OOOOO oooooooo"), &run(now), change, fact);
    }
    // The last scenario always fails.
    check(&run("OOOOO ffffffff"), &run("fffff ffffffff"), Worse, "downtime");
    check(&run("OOOOO ffffffff"), &run("OOOOO ooffffff"), Same, "");
    for (before, now, is_doubtful) in [
        ("OOOOO ffffffff", "OOOOO ffffffff", false),
        ("fffff ffffffff", "fffff ffffffff", true),
        // The earlier run's failures began too late to tell.
        ("OOOOO ooooooff", "OOOOO ffffffff", true),
    ] {
        let findings = format!("{:?}", compared(&run(before), &run(now), Some(0.1)).findings);
        assert_eq!(findings.contains("EndedDown"), is_doubtful, "{now}: {findings}");
    }
}

#[test]
fn two_overloads_may_leave_any_number_of_iterations_hanging() {
    let run = |stuck: u64| {
        let mut run = stress("✓8-8:8 ✗40-40:20", 100);
        run["tminus"]["scenarios"] =
            json!([{"name": "a", "loopingVus": 400, "interrupted": stuck, "stuck": stuck}]);
        run
    };
    check(&run(100), &run(300), Same, "");
    check(&run(0), &run(300), Worse, "hung iterations");

    // An earlier run's long pause hides no hang.
    let read = |stuck| RunRecord::parse(run(stuck).to_string().into(), Path::new("a")).unwrap();
    let before = [0, 1, 0].map(|stuck| Baseline::from_history(read(stuck)));
    let rows = compare(&read(300), &before.to_vec().into(), Some(0.1)).differences;
    assert!(rows.iter().any(|row| row.fails));
}

#[test]
fn a_ramp_that_gets_further_passes_the_gate_whatever_its_totals() {
    let aborted = |steps: &str, p95: u64| {
        let mut run = stress(steps, 100);
        run["metrics"]["http_req_duration"]["p(95)"] = p95.into();
        run["tminus"]["exitCode"] = 99.into();
        run["tminus"]["scenarios"] =
            json!([{"name": "a", "planned": 900, "plannedSeconds": 180, "end": 40}]);
        run
    };
    let small = aborted("✓15-20:18 ✗20-25:20", 550);
    let similar = aborted("✓15-20:18 ✓20-25:21 ✗25-30:21", 800);
    let large = aborted("✓15-20:18 ✓20-25:22 ✓25-30:28 ✗30-35:22", 900);
    let whole = aborted("✓15-20:18 ✓20-25:22 ✓25-30:28 ✓30-35:33", 900);
    for (before, now, change, failed) in [
        (&small, &large, Better, ""),
        (&small, &whole, Better, ""),
        (&small, &similar, Same, ""),
        (&similar, &small, Same, ""),
        (&large, &small, Worse, "held_load"),
    ] {
        let comparison = compared(before, now, Some(0.1));
        let failing = comparison.differences.iter().filter(|value| value.fails);
        assert_eq!(
            failing
                .map(|value| value.metric.as_str())
                .collect::<String>(),
            failed
        );
        assert_eq!(comparison.conclusion.map(|it| it.change), Some(change));
    }
}

#[test]
fn the_gate_changes_no_conclusion_and_fails_only_what_is_worse() {
    for (p95, change) in [(240, Same), (270, Worse)] {
        for limit in [None, Some(0.1)] {
            let comparison = compared(&totals(100, 200, 0), &totals(100, p95, 0), limit);
            let fails = comparison.differences.iter().any(|row| row.fails);
            assert_eq!(fails, change == Worse && limit.is_some());
            assert_eq!(comparison.conclusion.map(|it| it.change), Some(change));
        }
    }
}

#[test]
fn each_protocols_time_counts_unless_it_is_only_a_login() {
    let run = |logins: u64, login: u64, handshake: u64| {
        let time = |count, median| json!({"count": count, "med": median, "p(95)": median});
        json!({"tminus": {"stage": "main"}, "metrics": {
            "iterations": {"count": 1000, "rate": 100}, "http_reqs": {"count": logins, "rate": 1},
            "http_req_duration": time(logins, login), "ws_connecting": time(1000, handshake),
        }})
    };
    for (before, now, change, metric) in [
        (run(2, 900, 60), run(2, 10, 100), Worse, "ws_connecting"),
        (run(2, 900, 60), run(2, 10, 60), Same, ""),
        (run(20, 100, 60), run(20, 900, 60), Worse, "http_req_duration"),
        (run(49, 40, 60), run(49, 55, 60), Same, ""),
        (run(50, 40, 60), run(50, 55, 60), Worse, "http_req_duration"),
        (run(50, 200, 200), run(50, 120, 360), Mixed, "ws_connecting"),
    ] {
        check(&before, &now, change, metric);
    }
    let gated = compared(&run(2, 10, 60), &run(2, 900, 60), Some(0.1));
    assert!(
        gated
            .differences
            .iter()
            .any(|row| row.is_excused() && row.metric == "http_req_duration")
    );
}

#[test]
fn a_ramp_that_a_threshold_aborted_sooner_is_not_better() {
    let ending = |mut run: Value, end: u64, exit_code: u8| {
        run["tminus"]["exitCode"] = exit_code.into();
        run["tminus"]["scenarios"] =
            json!([{"name": "ramp", "plannedSeconds": 60, "loopingVus": 50, "end": end}]);
        run
    };
    let steps = "✓0-10:5 ✓10-20:15 ✗20-30:20";
    for (slow, quick) in [
        (totals(200, 400, 0), totals(100, 200, 0)),
        (stress(steps, 200), stress(steps, 100)),
    ] {
        for (end_before, end_now, exit_code, aborted, change) in [
            (60, 30, 99, Some(true), Same),
            (60, 30, 99, None, Same),
            // The script's last stage plans no load.
            (60, 30, 99, Some(false), Better),
            (40, 30, 99, Some(true), Same),
            (30, 40, 99, Some(true), Better),
            (61, 60, 99, Some(true), Better),
            (60, 30, 105, None, Better),
        ] {
            let before = ending(slow.clone(), end_before, 99);
            let mut now = ending(quick.clone(), end_now, exit_code);
            now["tminus"]["aborted"] = aborted.into();
            let said = compared(&before, &now, None).conclusion.unwrap();
            assert_eq!(said.change, change, "{now}");
        }
        let loss = compared(&ending(quick, 60, 99), &ending(slow, 30, 99), Some(0.1));
        assert!(loss.differences.iter().any(|row| row.fails));
    }
}

#[test]
fn a_thresholds_statistic_counts_if_enough_samples_lie_above_it() {
    let run = |count: u64, p99: u64| {
        let time =
            json!({"count": count, "med": 50, "p(99)": p99, "thresholds": {"p(99)<900": false}});
        with(totals(100, 200, 0), "http_req_duration{scenario:pay}", time)
    };
    check(&run(500, 100), &run(500, 300), Worse, "http_req_duration{scenario:pay} p(99)");
    check(&run(498, 100), &run(498, 300), Same, "");
}

#[test]
fn a_trend_that_is_no_time_is_only_shown() {
    let run = |items: u64| {
        let mut run = with(totals(100, 200, 0), "items", json!({"count": 99, "med": items}));
        run["tminus"]["units"] = json!({"items": "plain"});
        run
    };
    check(&run(1), &run(9), Same, "");
}

#[test]
fn fewer_vus_for_an_arrival_rate_make_no_better_target() {
    let run = |vus: u64, median: u64, dropped: u64| {
        let mut run = totals(median, 2 * median, 0);
        run["metrics"]["vus_max"] = json!({"value": vus, "min": vus, "max": vus});
        run["metrics"]["iterations"] = json!({"count": 200 - dropped, "rate": 15});
        run["metrics"]["dropped_iterations"] = json!({"count": dropped, "rate": 1});
        run["tminus"]["scenarios"] = json!([{"name": "a", "planned": 200, "plannedSeconds": 10}]);
        run["tminus"]["load"] = json!({"planned": 200, "made": 200 - dropped});
        run
    };
    check(&run(60, 1800, 0), &run(6, 350, 50), Mixed, "dropped_iterations share");
    let without_drops = compared(&run(60, 1800, 0), &run(6, 350, 0), None)
        .conclusion
        .unwrap();
    assert!(without_drops.change == Better && !without_drops.is_reassuring());
}

#[test]
fn the_median_of_iterations_may_jump_between_two_pauses() {
    let run = |median: u64, average: u64| {
        let iterations = json!({"count": 80, "med": median, "avg": average, "p(95)": 2100});
        results::fixtures::run(with(totals(100, 110, 0), "iteration_duration", iterations))
    };
    for (median, average, change) in [(2100, 1650, Same), (2100, 2100, Worse)] {
        let before = vec![Baseline::from_history(run(1100, 1550))];
        let comparison = compare(&run(median, average), &before.into(), None);
        assert_eq!(comparison.conclusion.unwrap().change, change, "{average}");
    }
}

#[test]
fn a_value_is_held_against_the_latest_run_too() {
    // The medians of the earlier runs, oldest first. Those of starved runners are negative.
    for (earlier, now, change, fails_gate) in [
        // A loss against the latest run alone does not fail the gate.
        (&[300, 60][..], 200, Worse, false),
        (&[300, -60], 200, Worse, false),
        (&[60, -300], 120, Worse, false),
        (&[-100, -100], 100, Same, false),
        (&[-60, -240, -240, -240], 120, Better, false),
        (&[300, 300, 300, 60], 60, Same, false),
        (&[300, 300, 300, 300], 60, Better, false),
        // A step of 20 is usual for this target.
        (&[100, 120, 100, 120, 110, 100], 120, Same, false),
        (&[100, 300, 100], 300, Worse, true),
    ] {
        let night = |day: usize, median: i64| {
            let mut run = totals(median.unsigned_abs(), 900, 0);
            run["tminus"]["startAt"] = format!("2026-12-1{day}T19:00:00Z").into();
            run["tminus"]["subject"] = "a.js".into();
            run["tminus"]["shortOfCpu"] = (median < 0).into();
            results::fixtures::run(run)
        };
        let nights = earlier.iter().enumerate();
        let runs: Vec<_> = nights
            .map(|(day, median)| Baseline::from_history(night(day, *median)))
            .collect();
        let comparison = compare(&night(9, now), &runs.into(), Some(0.1));
        assert_eq!(comparison.conclusion.unwrap().change, change, "{earlier:?} {now}");
        let failing: Vec<_> = comparison
            .differences
            .iter()
            .filter(|row| row.fails)
            .collect();
        assert_eq!(!failing.is_empty(), fails_gate, "{earlier:?} {now}: {failing:?}");
        assert!(failing.iter().all(|row| row.latest.is_none()), "{failing:?}");
    }
}

#[test]
fn a_main_time_with_few_samples_must_move_by_5_ms_and_gain_beyond_sampling() {
    let logins = |median: u64, p95: u64| json!({"metrics": {"http_req_duration": {"count": 10, "med": median, "p(95)": p95}}});
    check(&logins(2, 2), &logins(4, 4), Same, "");
    check(&logins(2, 2), &logins(8, 8), Worse, "http_req_duration med");
    check(&logins(200, 210), &logins(100, 110), Better, "http_req_duration med");
    // The other way round, it is a loss.
    let of_wide_times = compared(&logins(200, 800), &logins(100, 400), None);
    assert_eq!(of_wide_times.conclusion.unwrap().change, Same);
}

#[test]
fn a_part_without_a_count_has_that_of_another_run_or_else_twenty() {
    let run = |count: Option<u64>, p95: u64| {
        let time =
            json!({"count": count, "med": 50, "p(95)": p95, "thresholds": {"p(95)<900": false}});
        with(totals(100, 200, 0), "http_req_duration{name:pay}", time)
    };
    check(&run(None, 60), &run(None, 300), Same, "");
    check(&run(None, 60), &run(Some(900), 300), Worse, "http_req_duration{name:pay} p(95)");
}
