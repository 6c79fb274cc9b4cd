//! What released versions have stored opens whole. `tests/record-results.sh` makes the recordings.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::{Origin, RunRecord};
use crate::file_fixtures;
use crate::summary_file::{SummaryFile, to_json};

/// Those with a result of each kind. The others have one measured run.
const RELEASES: [&str; 6] = ["0.13.0", "0.18.0", "0.21.0", "0.22.0", "0.23.0", "0.24.0"];

#[test]
fn each_value_of_each_recorded_file_is_read() {
    let paths = json_files(&recordings());
    assert!(paths.len() >= 67, "{paths:?}");
    for path in paths {
        let text = fs::read_to_string(&path).unwrap();
        let stored: Value = serde_json::from_str(&text).unwrap();
        let read = to_json(&file_fixtures::file(stored.clone()));
        assert_contains(&read, &stored, &path.to_string_lossy());
        if let Some(usual) = SummaryFile::migrate_usual(&text) {
            assert_eq!(to_json(&usual), read, "{path:?}");
        }
    }
}

#[test]
fn a_key_of_an_unknown_form_is_named_and_the_others_are_read() {
    let tminus = json!({
        "exitCode": 99, "started": 2, "clusters": null, "newKey": 1,
        "change": "new", "runners": [{"cpu": "high"}], "totals": 7,
    });
    let (file, unknown) = SummaryFile::migrate(json!({"tminus": tminus})).unwrap();
    assert_eq!(unknown, ["change", "runners", "totals"]);
    assert_eq!((file.tminus.exit_code, file.tminus.run.started), (Some(99), 2));
}

#[test]
fn no_key_of_an_unknown_form_makes_a_bad_run_a_good_one() {
    let failed = json!({"tminus": {"wanted": 2, "exitCode": {"code": 107}}});
    assert!(SummaryFile::migrate(failed).is_err());

    let incomplete = json!({"tminus": {"wanted": 2, "unfinished": [{"isKnownInPart": "some"}]}});
    let (file, unknown) = SummaryFile::migrate(incomplete).unwrap();
    assert_eq!(unknown, ["unfinished"]);
    assert_eq!(file.tminus.run.unfinished.len(), 1);
}

#[test]
fn a_number_that_was_not_finite_costs_no_row() {
    let row = json!({"now": null, "before": [1, null, null], "change": null, "fails": true});
    let threshold = json!({
        "metric": "a", "expression": "avg<1e999", "method": "avg", "limit": null, "measured": [null, null, null],
        "verdict": "passed", "failed_alone": 0,
    });
    // A search stores its one row without a list.
    for baseline in [json!([row]), row] {
        let stored =
            json!({"tminus": {"wanted": 1, "baseline": baseline, "thresholds": [threshold]}});
        let file = file_fixtures::file(stored.clone());
        assert!(file.tminus.differences()[0].fails);
        assert_contains(&to_json(&file), &stored, "");
    }
}

/// No recorded run with `--start-only` is long enough to have one.
#[test]
fn the_peak_of_0_17_is_read() {
    let peak = json!({"requestsPerSecond": 50, "from": 0, "to": 10});
    let file = file_fixtures::run(json!({"tminus": {"startOnly": true, "peak": peak}}));
    assert_eq!(file.peak_rate(), Some(50.0));
}

#[test]
fn each_kind_of_result_keeps_its_meaning() {
    for release in RELEASES {
        let steps = read(release, "steps").tminus.run.steps;
        let held: Vec<_> = steps.iter().map(|step| step.holds).collect();
        assert_eq!(held, [Some(true), Some(true), Some(false)], "{release}");

        let limit = read(release, "search").highest_load();
        assert!(limit.is_some_and(|limit| limit > 0.0), "{release}");

        let failed = read(release, "failed");
        assert_eq!(failed.tminus.exit_code, Some(99), "{release}");
        assert!(failed.has_finished(), "{release}");

        let stage = |kind| read(release, kind).tminus.stage.unwrap();
        assert_eq!([stage("warm-up/warm-up"), stage("warm-up")], ["warm-up", "main"], "{release}");

        assert_eq!(SummaryFile::count_listed_tests(&path(release, "suite")), 2, "{release}");
        assert!(
            read(release, "suite/test-2")
                .scripts()
                .contains("second.js"),
            "{release}"
        );
    }
    // 0.13.0 had no --start-only.
    for release in &RELEASES[1..] {
        let counted = read(release, "start-only");
        assert!(counted.is_start_only(), "{release}");
        let requests = counted.metrics.value("http_reqs", "count");
        assert!(requests.is_some_and(|count| count >= 60.0), "{release}: {requests:?}");
    }
}

#[test]
fn a_value_says_where_it_comes_from() {
    let range = json!({"lowest": 1, "highest": 2});
    let exported = json!({
        "orders": {"type": "counter", "unit": "plain", "sums": {"count": 4, "rate": 2}},
        "wait": {"type": "trend", "unit": "time", "ranges": {"p(95)": range}},
        "queue": {"type": "gauge", "unit": "plain", "ranges": {"value": range}},
    });
    let totals =
        json!({"requests": 4, "droppedIterations": 1, "requestDuration": {"p(95)": range}});
    let counted = file_fixtures::run(
        json!({"tminus": {"startOnly": true, "totals": totals, "runnerMetrics": exported}}),
    );
    for (metric, origin) in [
        ("http_reqs", Origin::Summed),
        ("dropped_iterations", Origin::Summed),
        ("orders", Origin::Summed),
        ("http_req_duration", Origin::SlowestRunner),
        ("wait", Origin::SlowestRunner),
        ("queue", Origin::SlowestRunner),
    ] {
        assert!(counted.metrics.has_samples(metric), "{metric}");
        assert_eq!(counted.origin(metric), origin, "{metric}");
    }
    assert_eq!(read("0.23.0", "steps").origin("http_req_duration"), Origin::Merged);
}

fn recordings() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released")
}

fn path(release: &str, kind: &str) -> PathBuf {
    recordings().join(format!("{release}/results/{kind}/summary.json"))
}

fn read(release: &str, kind: &str) -> RunRecord {
    RunRecord::read(&path(release, kind)).unwrap()
}

fn json_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(json_files(&path));
        } else if path.extension() == Some("json".as_ref()) {
            files.push(path);
        }
    }
    files
}

fn assert_contains(whole: &Value, part: &Value, place: &str) {
    match part {
        Value::Object(fields) => {
            for (key, field) in fields {
                assert_contains(&whole[key], field, &format!("{place}/{key}"));
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                assert_contains(&whole[index], item, &format!("{place}/{index}"));
            }
        }
        Value::Number(number) => assert_eq!(whole.as_f64(), number.as_f64(), "{place}"),
        _ => assert_eq!(whole, part, "{place}"),
    }
}
