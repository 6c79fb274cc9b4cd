//! Runners that started, but ended without reporting a result, for instance when killed. Their partial results contain
//! what they reported while they ran.

use std::collections::BTreeMap;

use model::{MetricsOfRunner, ReportedMetrics};
use protocol::{Interval, LiveMetrics, Metric, Protocol, RunnerName, RunnerResult};
use record::UnfinishedRunner;

/// Builds a partial result for each runner that ended without a result, if it had reported any load. Returns an entry
/// for each of these runners, whether or not it got a partial result.
///
/// - `results`: the results of the other runners. The partial results are added to them.
/// - `names`: the runners without a result.
/// - `reported`: what all runners reported while they ran.
pub fn add_partial_results(
    results: &mut Vec<RunnerResult>,
    names: &[RunnerName],
    reported: &ReportedMetrics,
) -> Vec<UnfinishedRunner> {
    // Only complete results show whether the test uses other protocols, so judge by the other runners.
    let are_requests_http = !have_other_protocols(results);
    let mut unfinished = Vec::new();
    for name in names {
        let mut runner =
            UnfinishedRunner { name: name.clone(), has_partial_result: false, metrics: Vec::new() };
        if let Some(so_far) = reported.for_runner(name)
            && has_any_load(so_far)
        {
            let result = partial_result(name, so_far, are_requests_http);
            runner.has_partial_result = true;
            runner.metrics = result.metrics.keys().cloned().collect();
            results.push(result);
        }
        unfinished.push(runner);
    }
    unfinished
}

fn has_any_load(so_far: &MetricsOfRunner) -> bool {
    so_far.requests > 0 || so_far.iterations.unwrap_or(0) > 0
}

fn have_other_protocols(results: &[RunnerResult]) -> bool {
    let has_requests = |protocol| {
        results
            .iter()
            .any(|result| result.attempts(protocol).requests > 0)
    };
    Protocol::ALL
        .into_iter()
        .any(|protocol| protocol != Protocol::Http && has_requests(protocol))
}

/// Builds a result from what a runner reported while it ran.
///
/// `are_requests_http`: whether all requests of the test are HTTP requests. If not, the result omits the requests,
/// because a running runner reports only one count for all protocols together.
fn partial_result(
    runner: &RunnerName,
    so_far: &MetricsOfRunner,
    are_requests_http: bool,
) -> RunnerResult {
    // Counts are divided by this time, so it must not be 0.
    let seconds = so_far.load_seconds.max(1.0);
    let timeline = so_far.timeline();
    let mut metrics = BTreeMap::new();
    if let Some(iterations) = so_far.iterations {
        metrics.insert("iterations".to_owned(), Metric::counter(iterations as f64, seconds));
    }
    if are_requests_http && so_far.requests > 0 {
        metrics.insert("http_reqs".to_owned(), Metric::counter(so_far.requests as f64, seconds));
        let failed = Metric::rate(so_far.failed_requests, so_far.requests);
        metrics.insert("http_req_failed".to_owned(), failed);
        if let Some(duration) = trend(&timeline.total()) {
            metrics.insert("http_req_duration".to_owned(), duration);
        }
    }
    let live = LiveMetrics { timeline, ..LiveMetrics::default() };
    RunnerResult {
        runner: runner.clone(),
        metrics,
        load_seconds: Some(seconds),
        live: Some(live),
        ..RunnerResult::default()
    }
}

/// A Trend with the same percentiles as in reported results, but estimated from the latency buckets. None if there are
/// no samples.
fn trend(total: &Interval) -> Option<Metric> {
    let percentile = |percent| total.percentile(percent).unwrap_or_default();
    let mut trend = Metric::trend(total.latency.count(), total.latency.mean()?, percentile, &[]);
    // The merge would take the field `med` for an exact median.
    trend.fields.remove("med");
    Some(trend)
}

#[cfg(test)]
mod tests {
    use model::{RunnerEnd, Status};
    use protocol::{Phase, Report, StageName, Start};

    use crate::fixtures;

    #[test]
    fn the_iterations_of_a_killed_runner_stay_without_requests() {
        let mut report = Report::new(&StageName::main(), &"a".into());
        report.phase = Phase::Running;
        report.start = Some(Start { at: fixtures::start_at(), ..Start::default() });
        fixtures::measured_in(&mut report).iterations = Some(50);
        let mut killed = fixtures::from_report(report);
        killed.status = Status::Ended(RunnerEnd::killed(None));
        let summary = fixtures::summary(&fixtures::outcome(vec![killed]));
        let value = |metric: &str| fixtures::measured(&summary).merged.value(metric, "count");
        assert_eq!(value("iterations"), Some(50.0));
        assert_eq!(value("http_reqs"), None);
    }
}
