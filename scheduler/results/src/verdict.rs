//! The verdict: whether a stage, a run or a command passed. It is a function of the findings, and is never stored.

pub mod exit_reason;

use serde::{Deserialize, Serialize};

use crate::search::Search;
use crate::{ExitReason, Finding, Severity};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Passed,
    /// It passed, with warnings. Reports show this in amber.
    Doubtful,
    Failed(ExitReason),
}

impl Verdict {
    /// The worst severity decides. Of equally bad failures, it is the first.
    pub fn of_severities(severities: impl IntoIterator<Item = Severity>) -> Self {
        let mut reason = ExitReason::Passed;
        let mut has_warning = false;
        for severity in severities {
            match severity {
                Severity::Note => {}
                Severity::Warning => has_warning = true,
                Severity::Failure(failure) => reason = reason.or_worse(failure),
            }
        }
        if reason != ExitReason::Passed {
            Self::Failed(reason)
        } else if has_warning {
            Self::Doubtful
        } else {
            Self::Passed
        }
    }

    pub fn of_findings(findings: &[Finding]) -> Self {
        Self::of_severities(findings_that_count(findings).map(Finding::severity))
    }

    pub fn of_search(search: &Search) -> Self {
        let mut severities = vec![Severity::Failure(search.exit_reason())];
        let is_within_noise = search
            .difference
            .as_ref()
            .is_some_and(|limit| limit.is_within_noise);
        if is_within_noise || !search.history_ruled_out.is_empty() {
            severities.push(Severity::Warning);
        }
        Self::of_severities(severities)
    }

    pub fn reason(self) -> ExitReason {
        match self {
            Self::Passed | Self::Doubtful => ExitReason::Passed,
            Self::Failed(reason) => reason,
        }
    }

    pub fn exit_code(self) -> u8 {
        self.reason().exit_code()
    }

    pub fn has_failed(self) -> bool {
        matches!(self, Self::Failed(_))
    }
}

/// The first finding that is the reason for the exit code. None if that is 0.
pub(crate) fn deciding_finding(findings: &[Finding]) -> Option<&Finding> {
    let failure = Severity::Failure(Verdict::of_findings(findings).reason());
    findings_that_count(findings).find(|finding| finding.severity() == failure)
}

/// An error that ends a stage for all runners also causes their problems, such as being killed. So only that error
/// counts then, and the stages before.
fn findings_that_count(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    let is_stage_error = |finding: &Finding| matches!(finding, Finding::StageFailed(_));
    let has_stage_error = findings.iter().any(is_stage_error);
    findings.iter().filter(move |finding| {
        !has_stage_error || is_stage_error(finding) || matches!(finding, Finding::EarlierStage(_))
    })
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use model::{RunnerEnd, Stage};

    use super::*;
    use crate::Mismatch;
    use crate::search::calculated_targets::{answers, search_on};
    use crate::{RunnerFinding, StageProblem, samples};

    fn runner_fails(code: u8) -> Finding {
        let end = RunnerEnd { code, reason: None, at: None };
        Finding::Runner("a".into(), RunnerFinding::Failed(end))
    }

    fn stage_fails(reason: ExitReason) -> Finding {
        Finding::StageFailed(StageProblem {
            error: "an error".to_owned(),
            reason,
            had_start_time: true,
            is_explained_by_runners: false,
        })
    }

    fn earlier(stage: &str, finding: Finding) -> Finding {
        let mut summary = samples::summary(&samples::outcome(Vec::new()));
        summary.kind = Stage::named(&[stage.into(), "main".into()])[0].kind;
        summary.findings = vec![finding];
        Finding::EarlierStage(Rc::new(summary))
    }

    #[test]
    fn the_worst_finding_of_any_stage_decides_in_any_order() {
        use ExitReason::{Aborted, Incomplete, NoQuorum, Runner, ThresholdFailed};
        use Verdict::{Doubtful, Failed, Passed};
        let note = || Finding::PartialRows(1);
        let warning = || Finding::Stuck(1);
        let missing = || Finding::NeverAppeared { runners: 1 };
        for (mut findings, expected) in [
            (vec![], Passed),
            (vec![note()], Passed),
            (vec![note(), warning()], Doubtful),
            (vec![warning(), missing()], Failed(Incomplete)),
            (vec![missing(), runner_fails(99)], Failed(ThresholdFailed)),
            (vec![runner_fails(99), runner_fails(137)], Failed(Runner(137))),
            (vec![runner_fails(137), stage_fails(Aborted)], Failed(Aborted)),
            (vec![runner_fails(99), stage_fails(Incomplete)], Failed(Incomplete)),
            (vec![earlier("search", note())], Passed),
            (vec![earlier("search", warning())], Doubtful),
            (vec![earlier("warm-up", warning())], Passed),
            (vec![earlier("warm-up", missing()), warning()], Failed(Incomplete)),
            (vec![earlier("search", missing()), runner_fails(99)], Failed(ThresholdFailed)),
            (
                vec![earlier("search", runner_fails(137)), stage_fails(NoQuorum)],
                Failed(Runner(137)),
            ),
        ] {
            assert_eq!(Verdict::of_findings(&findings), expected, "{findings:?}");
            findings.reverse();
            assert_eq!(Verdict::of_findings(&findings), expected, "{findings:?}");
            assert_eq!(deciding_finding(&findings).is_some(), expected.has_failed());
        }
    }

    #[test]
    fn a_search_that_could_not_be_compared_is_amber() {
        let mut search =
            search_on(|load, _second| answers(load, if load < 100.0 { 10.0 } else { 900.0 }));
        assert_eq!(Verdict::of_search(&search), Verdict::Passed);
        search.history_ruled_out.push(Mismatch::OtherUnit);
        assert_eq!(Verdict::of_search(&search), Verdict::Doubtful);
    }
}
