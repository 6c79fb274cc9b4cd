//! The result tells which scenario and which group is slow, with the numbers that one big k6 would have.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use protocol::measurements::FEW_SAMPLES;
use serde_json::Value;
use tminus_tests::run::summary;
use tminus_tests::{Local, Process, number, percentile, script};

const PERCENTILES: [(&str, f64); 3] = [("med", 50.0), ("p(90)", 90.0), ("p(95)", 95.0)];
/// In ms. k6 counts in nanoseconds.
const ROUNDING: f64 = 1e-6;

/// The samples that k6 itself wrote in all runners.
fn samples_of_k6(directory: &Path) -> Vec<Value> {
    let mut samples = Vec::new();
    for line in fs::read_to_string(directory.join("samples.json"))
        .unwrap()
        .lines()
    {
        if line.contains("_duration\"") && line.contains("\"Point\"") {
            samples.push(serde_json::from_str(line).unwrap());
        }
    }
    samples
}

/// `http_req_duration{scenario:buyers}`
fn submetric(metric: &str, tags: &[(&str, &str)]) -> String {
    let pairs: Vec<_> = tags
        .iter()
        .map(|(name, value)| format!("{name}:{value}"))
        .collect();
    format!("{metric}{{{}}}", pairs.join(","))
}

/// Only a threshold shows the bounds of an estimate, so each row of the buyers gets some that always hold.
fn add_thresholds(command: &mut Command) {
    let buyers = ("scenario", "buyers");
    let mut metrics = vec![
        submetric("http_req_duration", &[buyers]),
        submetric("group_duration", &[buyers, ("group", "::Leave")]),
    ];
    for group in ["::Shop", "::Shop::Search", "::Shop::Pay"] {
        metrics.push(submetric("group_duration", &[buyers, ("group", group)]));
        metrics.push(submetric("http_req_duration", &[buyers, ("group", group)]));
    }
    for metric in metrics {
        for (statistic, _percent) in PERCENTILES {
            command.args(["--threshold", &format!("{metric}: {statistic}>=0")]);
        }
    }
}

/// A threshold's lower bound, estimate and upper bound.
fn estimate(summary: &Value, metric: &str, statistic: &str) -> [f64; 3] {
    let thresholds = summary["tminus"]["thresholds"].as_array().unwrap();
    let threshold = thresholds
        .iter()
        .find(|threshold| threshold["metric"] == metric && threshold["method"] == statistic)
        .unwrap();
    [0, 1, 2].map(|index| number(&threshold["measured"][index]))
}

/// Holds the percentiles in `fields` against the samples of a metric that have these tags. With few samples, they are
/// k6's. With more, they are estimates whose bounds contain k6's.
#[track_caller]
fn check_percentiles(
    summary: &Value,
    fields: &Value,
    samples: &[Value],
    metric: &str,
    tags: &[(&str, &str)],
) {
    let mut values = Vec::new();
    for sample in samples.iter().filter(|sample| sample["metric"] == metric) {
        if tags
            .iter()
            .all(|(name, value)| sample["data"]["tags"][name] == *value)
        {
            values.push(number(&sample["data"]["value"]));
        }
    }
    let name = submetric(metric, tags);
    for (statistic, percent) in PERCENTILES {
        let exact = percentile(&values, percent);
        let [low, expected, high] = if values.len() as u64 <= FEW_SAMPLES {
            [exact; 3]
        } else {
            estimate(summary, &name, statistic)
        };
        let shown = number(&fields[statistic]);
        assert!(
            (shown - expected).abs() <= ROUNDING,
            "{statistic} of {name}: {shown}, not {expected}"
        );
        assert!(
            (low - ROUNDING..=high + ROUNDING).contains(&exact),
            "{statistic} of {name}: {exact} is not within {low} to {high}"
        );
    }
}

#[test]
fn three_runners_have_the_groups_and_scenarios_of_one_big_k6() {
    let local =
        Local::with_latency(|path| Duration::from_millis(if path == "/pay/" { 10 } else { 1 }));
    let mut command = local.command(&[&script("journey.js")], "--runners 3 --split");
    add_thresholds(&mut command);
    let log = Process::start(command.args(["--", "--out", "json=samples.json"])).ends_with(0);
    let read =
        |name: &str| fs::read_to_string(local.directory.path().join("out").join(name)).unwrap();
    let summary: Value = serde_json::from_str(&read("summary.json")).unwrap();
    let samples = samples_of_k6(local.directory.path());

    let refused = local.target.requests("/refused/").len() as u64;
    let expected_groups = [
        ("buyers", "Shop", 720, 720, 0),
        ("buyers", "Shop::Search", 720, 720, 0),
        ("buyers", "Shop::Pay", 720, 720, refused),
        ("buyers", "Leave", 720, 0, 0),
        ("visitors", "Shop", 30, 30, 0),
    ];
    let groups = summary["tminus"]["groups"].as_array().unwrap();
    assert_eq!(groups.len(), expected_groups.len(), "{groups:?}");
    for (group, (scenario, name, count, requests, failed)) in groups.iter().zip(expected_groups) {
        assert_eq!([&group["scenario"], &group["name"]], [scenario, name]);
        assert_eq!(
            [&group["count"], &group["requests"], &group["failed"]],
            [count, requests, failed],
            "{group}"
        );
        let tags = [("scenario", scenario), ("group", &format!("::{name}"))];
        check_percentiles(&summary, &group["duration"], &samples, "group_duration", &tags);
        if requests > 0 {
            check_percentiles(&summary, group, &samples, "http_req_duration", &tags);
        }
    }

    for (row, name, requests, failed) in [
        (&summary["tminus"]["scenarios"][0], "buyers", 2160, refused),
        (&summary["tminus"]["scenarios"][1], "visitors", 30, 0),
        (&summary["tminus"]["scenarioTags"][0], "pixels", 30, 0),
    ] {
        assert_eq!(row["name"], name);
        assert_eq!([&row["requests"], &row["failed"]], [requests, failed], "{row}");
        check_percentiles(&summary, row, &samples, "http_req_duration", &[("scenario", name)]);
    }
    for text in [log, read("report.html"), read("summary.md")] {
        assert!(text.contains("buyers: Shop › Pay") && text.contains("pixels"), "{text}");
    }
}

#[test]
fn a_group_for_each_iteration_does_not_cost_the_result() {
    let local = Local::default();
    let path = local.directory.path().join("orders.js");
    let code = "import { group } from 'k6';
        export const options = { iterations: 15000 };
        export default function () { group(`order ${__ITER} of a customer`, () => {}); }";
    fs::write(&path, code).unwrap();
    let output = local
        .start(&[&path], "--runners 2 --output json")
        .ends_with(0);
    let summary = tminus_tests::run::summary(&output);
    let groups = summary["tminus"]["groups"].as_array().unwrap();
    assert!(groups.len() <= 201, "{}", groups.len());
    assert_eq!(
        groups
            .iter()
            .map(|group| number(&group["count"]))
            .sum::<f64>(),
        30_000.0
    );
}

#[test]
fn iterations_that_were_cut_off_count_as_load_but_are_not_called_completed() {
    let code = "import { sleep } from 'k6';
        const journey = { executor: 'constant-arrival-rate', rate: 5, duration: '6s', preAllocatedVUs: 40, gracefulStop: '0s' };
        export const options = { scenarios: { journey } };
        export default () => sleep(3);";
    let local = Local::default();
    fs::write(local.directory.path().join("a.js"), code).unwrap();
    let output = local
        .start(&[], "a.js --output json --min-load 90%")
        .ends_with(0);
    let result = &summary(&output)["tminus"];
    let share = number(&result["scenarios"][0]["completed"]) / number(&result["load"]["planned"]);
    let text = result["figures"]["Iterations completed"].as_str().unwrap();
    let percent: f64 = text.split('%').next().unwrap().parse().unwrap();
    assert!(
        (percent - 100.0 * share).abs() <= 1.0 && text.contains("cut them off"),
        "{result}"
    );
}
