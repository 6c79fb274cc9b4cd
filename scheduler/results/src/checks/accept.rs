//! `--accept`: a test that fails only the gate passes, and becomes the start of its history's baseline.

use crate::compared::comparison_finding::ComparisonFinding;
use crate::findings::finding::Finding;
use crate::summary::Summary;

/// Does nothing unless the gate is the only reason why the test fails. Call this after all other excuses.
///
/// `flaw`: why the run could not be a baseline.
pub(crate) fn accept_regressions(
    summary: &mut Summary,
    allowed_change: f64,
    flaw: Option<&'static str>,
) {
    let failures = summary
        .findings
        .iter()
        .filter(|finding| finding.is_failure());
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
    summary.findings.retain(|finding| !finding.is_failure());
    summary
        .findings
        .push(Finding::Comparison(ComparisonFinding::Accepted { failures, allowed_change }));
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

impl Summary {
    /// What `--baseline-fail` allowed, if `--accept` has excused it, and nothing else has failed the test since.
    pub fn accepted_change(&self) -> Option<f64> {
        let allowed_change = self.findings.iter().find_map(|finding| match finding {
            Finding::Comparison(ComparisonFinding::Accepted { allowed_change, .. }) => {
                Some(*allowed_change)
            }
            _ => None,
        });
        allowed_change.filter(|_| !self.verdict().has_failed())
    }
}
