//! Says whether the totals of `--start-only` are whole, and whether k6 has dropped load. Neither fails a run.

use model::{Outcome, RunnerState, StageKind};
use protocol::RunnerTotals;

use super::runner_checks::is_armed;
use crate::{Assessment, Finding, RunnerRow, StageTotals};

/// From this share on, dropped iterations are a warning.
const MANY_DROPPED: f64 = 0.01;

impl Assessment {
    /// Call this when all runners have ended, and each has its row.
    pub(super) fn add_totals(&mut self, outcome: &Outcome) {
        let Some(start_only) = &mut self.start_only else {
            return;
        };
        let mut lacking = Vec::new();
        for (row, runner) in self.runners.iter_mut().zip(&outcome.runners) {
            if row.has_started || is_armed(runner) {
                row.totals = own_totals(runner, &outcome.runners).cloned();
                if row.totals.is_none() {
                    lacking.push(runner.name.clone());
                }
            }
        }
        let known: Vec<_> = self.runners.iter().flat_map(|row| &row.totals).collect();
        start_only.totals = StageTotals::new(&known);
        start_only.runners_without_totals = lacking.len();

        // In its own warm-up, tminus may turn the summary off, or end the load early, which drops iterations.
        if outcome.kind == StageKind::AddedWarmUp {
            return;
        }
        if let Some(totals) = &start_only.totals {
            self.findings.extend(many_dropped(totals, &self.runners));
        }
        if !lacking.is_empty() {
            self.findings.push(Finding::NoTotals(lacking));
        }
    }
}

/// Pods that export to one path on a shared volume can read each other's file. That shows in equal rates, because k6
/// times its test to the nanosecond.
fn own_totals<'a>(runner: &'a RunnerState, all: &[RunnerState]) -> Option<&'a RunnerTotals> {
    let totals = reported_totals(runner)?;
    let rate = totals
        .counts
        .requests_per_second
        .or(totals.counts.iterations_per_second);
    let equal = all
        .iter()
        .filter(|other| reported_totals(other) == Some(totals));
    let is_shared = rate.is_some_and(|rate| rate > 0.0) && equal.count() > 1;
    (!is_shared).then_some(totals)
}

fn reported_totals(runner: &RunnerState) -> Option<&RunnerTotals> {
    runner.report.as_ref()?.totals.as_ref()
}

fn many_dropped(totals: &StageTotals, runners: &[RunnerRow]) -> Option<Finding> {
    if totals.counts.dropped_share() < MANY_DROPPED {
        return None;
    }
    let weakest = runners.iter().min_by(|a, b| a.compare_load(b))?;
    Some(Finding::ManyDropped { counts: totals.counts, weakest: weakest.runner.clone() })
}
