//! Finds the steps in runners' reports.

use std::time::Duration;

use chrono::TimeDelta;
use model::{RunnerState, StageKind, StageOutcome};
use protocol::measurements::{Corners, LoadShape, Scenario};
use protocol::{Interval, LatencyHistogram, LiveMetrics, Report, RunnerResult, Timeline, exit};
use record::StepDoubt;
use serde_json::{Value, json};

use super::*;
use crate::events::{TestEvent, Trouble};
use crate::findings::finding::Finding;
use crate::fixtures;

const STAIRS: &[(u32, u32)] = &[(0, 0), (5, 10), (20, 10), (25, 20), (40, 20), (45, 0)];

/// A runner with an arrival rate and the threshold `p(95)<500`, which sends 10 requests/s whatever it plans.
#[derive(Clone)]
struct Fixture {
    /// Empty if the load's shape is unknown.
    corners: &'static [(u32, u32)],
    seconds: usize,
    /// In these seconds, `/cart` takes 2 s. `/home` never does.
    slow: Range<usize>,
    dropping: Range<usize>,
    /// In these seconds, all requests fail.
    failing: Range<usize>,
    metric: &'static str,
    skipped: u64,
    aborts_on_fail: bool,
    exit_code: u8,
}

fn fixture(corners: &'static [(u32, u32)], slow: Range<usize>) -> Fixture {
    let seconds = corners[corners.len() - 1].0 as usize;
    let metric = "http_req_duration";
    Fixture {
        corners,
        seconds,
        slow,
        dropping: 0..0,
        failing: 0..0,
        metric,
        skipped: 0,
        aborts_on_fail: false,
        exit_code: 0,
    }
}

impl Fixture {
    fn stopped_at(self, seconds: usize) -> Self {
        Self { seconds, exit_code: exit::INTERRUPTED, ..self }
    }

    fn timeline(&self) -> Timeline {
        let mut timeline =
            Timeline { skipped: Duration::from_secs(self.skipped), ..Timeline::default() };
        for second in 0..self.seconds {
            let dropped = if self.dropping.contains(&second) { 2 } else { 0 };
            let cart = if self.slow.contains(&second) { 2000.0 } else { 50.0 };
            let failed = if self.failing.contains(&second) { 10 } else { 0 };
            let mut interval = Interval { dropped, failed, ..Interval::default() };
            for (name, milliseconds) in [("GET /home", 50.0), ("GET /cart", cart)].repeat(5) {
                let bucket = LatencyHistogram::bucket_of(milliseconds);
                interval.count_request(milliseconds, bucket);
                interval.count_name(name, bucket);
            }
            timeline.add(second, &interval);
        }
        timeline
    }

    fn runner(&self, name: &str) -> RunnerState {
        let trend = json!({
            "count": 3, "avg": 9, "min": 9, "max": 9, "distribution": vec![9; 10],
            "thresholds": {"p(95)<500": false},
        });
        self.runner_with(name, json!({self.metric: trend}))
    }

    fn runner_with(&self, name: &str, metrics: Value) -> RunnerState {
        let corners = self
            .corners
            .iter()
            .map(|&(second, rate)| (second.into(), rate.into()));
        let shape = LoadShape { rate: Corners(corners.collect()), ..LoadShape::default() };
        let threshold = (self.metric.to_owned(), vec!["p(95)<500".to_owned()]);
        let result = RunnerResult {
            aborting_thresholds: self
                .aborts_on_fail
                .then_some(threshold)
                .into_iter()
                .collect(),
            metrics: serde_json::from_value(metrics).unwrap(),
            scenarios: [("shop".to_owned(), Scenario::default())].into(),
            load_shape: (!self.corners.is_empty()).then_some(shape),
            load_seconds: Some(self.seconds as f64 + 0.4),
            live: Some(LiveMetrics { timeline: self.timeline(), ..LiveMetrics::default() }),
            ..RunnerResult::default()
        };
        let finished = fixtures::finished(name, self.exit_code, json!({}));
        let mut report = Report::clone(finished.report.as_ref().unwrap());
        fixtures::measured_in(&mut report).result = Some(result.pack().unwrap());
        fixtures::from_report(report)
    }
}

/// Such as `✓10 5-20, ✗10→20 20-25`.
fn text(steps: &[Step]) -> String {
    let mut texts = Vec::new();
    for Step { from, to, rate, holds, .. } in steps {
        let mark = holds.map_or("", |holds| if holds { "✓" } else { "✗" });
        let [first, last] = rate.unwrap();
        let load = if first == last {
            first.to_string()
        } else {
            format!("{first}→{last}")
        };
        texts.push(format!("{mark}{load} {from}-{to}"));
    }
    texts.join(", ")
}

fn steps_of(outcome: &StageOutcome) -> String {
    text(fixtures::summary(outcome).steps())
}

#[test]
fn a_plan_is_cut_into_steps_and_each_is_judged() {
    let spike = &[(0, 5), (10, 5), (11, 50), (20, 50), (21, 5), (40, 5)];
    let stairs = || fixture(STAIRS, 25..45);
    for (runner, expected) in [
        (fixture(&[(0, 9), (10, 9), (30, 9)], 0..0), ""),
        (stairs(), "✓10 5-20, ✗20 25-40"),
        (Fixture { skipped: 8, ..stairs() }, "✓10 8-20, ✗20 25-40"),
        (stairs().stopped_at(33), "✓10 5-20, ✗20 25-33"),
        (stairs().stopped_at(23), "✓10 5-20, ✓10→16 20-23"),
        (fixture(spike, 12..26), "✓5 0-10, ✗50 11-20, ✗5 21-26, ✓5 26-40"),
        (fixture(spike, 12..40), "✓5 0-10, ✗50 11-20, ✗5 21-40"),
        (fixture(spike, 12..22), "✓5 0-10, ✗50 11-20, ✗5 21-22, ✓5 22-40"),
        // Only a plateau that is missed shows the way up. That of `STAIRS` has too few requests.
        (fixture(&[(0, 0), (9, 30), (30, 30), (35, 0)], 0..0), "✓30 9-30"),
        (
            fixture(&[(0, 0), (9, 30), (30, 30), (35, 0)], 7..30),
            "✓0→10 0-3, ✓10→20 3-6, ✗20→30 6-9, ✗30 9-30",
        ),
        (
            fixture(&[(0, 10), (9, 10), (18, 40), (30, 40), (39, 70), (50, 70)], 16..50),
            "✓10 0-9, ✓10→20 9-12, ✓20→30 12-15, ✗30→40 15-18, ✗40 18-30, ✗70 39-50",
        ),
        // A cold start is no backlog.
        (fixture(spike, 0..3), "✗5 0-10, ✓50 11-20, ✓5 21-40"),
        (
            fixture(&[(0, 0), (10, 20), (50, 0)], 0..0),
            "✓0→10 0-5, ✓10→20 5-10, ✓20→0 10-50",
        ),
        (
            Fixture { skipped: 28, ..fixture(&[(0, 0), (3600, 3600)], 37..40).stopped_at(40) },
            "✓28→34 28-34, ✗34→40 34-40",
        ),
        // Shorter steps would have too few requests for a mark.
        (
            fixture(&[(0, 0), (40, 40)], 9..12).stopped_at(12),
            "✓0→4 0-4, ✓4→8 4-8, ✗8→12 8-12",
        ),
        // Intervals of 32 s: one straddles the end of the first plateau, and the second plateau has none.
        (
            fixture(&[(0, 1), (90, 1), (90, 2), (120, 2), (120, 3), (4000, 3)], 90..4000),
            "✓1 0-90, ✗3 120-4000",
        ),
        (Fixture { dropping: 17..40, ..fixture(STAIRS, 0..0) }, "✓10 5-20, 20 25-40"),
        (Fixture { dropping: 17..40, ..stairs() }, "✓10 5-20, ✗20 25-40"),
        (
            Fixture { metric: "http_req_duration{name:/cart}", ..stairs() },
            "✓10 5-20, ✗20 25-40",
        ),
        (
            Fixture { metric: "http_req_duration{name:/home}", ..stairs() },
            "✓10 5-20, ✓20 25-40",
        ),
        // A crashed target answers quickly.
        (Fixture { failing: 38..45, ..fixture(STAIRS, 0..0) }, "✓10 5-20, 20 25-40"),
        (
            Fixture { failing: 12..26, ..fixture(spike, 0..0) },
            "✓5 0-10, 50 11-20, 5 21-26, ✓5 26-40",
        ),
        (Fixture { metric: "own_trend", ..stairs() }, "10 5-20, 20 25-40"),
    ] {
        assert_eq!(steps_of(&fixtures::outcome(vec![runner.runner("a")])), expected);
    }
}

/// A runner on the stairs with ten samples per second for each threshold, which is given with its verdict, and with
/// the seconds in which one of these samples is bad.
fn runner_with_tallies(stairs: &Fixture, thresholds: &[(&str, bool, Range<usize>)]) -> RunnerState {
    let mut metrics = json!({});
    for (threshold, has_failed, _bad_seconds) in thresholds {
        let (name, expression) = threshold.split_once(' ').unwrap();
        let value = if *has_failed { 9000 } else { 0 };
        metrics[name] = match expression.split_at(3).0 {
            "rat" => json!({"passes": value, "fails": 9, "value": value.min(1)}),
            "cou" => json!({"count": value, "rate": 1}),
            _ => {
                json!({"count": 3, "avg": value, "min": value, "max": value, "distribution": vec![value; 10]})
            }
        };
        metrics[name]["thresholds"] = json!({expression: has_failed});
    }
    fixtures::with_tallies(stairs.runner_with("a", metrics), 45, |metric, second| {
        let mut values = vec![0.0; 10];
        for (threshold, _has_failed, bad_seconds) in thresholds {
            if threshold.starts_with(&format!("{metric} ")) && bad_seconds.contains(&second) {
                values[0] = 9000.0;
            }
        }
        if matches!(metric, "http_req_failed" | "http_req_failed{name:all}")
            && stairs.failing.contains(&second)
        {
            values.fill(1.0);
        }
        values
    })
}

#[test]
fn each_threshold_on_a_trend_or_a_rate_judges_the_steps() {
    let healthy = fixture(STAIRS, 0..0);
    let failing = Fixture { failing: 35..40, ..fixture(STAIRS, 0..0) };
    let fine = || ("took{page:a} p(95)<500", false, 0..0);
    for (stairs, thresholds, expected, missed) in [
        (&healthy, vec![fine()], "✓10 5-20, ✓20 25-40", ""),
        (
            &healthy,
            vec![fine(), ("errors rate<0.01", true, 30..40)],
            "✓10 5-20, ✗20 25-40",
            "errors rate<0.01",
        ),
        (
            &healthy,
            vec![("a avg<200", true, 33..40), ("b rate<0.01", true, 26..40)],
            "✓10 5-20, ✗20 25-40",
            "b rate<0.01, a avg<200",
        ),
        // Two stray misses decide nothing, unless they fail the test.
        (&healthy, vec![("errors rate<0.01", false, 8..10)], "10 5-20, ✓20 25-40", ""),
        (
            &healthy,
            vec![("errors rate==0", true, 30..31)],
            "✓10 5-20, ✗20 25-40",
            "errors rate==0",
        ),
        (
            &healthy,
            vec![("errors rate==0", true, 19..40)],
            "10 5-20, ✗20 25-40",
            "errors rate==0",
        ),
        // Nobody knows when a Counter passed its limit.
        (&healthy, vec![fine(), ("errors count<5", true, 0..0)], "10 5-20, 20 25-40", ""),
        (
            &healthy,
            vec![fine(), ("errors count<5", false, 0..0)],
            "✓10 5-20, ✓20 25-40",
            "",
        ),
        // Only a limit on the requests that failed can allow them.
        (
            &failing,
            vec![("http_req_failed{name:all} rate<0.5", false, 0..0)],
            "✓10 5-20, ✓20 25-40",
            "",
        ),
        (
            &failing,
            vec![("http_req_failed{name:all} rate>=0", false, 0..0)],
            "✓10 5-20, 20 25-40",
            "",
        ),
        (
            &failing,
            vec![("http_req_failed rate<0.5", false, 0..0)],
            "✓10 5-20, ✓20 25-40",
            "",
        ),
        (
            &failing,
            vec![("http_req_failed rate>=0", false, 0..0)],
            "✓10 5-20, 20 25-40",
            "",
        ),
        (
            &failing,
            vec![("http_req_failed{a:b} rate<0.5", false, 0..0)],
            "✓10 5-20, 20 25-40",
            "",
        ),
    ] {
        let runner = runner_with_tallies(stairs, &thresholds);
        let steps = fixtures::summary(&fixtures::outcome(vec![runner]))
            .steps()
            .to_vec();
        assert_eq!(text(&steps), expected, "{thresholds:?}");
        assert_eq!(steps[1].missed.join(", "), missed, "{thresholds:?}");
    }
}

#[test]
fn a_step_holds_only_with_the_load_of_all_runners() {
    let healthy = || fixture(STAIRS, 0..0);
    let mut late = Report::clone(&healthy().runner("b").report.unwrap());
    late.start.as_mut().unwrap().at += TimeDelta::seconds(4);
    for (other, expected) in [
        (healthy().runner("b"), "✓20 5-20, ✓40 25-40"),
        (Fixture { corners: &[], ..healthy() }.runner("b"), "✓20 5-20, ✓40 25-40"),
        (healthy().stopped_at(30).runner("b"), "✓20 5-20, 40 25-40"),
        (fixtures::from_report(late), "20 5-20, 40 25-40"),
        (fixtures::not_started("b", 107, "it threw"), "✓10 5-20, ✓20 25-40"),
    ] {
        assert_eq!(steps_of(&fixtures::outcome(vec![healthy().runner("a"), other])), expected);
    }
    let aborted = vec![healthy().stopped_at(33).runner("a"), healthy().stopped_at(35).runner("b")];
    assert_eq!(steps_of(&fixtures::outcome(aborted)), "✓20 5-20, ✓40 25-33");
}

#[test]
fn each_threshold_sees_only_its_own_script() {
    let slow = || fixture(&[(0, 1), (45, 1)], 25..45);
    for (other, expected) in [
        (slow(), "✓11 5-20, ✓11→15 20-22, 15→17 22-23, ✓17→21 23-25, ✗21 25-40"),
        (Fixture { metric: "own_trend", ..slow() }, "✓11 5-20, ✓21 25-40"),
        (Fixture { corners: &[], ..slow() }, ""),
    ] {
        let runners = vec![fixture(STAIRS, 0..0).runner("a"), other.runner("b")];
        assert_eq!(steps_of(&fixtures::outcome_of_scripts(runners)), expected);
    }
}

#[test]
fn the_samples_that_aborted_a_test_count_for_its_last_step() {
    // The load ended after 33.4 s.
    let aborted = fixture(STAIRS, 0..0).stopped_at(33);
    let runner = runner_with_tallies(&aborted, &[("errors rate==0", true, 33..34)]);
    assert_eq!(steps_of(&fixtures::outcome(vec![runner])), "✓10 5-20, ✗20 25-33");
}

#[test]
fn the_steps_end_at_an_abort_even_if_its_threshold_holds_again() {
    let ended_early = Fixture { seconds: 33, exit_code: exit::THRESHOLDS, ..fixture(STAIRS, 0..0) };
    for (aborts_on_fail, end) in [(true, 33), (false, 40)] {
        let runner = Fixture { aborts_on_fail, ..ended_early.clone() }.runner("a");
        assert_eq!(fixtures::summary(&fixtures::outcome(vec![runner])).steps()[1].to, end);
    }
}

#[test]
fn errors_that_no_threshold_is_about_withhold_the_mark() {
    use StepDoubt::{Exceptions, FailedChecks, Hang};
    let unchanged: fn(&mut Interval) = |_interval| {};
    let without_cart: fn(&mut Interval) = |interval| _ = interval.by_name.remove("GET /cart");
    for (change, stuck, expected) in [
        (unchanged, 9, None),
        (|interval| (interval.checks, interval.failed_checks) = (20, 9), 0, None),
        (
            |interval| (interval.checks, interval.failed_checks) = (20, 10),
            0,
            Some(FailedChecks),
        ),
        (
            |interval| (interval.iterations, interval.exceptions) = (10, 5),
            0,
            Some(Exceptions),
        ),
        (without_cart, 9, Some(Hang)),
        // The script simply sends it no more.
        (without_cart, 0, None),
    ] {
        let mut summary =
            fixtures::summary(&fixtures::outcome(vec![fixture(STAIRS, 0..0).runner("a")]));
        let intervals = &mut fixtures::measured_mut(&mut summary)
            .merged
            .live_metrics
            .timeline
            .intervals;
        intervals[25..].iter_mut().for_each(change);
        summary.findings.push(Finding::Stuck(stuck));
        let (steps, _coarser) = found_steps(&summary);
        assert_eq!([steps[0].doubt, steps[1].doubt], [None, expected]);
    }
}

fn found_steps(summary: &crate::summary::Summary) -> (Vec<Step>, Vec<Step>) {
    find_steps(fixtures::measured(summary), &summary.findings, summary.kind)
}

#[test]
fn a_stall_withholds_the_mark_and_a_warm_up_has_no_steps() {
    let mut summary =
        fixtures::summary(&fixtures::outcome(vec![fixture(STAIRS, 0..0).runner("a")]));
    let trouble = Trouble::Stall { has_successes: false, has_failures: false, script: None };
    summary
        .findings
        .push(Finding::Event(TestEvent { trouble, time: 20..30, request: None }));
    assert_eq!(text(&found_steps(&summary).0), "✓10 5-20, 20 25-40");
    summary.kind = StageKind::OwnWarmUp;
    assert_eq!(found_steps(&summary).0, []);
}
