//! Which of the earlier runs a result is compared with.

use record::RunRecord;
use results::{ComparisonFinding, GateObstacle};

use super::baseline::{Baseline, Baselines, left_out};
use crate::same_plan::may_have_same_load;

/// The runs that can be used, and why each other run is left out. If no run can be used, the findings also say what
/// that means for the comparison.
pub fn usable_runs(
    now: &RunRecord,
    baselines: &Baselines,
    has_gate: bool,
) -> (Vec<Baseline>, Vec<ComparisonFinding>) {
    let is_itself = |run: &Baseline| run.file.is_same_run(now);
    if !baselines.runs.is_empty() && baselines.runs.iter().all(is_itself) {
        // A run can be shown next to itself, but that comparison must not pass a gate.
        let runs = if has_gate { Vec::new() } else { baselines.runs[..1].to_vec() };
        return (runs, vec![ComparisonFinding::OnlyItself { has_gate }]);
    }
    let mut runs = baselines.runs.clone();
    let mut findings = leave_out(&mut runs, |run| {
        if is_itself(run) {
            Some("it is the new run itself".to_owned())
        } else {
            run.why_unusable(
                now.tminus.stage.as_deref(),
                Some(now.skipped()),
                Some(now.is_start_only()),
            )
        }
    });
    let has_other_load = |run: &Baseline| !may_have_same_load(&run.file, now);
    findings.extend(leave_out_unless_all(&mut runs, has_other_load, "it planned another load"));
    let is_incomplete = |run: &Baseline| run.file.is_start_only() && !run.file.has_finished();
    findings.extend(leave_out_unless_all(&mut runs, is_incomplete, "it is incomplete"));
    let is_outage = |run: &Baseline| run.file.is_outage_beside(now);
    findings.extend(leave_out_unless_all(
        &mut runs,
        is_outage,
        "half or more of its requests or checks failed",
    ));
    if runs.is_empty() {
        findings.extend(why_nothing_is_compared(baselines, has_gate));
    }
    (runs, findings)
}

/// Removes the runs that `reason` rules out, and returns a finding for each reason.
pub fn leave_out(
    runs: &mut Vec<Baseline>,
    reason: impl Fn(&Baseline) -> Option<String>,
) -> Vec<ComparisonFinding> {
    let left_out = left_out(runs, &reason);
    runs.retain(|run| reason(run).is_none());
    left_out
        .into_iter()
        .map(ComparisonFinding::LeftOut)
        .collect()
}

/// A poor run counts only if there is nothing else.
fn leave_out_unless_all(
    runs: &mut Vec<Baseline>,
    is_poor: impl Fn(&Baseline) -> bool,
    why: &str,
) -> Vec<ComparisonFinding> {
    if runs.iter().all(&is_poor) {
        return Vec::new();
    }
    leave_out(runs, |run| is_poor(run).then(|| why.to_owned()))
}

fn why_nothing_is_compared(baselines: &Baselines, has_gate: bool) -> Option<ComparisonFinding> {
    let mismatches = baselines.ruled_out.clone();
    if mismatches.is_empty() {
        let obstacle = baselines
            .why_not_new
            .clone()
            .unwrap_or(GateObstacle::NoUsableBaseline);
        has_gate.then_some(ComparisonFinding::NotEvaluated(obstacle))
    } else {
        Some(ComparisonFinding::NothingCompared { mismatches, has_gate })
    }
}
