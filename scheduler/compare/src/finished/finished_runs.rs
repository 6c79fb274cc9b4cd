//! Compares a run that is over with earlier ones.

use record::RunRecord;
use results::{Comparison, ComparisonFinding, Verdict};

use crate::comparison::compare_and_list_runs;
use crate::comparison::compare_limit::compare_searches;
use crate::runs::baseline::{Baseline, Baselines, NewRun};
use crate::runs::usable_runs::{leave_out, usable_runs};
use crate::test_id::TestId;

pub struct FinishedRuns {
    /// The earlier runs that could be used.
    pub before: Vec<Baseline>,
    /// The run that is compared with the others.
    pub after: Baseline,
    pub comparison: Comparison,
    /// The share that `--baseline-fail` allows. None without that option.
    pub allowed_change: Option<f64>,
}

impl FinishedRuns {
    pub fn compare(before: Vec<Baseline>, after: Baseline, allowed_change: Option<f64>) -> Self {
        let new_run = NewRun {
            test: TestId::from_file(&after.file),
            is_start_only: after.file.is_start_only(),
            is_in_suite: false,
            has_gate: allowed_change.is_some(),
        };
        Self::with_counterparts(Baselines::chosen(before, &new_run), after, allowed_change)
    }

    pub(super) fn with_counterparts(
        mut baselines: Baselines,
        after: Baseline,
        allowed_change: Option<f64>,
    ) -> Self {
        let has_gate = allowed_change.is_some();
        // Whoever has mended a script that threw, or a target that held no load, may want to see the difference. Only a
        // gate must not rely on such a run.
        let is_broken = |run: &Baseline| run.file.threw_throughout() || run.file.has_held_no_load();
        if !has_gate && baselines.runs.iter().all(is_broken) {
            baselines.runs.iter_mut().for_each(|run| run.flaw = None);
        }
        let (mut comparison, before) = match &after.file.tminus.limit {
            Some(limit) => {
                compare_with_searches(&after.file, &limit.unit, &baselines, allowed_change)
            }
            None => compare_and_list_runs(&after.file, &baselines, allowed_change),
        };
        let exit_code = after.file.tminus.exit_code.unwrap_or(0);
        if has_gate && exit_code != 0 {
            let path = after.name().to_owned();
            comparison
                .findings
                .push(ComparisonFinding::FailedItself { path, exit_code });
        }
        Self { before, after, comparison, allowed_change }
    }

    /// Only `--baseline-fail` can fail a comparison.
    pub fn verdict(&self) -> Verdict {
        Verdict::from_severities(
            self.comparison
                .findings
                .iter()
                .map(ComparisonFinding::severity),
        )
    }
}

/// Also returns the earlier searches that could be used.
fn compare_with_searches(
    now: &RunRecord,
    unit: &str,
    baselines: &Baselines,
    allowed_change: Option<f64>,
) -> (Comparison, Vec<Baseline>) {
    let (mut runs, mut findings) = usable_runs(now, baselines, allowed_change.is_some());
    let why = "it has no maximum load in the same unit";
    findings.extend(leave_out(&mut runs, |run| run.limit(unit).is_none().then(|| why.to_owned())));
    let mut comparison = compare_searches(now.load_to_compare(), unit, &runs, allowed_change);
    comparison.findings.splice(..0, findings);
    (comparison, runs)
}
