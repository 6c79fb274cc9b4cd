//! Gives the result of a run with `--start-only` the metrics and scenarios that a comparison reads. They are never
//! written, because programs would take the slowest runner's percentiles for those of all requests.

use std::collections::BTreeMap;

use protocol::{Interval, Kind, Timeline, TotalCounts, built_in_kind, is_same_statistic};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Metrics, RunFields, SeriesFields, SummaryFile, migrate};
use crate::merge::load_over_time::Peak;
use crate::merge::runner_metrics::{RunnerMetric, RunnerMetrics};
use crate::merge::stage_totals::StageTotals;
use crate::thresholds::runner_thresholds::RunnerThreshold;

impl SummaryFile {
    pub fn is_start_only(&self) -> bool {
        self.tminus.run.start_only
    }

    /// Whether it has anything to compare. With `--start-only`, that can be counts of 0.
    pub fn has_numbers(&self) -> bool {
        let run = &self.tminus.run;
        self.metrics.has_any_samples() || run.totals.is_some() || run.series.is_some()
    }

    /// In requests per second. None if the test is too short, or has no requests.
    pub fn peak_rate(&self) -> Option<f64> {
        let run = &self.tminus.run;
        let peak = if self.is_start_only() {
            read(run.peak.as_ref())
        } else {
            // A test ends within its last interval.
            let (_last, whole) = run.over_time.split_last()?;
            let intervals = whole
                .iter()
                .map(|interval| Interval { requests: interval.requests, ..Interval::default() });
            let step = run.seconds_per_interval().clamp(1, u32::MAX as usize);
            Peak::new(&Timeline { step, intervals: intervals.collect(), ..Timeline::default() })
        };
        Some(peak?.requests_per_second)
    }

    /// Leaves a measured result as it is.
    #[must_use]
    pub fn for_comparison(mut self) -> Self {
        if !self.is_start_only() {
            return self;
        }
        let run = &mut self.tminus.run;
        run.scenarios = read(run.plan.as_ref()).unwrap_or_default();
        if let Some(totals) = read::<StageTotals>(run.totals.as_ref()) {
            self.metrics = metrics_of(totals.counts);
            for (statistic, range) in &totals.request_duration {
                self.metrics
                    .set("http_req_duration", statistic, range.highest);
            }
            if let Some(requests) =
                fewest_requests(run).filter(|_| !totals.request_duration.is_empty())
            {
                self.metrics
                    .set("http_req_duration", "count", requests as f64);
            }
        } else if let Some(series) = read(run.series.as_ref()) {
            self.metrics = metrics_of(add_up(&series));
        }
        self.add_runner_metrics();
        migrate::add_times_from_thresholds(&mut self);
        self.add_runner_thresholds();
        self
    }

    /// Keeps the statistics that the totals have given.
    fn add_runner_metrics(&mut self) {
        let all: RunnerMetrics = read(self.tminus.run.runner_metrics.as_ref()).unwrap_or_default();
        for (name, metric) in all.0 {
            for (statistic, value) in compared_statistics(&metric) {
                if self.metrics.value(&name, &statistic).is_none() {
                    self.metrics.set(&name, &statistic, value);
                }
            }
            if metric.kind == Kind::Trend && built_in_kind(&name).is_none() {
                self.tminus.run.units.insert(name, metric.unit);
            }
        }
    }

    pub(super) fn runner_thresholds(&self) -> Vec<RunnerThreshold> {
        read(self.tminus.run.runner_thresholds.as_ref()).unwrap_or_default()
    }

    fn add_runner_thresholds(&mut self) {
        for threshold in self.runner_thresholds() {
            let is_missed = threshold.is_missed();
            let fields = self.metrics.0.entry(threshold.metric).or_default();
            fields.add_threshold(threshold.expression, is_missed);
        }
    }
}

/// The sums of a Counter or a Rate, or else the slowest runner's statistics.
fn compared_statistics(metric: &RunnerMetric) -> BTreeMap<String, f64> {
    if matches!(metric.kind, Kind::Counter | Kind::Rate) {
        return metric.sums.clone();
    }
    let mut statistics = BTreeMap::new();
    // A Trend without samples would look like one that takes no time.
    if metric.kind == Kind::Trend && metric.has_only_zeros() {
        return statistics;
    }
    for (statistic, range) in &metric.ranges {
        // The slowest runner's times may rest on the fewest samples.
        let is_lowest = statistic == "count" || (metric.kind == Kind::Gauge && statistic == "min");
        statistics.insert(statistic.clone(), if is_lowest { range.lowest } else { range.highest });
        if is_same_statistic(statistic, "med") {
            statistics.extend(["med", "p(50)"].map(|name| (name.to_owned(), range.highest)));
        }
    }
    statistics
}

fn read<Part: DeserializeOwned>(value: Option<&Value>) -> Option<Part> {
    Part::deserialize(value?).ok()
}

/// Those of the runner that has the fewest, because the slowest runner's times may rest on only these.
fn fewest_requests(run: &RunFields) -> Option<u64> {
    let runners = run.runners.as_array()?.iter();
    runners
        .filter_map(|runner| runner["totals"]["requests"].as_u64())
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
