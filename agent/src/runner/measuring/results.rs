//! Turns k6's measurements into the result that a runner reports to `tminus`.

mod hidden_by_cut;

use std::time::Duration;

use measure::metrics::{
    MetricTotals, Metrics, Selection, TestTime, complete_judged_scenarios, order_judged_groups,
};
use protocol::measurements::{SET_AT, UnknownTypes};
use protocol::{Condition, Kind, LiveMetrics, Metric, RunnerResult, has_failed, percent_of};
use serde_json::Value;
use tracing::warn;

use crate::k6::arguments::chosen_trend_stats;
use crate::k6::known_metrics::KnownMetrics;
use crate::k6::script::script_thresholds::{ScriptThreshold, selections};
use hidden_by_cut::add_what_cut_hides;

/// Each result contains these percentiles as k6 calculates them, and those that a threshold or the user names. It also
/// contains about 250 others, which are rounded to keep it small.
const EXACT_PERCENTILES: [f64; 4] = [90.0, 95.0, 99.0, 99.9];
/// A test counts as lasting at least this long, so that calculating a rate never divides by zero.
const MIN_TEST_SECONDS: f64 = 1e-3;

/// Builds the runner's result after k6 exits.
///
/// - `metrics`: what the agent added up from k6's samples.
/// - `known_metrics`: each metric's type and unit.
/// - `options`: the test's options, as k6 combined them.
pub fn runner_result(
    metrics: &mut Metrics,
    known_metrics: &KnownMetrics,
    thresholds: &[ScriptThreshold],
    options: &Value,
    time: TestTime,
) -> RunnerResult {
    let whole = result_of(metrics, known_metrics, thresholds, options, time, 0.0);
    let Some(judged) = &mut metrics.judged else {
        return whole;
    };
    let cut = time.seconds_until(judged.cut);
    let mut result = result_of(&mut judged.metrics, known_metrics, thresholds, options, time, cut);
    complete_judged_scenarios(&mut result.scenarios, &whole.scenarios, &metrics.scenarios, cut);
    if let (Some(judged), Some(whole)) = (&mut result.breakdown, &whole.breakdown) {
        order_judged_groups(judged, whole);
    }
    add_what_cut_hides(&mut result, &whole, metrics);
    result.load_seconds = whole.load_seconds;
    result.tallies = whole.tallies;
    // Only the totals leave out the skipped part.
    let LiveMetrics { requests, protocols, .. } = result.live.unwrap_or_default();
    result.live = whole
        .live
        .map(|live| LiveMetrics { requests, protocols, ..live });
    result
}

/// `skipped_seconds`: for how long `metrics` got no samples at first.
fn result_of(
    metrics: &mut Metrics,
    known_metrics: &KnownMetrics,
    thresholds: &[ScriptThreshold],
    options: &Value,
    time: TestTime,
    skipped_seconds: f64,
) -> RunnerResult {
    let scenarios = metrics
        .scenarios
        .scenarios(time, |tag| has_system_tag(options, tag));
    let ends = scenarios.values().map(|scenario| scenario.end);
    let load_seconds = ends.fold(MIN_TEST_SECONDS, f64::max);
    let measured_seconds = (load_seconds - skipped_seconds).max(MIN_TEST_SECONDS);
    let chosen_stats = chosen_trend_stats(options);
    let exact_percentiles = percentiles_to_keep_exact(thresholds, chosen_stats.as_deref());

    let mut result =
        RunnerResult { scenarios, load_seconds: Some(load_seconds), ..RunnerResult::default() };
    let without_samples = metrics_without_samples(metrics, options);
    let mut metrics_without_type = Vec::new();
    for measured in metrics.totals().iter().chain(&without_samples) {
        let name = measured.selection.name.clone();
        let Some(kind) = known_metrics.kind(&measured.selection.metric) else {
            // The same samples mean something else for each type.
            metrics_without_type.push(name);
            continue;
        };
        if measured.distribution.sum.is_finite() {
            let mut metric = reported_metric(measured, kind, measured_seconds, &exact_percentiles);
            if kind == Kind::Gauge {
                metric
                    .fields
                    .insert(SET_AT.to_owned(), time.seconds_until(measured.last_at));
            }
            result.metrics.insert(name, metric);
        } else {
            // Nothing can be calculated from a sample such as `Infinity`.
            warn!("{name} has infinite samples, so the merged result does not include it");
        }
    }
    if !metrics_without_type.is_empty() {
        let reason = known_metrics
            .failure
            .as_deref()
            .unwrap_or("k6 did not report it");
        result.unknown_types =
            Some(UnknownTypes { metrics: metrics_without_type, reason: reason.to_owned() });
    }
    add_thresholds(&mut result, thresholds);
    metrics.tallies.add_to_result(&mut result);
    for (name, info) in &known_metrics.by_name {
        if let Some(unit) = info.unit() {
            result.units.insert(name.clone(), unit.to_owned());
        }
    }
    result.trend_stats = chosen_stats;
    result.root_group = metrics.groups.tree();
    // The field is called `live` because runners also report most of its contents while the test runs.
    result.live = Some(metrics.take_requests_and_timeline());
    // Only the names in `live` are left now.
    result.request_durations = metrics.requests.durations_by_name();
    result.breakdown = Some(metrics.requests.breakdown(time));
    result
}

/// Whether k6 gives its samples one of its usual tags, such as `scenario`.
fn has_system_tag(options: &Value, tag: &str) -> bool {
    let chosen_tags = options["systemTags"].as_array();
    chosen_tags.is_none_or(|tags| tags.contains(&tag.into()))
}

/// Like k6's summary, the result lists every metric in the option `thresholds` even if it has no samples. For a
/// submetric such as `orders{kind:a}`, it lists `orders` too.
fn metrics_without_samples(metrics: &Metrics, options: &Value) -> Vec<MetricTotals> {
    let mut without_samples: Vec<MetricTotals> = Vec::new();
    for selection in selections(options) {
        let whole_metric = Selection::parse(&selection.metric);
        for listed in [whole_metric, selection] {
            let mut so_far = metrics.totals().iter().chain(&without_samples);
            if !so_far.any(|metric| metric.selection.name == listed.name) {
                without_samples.push(MetricTotals::new(listed));
            }
        }
    }
    without_samples
}

/// Records in the result which thresholds failed, which ones cannot be evaluated, and which ones have `abortOnFail`.
fn add_thresholds(result: &mut RunnerResult, thresholds: &[ScriptThreshold]) {
    for ScriptThreshold { selection, expression, aborts_after, .. } in thresholds {
        let name = selection.name.clone();
        let Some(metric) = result.metrics.get_mut(&name) else {
            // `tminus` then reports that this threshold cannot be evaluated.
            if !result.missing_metrics.contains(&name) {
                result.missing_metrics.push(name);
            }
            continue;
        };
        let is_failed = has_failed(expression, metric);
        metric.thresholds.insert(expression.clone(), is_failed);
        let has_abort_on_fail = aborts_after.is_some();
        if has_abort_on_fail {
            let aborting = result.aborting_thresholds.entry(name).or_default();
            aborting.push(expression.clone());
        }
    }
}

/// Which of these thresholds have failed so far, such as `checks rate>0.9`. As in k6, a threshold cannot fail before
/// there are samples.
pub fn failed_thresholds<'a>(
    thresholds: impl Iterator<Item = &'a ScriptThreshold>,
    metrics: &Metrics,
    known_metrics: &KnownMetrics,
    load_took: Duration,
) -> Vec<String> {
    let load_seconds = load_took.as_secs_f64().max(MIN_TEST_SECONDS);
    let mut failed = Vec::new();
    for ScriptThreshold { selection, expression, .. } in thresholds {
        let mut totals = metrics.totals().iter();
        let Some(measured) = totals.find(|measured| measured.selection == *selection) else {
            continue;
        };
        let Some(kind) = known_metrics.kind(&selection.metric) else {
            // k6 may still report the type. If it never does, the threshold fails in the result.
            continue;
        };
        let exact_percentile = percentile_in(expression);
        let metric = reported_metric(measured, kind, load_seconds, exact_percentile.as_slice());
        if has_failed(expression, &metric) {
            failed.push(format!("{} {expression}", selection.name));
        }
    }
    failed
}

/// 95 for the threshold `p(95)<500`. None if the threshold is not about a percentile.
fn percentile_in(expression: &str) -> Option<f64> {
    percent_of(Condition::parse(expression)?.statistic)
}

/// The percentiles that the result must contain without rounding.
///
/// `chosen_stats`: the script's option `summaryTrendStats`, such as `avg` and `p(99)`.
fn percentiles_to_keep_exact(
    thresholds: &[ScriptThreshold],
    chosen_stats: Option<&[String]>,
) -> Vec<f64> {
    let mut exact = EXACT_PERCENTILES.to_vec();
    for threshold in thresholds {
        exact.extend(percentile_in(&threshold.expression));
    }
    for statistic in chosen_stats.unwrap_or_default() {
        exact.extend(percent_of(statistic));
    }
    exact
}

/// A metric's numbers, as runners report them.
fn reported_metric(
    measured: &MetricTotals,
    kind: Kind,
    load_seconds: f64,
    exact_percentiles: &[f64],
) -> Metric {
    let MetricTotals { last, min, max, .. } = *measured;
    let count = measured.distribution.count;
    match kind {
        Kind::Counter => Metric::counter(measured.distribution.sum, load_seconds),
        // The script never set this Gauge. The extra field `count` tells `tminus` to ignore the zeros.
        Kind::Gauge if count == 0 => {
            Metric::with_fields(&[("value", 0.0), ("min", 0.0), ("max", 0.0), ("count", 0.0)])
        }
        Kind::Gauge => Metric::with_fields(&[("value", last), ("min", min), ("max", max)]),
        Kind::Rate => Metric::rate(measured.nonzero, count),
        Kind::Trend => measured.distribution.trend(exact_percentiles),
    }
}
