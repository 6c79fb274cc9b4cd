//! Whether a run was an outage. Failures are often quick, so they flatter its times and rates.

use super::RunRecord;
use super::own_failures::own_failed_share;
use crate::allowances::allowed_failures::are_most;

/// Many scripts check a response's time besides its status, so half of the checks fail on a target that is only slow.
const NEARLY_ALL: f64 = 0.9;
/// A share of failures that exceeds another by more than this distorts the other numbers.
pub const FAR_MORE_FAILURES: f64 = 0.05;

impl RunRecord {
    /// Whether its times say only how quickly the target fails.
    pub fn is_outage(&self) -> bool {
        are_most(self.unserved_share()) || self.wrong_share() >= NEARLY_ALL
    }

    /// Beside a healthier run, half of the checks are enough. A test that always fails as much, such as one of a rate
    /// limit, has had no outage.
    pub fn is_outage_beside(&self, other: &Self) -> bool {
        are_most(self.failed_share()) && are_far_more(self.failed_share(), other.failed_share())
    }

    /// Whether the outage was the script's own. Its numbers are then not those of the test.
    pub fn threw_throughout(&self) -> bool {
        self.exception_share()
            .is_some_and(|share| share >= NEARLY_ALL)
    }

    /// The share of requests that failed, or of answers that the script found wrong, whichever is higher.
    pub fn failed_share(&self) -> f64 {
        self.unserved_share().max(self.wrong_share())
    }

    /// Whether its VUs ran, but finished no request and no iteration.
    pub fn has_only_hung(&self) -> bool {
        let has = |metric| self.metrics.has_samples(metric);
        let has_times = self.metrics.trends().next().is_some();
        let has_run = has("vus") || self.tminus.run.totals.is_some();
        has_run && !has("iterations") && !has("http_reqs") && !has_times
    }

    fn unserved_share(&self) -> f64 {
        let without_requests = if self.has_only_hung() { 1.0 } else { 0.0 };
        self.failed_request_share().unwrap_or(without_requests)
    }

    fn wrong_share(&self) -> f64 {
        let failed_checks = 1.0 - self.metrics.value("checks", "rate").unwrap_or(1.0);
        failed_checks.max(own_failed_share(self))
    }
}

pub fn are_far_more(failed_share: f64, other_share: f64) -> bool {
    failed_share > other_share + FAR_MORE_FAILURES
}
