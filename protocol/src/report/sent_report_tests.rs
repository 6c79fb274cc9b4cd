//! Programs of one format understand each other, so a report's JSON must not change with its types.

use std::assert_matches;

use serde_json::{Value, json};

use crate::measurements::inflate;
use crate::{Report, ReportedNumbers};

/// What agents of 0.23.0 have sent in both modes: in a whole test, and after a threshold, `exec.test.abort()` or
/// setup() has ended one. Each `result` is cut short.
const RECORDED: &str = include_str!("sent_reports.jsonl");

fn first_report() -> Value {
    serde_json::from_str(RECORDED.lines().next().unwrap()).unwrap()
}

fn read(report: &Value) -> Report {
    Report::read(&report.to_string(), "").unwrap().unwrap()
}

/// Equal metrics can be compressed to different texts.
fn with_inflated_metrics(mut report: Value) -> Value {
    for key in ["packedRecent", "packedHighlights"] {
        if let Some(packed) = report[key].as_str() {
            report[key] = serde_json::from_slice(&inflate(packed, 1 << 20).unwrap()).unwrap();
        }
    }
    report
}

#[track_caller]
fn assert_round_trip(sent: Value) {
    assert_eq!(with_inflated_metrics(json!(read(&sent))), with_inflated_metrics(sent));
}

#[test]
fn a_recorded_report_is_written_as_it_was_sent() {
    for line in RECORDED.lines() {
        assert_round_trip(serde_json::from_str(line).unwrap());
    }
}

#[test]
fn a_recorded_report_has_the_numbers_of_its_mode() {
    for line in RECORDED.lines() {
        let sent: Value = serde_json::from_str(line).unwrap();
        let numbers = read(&sent).numbers;
        if sent["counters"].is_object() {
            assert_matches!(numbers, ReportedNumbers::Counted(_), "{line}");
        } else if sent["start"].is_null() {
            assert_eq!(numbers, ReportedNumbers::NoneYet, "{line}");
        } else {
            let has_recent = !numbers.measured().unwrap().recent.is_empty();
            assert_eq!(has_recent, sent["packedRecent"].is_string(), "{line}");
        }
    }
}

#[test]
fn any_combination_of_the_ends_booleans_survives() {
    let keys = [
        "isPastLoad",
        "endedByThreshold",
        "failedBeforeTeardown",
        "awaitsTeardown",
        "isInTeardown",
        "isOutOfLeases",
        "hasSetupFailed",
        "awaitsFigures",
        "hasStoredFiles",
    ];
    for combination in 0..1 << keys.len() {
        let mut sent = first_report();
        for (bit, key) in keys.iter().enumerate() {
            if combination & (1 << bit) != 0 {
                sent[key] = true.into();
            }
        }
        assert_round_trip(sent);
    }
}

#[test]
fn each_rarer_field_survives_by_itself() {
    let second = json!({"secs": 1, "nanos": 0});
    for (key, value) in [
        ("isMainProcess", json!(true)),
        ("commandId", json!(7)),
        ("isQuiet", json!(true)),
        ("isK6Silent", json!(true)),
        ("nodeClock", json!({"offset": [-2000, 3000]})),
        ("nodeClock", json!("contradictory")),
        ("areServersApart", json!(true)),
        ("correctedOffset", json!([-2000, 3000])),
        ("uncompared", json!({"status": 403})),
        ("offset", second.clone()),
        ("thresholdsUnknown", json!("k6 archive failed")),
        ("samplesMayNotFit", json!(true)),
        ("hasNoSummary", json!(true)),
        ("hasManySeries", json!(true)),
        (
            "clockSteps",
            json!({"count": 1, "largestMilliseconds": -900, "largestAtSecond": 3, "unplacedSamples": 2}),
        ),
        ("lag", second.clone()),
        ("longestLag", second),
        ("missingTotals", json!("summaryOff")),
        (
            "failureThresholds",
            json!([{"metric": "checks", "expression": "rate>0.9", "failed": null}]),
        ),
        ("noteOnTeardown", json!("it could not wait")),
        ("refusal", json!("atSameTime")),
        ("summaryParts", json!(1)),
        ("lostFiles", json!(["a.csv"])),
    ] {
        let mut sent = first_report();
        sent[key] = value;
        assert_round_trip(sent);
    }
}

#[test]
fn damaged_metrics_are_dropped() {
    let mut sent = first_report();
    sent["packedRecent"] = "damaged".into();
    sent["packedHighlights"] = "damaged".into();
    assert_eq!(read(&sent), read(&first_report()));
}

#[test]
fn a_forged_report_of_both_modes_is_counted_and_cleaned() {
    let mut sent = first_report();
    sent["requests"] = u64::MAX.into();
    sent["totals"] = json!({"requests": u64::MAX});
    let written = json!(read(&sent));
    assert_eq!(written["requests"], 0);
    assert_eq!(written["totals"]["requests"], 1_u64 << 50);
}
