//! Which runs of a test can be held against each other, and their values.

use record::RunRecord;
use record::summary_file::LimitFields;

use super::PastRun;
use crate::limits::{StressTest, has_limit};
use crate::margin::{MIN_FACTOR, Margin};
use crate::same_plan::may_have_same_load;
use crate::values::{Basis, Value, values};

/// A run is held against only this many of the latest plans and of their runs, so that time grows as the history does.
pub const MAX_LOOK_BACK: usize = 10;

/// The runs of one test that have one plan, oldest first. Each has the position of its build.
pub struct Plan<'a> {
    pub runs: Vec<(usize, &'a PastRun)>,
    basis: Basis<'a>,
}

impl<'a> Plan<'a> {
    /// `runs`: oldest first.
    pub fn for_all_runs(runs: impl Iterator<Item = (usize, &'a PastRun)>) -> Vec<Self> {
        // The one that was used last is the last.
        let mut plans: Vec<Vec<_>> = Vec::new();
        for (build, run) in runs {
            let mut latest = (0..plans.len()).rev().take(MAX_LOOK_BACK);
            let fitting = latest.find(|position| fits(&plans[*position], &run.file));
            let mut plan = fitting.map_or_default(|position| plans.remove(position));
            plan.push((build, run));
            plans.push(plan);
        }
        plans.into_iter().map(Self::new).collect()
    }

    fn new(runs: Vec<(usize, &'a PastRun)>) -> Self {
        let newest_first: Vec<_> = runs.iter().rev().map(|(_build, run)| &*run.file).collect();
        Self { runs, basis: Basis::new(&newest_first, lowest_limit(&newest_first)) }
    }

    /// The values of each run, with its build.
    pub fn values(&self) -> impl Iterator<Item = (usize, &'a PastRun, Vec<Value>)> {
        self.runs
            .iter()
            .map(|(build, run)| (*build, *run, values(&run.file, &self.basis)))
    }
}

/// A run that does not tell its plan fits any, so one run is not enough to ask.
fn fits(plan: &[(usize, &PastRun)], run: &RunRecord) -> bool {
    let latest = plan.iter().rev().take(MAX_LOOK_BACK);
    latest
        .chain(plan.first())
        .all(|(_build, earlier)| have_same_plan(&earlier.file, run))
}

/// The highest load that held in each run. None unless they are stress tests, and a bad night does not make them so.
fn lowest_limit(runs: &[&RunRecord]) -> Option<f64> {
    let with_limit: Vec<_> = runs.iter().filter(|run| has_limit(run)).collect();
    let limits = with_limit
        .iter()
        .filter_map(|run| Some(StressTest::even_of_outage(run)?.low));
    limits
        .reduce(f64::min)
        .filter(|_| 3 * with_limit.len() >= runs.len())
}

fn have_same_plan(before: &RunRecord, now: &RunRecord) -> bool {
    // Each of these changes the latencies.
    let setting = |run: &RunRecord| (run.is_start_only(), run.is_interleaved(), run.skipped());
    if setting(before) != setting(now) {
        return false;
    }
    // Thresholds decide where a limit lies.
    let has_any_limit = |run: &RunRecord| has_limit(run) || run.highest_load().is_some();
    if has_any_limit(before)
        && has_any_limit(now)
        && before.metrics.thresholds() != now.metrics.thresholds()
    {
        return false;
    }
    match (&before.tminus.limit, &now.tminus.limit) {
        (Some(one), Some(other)) => !is_capped_below(one, other) && !is_capped_below(other, one),
        _ => may_have_same_load(before, now),
    }
}

/// Whether a search held its script's full load, and the `other` script asks for more.
fn is_capped_below(search: &LimitFields, other: &LimitFields) -> bool {
    let (Some(full_load), None, Some(others)) = (search.whole_load, search.fails, other.whole_load)
    else {
        return false;
    };
    full_load < others && Margin::new(MIN_FACTOR).separates(full_load, others)
}
