//! Runs the rules on simulated tests.

use std::time::Duration;

use protocol::LatencyHistogram;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::simulated_test::Effect::{AddedMs, AddedMsPerSecond, FailedShare, Freeze};
use super::simulated_test::{Effect, Endpoint, Fault, Load, SimulatedTest};
use super::*;

const QUICK: Endpoint = Endpoint { milliseconds: 25.0, sigma: 0.3, hits: 0.0, failed_share: 0.0 };

/// 40 s with 21 requests/s to three endpoints.
fn shop(faults: &[(i32, i32, Option<usize>, Effect)]) -> SimulatedTest {
    let mut planted = Vec::new();
    for (from, to, endpoint, effect) in faults.iter().copied() {
        planted.push(Fault { seconds: from.into()..to.into(), endpoint, effect });
    }
    SimulatedTest {
        seconds: 40.0,
        load: Load::IterationsPerSecond(7.0),
        ramp_share: 0.0,
        is_journey: true,
        think: (0.0, 0.0),
        endpoints: vec![QUICK; 3],
        faults: planted,
    }
}

fn events_of(live: &LiveMetrics, test: &SimulatedTest) -> Vec<TestEvent> {
    find_events(live, &[test.scenario()], Some(&test.planned_load()), 1)
}

fn events_text(live: &LiveMetrics, test: &SimulatedTest) -> String {
    text_of(events_of(live, test))
}

/// Such as `stall 10-15, slow GET /1 20-30`, with times rounded to 5 s.
fn text_of(events: Vec<TestEvent>) -> String {
    let rounded = |second: i64| (second + 2) / 5 * 5;
    let mut texts = Vec::new();
    for TestEvent { trouble, time, request } in events {
        let kind = trouble.name();
        let name = request.map_or_default(|name| format!(" {name}"));
        texts.push(format!("{kind}{name} {}-{}", rounded(time.start), rounded(time.end)));
    }
    texts.join(", ")
}

#[test]
fn planted_troubles_are_found() {
    let long =
        |test| SimulatedTest { seconds: 1800.0, load: Load::IterationsPerSecond(2.0), ..test };
    let looping = |test| SimulatedTest { load: Load::Vus(12), think: (0.3, 0.7), ..test };
    let ramping = |test| SimulatedTest { ramp_share: 1.0, ..test };
    let many_names = |test| SimulatedTest {
        endpoints: vec![QUICK; 30],
        load: Load::IterationsPerSecond(1.0),
        ..test
    };
    let leak = (10, 99, Some(1), AddedMsPerSecond(20.0));
    for (test, expected) in [
        (shop(&[(10, 15, None, Freeze)]), "stall 10-15"),
        (SimulatedTest { seconds: 12.0, ..shop(&[(3, 8, None, Freeze)]) }, "stall 5-10"),
        (
            looping(shop(&[(10, 15, None, Freeze), (25, 30, None, Freeze)])),
            "stall 10-15, stall 25-30",
        ),
        (long(shop(&[(1000, 1005, None, Freeze)])), "stall 1000-1005"),
        (many_names(shop(&[(10, 15, None, Freeze)])), "stall 10-15"),
        (shop(&[(10, 12, None, Freeze)]), ""),
        (shop(&[(10, 99, None, FailedShare(0.5))]), "failures 10-40"),
        (
            shop(&[(5, 10, Some(0), FailedShare(1.0)), (15, 20, Some(2), FailedShare(1.0))]),
            "failures GET /0 5-10, failures GET /2 15-20",
        ),
        (many_names(shop(&[(10, 15, None, FailedShare(1.0))])), "failures 10-15"),
        (shop(&[(0, 99, None, FailedShare(1.0))]), ""),
        (looping(shop(&[(15, 25, None, AddedMs(900.0))])), "slow 15-25"),
        (shop(&[(0, 10, Some(2), AddedMs(500.0))]), "slow GET /2 0-10"),
        (ramping(shop(&[(20, 30, None, AddedMs(500.0))])), "slow 20-30"),
        (shop(&[(10, 20, None, AddedMs(50.0))]), ""),
        (looping(shop(&[(20, 99, None, AddedMs(300.0))])), "slowing 20-40"),
        (shop(&[leak, (20, 25, None, Freeze)]), "slowing GET /1 10-40, stall 20-25"),
        (
            shop(&[leak, (25, 30, None, AddedMs(900.0))]),
            "slowing GET /1 10-40, slow 25-30",
        ),
        (many_names(shop(&[(15, 25, None, AddedMs(150.0))])), "slow 15-25"),
        // The ramp has raised the latencies too.
        (
            SimulatedTest {
                ramp_share: 0.4,
                ..shop(&[(10, 99, None, AddedMs(200.0)), (30, 99, Some(1), AddedMs(600.0))])
            },
            "slowing GET /1 30-40",
        ),
        (SimulatedTest { ramp_share: 0.4, ..shop(&[(10, 99, None, AddedMs(200.0))]) }, ""),
        // Timeouts alone are no slow time.
        (
            shop(&[(10, 20, None, FailedShare(1.0)), (10, 20, None, AddedMs(200.0))]),
            "failures 10-20",
        ),
        // More load explains these.
        (ramping(shop(&[leak])), ""),
        (ramping(looping(shop(&[leak]))), ""),
    ] {
        assert_eq!(events_text(&test.run(1), &test), expected, "{test:?}");
    }
}

#[test]
fn a_gradual_leak_after_a_ramp_is_always_named() {
    for (seconds, rate) in [(90.0, 7.0), (4800.0, 0.3)] {
        let test = SimulatedTest {
            seconds,
            load: Load::IterationsPerSecond(rate),
            ramp_share: 0.1,
            ..shop(&[(0, 9999, Some(1), AddedMsPerSecond(150.0 / seconds))])
        };
        for seed in 0..10 {
            let text = events_text(&test.run(seed), &test);
            assert!(
                text.starts_with("slowing GET /1") && !text.contains(','),
                "{seconds} s, seed {seed}: {text}"
            );
        }
    }
}

#[test]
fn a_load_that_was_fast_before_a_spike_must_be_fast_after_it() {
    let test = shop(&[(15, 99, None, AddedMs(300.0))]);
    let mut live = test.run(1);
    live.timeline.intervals[20].iterations += 200;
    for (last_rate, expected) in [(1.0, "slowing 25-40"), (2.0, "")] {
        let mut load = test.planned_load();
        load.shape.rate.0 =
            vec![(0.0, 1.0), (15.0, 1.0), (20.0, 9.0), (25.0, last_rate), (40.0, last_rate)];
        assert_eq!(text_of(find_events(&live, &[test.scenario()], Some(&load), 1)), expected);
    }
}

#[test]
fn a_burst_in_long_intervals_has_its_seconds_or_else_those_of_its_intervals() {
    for (from, are_seconds_known, time, requests, failed) in [
        (1930, true, 1930..1938, 24, 24),
        (1919, true, 1919..1927, 24, 24),
        (1930, false, 1920..1952, 96, 24),
    ] {
        let outage = shop(&[(from, from + 8, None, FailedShare(1.0))]);
        let test =
            SimulatedTest { seconds: 4800.0, load: Load::IterationsPerSecond(1.0), ..outage };
        let mut live = test.run(1);
        if !are_seconds_known {
            live.timeline.failures_by_second.clear();
        }
        let trouble = Trouble::Failures {
            attempts: Attempts { requests, failed },
            counts_all_names: true,
            is_expected: false,
        };
        assert_eq!(events_of(&live, &test), [TestEvent { trouble, time, request: None }]);
    }
}

#[test]
fn an_outage_is_named_even_if_the_script_reacts_with_another_request() {
    // How often the script logs in at its start, and after each failure, and whether that fails too.
    for (first_logins, logins_per_failure, do_logins_fail) in
        [(0, 1, false), (0, 1, true), (5, 1, false), (5, 3, true), (30, 3, false)]
    {
        for endpoints in [1, 30] {
            let test = SimulatedTest {
                endpoints: vec![QUICK; endpoints],
                is_journey: false,
                ..shop(&[(20, 25, None, FailedShare(1.0))])
            };
            let mut live = test.run(1);
            let totals = live.requests.entry("login".to_owned()).or_default();
            for (second, interval) in live.timeline.intervals.iter_mut().enumerate() {
                let logins = if second == 0 {
                    first_logins
                } else {
                    logins_per_failure * interval.failed
                };
                let has_failed = do_logins_fail && second > 0;
                for _ in 0..logins {
                    interval.count_name("login", 0);
                    if has_failed {
                        interval.count_failure_of("login");
                    }
                    for sum in [&mut *interval, &mut *totals] {
                        sum.count_request(1.0, 0);
                        sum.failed += u64::from(has_failed);
                    }
                }
            }
            let text = events_text(&live, &test);
            let case = (first_logins, logins_per_failure, do_logins_fail, endpoints);
            assert!(text.starts_with("failures") && text.ends_with(" 20-25"), "{case:?}: {text}");
        }
    }
}

#[test]
fn a_slow_time_includes_the_burst_of_failures_at_its_worst() {
    let faults = [
        (10, 25, None, AddedMs(300.0)),
        (15, 25, None, AddedMs(900.0)),
        (15, 25, None, FailedShare(0.5)),
    ];
    let test = shop(&faults);
    let events = events_of(&test.run(1), &test);
    assert!(
        matches!(events[0].trouble, Trouble::Slow(Medians { raised: 900.0.., .. })),
        "{events:?}"
    );
    assert_eq!(text_of(events), "slow 10-25, failures 15-25");
}

#[test]
fn only_failures_are_reported_while_the_runners_wait_for_a_cpu() {
    for (effect, expected) in
        [(Freeze, ""), (AddedMs(500.0), ""), (FailedShare(1.0), "failures 10-15")]
    {
        let test = shop(&[(10, 15, None, effect)]);
        let mut live = test.run(1);
        live.timeline.intervals[9].milliseconds_without_cpu = 5000;
        live.timeline.intervals[10].milliseconds_without_cpu = 2000;
        assert_eq!(events_text(&live, &test), expected, "{effect:?}");
    }
}

#[test]
fn what_ended_within_the_skipped_beginning_is_no_event() {
    let test = shop(&[(0, 5, None, FailedShare(1.0)), (20, 25, None, Freeze)]);
    let mut live = test.run(1);
    live.timeline.skipped = Duration::from_secs(10);
    assert_eq!(events_text(&live, &test), "stall 20-25");
}

#[test]
fn responses_that_never_resume_are_a_stall_only_if_the_plan_went_on_and_iterations_hung() {
    let test = SimulatedTest { seconds: 20.0, ..shop(&[]) };
    let mut live = test.run(1);
    live.timeline.intervals.resize(40, Default::default());
    for (planned_seconds, completed, stuck, expected) in [
        (35.0, 140, 9, "stall 20-40"),
        (20.0, 140, 9, ""),
        (35.0, 140, 0, ""),
        (35.0, 0, 9, ""),
    ] {
        let planned_seconds = Some(planned_seconds);
        let scenario =
            Scenario { planned_seconds, completed, interrupted: 9, stuck, ..test.scenario() };
        assert_eq!(text_of(find_events(&live, &[scenario], None, 1)), expected, "{scenario:?}");
    }
}

#[test]
fn timeouts_that_began_after_the_last_success_of_the_load_are_a_stall() {
    let test = SimulatedTest { seconds: 20.0, ..shop(&[]) };
    let three = &[25, 30, 35][..];
    // Besides the first 20 s, this many requests succeed in one second. The load is planned for 35 s, and ends in 39.
    for (reason, wait_ms, failing_seconds, (second, successes), expected) in [
        ("request timeout", 5000.0, three, (19, 1), "stall 20-40"),
        ("request timeout", 500.0, three, (19, 1), "stall 20-40"),
        ("dial: i/o timeout", 0.0, three, (19, 1), "stall 20-40"),
        ("request timeout", 5000.0, &[25, 30], (19, 1), ""),
        ("dial: connection refused", 0.0, three, (19, 1), ""),
        // Without the tag `error`.
        ("no response", 5000.0, three, (19, 1), "stall 20-40"),
        ("no response", 1.0, three, (19, 1), ""),
        // teardown()
        ("request timeout", 5000.0, three, (39, 1), "stall 20-40"),
        ("request timeout", 5000.0, three, (39, 50), "stall 20-40"),
        // A light scenario has gone on, and some of its requests timed out.
        ("request timeout", 5000.0, three, (33, 1), ""),
        // A ramp has ended, and its last requests succeeded.
        ("request timeout", 8000.0, &[30, 31, 32], (29, 1), ""),
        ("request timeout", 2000.0, &[35, 36, 36], (34, 1), ""),
    ] {
        let mut live = test.run(1);
        live.timeline.intervals.resize(40, Default::default());
        for _ in 0..successes {
            live.timeline.intervals[second].count_request(1.0, LatencyHistogram::bucket_of(1.0));
        }
        for second in failing_seconds {
            let interval = &mut live.timeline.intervals[*second];
            interval.count_request(wait_ms, LatencyHistogram::bucket_of(wait_ms));
            interval.failed += 1;
            interval.unanswered += 1;
        }
        live.failures
            .insert(format!("GET /0: {reason}").into(), failing_seconds.len() as u64);
        let scenario = Scenario { planned_seconds: Some(35.0), end: 39.2, ..test.scenario() };
        let text = text_of(find_events(&live, &[scenario], None, 1));
        assert_eq!(
            text, expected,
            "{reason} at {failing_seconds:?}, {successes} successes at {second}"
        );
    }
}

#[test]
fn the_wait_for_the_last_iterations_is_no_rise() {
    let test = SimulatedTest { think: (5.0, 5.0), ..shop(&[(40, 99, None, AddedMs(3000.0))]) };
    assert!(!events_text(&test.run(1), &test).contains("slowing"));
}

/// A test whose target never changes, however odd it or the script is. It has a few thousand requests at most.
fn healthy_test(random: &mut StdRng) -> SimulatedTest {
    let mut one_of = |values: &[f64]| *values.choose(random).unwrap();
    let seconds =
        one_of(&[20.0, 30.0, 30.0, 40.0, 60.0, 60.0, 120.0, 200.0, 600.0, 3600.0, 14_400.0]);
    let mut endpoints = Vec::new();
    for _ in 0..one_of(&[1.0, 2.0, 3.0, 4.0, 6.0, 25.0]) as usize {
        endpoints.push(Endpoint {
            milliseconds: one_of(&[2.0, 15.0, 15.0, 40.0, 40.0, 120.0, 300.0, 3000.0, 8000.0]),
            sigma: one_of(&[0.02, 0.3, 0.3, 0.6, 1.2]),
            hits: one_of(&[0.0, 0.0, 0.0, 0.55, 0.85, 0.95]),
            failed_share: one_of(&[0.0, 0.0, 0.0, 0.0, 0.01, 0.05, 0.5, 1.0]),
        });
    }
    let is_journey = one_of(&[0.0, 1.0]) > 0.0;
    let requests_per_second = one_of(&[200.0, 600.0, 2000.0]) / seconds;
    let vus = one_of(&[1.0, 3.0, 8.0, 20.0, 40.0]);
    let think = vus / requests_per_second;
    let spread = one_of(&[0.0, 0.0, 0.5]);
    let ramp_share = one_of(&[0.0, 0.0, 0.3, 1.0]);
    let requests_per_iteration = if is_journey { endpoints.len() as f64 } else { 1.0 };
    let load = if random.random() {
        Load::Vus(vus as u32)
    } else {
        Load::IterationsPerSecond(requests_per_second / requests_per_iteration)
    };
    let think = match load {
        Load::Vus(_) => ((1.0 - spread) * think, (1.0 + spread) * think),
        Load::IterationsPerSecond(_) => (0.0, spread),
    };
    SimulatedTest {
        seconds,
        load,
        ramp_share,
        is_journey,
        think,
        endpoints,
        faults: Vec::new(),
    }
}

#[test]
#[ignore = "slow: make test-slow"]
fn a_thousand_healthy_tests_have_no_event() {
    let mut false_alarms = Vec::new();
    for seed in 0..1000 {
        let test = healthy_test(&mut StdRng::seed_from_u64(seed));
        let events = events_text(&test.run(seed), &test);
        if !events.is_empty() {
            false_alarms.push(format!("seed {seed}: {events} in {test:?}"));
        }
    }
    assert!(false_alarms.is_empty(), "{}", false_alarms.join("\n"));
}
