//! Collects the metrics that runners report.
//!
//! Each runner sends a status report every few seconds, with a few key metrics. Its last report contains its complete
//! *result*. A runner that is killed sends no result, so only the metrics of its earlier reports are known.

use std::collections::{BTreeMap, HashSet};

use protocol::{
    Highlights, Interval, MeasuredNumbers, Phase, Report, RunnerName, RunnerResult, Timeline, Work,
    WorkOverTime,
};

use crate::{CountedRunners, RunnerState};

/// The maximum memory for the results of all runners, in bytes: 1 MB each for a thousand runners.
const MEMORY_FOR_RESULTS: usize = 1 << 30;
/// The maximum number of distinct metrics, and of distinct thresholds, in the results of all runners. With thousands
/// more, the merged result would be unreadable and take minutes to calculate.
const MAX_NAMES: usize = 4000;
/// How many of a runner's last seconds are kept one by one. Other runners can report the same second this much later.
const SEPARATE_SECONDS: usize = 30;

/// What the runners of a warm-up or of the main test have reported so far.
#[derive(Debug, Default)]
pub struct ReportedMetrics {
    /// The key metrics from each runner's status reports.
    by_runner: BTreeMap<RunnerName, MetricsOfRunner>,
    pub results: Results,
    names: Names,
}

/// The names of all metrics and thresholds in the results, kept to enforce `MAX_NAMES`.
#[derive(Debug, Default)]
struct Names {
    metrics: HashSet<String>,
    /// Such as `http_req_duration p(95)<500`.
    thresholds: HashSet<String>,
}

/// The result of each runner that reported one, or why it cannot be used.
pub type Results = BTreeMap<RunnerName, Result<RunnerResult, String>>;

#[derive(Debug, Default)]
pub struct MetricsOfRunner {
    /// What the runner measured before the seconds in `recent`.
    earlier: Timeline,
    /// Its last seconds, which a later report can still correct. The first second after the start time is 0.
    pub recent: BTreeMap<u32, Interval>,
    /// From the last report that had any.
    pub highlights: Highlights,
    /// How many seconds have been reported so far. This is also the index of the next second, because the first is 0.
    pub seconds: u32,
    /// How many requests the runner made.
    pub requests: u64,
    pub failed_requests: u64,
    /// `None` if the runner's agent does not count iterations.
    pub iterations: Option<u64>,
    /// `None` unless they are from k6's counters.
    pub dropped_iterations: Option<u64>,
    /// How long the runner had been running at its last report, in seconds.
    pub load_seconds: f64,
}

impl ReportedMetrics {
    /// Each report has all that its k6 has counted, so nothing needs to be collected.
    pub fn from_counters(counted: &CountedRunners) -> Self {
        let seconds = counted.complete_seconds();
        let by_runner = counted
            .runners
            .iter()
            .map(|(runner, work)| {
                (runner.name.clone(), MetricsOfRunner::from_counters(work, seconds))
            })
            .collect();
        Self { by_runner, ..Self::default() }
    }

    /// Adds whatever is new in the runners' reports.
    pub fn collect(&mut self, runners: &[RunnerState]) {
        for runner in runners {
            let Some(report) = &runner.report else {
                continue;
            };
            let metrics = self.by_runner.entry(runner.name.clone()).or_default();
            metrics.add_report(report);
            if runner.clock_ahead.is_some() {
                // Its seconds are not those of the other runners.
                metrics.earlier = Timeline::default();
                metrics.recent.clear();
            }

            let Some(packed_result) = report.numbers.result() else {
                continue;
            };
            if self.results.contains_key(&runner.name) {
                // Each poll returns the same report again. Do not unpack its large result a second time.
                continue;
            }
            let memory_per_runner = MEMORY_FOR_RESULTS / runners.len();
            let result =
                read_result(&runner.name, packed_result, memory_per_runner, &mut self.names);
            if let Ok(usable_result) = &result {
                metrics.add_result(usable_result);
            }
            self.results.insert(runner.name.clone(), result);
        }
    }

    /// `None` if the runner never reported anything.
    pub fn for_runner(&self, runner: &RunnerName) -> Option<&MetricsOfRunner> {
        self.by_runner.get(runner)
    }

    /// The metrics of each runner that has reported anything.
    pub fn all_runners(&self) -> impl Iterator<Item = (&RunnerName, &MetricsOfRunner)> {
        self.by_runner.iter()
    }
}

impl MetricsOfRunner {
    /// `seconds`: how many all runners have counted, unless their load has ended.
    fn from_counters(work: &WorkOverTime, seconds: u32) -> Self {
        let total = work.total();
        let recent = (seconds.saturating_sub(SEPARATE_SECONDS as u32)..seconds)
            .filter_map(|second| Some((second, work.second(second)?.into())))
            .collect();
        Self {
            recent,
            seconds,
            requests: total.requests,
            failed_requests: total.failed,
            iterations: Some(total.iterations),
            dropped_iterations: Some(total.dropped),
            ..Self::default()
        }
    }

    /// What is unknown adds nothing.
    pub fn so_far(&self) -> Work {
        Work {
            requests: self.requests,
            failed: self.failed_requests,
            iterations: self.iterations.unwrap_or(0),
            dropped: self.dropped_iterations.unwrap_or(0),
        }
    }

    /// What the runner measured in each second since the start time, pieced together from its reports. The seconds just
    /// before its end are missing, because only its result contains them.
    pub fn timeline(&self) -> Timeline {
        let mut timeline = self.earlier.clone();
        for (second, interval) in &self.recent {
            timeline.add(*second as usize, interval);
        }
        timeline
    }

    fn add_seconds(&mut self, seconds: &BTreeMap<u32, Interval>) {
        let first_open = self.recent.keys().next().copied().unwrap_or(0);
        for (second, interval) in seconds.range(first_open..) {
            // Most polls return a report that is already known.
            if self.recent.get(second) != Some(interval) {
                self.recent.insert(*second, interval.clone());
            }
            self.seconds = self.seconds.max(second.saturating_add(1));
        }
        while self.recent.len() > SEPARATE_SECONDS
            && let Some((second, interval)) = self.recent.pop_first()
        {
            self.earlier.add(second as usize, &interval);
        }
    }

    fn add_report(&mut self, report: &Report) {
        let no_numbers = MeasuredNumbers::default();
        let numbers = report.numbers.measured().unwrap_or(&no_numbers);
        self.add_seconds(&numbers.recent);
        if let Some(highlights) = &numbers.highlights
            && *highlights != self.highlights
        {
            self.highlights = highlights.clone();
        }
        if report.phase != Phase::Running {
            // Reports contain the numbers below only while the test runs.
            return;
        }
        self.raise_requests_to(numbers.requests, numbers.failed_requests);
        self.iterations = numbers.iterations;
        if let (Some(written_at), Some(start)) = (report.clock.written_at, report.start) {
            let running_for = written_at - start.at;
            self.load_seconds = (running_for.as_seconds_f64() - numbers.lag.as_secs_f64()).max(0.0);
        }
    }

    /// Updates the request counts from the runner's result, which also covers the last seconds of the test.
    fn add_result(&mut self, result: &RunnerResult) {
        let requests = count(result, "http_reqs", "count");
        // A `http_req_failed` sample is true if the request failed, and k6 counts the true samples as `passes`.
        let failed_requests = count(result, "http_req_failed", "passes");
        self.raise_requests_to(requests, failed_requests);
    }

    /// Updates the request counts, but never lowers them. The result can have lower counts than the reports before it,
    /// because it counts only HTTP requests, while they include all protocols.
    fn raise_requests_to(&mut self, requests: u64, failed_requests: u64) {
        self.requests = self.requests.max(requests);
        self.failed_requests = self.failed_requests.max(failed_requests);
    }
}

impl Names {
    /// Adds the names in a result. Fails without adding any if there would be too many.
    fn add_names_of(&mut self, result: &RunnerResult) -> Result<(), String> {
        let mut metrics = self.metrics.clone();
        let mut thresholds = self.thresholds.clone();
        for (name, metric) in &result.metrics {
            metrics.insert(name.clone());
            for expression in metric.thresholds.keys() {
                thresholds.insert(format!("{name} {expression}"));
            }
        }
        // Scenarios are listed like metrics.
        metrics.extend(result.scenarios.keys().cloned());
        if metrics.len() > MAX_NAMES || thresholds.len() > MAX_NAMES {
            return Err(format!(
                "it would bring the total to more than {MAX_NAMES} metrics or thresholds"
            ));
        }
        *self = Self { metrics, thresholds };
        Ok(())
    }
}

/// Reads a runner's result, or returns why it cannot be used.
///
/// - `packed`: the compressed result from the runner's last report.
/// - `memory_limit`: how many bytes the unpacked result is allowed to take up.
/// - `names`: the metric and threshold names seen so far. This function adds the result's names.
fn read_result(
    runner: &RunnerName,
    packed: &str,
    memory_limit: usize,
    names: &mut Names,
) -> Result<RunnerResult, String> {
    let mut result = match RunnerResult::unpack_within(packed, memory_limit) {
        Ok(result) => result,
        Err(error) => return Err(format!("{error:#}")),
    };
    names.add_names_of(&result)?;
    // Replace the reported name, which is only the pod's. With several clusters, the full name is `eu/load-0-x7k2p`.
    result.runner = runner.clone();
    Ok(result)
}

/// A number in a runner's result. 0 if k6 did not measure it.
fn count(result: &RunnerResult, metric_name: &str, field: &str) -> u64 {
    result
        .metrics
        .get(metric_name)
        .map_or_default(|metric| metric.get(field).unwrap_or_default() as u64)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::{Metric, StageName};
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    #[test]
    fn a_result_with_thousands_of_invented_metrics_does_not_count() {
        let orders = json!({"count": 1, "rate": 1, "thresholds": {"count>5": true}});
        let result = |invented_metrics: usize, invented_thresholds: usize| {
            let mut metrics = json!({ "orders": orders });
            for number in 0..invented_metrics {
                // Packing would leave out so many metrics without thresholds.
                metrics[format!("a{number}")] = orders.clone();
            }
            for number in 0..invented_thresholds {
                metrics["orders"]["thresholds"][format!("count>{number}.5")] = json!(false);
            }
            metrics
        };
        for (invented_metrics, invented_thresholds, counts) in
            [(0, 0, true), (1000, 900, true), (5000, 0, false), (0, 5000, false)]
        {
            let mut reported = ReportedMetrics::default();
            reported.collect(&[
                fixtures::finished("a", 0, result(0, 0)),
                fixtures::finished("b", 0, result(invented_metrics, invented_thresholds)),
                fixtures::finished("c", 0, result(0, 0)),
            ]);
            for (runner, counts) in [("a", true), ("b", counts), ("c", true)] {
                assert_eq!(reported.results[&runner.into()].is_ok(), counts, "{runner}");
            }
        }
    }

    #[test]
    fn the_requests_only_grow() {
        let fields = BTreeMap::from([("count".to_owned(), 12.0), ("rate".to_owned(), 1.0)]);
        let metric = Metric { fields, ..Metric::default() };
        let metrics = BTreeMap::from([("http_reqs".to_owned(), metric)]);
        let result = RunnerResult { metrics, ..RunnerResult::default() };
        for (phase, reported_now, result, expected) in [
            (Phase::Running, 10, None, 10),
            (Phase::Finished, 0, Some(&result), 12),
            (Phase::Finished, 0, None, 9),
        ] {
            let mut reported = ReportedMetrics::default();
            let mut report = Report::new(&StageName::main(), &"a".into());
            report.phase = Phase::Running;
            crate::fixtures::measured_in(&mut report).requests = 9;
            reported.collect(&[fixtures::from_report(report.clone())]);
            report.phase = phase;
            crate::fixtures::measured_in(&mut report).requests = reported_now;
            crate::fixtures::measured_in(&mut report).result =
                result.map(|result| result.clone().pack().unwrap());
            reported.collect(&[fixtures::from_report(report)]);
            let metrics = reported.for_runner(&"a".into()).unwrap();
            assert_eq!(metrics.requests, expected);
        }
    }
}
