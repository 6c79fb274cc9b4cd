//! From a recording of the target to the lines of the result.

use std::ops::Range;

use protocol::{Interval, LatencyHistogram};
use report::document::{Document, VerdictKind, run_document};
use report::wording::common::values::MEBIBYTE;
use report::{html, junit, markdown, target_note_text, text};
use results::EventKind::{Added, Evicted, Exited, KilledForMemory, NotReady, Removed};
use results::{Allowance, Context, Reading, assess_runners, fixtures};
use serde_json::json;

use super::*;
use crate::output::target_parts;
use crate::output::target_table::target_table;
use crate::{ObservedPods, PodEvent, PodRecord, Recording, UsageRecord};

const TEST: Range<i64> = 0..90;
/// In place of a value: there is no reading.
const GAP: i32 = -1;

/// A CPU limit of 100m, and a reading for each 15 s. The first one ends 9 s before the test.
fn usage(millicores: &[i32]) -> UsageRecord {
    let mut usage = UsageRecord::default();
    let allowance = Allowance { request: None, limit: Some(0.1) };
    for (from, &used) in (-24..).step_by(15).zip(millicores) {
        if used != GAP {
            let value = f64::from(used) / 1e3;
            usage
                .cpu
                .push(Reading { from, to: from + 15, value, allowance });
        }
    }
    usage
}

/// A pod of `cart`. An event has its time, and the time of the recovery.
fn pod(millicores: &[i32], events: &[(EventKind, i64, Option<i64>)]) -> PodRecord {
    let workload = "cart".to_owned();
    let mut pod = PodRecord { workload, total: usage(millicores), ..PodRecord::default() };
    for &(kind, at, recovered_at) in events {
        let container = if kind.is_restart() { "app" } else { "" }.to_owned();
        pod.events
            .push(PodEvent { kind, container, at, recovered_at });
    }
    pod
}

fn restarted(restarts: usize, pod: PodRecord) -> PodRecord {
    PodRecord { restarts: [("app".to_owned(), restarts)].into(), ..pod }
}

fn recording(pods: Vec<PodRecord>) -> Recording {
    let mut observed =
        ObservedPods { name: "shop".to_owned(), are_listed: true, ..ObservedPods::default() };
    for (number, pod) in pods.into_iter().enumerate() {
        observed.pods.insert((format!("pod-{number}"), 0), pod);
    }
    Recording { observed: vec![observed], ..Recording::default() }
}

/// A test whose latency was 900ms from second 25 to second 59.
fn summary(recording: &Recording, threshold: &str) -> Summary {
    let trend = json!({
        "count": 3, "avg": 900, "min": 900, "max": 900, "distribution": vec![900; 10], "thresholds": {threshold: false},
    });
    let runner = fixtures::finished("a", 0, json!({"http_req_duration": trend}));
    let outcome = fixtures::outcome(vec![runner]);
    let mut assessment = assess_runners(&outcome, outcome.reported.results.clone(), true);
    let intervals = &mut assessment.merged.live_metrics.timeline.intervals;
    for second in TEST {
        let milliseconds = if (25..60).contains(&second) { 900.0 } else { 5.0 };
        let mut latency = LatencyHistogram::default();
        latency.count_in(LatencyHistogram::bucket_of(milliseconds));
        intervals.push(Interval { requests: 1, latency, ..Interval::default() });
    }
    assessment.merged.load_seconds = TEST.end as f64;
    assessment.target = Some(crate::activity(recording, &TEST));
    fixtures::judge(&outcome, assessment, &Context::default())
}

fn document(summary: &Summary) -> Document {
    run_document::document(summary, &target_parts(summary))
}

fn passed(pods: Vec<PodRecord>) -> Summary {
    summary(&recording(pods), "p(95)<999")
}

#[test]
fn the_lines_are_in_the_order_of_the_events() {
    let killed = [(KilledForMemory, 61, Some(62)), (NotReady, 62, Some(65))];
    let cart = pod(&[1, 2, 60, 100, 101], &killed);
    let db = PodRecord { workload: "db".to_owned(), ..pod(&[100, 100, 100], &[]) };
    let expected = [
        "cart reached its CPU limit of 100m by 0:36",
        "p(95) exceeded 200ms at 0:25",
        "cart was killed for memory at 1:01",
        "db was already at its CPU limit of 100m before the test",
        "CPU and memory were measured about every 15s, last at 0:51",
    ];
    assert_eq!(target_lines(&summary(&recording(vec![cart, db]), "p(95)<200")), expected);
}

#[test]
fn only_changes_get_a_sentence_and_only_some_make_the_verdict_amber() {
    let new = |at| PodRecord { revision: "2".to_owned(), ..pod(&[], &[(Added, at, None)]) };
    let removed = |at| pod(&[], &[(Removed, at, None)]);
    let added = |at| pod(&[], &[(Added, at, None)]);
    let crashes = [
        (Exited(1), -5, Some(15)),
        (NotReady, -5, Some(15)),
        (Exited(1), 17, Some(57)),
        (Exited(1), 59, None),
    ];
    let mut with_sidecar = pod(&[100; 4], &[]);
    with_sidecar.total.cpu.clear();
    with_sidecar
        .containers
        .insert("logger".to_owned(), usage(&[100; 4]));
    // A sentence with `!` is also in the verdict.
    for (pods, expected) in [
        (
            vec![pod(&[5, 40, 89], &[(Added, -60, None), (Removed, 99, None)]), removed(-1)],
            "",
        ),
        // An earlier test had overloaded it.
        (vec![pod(&[100, 95, 5, 100], &[])], "cart reached its CPU limit of 100m by 0:36"),
        (
            vec![with_sidecar],
            "cart (logger) was already at its CPU limit of 100m before the test",
        ),
        (
            vec![pod(&[0, 0, 100, 100], &[]), added(40), added(41)],
            "cart reached its CPU limit of 100m by 0:21; cart scaled from 1 to 3 pods at 0:41",
        ),
        (
            vec![pod(&[], &[]), pod(&[], &[(Added, 9, None), (Removed, 70, None)])],
            "cart scaled from 1 to 2 to 1 pods between 0:09 and 1:10",
        ),
        (
            vec![pod(&[0, 0, 200, 200], &[]), pod(&[1; 4], &[]), pod(&[0, 0, 30, 30], &[])],
            "cart reached its CPU limit of 100m by 0:21; cart had 1 idle pod while others were busy",
        ),
        (vec![removed(20), added(21)], "!cart had a pod removed at 0:20"),
        (vec![removed(20)], "!cart scaled from 1 to 0 pods at 0:20"),
        (
            vec![removed(31), removed(36), new(26), new(31)],
            "!cart was redeployed between 0:26 and 0:36",
        ),
        (vec![removed(20), new(30)], "!cart was redeployed at 0:30"),
        (
            vec![pod(&[], &[(Evicted, 7, None)]), added(7)],
            "!cart had a pod evicted at 0:07",
        ),
        (
            vec![pod(&[], &[(NotReady, 39, Some(41))])],
            "cart had an unready pod at 0:39, until 0:41",
        ),
        (
            vec![pod(&[], &[(NotReady, -9, Some(-5)), (NotReady, -3, Some(6))])],
            "cart already had 1 unready pod before the test",
        ),
        (
            vec![restarted(4, pod(&[], &crashes))],
            "cart was already crash-looping before the test (2 restarts)",
        ),
        (
            vec![restarted(1, pod(&[], &crashes[2..]))],
            "!cart exited with code 1 (2 times) between 0:17 and 0:59",
        ),
        (
            // It had recovered from an earlier test.
            vec![restarted(
                9,
                pod(&[], &[(Exited(1), -30, Some(-20)), (KilledForMemory, 9, Some(20))]),
            )],
            "!cart was killed for memory at 0:09 and restarted at 0:20",
        ),
    ] {
        let summary = passed(pods);
        let mut lines = target_lines(&summary);
        lines.retain(|line| line.starts_with("cart"));
        assert_eq!(lines.join("; "), expected.trim_start_matches('!'));
        let document = document(&summary);
        let warning = document
            .verdict
            .split_once(", but ")
            .map(|(_, warning)| warning);
        assert_eq!(warning, expected.strip_prefix('!'));
        assert_eq!(document.verdict_kind == VerdictKind::Doubtful, warning.is_some());
        let junit = junit::render(&summary).unwrap();
        assert_eq!(junit.contains("<skipped message=\"cart"), warning.is_some(), "{junit}");
    }
}

#[test]
fn a_workload_without_limits_has_a_row_and_charts() {
    let reading = |to, value, request| Reading {
        from: to - 60,
        to,
        value,
        allowance: Allowance { request, limit: None },
    };
    let mut cart = pod(&[], &[(Exited(1), 80, None)]);
    cart.total.cpu = vec![reading(55, 0.138, Some(0.02))];
    cart.total.memory =
        vec![reading(-5, 2.0 * MEBIBYTE, None), reading(55, 2048.0 * MEBIBYTE, None)];
    let summary = passed(vec![cart, pod(&[], &[(Added, 9, None)])]);
    let table = target_table(summary.target.as_ref().unwrap());
    assert_eq!(
        table.rows[0].cells,
        ["cart", "1 → 2", "138m (690% of request)", "2Mi → 2Gi", "1"]
    );
    let page = html::render(&document(&summary));
    for text in [
        "CPU of cart",
        "request 20m",
        "Memory of cart",
        ">Pods",
        "cart: exited",
        "about every 1m0s",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[test]
fn what_was_not_observed_gets_a_note() {
    let measured = || recording(vec![pod(&[1, 1], &[])]);
    for (recording, test, note, are_all_events_known) in [
        (measured(), TEST, "", true),
        (
            recording(vec![pod(&[], &[])]),
            TEST,
            "metrics-server did not measure shop",
            true,
        ),
        (
            measured(),
            -480..30,
            "the CPU and memory of shop are unknown from 0:00 to 7:36",
            true,
        ),
        // This machine's clock is ahead.
        (Recording { began_at: 20, ..measured() }, TEST, "", true),
        (
            Recording { began_at: 0, has_missed_start: true, ..measured() },
            TEST,
            "the target was not observed before 0:01",
            false,
        ),
        (
            Recording { began_at: 20, has_missed_start: true, ..measured() },
            TEST,
            "the target was not observed before 0:20",
            false,
        ),
        (recording(Vec::new()), TEST, "--observe found no pods in shop", false),
    ] {
        let target = crate::activity(&recording, &test);
        let texts: Vec<_> = target.notes.iter().map(target_note_text).collect();
        let notes = texts.join("; ");
        assert!(notes.starts_with(note) && notes.is_empty() == note.is_empty(), "{notes}");
        assert_eq!(target.are_all_events_known, are_all_events_known, "{notes}");
    }
}

#[test]
fn a_pod_that_was_replaced_before_the_watch_began_is_no_scaling() {
    let pods = vec![pod(&[], &[(Added, 3, None)]), pod(&[], &[(Added, 40, None)])];
    let late = Recording { began_at: 20, has_missed_start: true, ..recording(pods) };
    let target = crate::activity(&late, &TEST);
    assert_eq!(pod_numbers(&target.workloads[0]), ["1", "2"]);
}

#[test]
fn each_pod_has_a_line_and_none_is_drawn_through_missing_data() {
    let page = html::render(&document(&passed(vec![
        pod(&[1; 6], &[]),
        pod(&[0, 0, 45, 100, GAP, 3], &[]),
    ])));
    let (_, chart) = page.split_once("CPU of cart").unwrap();
    // `M` moves the pen without drawing: to the first reading, and across a gap.
    for (class, moves) in [("c0", 2), ("c1", 1)] {
        let start = format!(r#"<path class="{class}" d=""#);
        let (_, path) = chart.split_once(&start).unwrap();
        let (path, _) = path.split_once('"').unwrap();
        assert_eq!(path.matches('M').count(), moves, "{path}");
    }
}

#[test]
fn a_large_target_and_a_hostile_query_stay_short_and_harmless() {
    let mut pods = Vec::new();
    for number in 0..1000 {
        let workload = format!("app-{number}");
        pods.push(PodRecord { workload, ..pod(&[9, 9], &[(KilledForMemory, 9, None)]) });
    }
    let mut recording = recording(pods);
    let readings = vec![
        Reading { from: 0, to: 1, value: -1e100, ..Reading::default() },
        Reading { from: 1, to: 2, value: 1e100, ..Reading::default() },
    ];
    let series = [("<script>".to_owned(), readings)];
    recording
        .queries
        .push(Query::new("up # > <script>".to_owned(), series.into(), &TEST));
    let summary = summary(&recording, "p(95)<999");
    let log = text::render(
        &summary,
        &target_parts(&summary),
        text::MetricForm::Table,
        screen::Window::LOG,
    );
    assert!(screen::plain_text(&log.lines()).contains("and 988 more"));
    let page = html::render(&document(&summary));
    assert!(!page.contains("<script") && page.len() < 200_000, "{}", page.len());
    let markdown = markdown::render(&document(&summary));
    assert!(markdown.contains("\n- &#62; &lt;script>"), "{markdown}");
}
