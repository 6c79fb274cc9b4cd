//! How much of a run has failed. Failures are often quick, so they flatter its times and rates.

use super::own_failures::own_failed_share;
use crate::summary_file::SummaryFile;

/// If an earlier run's share of failures exceeds the new run's by more than this, it distorts the other numbers.
pub const MAX_EXTRA_FAILED_SHARE: f64 = 0.05;
/// From this share on, the median is that of the failures.
pub const HALF: f64 = 0.5;
/// Many scripts check a response's time besides its status, so half of the checks fail on a target that is only slow.
const NEARLY_ALL: f64 = 0.9;

/// The share of requests that failed, or of answers that the script found wrong, whichever is higher.
pub fn failed_share(run: &SummaryFile) -> f64 {
    failed_requests(run).max(wrong_answers(run))
}

/// Whether its times say only how quickly the target fails.
pub fn has_mostly_failed(run: &SummaryFile) -> bool {
    failed_requests(run) >= HALF || wrong_answers(run) >= NEARLY_ALL
}

/// Whether its VUs ran, but finished no request and no iteration.
pub fn has_only_hung(run: &SummaryFile) -> bool {
    let has = |metric| run.metrics.has_samples(metric);
    let has_times = run.metrics.trends().next().is_some();
    has("vus") && !has("iterations") && !has("http_reqs") && !has_times
}

pub fn had_more_failures(before: &SummaryFile, now: &SummaryFile) -> bool {
    failed_share(before) > failed_share(now) + MAX_EXTRA_FAILED_SHARE
}

/// A test that always fails as much, such as one of a rate limit, has had no outage.
pub fn was_outage(before: &SummaryFile, now: &SummaryFile) -> bool {
    failed_share(before) >= HALF && had_more_failures(before, now)
}

fn failed_requests(run: &SummaryFile) -> f64 {
    let without_requests = if has_only_hung(run) { 1.0 } else { 0.0 };
    run.failed_request_share().unwrap_or(without_requests)
}

fn wrong_answers(run: &SummaryFile) -> f64 {
    let failed_checks = 1.0 - run.metrics.value("checks", "rate").unwrap_or(1.0);
    failed_checks.max(own_failed_share(run))
}
