//! `tminus compare`: the comparison of `--baseline`, for runs that are all over.

use super::baseline::{Baseline, Baselines, runs_needed};
use super::compare_limit::compare_limit;
use super::compare_run::{Comparison, choose_runs, compare, judge_regressions};
use super::comparison_finding::ComparisonFinding;
use crate::Verdict;
use crate::summary_file::SummaryFile;

pub struct FinishedRuns {
    /// The run that is compared with the others.
    pub after: Baseline,
    pub comparison: Comparison,
    /// `--baseline-fail`
    pub allowed_change: Option<f64>,
}

impl FinishedRuns {
    pub fn compare(
        mut before: Vec<Baseline>,
        after: Baseline,
        allowed_change: Option<f64>,
    ) -> Self {
        let has_gate = allowed_change.is_some();
        // Whoever has mended a script that threw may want to see the difference. Only a gate must not rely on such a run.
        if !has_gate && before.iter().all(|run| run.file.threw_throughout()) {
            before.iter_mut().for_each(|run| run.flaw = None);
        }
        let baselines = Baselines::chosen(before, &after.file.scripts(), has_gate);
        let mut comparison = match &after.file.tminus.limit {
            Some(limit) => compare_searches(&after.file, &limit.unit, &baselines, allowed_change),
            None => compare(&after.file, &baselines, allowed_change),
        };
        let exit_code = after.file.tminus.exit_code.unwrap_or(0);
        if has_gate && exit_code != 0 {
            let path = after.name().to_owned();
            comparison
                .findings
                .push(ComparisonFinding::FailedItself { path, exit_code });
        }
        Self { after, comparison, allowed_change }
    }

    /// Only `--baseline-fail` can fail a comparison.
    pub fn verdict(&self) -> Verdict {
        Verdict::of_severities(
            self.comparison
                .findings
                .iter()
                .map(ComparisonFinding::severity),
        )
    }
}

/// The metrics of a search are those of its best trial, each at another load. So only the limits are compared.
fn compare_searches(
    now: &SummaryFile,
    unit: &str,
    baselines: &Baselines,
    allowed_change: Option<f64>,
) -> Comparison {
    let (mut runs, mut findings) = choose_runs(now, &baselines.runs);
    for run in runs.iter().filter(|run| run.limit(unit).is_none()) {
        let why = "it has no maximum load in the same unit".to_owned();
        findings.push(ComparisonFinding::LeftOut { path: run.name().to_owned(), why });
    }
    runs.retain(|run| run.limit(unit).is_some());
    let difference = now
        .highest_load()
        .and_then(|load| compare_limit(load, unit, &runs, allowed_change));
    let mut differences = Vec::from_iter(difference);
    findings.extend(judge_regressions(&mut differences, runs_needed(&runs)));
    Comparison { runs, differences, steps: None, findings }
}
