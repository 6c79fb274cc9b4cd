//! All keys of `summary.json`. Programs read them, so the snapshot may gain lines, but never lose one.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use compare::{Baseline, FinishedRuns};
use model::Status;
use protocol::{CpuUse, MemoryUse};
use record::RunMetadata;
use record::summary_file::to_json;
use results::{Context, fixtures};
use serde_json::{Value, json};

use super::render;
use crate::shop_fixture::Shop;

/// The keys of these objects are the user's names.
const BY_NAME: [&str; 7] = [
    "metrics",
    "thresholds",
    "byRequest",
    "units",
    "figures",
    "failures",
    "firstFailures",
];

fn add_keys(value: &Value, path: &str, keys: &mut BTreeSet<String>) {
    if let Some(items) = value.as_array() {
        for item in items {
            add_keys(item, &format!("{path}[]"), keys);
        }
    }
    let is_by_name = BY_NAME
        .iter()
        .any(|name| path.ends_with(&format!(".{name}")));
    for (key, field) in value.as_object().into_iter().flatten() {
        let inner = format!("{path}.{}", if is_by_name { "*" } else { key });
        // That is k6's own tree.
        if key != "root_group" {
            add_keys(field, &inner, keys);
        }
        keys.insert(inner);
    }
}

/// A run with a lost runner, a logged error and a comparison.
fn run() -> Value {
    let mut outcome = Shop::Troubled.finished();
    let mut lost = Shop::Troubled.after(9).runners.remove(0);
    lost.name = "runner-4".into();
    lost.status = Status::Lost(fixtures::start_at());
    outcome.runners.push(lost);
    let earlier = fixtures::run(json!({"metrics": {"http_req_duration": {"p(95)": 9}}}));
    let baselines = vec![Baseline::from_history(earlier)].into();
    let metadata = RunMetadata {
        history_name: Some("a".to_owned()),
        note: Some("a".to_owned()),
        vain_attempts: Some(record::VainAttempts::default()),
        ..RunMetadata::default()
    };
    let context = Context { metadata, ..Context::default() };
    let mut summary = fixtures::compared_summary(&context, &outcome, |now, gate| {
        compare::compare(now, &baselines, gate)
    });
    let error = json!({"source": "k6", "message": "a", "count": 1, "firstAt": 0});
    let errors = serde_json::from_value(json!({"mostFrequent": [error]}));
    fixtures::measured_mut(&mut summary)
        .merged
        .live_metrics
        .errors = errors.unwrap();
    let runner = &mut summary.runners[0];
    runner.cluster = Some("eu".to_owned());
    runner.node = Some("a".to_owned());
    runner.script = Some("a".to_owned());
    runner.first_answer = Some(1.0);
    runner.cpu = Some(CpuUse { share: 0.5, cpus: 2.0, is_limit: true });
    runner.memory = Some(MemoryUse { bytes: 1, limit: Some(2) });
    fixtures::measured_mut(&mut summary).thresholds[0].script = Some("a".to_owned());
    render(&summary)
}

fn other_kinds_of_metrics() -> Value {
    let metrics = json!({
        "checks": {"passes": 1, "fails": 1, "value": 0.5},
        "vus": {"value": 1, "min": 1, "max": 1},
    });
    render(&fixtures::summary(&fixtures::outcome(vec![fixtures::finished(
        "a", 0, metrics,
    )])))
}

/// What only some runs, a search or a command have. Writing it again adds each key that is always written.
fn optional_parts() -> Value {
    let latency = json!({"avg": 1, "med": 1, "p(90)": 1, "p(95)": 1, "p(99)": 1, "max": 1});
    let mut requests = latency.clone();
    requests["script"] = "a".into();
    requests["partial"] = true.into();
    let mut group = requests.clone();
    group["duration"] = latency;
    let mut scenario = requests.clone();
    for key in ["failed", "dueAtEnd", "averageOfPeak", "shareAtTop", "stuck"] {
        scenario[key] = 1.into();
    }
    scenario["name"] = "a".into();
    let workload = json!({"pods": [{}], "atCpuLimit": [{}], "cpu": {}, "memory": {}, "events": [{"exitCode": 1}]});
    let step = json!({"byRequest": {"a": {}}});
    let script = json!({"metrics": run()["metrics"], "overTime": [{}]});
    to_json(&fixtures::file(json!({"tminus": {
        "version": protocol::VERSION, "wanted": 1, "oldResult": true, "acceptedChange": 0.1, "units": {"a": "time"}, "steps": [step], "coarserSteps": [step],
        "load": {"planned": 1, "made": 1}, "scenarios": [scenario], "scenarioTags": [requests], "groups": [group],
        "byRequest": {"a": requests}, "clusters": [{}], "scripts": [script],
        "stop": {"threshold": "a", "missedFrom": 1, "at": 2},
        "target": {"workloads": [workload], "queries": [{}]}, "limit": {}, "trials": [{}], "tests": [{}],
    }})))
}

fn comparison_of_steps() -> Value {
    let run = |p95: u64| {
        let metrics = json!({"http_req_duration": {"p(95)": p95}});
        let steps = json!([{"to": 9, "rate": [1, 1], "holds": true}]);
        Baseline::chosen(
            "a",
            fixtures::run(json!({"metrics": metrics, "tminus": {"steps": steps}})),
        )
    };
    to_json(&FinishedRuns::compare(vec![run(1)], run(2), None).summary_file())
}

fn start_only() -> Value {
    let mut runner = model::fixtures::counting("a", protocol::Phase::Finished, &[(10, 1)]);
    let totals = serde_json::from_value(json!({"requestDuration": {"p(95)": 1}}));
    let metrics = json!({"checks": {"statistics": {"passes": 1, "fails": 0, "value": 1}}});
    let threshold = json!({"metric": "checks", "expression": "rate>0.9"});
    let details = json!({"thresholds": [threshold], "metrics": metrics, "plan": {"a": {}}});
    let report = Arc::make_mut(runner.report.as_mut().unwrap());
    let counted = fixtures::counted_in(report);
    counted.totals = Some(Ok(totals.unwrap()));
    counted.load_details = serde_json::from_value(details).unwrap();
    runner.script = Some("a".to_owned());
    let mut outcome = fixtures::outcome(vec![runner]);
    outcome.plan.as_mut().unwrap().is_start_only = true;
    render(&fixtures::summary(&outcome))
}

fn todays_keys() -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for file in [
        run(),
        start_only(),
        other_kinds_of_metrics(),
        optional_parts(),
        comparison_of_steps(),
    ] {
        add_keys(&file, "", &mut keys);
    }
    keys
}

#[test]
fn all_published_keys() {
    let keys: Vec<_> = todays_keys().into_iter().collect();
    insta::assert_snapshot!(keys.join("\n"));
}

#[test]
fn no_release_has_another_key() {
    let mut keys = BTreeSet::new();
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
    for directory in fs::read_dir(released).unwrap() {
        if let Ok(content) = fs::read(directory.unwrap().path().join("summary.json")) {
            add_keys(&serde_json::from_slice(&content).unwrap(), "", &mut keys);
        }
    }
    assert!(keys.contains(".tminus.exitCode"));
    let today = todays_keys();
    let lost: Vec<_> = keys.difference(&today).collect();
    assert_eq!(lost, Vec::<&String>::new());
}
