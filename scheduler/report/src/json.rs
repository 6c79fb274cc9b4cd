//! The result as JSON, in the format of k6's `--summary-export`, so that the same programs can read it. Additional
//! fields are under the key `tminus`.

pub mod target_json;

use protocol::{Interval, Kind, Timeline};
use results::{MergedResult, RequestRow, RunnerGroup, Summary, TREND_STATISTICS, Threshold};
use serde_json::{Map, Value, json};

use crate::document::key_metrics::{KeyMetric, key_metrics};
use crate::json::target_json::target_fields;
use crate::wording::event_lines::event_sentence;
use crate::wording::findings::{complete_problems, notes};
use crate::wording::verdict::verdict;

pub fn render(summary: &Summary) -> Value {
    json!({
        "root_group": summary.merged.root_group,
        "metrics": metrics(&summary.merged, &Vec::from_iter(&summary.thresholds)),
        "tminus": tminus_fields(summary),
    })
}

/// An object with the statistics and thresholds of each metric, by the metric's name.
fn metrics(merged: &MergedResult, thresholds: &[&Threshold]) -> Value {
    let mut metrics = json!({});
    for (name, kind) in merged.metrics() {
        metrics[name] = metric_fields(merged, name, kind);
    }
    for threshold in thresholds {
        // As in k6, `true` means that the threshold failed. Several scripts may have the same one.
        let has_failed = &mut metrics[&threshold.metric]["thresholds"][&threshold.expression];
        *has_failed = (*has_failed == true || threshold.has_failed()).into();
    }
    metrics
}

fn metric_fields(merged: &MergedResult, name: &str, kind: Kind) -> Value {
    let mut statistics = match kind {
        Kind::Trend => TREND_STATISTICS.to_vec(),
        Kind::Counter => vec!["count", "rate"],
        Kind::Rate => vec!["passes", "fails", "value"],
        Kind::Gauge => vec!["value", "min", "max"],
    };
    if kind == Kind::Trend {
        // Add the statistics that the user chose with k6's `--summary-trend-stats`.
        statistics.extend(merged.chosen_statistics.iter().map(String::as_str));
    }
    let mut fields = Map::new();
    for statistic in statistics {
        if let Some(value) = merged.value(name, statistic) {
            fields.insert(statistic.to_owned(), number(value));
        }
    }
    fields.into()
}

/// Writes a whole number without a decimal point, as k6 does.
fn number(value: f64) -> Value {
    if value.fract() == 0.0 { json!(value as i64) } else { json!(value) }
}

/// The fields under `tminus`.
fn tminus_fields(summary: &Summary) -> Value {
    let timeline = &summary.merged.live_metrics.timeline;
    let requests_per_interval: Vec<u64> = timeline
        .intervals
        .iter()
        .map(|interval| interval.requests)
        .collect();
    // The key metrics that the reports show, such as the request rate, as formatted text.
    let mut metric_texts = Map::new();
    for KeyMetric { name, text, .. } in key_metrics(summary) {
        metric_texts.insert(name.to_owned(), text.into());
    }
    let mut fields = json!({
        "subject": summary.test_name,
        "stage": summary.stage,
        "startAt": summary.start_at,
        // How many runners should have started, and how many did.
        "wanted": summary.wanted,
        "started": summary.started,
        "runners": summary.runners,
        // How far from their plans the runners started.
        "spread": summary.spread,
        "interleaved": summary.is_interleaved,
        "skippedSeconds": summary.merged.skipped().as_secs_f64(),
        "problems": complete_problems(summary),
        "notes": notes(summary),
        // The runners that ended without reporting a result.
        "unfinished": summary.unfinished,
        "exitCode": summary.verdict().exit_code(),
        "verdict": verdict(summary),
        "amber": summary.verdict() == results::Verdict::Doubtful,
        "thresholds": summary.thresholds,
        "baseline": summary.differences,
        "tested": summary.run_metadata,
        // How many iterations the script planned, and how many completed.
        "load": summary.completed_iterations,
        "scenarios": scenarios(summary),
        "scenarioTags": scenario_tags(summary),
        "groups": groups(summary),
        "figures": metric_texts,
        "iterationsThatThrew": summary.iterations_that_threw,
        "errors": summary.merged.live_metrics.errors,
        // These numbers are also in `overTime`, but programs written for version 0.2 look for them here.
        "requests": {"step": timeline.step, "counts": requests_per_interval},
        "overTime": over_time(timeline),
        "byRequest": by_request(summary),
        "failures": summary.merged.live_metrics.failures,
        "firstFailures": summary.merged.live_metrics.first_failures,
        "protocols": summary.merged.live_metrics.protocols,
    });
    fields["events"] = events(summary).into();
    fields["steps"] = json!(summary.steps);
    if summary.is_old {
        fields["oldResult"] = true.into();
    }
    // What `--observe` measured in the system under test.
    if let Some(target) = &summary.target {
        fields["target"] = target_fields(summary, target);
    }
    if !summary.clusters.is_empty() {
        let mut clusters = Vec::new();
        for cluster in &summary.clusters {
            clusters.push(group_fields("cluster", cluster));
        }
        fields["clusters"] = clusters.into();
    }
    if !summary.scripts.is_empty() {
        let mut scripts = Vec::new();
        for script in &summary.scripts {
            let mut script_fields = group_fields("script", script);
            let thresholds = summary.thresholds_of(Some(&script.name));
            script_fields["metrics"] = metrics(&script.merged, &thresholds);
            script_fields["overTime"] = over_time(&script.merged.live_metrics.timeline);
            scripts.push(script_fields);
        }
        fields["scripts"] = scripts.into();
    }
    fields
}

/// What happened during the test, in the order of time.
fn events(summary: &Summary) -> Vec<Value> {
    let mut all = Vec::new();
    for event in summary.events() {
        all.push(json!({
            "kind": event.trouble.name(),
            "from": event.time.start,
            "to": event.time.end,
            "request": event.request,
            "text": event_sentence(summary, event),
        }));
    }
    all
}

/// What the runners of a cluster or a script measured. `name_key`: "cluster" or "script".
fn group_fields(name_key: &str, group: &RunnerGroup) -> Value {
    let RunnerGroup { name, started, merged } = group;
    let all = &merged.all_requests;
    json!({
        name_key: name,
        "started": started,
        "requests": (all.requests > 0).then_some(all.requests),
        "failed": all.attempts().failed_share(),
        "med": all.median(),
        "p(95)": all.p95(),
        "iterations": merged.value("iterations", "count").map(number),
    })
}

/// The requests by method and name, such as `GET /orders`.
fn by_request(summary: &Summary) -> Value {
    let mut requests = Map::new();
    for row in &summary.merged.requests {
        requests.insert(row.name.clone(), request_fields(row));
    }
    requests.into()
}

fn request_fields(row: &RequestRow) -> Value {
    let mut fields = row.latency.map_or(json!({}), |latency| json!(latency));
    fields["requests"] = row.requests.into();
    fields["failed"] = row.failed.into();
    if row.is_partial {
        fields["partial"] = true.into();
    }
    fields
}

/// Each scenario's plan, iterations and requests.
fn scenarios(summary: &Summary) -> Vec<Value> {
    let mut all = Vec::new();
    for scenario in summary.scenarios_with_requests() {
        if let Some(load) = scenario.load {
            let mut fields = json!(load);
            // The load's own count of requests includes those of old agents.
            if let Some(requests) = scenario.requests {
                add_missing(&mut fields, request_fields(requests));
            }
            all.push(with_names(fields, scenario.script, scenario.name));
        }
    }
    all
}

/// The requests whose own tag `scenario` names none of the script's scenarios.
fn scenario_tags(summary: &Summary) -> Vec<Value> {
    let mut all = Vec::new();
    for scenario in summary.scenarios_with_requests() {
        if let (None, Some(requests)) = (scenario.load, scenario.requests) {
            all.push(with_names(request_fields(requests), scenario.script, scenario.name));
        }
    }
    all
}

/// The script's groups, in its order.
fn groups(summary: &Summary) -> Vec<Value> {
    let mut all = Vec::new();
    for (script, merged) in summary.merged_by_script() {
        for group in &merged.groups {
            let mut fields = request_fields(&group.requests);
            fields["scenario"] = json!(group.scenario);
            fields["count"] = group.count.into();
            fields["duration"] = json!(group.duration);
            all.push(with_names(fields, script, &group.names));
        }
    }
    all
}

fn with_names(mut fields: Value, script: Option<&str>, name: &str) -> Value {
    if let Some(script) = script {
        fields["script"] = script.into();
    }
    fields["name"] = name.into();
    fields
}

fn add_missing(fields: &mut Value, others: Value) {
    for (name, value) in others.as_object().into_iter().flatten() {
        if fields[name].is_null() {
            fields[name] = value.clone();
        }
    }
}

fn over_time(timeline: &Timeline) -> Value {
    let mut over_time = Vec::new();
    let seconds_per_interval = timeline.step;
    for (index, interval) in timeline.intervals.iter().enumerate() {
        over_time.push(interval_fields(index * seconds_per_interval, interval));
    }
    over_time.into()
}

/// `second`: how long after the start time the interval begins.
fn interval_fields(second: usize, interval: &Interval) -> Value {
    json!({
        "second": second,
        "requests": interval.requests,
        "failed": interval.failed,
        "vus": interval.vus,
        "iterations": interval.iterations,
        "dropped": interval.dropped,
        "med": interval.percentile(50.0),
        "p(95)": interval.percentile(95.0),
        "p(99)": interval.percentile(99.0),
    })
}

#[cfg(test)]
mod tests {
    use protocol::RunnerResult;
    use results::samples;

    use super::*;

    #[test]
    fn the_statistics_that_the_user_has_chosen_are_there_as_well() {
        let trend = json!({"count": 2, "avg": 5, "min": 4, "max": 6, "med": 5, "distribution": [4, 4, 5, 6, 6]});
        let result = json!({"metrics": {"took": trend}, "trend_stats": ["med", "p(75)"]});
        let result: RunnerResult = serde_json::from_value(result).expect("it is a result");
        let json = metrics(&MergedResult::new(&[&result]), &[]);
        let took = json["took"].as_object().expect("it is there");
        for statistic in ["med", "p(75)", "p(95)"] {
            assert!(took.contains_key(statistic), "{statistic}: {json}");
        }
    }

    /// GitLab shows them in merge requests, for `artifacts: reports: load_performance`.
    #[test]
    fn the_metrics_that_gitlab_reads_are_there() {
        let waiting = json!({
            "count": 2, "avg": 5, "min": 4, "max": 6, "med": 5, "distribution": [4, 4, 5, 6, 6],
        });
        let metrics = json!({
            "http_reqs": {"count": 2, "rate": 1},
            "http_req_waiting": waiting,
            "checks": {"passes": 1, "fails": 1, "value": 0.5},
        });
        let outcome = samples::outcome(vec![samples::finished("a", 0, metrics)]);
        let json = render(&samples::summary(&outcome));
        for path in [
            "/metrics/http_reqs/rate",
            "/metrics/http_req_waiting/p(90)",
            "/metrics/http_req_waiting/p(95)",
            "/metrics/checks/passes",
            "/metrics/checks/fails",
        ] {
            let value = json.pointer(path);
            assert!(value.is_some_and(Value::is_number), "{path}: {json}");
        }
    }
}
