//! From a recording of the target to the lines of the result.

use std::ops::Range;

use protocol::{Interval, LatencyHistogram};
use results::EventKind::{Added, Exited, KilledForMemory, NotReady, Removed};
use results::{ObservedPods, PodEvent, PodRecord, QueryResult, Recording, TargetActivity, samples};
use serde_json::json;

use super::*;
use crate::run_document::document;
use crate::{html, markdown, text};

const TEST: Range<i64> = 0..90;

/// A pod with a CPU limit of 100m, and a reading for each 15 s from second 6 on. `None` is a missing reading.
fn pod(
    workload: &str,
    millicores: &[Option<u32>],
    events: &[(EventKind, i64, Option<i64>)],
) -> PodRecord {
    let mut pod = PodRecord::default();
    let container = pod.containers.entry("app".to_owned()).or_default();
    container.workload = workload.to_owned();
    for (from, used) in (6..).step_by(15).zip(millicores) {
        if let Some(used) = used {
            let value = f64::from(*used) / 1e3;
            container
                .cpu
                .push(Reading { from, to: from + 15, value, limit: Some(0.1) });
        }
    }
    for &(kind, at, recovered_at) in events {
        pod.events
            .push(PodEvent { kind, workload: workload.to_owned(), at, recovered_at });
    }
    pod
}

fn recording(pods: Vec<PodRecord>) -> Recording {
    let mut observed =
        ObservedPods { name: "shop".to_owned(), are_listed: true, ..ObservedPods::default() };
    for (number, pod) in pods.into_iter().enumerate() {
        observed.pods.insert(format!("pod-{number}"), pod);
    }
    Recording { observed: vec![observed], ..Recording::default() }
}

/// A test whose threshold `p(95)<200` was missed from second 25 to second 59.
fn summary(recording: &Recording) -> Summary {
    let trend = json!({
        "count": 3, "avg": 900, "min": 900, "max": 900, "distribution": vec![900; 5], "thresholds": {"p(95)<200": true},
    });
    let runner = samples::finished("a", 99, json!({"http_req_duration": trend}));
    let mut summary = samples::summary(&samples::outcome(vec![runner]));
    for second in TEST {
        let milliseconds = if (25..60).contains(&second) { 900.0 } else { 5.0 };
        let mut latency = LatencyHistogram::default();
        latency.count_in(LatencyHistogram::bucket_of(milliseconds));
        let interval = Interval { requests: 1, latency, ..Interval::default() };
        summary
            .merged
            .live_metrics
            .timeline
            .intervals
            .push(interval);
    }
    summary.merged.load_seconds = TEST.end as f64;
    summary.target = Some(TargetActivity::new(recording, &TEST));
    summary
}

#[test]
fn the_lines_say_what_was_measured_and_no_more() {
    let calm = [Some(40)];
    let overloaded = [Some(2), Some(100), Some(101), None, Some(3)];
    let killed = [(KilledForMemory, 61, Some(62)), (NotReady, 62, Some(65))];
    for (pods, expected) in [
        (
            vec![pod("cart", &overloaded, &killed), pod("db", &calm, &[])],
            vec![
                "cart: at its CPU limit of 100m from 0:21; p(95) passed 200ms at 0:25. Killed for memory and restarted at 1:01",
                "nothing notable in 1 other workload",
            ],
        ),
        (
            // The threshold was missed only later.
            vec![pod("cart", &[Some(95), Some(1)], &[]), pod("cart", &calm, &[])],
            vec!["cart: at its CPU limit of 100m from 0:06 to 0:21 (1 of 2 pods)"],
        ),
        (
            vec![pod("cart", &[Some(1), Some(100), None, Some(100), Some(100)], &[])],
            vec![
                "cart: at its CPU limit of 100m from 0:21 and from 0:51; p(95) passed 200ms at 0:25",
            ],
        ),
        (
            vec![
                pod("cart", &[], &[(KilledForMemory, -7, None), (NotReady, -7, None)]),
                pod("db", &[], &[(NotReady, -3, Some(6)), (NotReady, -9, Some(-5))]),
                pod("web", &[], &[(NotReady, -9, None), (Removed, -5, None)]),
            ],
            vec![
                "cart: not ready from the start to the end",
                "db: not ready from the start to 0:06",
            ],
        ),
        (
            // These events were before the test and after it.
            vec![
                pod("cart", &[Some(9)], &[(Added, -60, None), (Removed, 99, None)]),
                pod("db", &calm, &[]),
            ],
            vec![
                "db: CPU at most 40% of its limit of 100m on average; short bursts may still have been throttled",
                "nothing notable in 1 other workload",
            ],
        ),
        (
            vec![
                pod("cart", &[], &[(Added, 59, Some(72)), (NotReady, 39, Some(40))]),
                pod(
                    "db",
                    &[],
                    &[(Exited(1), 5, Some(6)), (Exited(1), 70, None), (KilledForMemory, 80, None)],
                ),
                pod("web", &[], &[(Added, 30, None)]),
                pod("web", &[], &[(Added, 30, None), (Removed, 88, None)]),
            ],
            vec![
                "db: exited 2 times with code 1 from 0:05 to 1:10. Killed for memory at 1:20, and not restarted by the end",
                "cart: not ready at 0:39, ready again at 0:40. Pod added at 0:59, ready at 1:12",
                "web: 2 pods added at 0:30. Pod removed at 1:28",
            ],
        ),
    ] {
        assert_eq!(target_lines(&summary(&recording(pods))), expected);
    }
}

#[test]
fn memory_throttling_and_missing_limits_are_shown() {
    let reading = |value, limit| vec![Reading { from: 6, to: 21, value, limit }];
    let mebibyte = 1024.0 * 1024.0;
    let mut cart = pod("cart", &[Some(40)], &[]);
    cart.containers
        .get_mut("app")
        .expect("it is there")
        .throttling = reading(0.55, None);
    let mut db = pod("db", &[], &[]);
    let container = db.containers.get_mut("app").expect("it is there");
    container.cpu = reading(1.5, None);
    container.memory = reading(62.0 * mebibyte, Some(64.0 * mebibyte));
    let expected = [
        "cart: CPU at most 40% of its limit of 100m on average. Throttled in up to 55% of its CPU periods",
        "db: memory at 97% of its limit of 64Mi at 0:21. CPU at most 1.5 cores on average, with no limit",
    ];
    assert_eq!(target_lines(&summary(&recording(vec![cart, db]))), expected);
}

#[test]
fn a_test_without_metrics_gets_a_note() {
    let without = TargetActivity::new(&recording(vec![pod("cart", &[], &[])]), &TEST);
    assert!(without.notes[0].starts_with("metrics-server did not measure shop"));
    let with = TargetActivity::new(&recording(vec![pod("cart", &[Some(1)], &[])]), &TEST);
    assert!(with.notes.is_empty());
    let in_part = TargetActivity::new(&recording(vec![pod("cart", &[Some(1)], &[])]), &(-480..30));
    assert!(
        in_part.notes[0].starts_with("the CPU and memory of shop are unknown from 0:00 to 8:06")
    );
}

#[test]
fn an_observation_that_began_late_gets_a_note() {
    let late = Recording { began_at: 20, ..recording(vec![pod("cart", &[Some(1)], &[])]) };
    let notes = TargetActivity::new(&late, &TEST).notes;
    assert_eq!(
        notes,
        ["the target was not observed before 0:20, so earlier events may be missing"]
    );
}

#[test]
fn no_line_is_drawn_through_missing_data() {
    let cart = pod("cart", &[Some(45), Some(100), None, Some(3)], &[]);
    // Its readings must not fill the gap.
    let idle = pod("cart", &[Some(1); 4], &[]);
    let page = html::render(&document(&summary(&recording(vec![idle, cart]))));
    let (_, chart) = page.split_once("CPU of cart").expect("it is in the legend");
    let (_, path) = chart
        .split_once(r#"<path class="c0" d=""#)
        .expect("it has a line");
    let (path, _) = path.split_once('"').expect("the line has an end");
    // `M` moves the pen without drawing: to the first reading, and across the gap.
    assert_eq!(path.matches('M').count(), 2, "{path}");
}

#[test]
fn a_large_target_and_a_hostile_query_stay_short_and_harmless() {
    let mut pods = Vec::new();
    for number in 0..1000 {
        pods.push(pod(&format!("app-{number}"), &[Some(100)], &[(KilledForMemory, 9, None)]));
    }
    let mut recording = recording(pods);
    let readings = vec![
        Reading { from: 0, to: 1, value: -1e100, limit: None },
        Reading { from: 1, to: 2, value: 1e100, limit: None },
    ];
    let series = [("<script>".to_owned(), readings)].into();
    recording
        .query_results
        .push(QueryResult { query: "# <script>".to_owned(), series });
    let summary = summary(&recording);
    assert!(text::render(&summary).contains("and 992 more"));
    let page = html::render(&document(&summary));
    assert!(!page.contains("<script") && page.len() < 200_000, "{}", page.len());
    let markdown = markdown::render(&document(&summary));
    assert!(markdown.contains("\n- &#35; &lt;script>"), "{markdown}");
}
