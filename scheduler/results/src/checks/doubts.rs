//! Finds what k6 lets pass, but what can make a result worthless. None of it fails a run.

use model::{StageKind, StageOutcome};
use record::RunnerRow;

use super::quality_checks::measured_doubts;
use super::totals_checks::counted_doubts;
use crate::findings::finding::Finding;
use crate::observed::target_activity::TargetActivity;
use crate::observed::target_workload::Workload;
use crate::summary::StageNumbers;

pub(crate) fn old_result(outcome: &StageOutcome) -> Option<Finding> {
    let plan = outcome.plan.as_ref().filter(|_| outcome.is_old)?;
    Some(Finding::OldResult(plan.start_at))
}

pub(crate) fn target_doubts(target: &TargetActivity) -> Vec<Finding> {
    let notes = target.notes.iter().cloned();
    let mut findings: Vec<_> = notes.map(Finding::TargetNotObserved).collect();
    let mut workloads = target.workloads_and_containers();
    if workloads.any(Workload::was_disrupted) {
        findings.push(Finding::TargetDisrupted);
    }
    findings
}

/// The doubts about the load, in the order in which a verdict names them. `known`: the findings so far.
pub(crate) fn doubts(
    numbers: &StageNumbers,
    runners: &[RunnerRow],
    known: &[Finding],
    kind: StageKind,
) -> Vec<Finding> {
    match numbers {
        StageNumbers::Measured(measured) => measured_doubts(measured, runners, known, kind),
        StageNumbers::Counted(counted) => counted_doubts(counted, kind),
    }
}
