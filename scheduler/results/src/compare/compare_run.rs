//! Compares a stage's result with earlier runs (`--baseline`). With `--baseline-fail`, a metric that got too much worse
//! fails the run.

#[cfg(test)]
mod direction_tests;
mod throughput;

use protocol::clean::clean_text;
use protocol::{Attempts, Kind, Protocol, duration_metric};

use crate::compare::baseline::{ENOUGH_RUNS, can_be_judged_by};
use crate::compare::difference::{ComparedMetric, Difference, EarlierValues, Worse};
use crate::history::Baselines;
use crate::history::same_plan::is_same_plan;
use crate::merge::unit::Unit;
use crate::{Baseline, Demand, Finding, MergedResult, Obstacle, RunnerGroup, Summary};
use throughput::{Rates, rates_while_sending};

/// If the latency changed by more than this share, but there are only few earlier runs, a note warns that the change
/// may be chance.
const NOTICEABLE_CHANGE: f64 = 0.1;

/// k6's own Counters and Rates for which it is known which direction is worse.
const COMPARED_RATES: [(&str, Worse); 11] = [
    ("http_reqs", Worse::Lower),
    ("http_req_failed", Worse::Higher),
    ("iterations", Worse::Lower),
    ("checks", Worse::MoreFailures),
    ("browser_http_req_failed", Worse::Higher),
    ("grpc_streams", Worse::Lower),
    ("grpc_streams_msgs_received", Worse::Lower),
    ("grpc_streams_msgs_sent", Worse::Lower),
    ("ws_sessions", Worse::Lower),
    ("ws_msgs_received", Worse::Lower),
    ("ws_msgs_sent", Worse::Lower),
];
/// What is also compared for each of several scripts, because a small script hides in the sum.
const COMPARED_BY_SCRIPT: [(&str, &str, Worse); 3] = [
    ("http_req_duration", "p(95)", Worse::Higher),
    ("http_req_failed", "rate", Worse::Higher),
    ("checks", "rate", Worse::MoreFailures),
];

/// How many request names are compared at most.
const MAX_REQUEST_NAMES: usize = 10;
/// If the latencies of the earlier runs differ from each other by more than this percentage, a note warns that they are
/// too noisy to compare with.
const MAX_SPREAD_PERCENT: f64 = 50.0;

/// The comparison of a result with earlier runs.
#[derive(Default)]
pub struct Comparison {
    pub differences: Vec<Difference>,
    /// What got too much worse, and why the comparison is incomplete or unreliable.
    pub findings: Vec<Finding>,
}

/// Compares a stage's measurements with earlier runs.
///
/// `allowed_change`: how much worse a number may be, as a share of the earlier value. None if no number can fail the
/// run.
pub fn compare(
    summary: &Summary,
    baselines: &Baselines,
    allowed_change: Option<f64>,
) -> Comparison {
    let mut runs = Vec::from_iter(&baselines.runs);
    runs.retain(|run| run.is_of_part(&summary.stage, summary.merged.skipped()));
    // The user may have chosen runs with another plan. They count only if there is nothing else.
    let has_same_plan = runs.iter().any(|run| may_have_same_plan(run, summary));
    if has_same_plan {
        runs.retain(|run| may_have_same_plan(run, summary));
    }
    let has_baseline_fail = allowed_change.is_some();
    let mut findings = Vec::from_iter(unused_runs(baselines, runs.len(), has_baseline_fail));
    let other_kind = Some(!summary.is_interleaved);
    if baselines
        .runs
        .iter()
        .any(|run| run.is_interleaved() == other_kind)
    {
        findings.push(Finding::OtherInterleaving);
    }
    if runs.is_empty() {
        return Comparison { differences: Vec::new(), findings };
    }
    if has_baseline_fail && !has_same_plan {
        findings.push(Finding::BaselineOfOtherLoad);
    }

    let mut differences = compare_totals(summary, &runs, has_same_plan, allowed_change);
    let mut lost = lost_metrics(&summary.merged, &runs);
    for script in &summary.scripts {
        let runs_of_script =
            Vec::from_iter(runs.iter().filter_map(|run| run.of_script(&script.name)));
        let runs_of_script = Vec::from_iter(&runs_of_script);
        differences.extend(compare_script(script, &runs_of_script, allowed_change));
        for metric in lost_metrics(&script.merged, &runs_of_script) {
            if !lost.contains(&metric) {
                lost.push(with_script(&metric, script));
            }
        }
    }
    differences.extend(compare_requests(&summary.merged, &runs));

    if !has_baseline_fail {
        findings.extend(doubt(&differences, runs.len()));
    } else if can_be_judged_by(&runs) {
        findings.extend(failures(&differences, lost));
        findings.extend(excused_regression(&differences));
        findings.extend(doubt(&differences, runs.len()));
    } else {
        // With too few earlier runs, a worse number may be chance.
        let runs = runs.len();
        findings.push(Finding::TooFewRuns { runs, has_baseline_fail });
        if let Some(difference) = differences
            .iter()
            .find(|difference| difference.fails)
            .cloned()
        {
            findings.push(Finding::PossibleRegression { difference, runs });
        }
        findings.extend(excused_regression(&differences));
        for difference in &mut differences {
            difference.fails = false;
        }
    }
    Comparison { differences, findings }
}

fn may_have_same_plan(run: &Baseline, summary: &Summary) -> bool {
    let skipped = summary.merged.skipped();
    is_same_plan(&run.scenarios(), &summary.scenarios, skipped) != Some(false)
}

/// The first number that passes only because of bad earlier runs. None if another one is a regression anyway.
fn excused_regression(differences: &[Difference]) -> Option<Finding> {
    if differences.iter().any(|difference| difference.fails) {
        return None;
    }
    let excused = differences
        .iter()
        .find(|difference| difference.is_excused)?;
    Some(Finding::ExcusedRegression(excused.clone()))
}

/// Says why some or all earlier runs are not compared. `usable`: how many of the `baselines` are.
fn unused_runs(baselines: &Baselines, usable: usize, has_baseline_fail: bool) -> Option<Finding> {
    if usable > 0 || !has_baseline_fail {
        (usable < baselines.runs.len()).then_some(Finding::SomeBaselinesIgnored)
    } else if !baselines.runs.is_empty() {
        Some(Finding::NotEvaluated(Demand::BaselineFail, Obstacle::BaselineOfOtherTest))
    } else if baselines.ruled_out.is_empty() {
        // This must pass, or a history could never begin.
        Some(Finding::EmptyHistory)
    } else {
        Some(Finding::HistoryRuledOut(baselines.ruled_out.clone()))
    }
}

/// What fails `--baseline-fail`. `lost`: the metrics that only the earlier runs have.
fn failures(differences: &[Difference], lost: Vec<String>) -> Vec<Finding> {
    let regressions = differences.iter().filter(|difference| difference.fails);
    let mut findings = Vec::from_iter(regressions.cloned().map(Finding::Regression));
    if !lost.is_empty() {
        findings.push(Finding::NotEvaluated(Demand::BaselineFail, Obstacle::LostMetrics(lost)));
    } else if differences.is_empty() {
        findings
            .push(Finding::NotEvaluated(Demand::BaselineFail, Obstacle::BaselineWithoutMetrics));
    }
    findings
}

/// Compares what all runners measured together.
fn compare_totals(
    summary: &Summary,
    runs: &[&Baseline],
    has_same_plan: bool,
    allowed_change: Option<f64>,
) -> Vec<Difference> {
    let merged = &summary.merged;
    let mut differences = Vec::new();
    for mut compared in compared_metrics(merged) {
        if merged.kind(&compared.metric) != Some(Kind::Counter) {
            differences.extend(compare_metric(compared, merged, runs, allowed_change));
            continue;
        }
        if !has_same_plan {
            // Another plan sends at another rate, however fast the target is.
            compared.worse = Worse::Neither;
        }
        differences.extend(compare_counter(compared, summary, runs, allowed_change));
    }
    // `http_req_failed` is among the metrics above.
    for protocol in [Protocol::WebSocket, Protocol::Grpc, Protocol::Browser] {
        let now = merged.live_metrics.protocols.of(protocol).failed_share();
        let earlier = runs.iter().map(|run| run.protocols().of(protocol));
        let before = Vec::from_iter(earlier.filter_map(Attempts::failed_share));
        if let Some(now) = now.filter(|_| !before.is_empty()) {
            let metric = format!("failed {}", protocol.requests_noun());
            let compared = ComparedMetric { metric, statistic: "rate", worse: Worse::Higher };
            differences.push(Difference::new(compared, now, before, allowed_change).with_points());
        }
    }
    differences
}

/// None if this run or all earlier ones have no samples of the metric.
fn compare_counter(
    compared: ComparedMetric,
    summary: &Summary,
    runs: &[&Baseline],
    allowed_change: Option<f64>,
) -> Option<Difference> {
    match rates_while_sending(&compared.metric, summary, runs) {
        Some(Rates { now, before }) if now > 0.0 && !before.is_empty() => {
            Some(Difference::new(compared, now, before, allowed_change))
        }
        _ => compare_metric(compared, &summary.merged, runs, allowed_change),
    }
}

/// `runs`: this script's part of the earlier runs.
fn compare_script(
    script: &RunnerGroup,
    runs: &[&Baseline],
    allowed_change: Option<f64>,
) -> Vec<Difference> {
    let mut differences = Vec::new();
    for (metric, statistic, worse) in COMPARED_BY_SCRIPT {
        let compared = ComparedMetric { metric: metric.to_owned(), statistic, worse };
        if let Some(difference) = compare_metric(compared, &script.merged, runs, allowed_change) {
            differences.push(Difference { metric: with_script(metric, script), ..difference });
        }
    }
    differences
}

/// As in a threshold: `checks{script:pay}`.
fn with_script(metric: &str, script: &RunnerGroup) -> String {
    format!("{metric}{{script:{}}}", script.name)
}

/// None if this run or all earlier ones have no samples of the metric.
fn compare_metric(
    compared: ComparedMetric,
    merged: &MergedResult,
    runs: &[&Baseline],
    allowed_change: Option<f64>,
) -> Option<Difference> {
    let now = merged.value(&compared.metric, compared.statistic)?;
    let value_in = |run: &&Baseline| run.value(&compared.metric, compared.statistic);
    let before = Vec::from_iter(runs.iter().filter_map(value_in));
    if before.is_empty() || !merged.has_samples(&compared.metric) {
        return None;
    }
    // A Rate, such as `http_req_failed`, is a share from 0 to 1.
    let is_share = merged.kind(&compared.metric) == Some(Kind::Rate);
    let difference = Difference::new(compared, now, before, allowed_change);
    Some(if is_share { difference.with_points() } else { difference })
}

/// The metrics that could fail the run, and that all earlier runs have, but this one lacks.
fn lost_metrics(merged: &MergedResult, baselines: &[&Baseline]) -> Vec<String> {
    let mut lost = baselines
        .first()
        .map_or(Vec::new(), |first| first.metric_names());
    lost.retain(|metric| {
        let is_rate = COMPARED_RATES.iter().any(|(name, _)| name == metric);
        let statistic = if is_rate { "rate" } else { "p(95)" };
        let was_measured = baselines
            .iter()
            .all(|run| run.value(metric, statistic).is_some());
        was_measured && !is_detail(metric) && !merged.has_samples(metric)
    });
    lost.into_iter().map(clean_text).collect()
}

/// Submetrics and the phases of a request, such as `http_req_waiting`, say less than its whole duration.
fn is_detail(metric: &str) -> bool {
    let is_total = matches!(metric, "http_req_duration" | "http_req_failed");
    metric.contains('{') || (metric.starts_with("http_req_") && !is_total)
}

/// Compares the 95th percentile of the slowest requests, by name. This never fails the run.
fn compare_requests(merged: &MergedResult, baselines: &[&Baseline]) -> Vec<Difference> {
    const STATISTIC: &str = "p(95)";
    let slowest_first = &merged.requests;
    if slowest_first.len() < 2 {
        // With a single request name, this would only repeat the comparison of all requests.
        return Vec::new();
    }
    let mut differences = Vec::new();
    for row in slowest_first.iter().take(MAX_REQUEST_NAMES) {
        let name = &row.name;
        let value_in = |run: &&Baseline| run.value_of_request(name, STATISTIC);
        let before = Vec::from_iter(baselines.iter().filter_map(value_in));
        if let Some(p95) = row.p95().filter(|_| !before.is_empty()) {
            let metric =
                format!("{}{{name:{name}}}", duration_metric(name, &merged.live_metrics.protocols));
            let compared = ComparedMetric { metric, statistic: STATISTIC, worse: Worse::Neither };
            let request = Some(name.clone());
            differences
                .push(Difference { request, ..Difference::new(compared, p95, before, None) });
        }
    }
    differences
}

/// Returns a note if the comparison is unreliable: the earlier runs differ too much from each other, or the latency
/// changed, but there are too few runs to rule out chance.
fn doubt(differences: &[Difference], runs: usize) -> Option<Finding> {
    let latency = differences
        .iter()
        .find(|difference| difference.is("http_req_duration", "p(95)"))?;
    let EarlierValues { lowest, median, highest } = latency.before;
    let nonzero_median = median.max(f64::MIN_POSITIVE);
    // The spread of the earlier runs, relative to their median.
    let percent = 100.0 * (highest - lowest) / nonzero_median;
    if percent > MAX_SPREAD_PERCENT {
        return Some(Finding::NoisyBaselines(percent));
    }
    let has_changed = latency.change.abs() > NOTICEABLE_CHANGE;
    if runs < ENOUGH_RUNS && has_changed {
        return Some(Finding::TooFewRuns { runs, has_baseline_fail: false });
    }
    None
}

/// The numbers to compare: the rates of some k6 metrics, and the median, p(95) and p(99) of most Trends.
fn compared_metrics(merged: &MergedResult) -> Vec<ComparedMetric> {
    let mut metrics = Vec::new();
    for (metric, worse) in COMPARED_RATES {
        if merged.kind(metric).is_some() {
            metrics.push(ComparedMetric { metric: metric.to_owned(), statistic: "rate", worse });
        }
    }
    for (metric, kind) in merged.metrics() {
        if kind != Kind::Trend || is_detail(metric) {
            continue;
        }
        // The median and p(99) are only shown. `Worse::Neither` keeps them from failing the run.
        for statistic in ["med", "p(99)"] {
            metrics.push(ComparedMetric {
                metric: metric.to_owned(),
                statistic,
                worse: Worse::Neither,
            });
        }
        // Only for times is higher known to be worse. In another Trend, such as items sold, higher may be better.
        let is_time = merged.unit(metric) == Unit::Time;
        metrics.push(ComparedMetric {
            metric: metric.to_owned(),
            statistic: "p(95)",
            worse: if is_time { Worse::Higher } else { Worse::Neither },
        });
    }
    metrics
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use protocol::RunnerResult;
    use serde_json::json;

    use super::*;
    use crate::{Context, ExitReason, Verdict, samples};

    #[test]
    fn the_gate_waits_for_earlier_runs_that_nobody_has_chosen() {
        let requests = |rate: u64| json!({"http_reqs": {"count": 3 * rate, "rate": rate}});
        let before = json!({"metrics": requests(100)});
        let file = tempfile::NamedTempFile::new().expect("there is room");
        fs::write(file.path(), before.to_string()).expect("there is room");
        let path = file.path().to_string_lossy();
        let chosen = || Baseline::read(&path).expect("it is a result");
        let kept = || Baseline::from_history(before.clone());
        for (baselines, fails) in [
            (vec![kept()], false),
            (vec![kept(), kept()], false),
            (vec![kept(), kept(), kept()], true),
            (vec![chosen()], true),
        ] {
            let outcome = samples::outcome(vec![samples::finished("a", 0, requests(80))]);
            let runs = baselines.len();
            let context = Context {
                baselines: baselines.into(),
                allowed_change: Some(0.1),
                ..Context::default()
            };
            let summary = samples::summary_in(&context, &outcome);
            let failed = Verdict::Failed(ExitReason::ThresholdFailed);
            assert_eq!(summary.verdict(), if fails { failed } else { Verdict::Doubtful }, "{runs}");
            assert_eq!(summary.differences[0].fails, fails, "{runs}");
        }
    }

    #[test]
    fn more_refused_websockets_fail_the_run() {
        let protocols = |failed: u64| json!({"websocket": {"requests": 40, "failed": failed}});
        let outcome = samples::outcome(vec![samples::finished("a", 0, json!({}))]);
        let mut summary = samples::summary(&outcome);
        summary.merged.live_metrics.protocols =
            serde_json::from_value(protocols(20)).expect("they are counts");
        let before = Baseline::from_history(json!({"tminus": {"protocols": protocols(0)}}));
        let differences =
            compare(&summary, &vec![before; ENOUGH_RUNS].into(), Some(0.1)).differences;
        assert_eq!((differences[0].points, differences[0].fails), (Some(50.0), true));
    }

    #[test]
    fn only_times_and_known_rates_fail_when_they_change() {
        let trend = json!({"avg": 1.0});
        let runner: RunnerResult = serde_json::from_value(json!({
            "metrics": {
                "http_req_duration": trend, "http_req_waiting": trend, "login_time": trend,
                "login_time{page:a}": trend, "items_sold": trend, "orders": {"count": 1, "rate": 1},
                "ws_msgs_received": {"count": 1, "rate": 1},
            },
            "units": {"http_req_duration": "time", "login_time": "time"},
        }))
        .expect("it is a result");
        let mut directions = BTreeMap::new();
        for compared in compared_metrics(&MergedResult::new(&[&runner])) {
            let name = format!("{} {}", compared.metric, compared.statistic);
            directions.insert(name, compared.worse);
        }
        let expected = [
            ("http_req_duration med", Worse::Neither),
            ("http_req_duration p(95)", Worse::Higher),
            ("http_req_duration p(99)", Worse::Neither),
            ("items_sold med", Worse::Neither),
            ("items_sold p(95)", Worse::Neither),
            ("items_sold p(99)", Worse::Neither),
            ("login_time med", Worse::Neither),
            ("login_time p(95)", Worse::Higher),
            ("login_time p(99)", Worse::Neither),
            ("ws_msgs_received rate", Worse::Lower),
        ];
        let expected = expected.map(|(compared, worse)| (compared.to_owned(), worse));
        assert_eq!(directions, BTreeMap::from(expected));
    }

    #[test]
    fn a_small_script_does_not_hide_in_the_sum() {
        let checks = |good: u64, bad: u64| json!({"checks": {"passes": good, "fails": bad, "value": good as f64 / (good + bad) as f64}});
        let pay = json!({"script": "pay", "metrics": checks(3, 0)});
        let before = json!({"metrics": checks(1003, 0), "tminus": {"scripts": [pay]}});
        let baselines = vec![Baseline::from_history(before); ENOUGH_RUNS].into();
        let context = Context { baselines, allowed_change: Some(0.1), ..Context::default() };
        for (pay, has_passed) in [(checks(3, 0), true), (checks(0, 3), false), (json!({}), false)] {
            let outcome = samples::outcome_of_scripts(vec![
                samples::finished("browse", 0, checks(1000, 0)),
                samples::finished("pay", 0, pay.clone()),
            ]);
            let summary = samples::summary_in(&context, &outcome);
            assert_eq!(summary.has_passed_gates(), has_passed, "{pay}");
        }
    }

    #[test]
    fn earlier_runs_that_say_little_are_told() {
        let doubt_about = |now: f64, before: &[f64]| {
            let metric = "http_req_duration".to_owned();
            let compared = ComparedMetric { metric, statistic: "p(95)", worse: Worse::Higher };
            doubt(&[Difference::new(compared, now, before.to_vec(), None)], before.len())
        };
        assert!(doubt_about(100.0, &[100.0]).is_none());
        assert!(doubt_about(150.0, &[100.0, 105.0, 110.0]).is_none());
        assert!(matches!(
            doubt_about(150.0, &[100.0]),
            Some(Finding::TooFewRuns { runs: 1, .. })
        ));
        let noisy = doubt_about(100.0, &[100.0, 60.0, 120.0]);
        assert!(matches!(noisy, Some(Finding::NoisyBaselines(60.0))), "{noisy:?}");
    }
}
