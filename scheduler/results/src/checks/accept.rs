//! `--accept`: a test that fails only the gate passes, and becomes the start of its history's baseline.

use protocol::exit;

use crate::compared::comparison_finding::ComparisonFinding;
use crate::findings::finding::Finding;
use crate::findings::runner_finding::RunnerFinding;
use crate::summary::Summary;

/// Does nothing unless the gate is the only reason why the build would fail. Call this after all other excuses.
///
/// - `flaw`: why the run could not be a baseline.
/// - `is_in_command`: whether a command may yet ignore the script's thresholds. Their failures stay.
pub(crate) fn accept_regressions(
    summary: &mut Summary,
    allowed_change: f64,
    flaw: Option<&'static str>,
    is_in_command: bool,
) {
    let is_left_to_command = |finding: &Finding| is_in_command && is_missed_threshold(finding);
    let failures = summary
        .findings
        .iter()
        .filter(|finding| finding.is_failure() && !is_left_to_command(finding));
    let acceptable: Option<Vec<_>> = failures.map(as_acceptable).collect();
    let Some(failures) = acceptable.filter(|failures| !failures.is_empty()) else {
        return;
    };
    if let Some(flaw) = flaw {
        summary
            .findings
            .push(Finding::Comparison(ComparisonFinding::NotAccepted(flaw)));
        return;
    }
    summary
        .findings
        .retain(|finding| as_acceptable(finding).is_none());
    let has_missed_thresholds = summary.verdict().has_failed();
    let accepted = ComparisonFinding::Accepted { failures, allowed_change, has_missed_thresholds };
    summary.findings.push(Finding::Comparison(accepted));
    for row in &mut summary.differences {
        row.fails = false;
    }
}

fn as_acceptable(finding: &Finding) -> Option<ComparisonFinding> {
    match finding {
        Finding::Comparison(failure) if failure.is_acceptable() => Some(failure.clone()),
        _ => None,
    }
}

/// Whether plain k6 would exit with 99 for it.
fn is_missed_threshold(finding: &Finding) -> bool {
    match finding {
        Finding::ThresholdFailed(threshold) => !threshold.is_added,
        Finding::Runner(_, RunnerFinding::EndedByThreshold { .. }) => true,
        Finding::Runner(_, RunnerFinding::Failed(end)) => end.code == exit::THRESHOLDS,
        _ => false,
    }
}

impl Summary {
    /// What `--baseline-fail` allowed, if `--accept` has excused it, and nothing but the script's thresholds fails the test.
    pub fn accepted_change(&self) -> Option<f64> {
        let allowed_change = self.findings.iter().find_map(|finding| match finding {
            Finding::Comparison(ComparisonFinding::Accepted { allowed_change, .. }) => {
                Some(*allowed_change)
            }
            _ => None,
        });
        let mut failures = self.findings.iter().filter(|finding| finding.is_failure());
        allowed_change.filter(|_| failures.all(is_missed_threshold))
    }
}
