//! Chooses what to compare. The totals of a run that overloads its target measure mostly the overshoot.

use super::same_plan::may_have_same_load;
use crate::differences::compared_value::MIN_FACTOR;
use crate::steps::load_limit::{LimitRange, LoadLimit};
use crate::summary_file::SummaryFile;

pub enum Basis<'a> {
    Totals,
    /// What k6 has counted by itself, with `--start-only`.
    Counts,
    /// The new run, and then at least one earlier run, sorted by the load that held.
    Limits(Vec<StressTest<'a>>),
}

pub struct StressTest<'a> {
    pub run: &'a SummaryFile,
    pub limit: LoadLimit<'a>,
    /// The target's limit lies between these loads. `low` is 0 if no load held, and `high` is infinite if the target
    /// never gave way.
    pub low: f64,
    pub high: f64,
}

pub fn basis<'a>(now: &'a SummaryFile, before: &[&'a SummaryFile]) -> Basis<'a> {
    if now.is_start_only() {
        return Basis::Counts;
    }
    let Some(new) = StressTest::from_run(now) else {
        return Basis::Totals;
    };
    let mut tests: Vec<_> = before
        .iter()
        .filter_map(|run| StressTest::from_run(run))
        .collect();
    tests.retain(|old| may_have_same_load(old.run, now));
    tests.retain(|old| old.is_comparable_by_limit(&new) || new.is_comparable_by_limit(old));
    if 2 * tests.len() <= before.len() {
        return Basis::Totals;
    }
    tests.sort_by(|one, other| one.low.total_cmp(&other.low));
    tests.insert(0, new);
    Basis::Limits(tests)
}

impl<'a> StressTest<'a> {
    /// An outage in which no load held shows no limit, and is compared by its failures.
    fn from_run(run: &'a SummaryFile) -> Option<Self> {
        Self::even_of_outage(run).filter(|test| test.limit.held().is_some() || !run.is_outage())
    }

    pub fn even_of_outage(run: &'a SummaryFile) -> Option<Self> {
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
    fn is_comparable_by_limit(&self, other: &Self) -> bool {
        let is_other_placed = match other.limit.range {
            LimitRange::Between { .. } => true,
            LimitRange::NotReached { .. } => other.low > self.limit.measure.top(self.limit.peak),
            LimitRange::Unknown { .. } => self.lies_above(other),
        };
        self.run.has_limit() && is_other_placed
    }

    /// An unchanged target gives way one step earlier or later, so ranges that touch are the same limit.
    pub fn lies_above(&self, other: &Self) -> bool {
        self.low > MIN_FACTOR * other.high
    }
}

impl SummaryFile {
    /// Whether one of its loads held, and the target gave way at a higher one.
    pub(crate) fn has_limit(&self) -> bool {
        load_limit(self).is_some_and(|limit| matches!(limit.range, LimitRange::Between { .. }))
    }

    /// Whether it failed as a stress test is meant to: it has a limit, and only its thresholds failed.
    pub(crate) fn has_failed_at_limit(&self) -> bool {
        self.tminus.exit_code == Some(protocol::exit::THRESHOLDS)
            && self.tminus.failed_at_limit == Some(true)
            && self.has_limit()
            && !self.lacks_runners()
    }
}

pub fn load_limit(run: &SummaryFile) -> Option<LoadLimit<'_>> {
    let steps = &run.tminus.run.steps;
    if is_judged(run) {
        LoadLimit::from_steps(steps)
    } else {
        LoadLimit::without_thresholds(steps)
    }
}

/// Whether thresholds have marked any of its steps.
pub fn is_judged(run: &SummaryFile) -> bool {
    run.tminus.run.steps.iter().any(|step| step.holds.is_some())
}
