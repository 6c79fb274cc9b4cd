//! Which failures a script allows, by its thresholds on a Rate such as `http_req_failed` or `checks`.

use protocol::{Attempts, Condition, without_tags};

/// A few failures are normal. From this share on, they need a threshold that allows them.
pub const MANY_FAILED_REQUESTS: f64 = 0.01;

/// From this share on, the median is that of the failures.
const HALF: f64 = 0.5;

pub const CHECKS: &str = "checks";

/// What a threshold says about the failures among its samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureAllowance {
    /// It sets how many may fail.
    Limit,
    /// It cannot fail, and is on a whole metric. That turns the warning off, but does not show that a load held.
    Waiver,
    /// It cannot fail, and has tags: scripts add `rate>=0` only to make k6 show the submetric.
    Nothing,
}

impl FailureAllowance {
    pub fn from_threshold(metric: &str, expression: &str) -> Self {
        let can_fail = Condition::parse(expression)
            .is_some_and(|condition| !condition.holds(0.0) || !condition.holds(1.0));
        if can_fail {
            Self::Limit
        } else if without_tags(metric) == metric {
            Self::Waiver
        } else {
            Self::Nothing
        }
    }
}

pub fn are_many_failed(attempts: Attempts) -> bool {
    attempts
        .failed_share()
        .is_some_and(|share| share >= MANY_FAILED_REQUESTS)
}

/// Whether failures dominate a run, a step, or the requests of one name.
pub fn are_most(failed_share: f64) -> bool {
    failed_share >= HALF
}

/// Whether a threshold on `selection`, which may have tags, allows any failures in this metric.
pub fn allows_failures(selection: &str, expression: &str, metric: &str) -> bool {
    without_tags(selection) == metric
        && FailureAllowance::from_threshold(selection, expression) != FailureAllowance::Nothing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_threshold_that_can_fail_is_a_limit() {
        for (metric, expression, expected) in [
            ("http_req_failed", "rate<0.5", FailureAllowance::Limit),
            ("http_req_failed{scenario:a}", "rate==0", FailureAllowance::Limit),
            ("http_req_failed{scenario:refused}", "rate>0.9", FailureAllowance::Limit),
            ("http_req_failed{scenario:a}", "rate>=0", FailureAllowance::Nothing),
            ("http_req_failed{name:a}", "rate<=1", FailureAllowance::Nothing),
            ("browser_http_req_failed{scenario:a}", "rate<5", FailureAllowance::Nothing),
            ("checks", "rate>0.9", FailureAllowance::Limit),
            ("checks", "rate>=0", FailureAllowance::Waiver),
        ] {
            assert_eq!(
                FailureAllowance::from_threshold(metric, expression),
                expected,
                "{metric} {expression}"
            );
        }
    }
}
