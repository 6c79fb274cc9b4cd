//! Fills the record of a run with `--start-only`: with the sums of what each k6 has counted, the slowest runner's times,
//! and the planned scenarios.

use std::collections::BTreeMap;

use protocol::measurements::Scenario;
use protocol::{Kind, TotalCounts, built_in_kind, is_same_statistic};

use super::RunRecord;
use super::old_times::add_times_from_thresholds;
use crate::rows::runner_metrics::RunnerMetric;
use crate::rows::scenario_row::ScenarioRow;
use crate::summary_file::{
    LatencyFields, Metrics, PlanFields, RunFields, ScenarioFields, SeriesFields,
};

pub(super) fn fill_from_counts(record: &mut RunRecord) {
    let run = &mut record.tminus.run;
    run.scenarios = run.plan.iter().flatten().map(planned_scenario).collect();
    if let Some(totals) = &run.totals {
        record.metrics = metrics_of(totals.counts);
        for (statistic, range) in &totals.request_duration {
            record
                .metrics
                .set("http_req_duration", statistic, range.highest);
        }
        if let Some(requests) = fewest_requests(run).filter(|_| !totals.request_duration.is_empty())
        {
            record
                .metrics
                .set("http_req_duration", "count", requests as f64);
        }
    } else if let Some(series) = &run.series {
        record.metrics = metrics_of(add_up(series));
    }
    add_runner_metrics(record);
    add_times_from_thresholds(record);
    add_runner_thresholds(record);
}

/// Keeps the statistics that the totals have given.
fn add_runner_metrics(record: &mut RunRecord) {
    for (name, metric) in record.tminus.runner_metrics.iter().flat_map(|all| &all.0) {
        if metric.kind == Kind::Trend && built_in_kind(name).is_none() {
            record.tminus.run.units.insert(name.clone(), metric.unit);
        }
        let statistics = compared_statistics(metric);
        if statistics.is_empty() {
            continue;
        }
        let fields = record.metrics.0.entry(name.clone()).or_default();
        for (statistic, value) in statistics {
            if fields.value(statistic).is_none() {
                fields.set(statistic, value);
            }
        }
    }
}

fn add_runner_thresholds(record: &mut RunRecord) {
    for threshold in record.tminus.runner_thresholds.iter().flatten() {
        let fields = record
            .metrics
            .0
            .entry(threshold.metric.clone())
            .or_default();
        fields.add_threshold(threshold.expression.clone(), threshold.is_missed());
    }
}

fn planned_scenario(plan: &PlanFields) -> ScenarioFields {
    let load = Scenario {
        start: plan.start,
        planned_seconds: plan.planned_seconds,
        planned: plan.planned,
        looping_vus: plan.looping_vus,
        average_of_peak: plan.average_of_peak,
        share_at_top: plan.share_at_top,
        ..Scenario::default()
    };
    let row = ScenarioRow {
        script: plan.script.clone(),
        name: plan.name.clone(),
        load,
        seconds_of_one_runner: None,
        function: None,
    };
    ScenarioFields { row, failed: None, latency: LatencyFields::default(), partial: false }
}

/// The sums of a Counter or a Rate, or else the slowest runner's statistics.
fn compared_statistics(metric: &RunnerMetric) -> BTreeMap<&str, f64> {
    if matches!(metric.kind, Kind::Counter | Kind::Rate) {
        let sums = metric.sums.iter();
        return sums.map(|(name, sum)| (name.as_str(), *sum)).collect();
    }
    let mut statistics = BTreeMap::new();
    // A Trend without samples would look like one that takes no time.
    if metric.kind == Kind::Trend && metric.has_only_zeros() {
        return statistics;
    }
    for (statistic, range) in &metric.ranges {
        // The slowest runner's times may rest on the fewest samples.
        let is_lowest = statistic == "count" || (metric.kind == Kind::Gauge && statistic == "min");
        statistics.insert(statistic.as_str(), if is_lowest { range.lowest } else { range.highest });
        if is_same_statistic(statistic, "med") {
            statistics.extend(["med", "p(50)"].map(|name| (name, range.highest)));
        }
    }
    statistics
}

/// Those of the runner that has the fewest, because the slowest runner's times may rest on only these.
fn fewest_requests(run: &RunFields) -> Option<u64> {
    run.runners
        .iter()
        .filter_map(|runner| runner.totals.as_ref()?.counts.requests)
        .filter(|count| *count > 0)
        .min()
}

fn metrics_of(counts: TotalCounts) -> Metrics {
    let mut metrics = Metrics::default();
    for (counter, count, rate) in [
        ("http_reqs", counts.requests, counts.requests_per_second),
        ("iterations", counts.iterations, counts.iterations_per_second),
        ("dropped_iterations", counts.dropped_iterations, None),
    ] {
        if let Some(count) = count {
            metrics.set(counter, "count", count as f64);
        }
        if let Some(rate) = rate {
            metrics.set(counter, "rate", rate);
        }
    }
    let passed_checks = counts
        .checks
        .zip(counts.failed_checks)
        .map(|(all, failed)| all.saturating_sub(failed));
    for (rate, passes, all) in [
        ("http_req_failed", counts.failed_requests, counts.requests),
        ("checks", passed_checks, counts.checks),
    ] {
        if let (Some(passes), Some(all @ 1..)) = (passes, all) {
            metrics.set(rate, "passes", passes as f64);
            metrics.set(rate, "fails", all.saturating_sub(passes) as f64);
            metrics.set(rate, "value", passes as f64 / all as f64);
        }
    }
    metrics
}

/// What k6's counters show of a run without totals.
fn add_up(series: &SeriesFields) -> TotalCounts {
    let sum = |counts: &[u64]| counts.iter().copied().fold(0, u64::saturating_add);
    let seconds = series.step as f64 * series.requests.len() as f64;
    TotalCounts {
        requests: Some(sum(&series.requests)),
        requests_per_second: Some(sum(&series.requests) as f64 / seconds),
        failed_requests: Some(sum(&series.failed_requests)),
        iterations: Some(sum(&series.iterations)),
        iterations_per_second: Some(sum(&series.iterations) as f64 / seconds),
        ..TotalCounts::default()
    }
}
