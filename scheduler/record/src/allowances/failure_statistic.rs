//! A threshold shows what counts as a failure in its Rate or Counter.

use protocol::{Attempts, Condition};

/// Which of a metric's numbers counts its failures.
#[derive(Clone, Copy, PartialEq)]
pub enum FailureStatistic {
    /// As in `errors: rate<0.1`.
    TrueSamples,
    /// As in `paid: rate>0.9`.
    FalseSamples,
    /// As in `errors: count<5`.
    Count,
}

impl FailureStatistic {
    /// None unless the condition is a limit on failures. `is_rate`: false for a Counter.
    pub fn limited_by(condition: &Condition, is_rate: bool) -> Option<Self> {
        let allows_none = condition.holds(0.0);
        if !is_rate {
            let is_upper_limit = allows_none && !condition.holds(f64::INFINITY);
            return is_upper_limit.then_some(Self::Count);
        }
        match (allows_none, condition.holds(1.0)) {
            (true, false) => Some(Self::TrueSamples),
            (false, true) => Some(Self::FalseSamples),
            (true, true) | (false, false) => None,
        }
    }
}

/// A script can count several failures in one attempt, so at most `all` have failed.
pub fn failures_among(failed: f64, all: f64) -> Attempts {
    Attempts { requests: all as u64, failed: failed.min(all) as u64 }
}
