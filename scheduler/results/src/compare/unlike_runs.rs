//! Why runs with `--start-only` get no conclusion. Totals cannot show what another load or a missing runner has changed.

use super::compared_runs::ComparedRuns;
use super::same_plan::due_iterations;
use crate::merge::scenario_rows::ScenarioRow;
use crate::summary_file::SummaryFile;

#[derive(Debug, Clone)]
pub enum UnlikeRuns {
    /// The new run, or else the baseline, lacks runners or totals, or ended with an error.
    Incomplete {
        is_new_run: bool,
    },
    OtherPlan {
        before: Vec<ScenarioRow>,
        now: Vec<ScenarioRow>,
    },
    /// A result does not say what it planned.
    UnknownPlan,
}

impl UnlikeRuns {
    /// How the runs differ. None if the runs are alike, or ran without `--start-only`.
    pub(super) fn find(runs: &ComparedRuns) -> Option<Self> {
        let now = runs.now;
        if !now.is_start_only() {
            None
        } else if !runs.all().all(SummaryFile::has_finished) {
            Some(Self::Incomplete { is_new_run: !now.has_finished() })
        } else if !runs.have_same_plan() {
            Some(Self::OtherPlan { before: runs.before[0].scenarios(), now: now.scenarios() })
        } else if !runs
            .all_before(|before| are_plans_known(before, now) || have_same_work(before, now))
        {
            Some(Self::UnknownPlan)
        } else {
            None
        }
    }
}

fn are_plans_known(before: &SummaryFile, now: &SummaryFile) -> bool {
    before.tminus.run.plan.is_some() && now.tminus.run.plan.is_some()
}

/// Whether both runs had the same script and as many iterations due. k6 may start one more iteration in each runner,
/// just as the time ends.
fn have_same_work(before: &SummaryFile, now: &SummaryFile) -> bool {
    let (Some(due_before), Some(due_now)) = (due_iterations(before), due_iterations(now)) else {
        return false;
    };
    before.script_content() == now.script_content()
        && (due_now - due_before).abs() <= now.tminus.run.started as f64
}
