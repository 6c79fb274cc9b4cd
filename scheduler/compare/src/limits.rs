//! Where the target of a stress test gave way. The totals of such a run measure mostly the overshoot.

use record::RunRecord;
use results::{LimitRange, LoadLimit};

use crate::margin::MIN_FACTOR;
use crate::same_plan::may_have_same_load;

pub struct StressTest<'a> {
    pub run: &'a RunRecord,
    pub limit: LoadLimit<'a>,
    /// The target's limit lies between these loads. `low` is 0 if no load held, and `high` is infinite if the target
    /// never gave way.
    pub low: f64,
    pub high: f64,
}

/// The earlier runs that have the new run's plan, and whose limits can be held against its limit.
pub fn comparable_by_limit<'a>(now: &RunRecord, before: &[&'a RunRecord]) -> Vec<&'a RunRecord> {
    let Some(new) = StressTest::from_run(now) else {
        return Vec::new();
    };
    let tests = before.iter().copied().filter_map(StressTest::from_run);
    tests
        .filter(|old| may_have_same_load(old.run, now))
        .filter(|old| old.is_comparable_by_limit(&new) || new.is_comparable_by_limit(old))
        .map(|old| old.run)
        .collect()
}

impl<'a> StressTest<'a> {
    /// An outage in which no load held shows no limit, and is compared by its failures.
    fn from_run(run: &'a RunRecord) -> Option<Self> {
        Self::even_of_outage(run).filter(|test| test.limit.held().is_some() || !run.is_outage())
    }

    pub fn even_of_outage(run: &'a RunRecord) -> Option<Self> {
        let limit = load_limit(run)?;
        let load = |step| limit.measure.top(step);
        let (low, high) = match limit.range {
            LimitRange::Between { low, high, .. } => (load(low), load(high)),
            LimitRange::NotReached { highest_held } => (load(highest_held), f64::INFINITY),
            LimitRange::Unknown { first_given_way } => (0.0, load(first_given_way?)),
        };
        Some(Self { run, limit, low, high })
    }

    /// Whether this test found a limit, and the `other` test either found one too, or shows whether its limit is above
    /// or below this test's.
    fn is_comparable_by_limit(&self, other: &StressTest) -> bool {
        let is_other_placed = match other.limit.range {
            LimitRange::Between { .. } => true,
            LimitRange::NotReached { .. } => other.low > self.limit.measure.top(self.limit.peak),
            LimitRange::Unknown { .. } => self.lies_above(other),
        };
        has_limit(self.run) && is_other_placed
    }

    /// An unchanged target gives way one step earlier or later, so ranges that touch are the same limit.
    pub fn lies_above(&self, other: &StressTest) -> bool {
        self.low > MIN_FACTOR * other.high
    }
}

/// Whether one of its loads held, and the target gave way at a higher one.
pub fn has_limit(run: &RunRecord) -> bool {
    load_limit(run).is_some_and(|limit| matches!(limit.range, LimitRange::Between { .. }))
}

/// Whether it failed as a stress test is meant to: it has a limit, and only its thresholds failed.
pub fn has_failed_at_limit(run: &RunRecord) -> bool {
    run.tminus.exit_code == Some(protocol::exit::THRESHOLDS)
        && run.tminus.failed_at_limit == Some(true)
        && has_limit(run)
        && !run.lacks_runners()
}

pub fn load_limit(run: &RunRecord) -> Option<LoadLimit<'_>> {
    let steps = &run.tminus.run.steps;
    if is_judged(run) {
        LoadLimit::from_steps(steps)
    } else {
        LoadLimit::without_thresholds(steps)
    }
}

/// Whether thresholds have marked any of its steps.
pub fn is_judged(run: &RunRecord) -> bool {
    run.tminus.run.steps.iter().any(|step| step.holds.is_some())
}
