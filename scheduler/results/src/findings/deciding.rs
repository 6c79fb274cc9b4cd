//! Which findings decide the verdict.

use std::ptr;

use crate::findings::finding::Finding;
use crate::findings::runner_finding::RunnerFinding;
use crate::verdict::exit_reason::ExitReason;
use crate::verdict::{Severity, Verdict};

impl Verdict {
    pub fn from_findings(findings: &[Finding]) -> Self {
        Self::from_severities(findings_that_count(findings).map(Finding::severity))
    }

    /// What `k6` returns to a script around it.
    pub fn for_scripts(findings: &[Finding]) -> Self {
        Self::from_severities(findings_that_count(findings).map(|finding| match finding {
            Finding::EarlierStage(earlier) if finding.is_failure() => {
                Severity::Failure(Self::for_scripts(&earlier.findings).reason())
            }
            // The code of a killed runner would make the others look killed too.
            Finding::Runner(_, RunnerFinding::Lost(_)) => Severity::Failure(ExitReason::Incomplete),
            _ => finding.severity(),
        }))
    }
}

/// The first finding that is the reason for the exit code. None if that is 0.
pub(crate) fn deciding_finding(findings: &[Finding]) -> Option<&Finding> {
    let failure = Severity::Failure(Verdict::from_findings(findings).reason());
    findings_that_count(findings).find(|finding| finding.severity() == failure)
}

/// What ends a stage for all runners also causes their problems, such as being killed. So only the first such finding
/// counts, and the stages before. Nor does a test that passes at its limit warn of what any overload causes.
fn findings_that_count(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    let ends_stage =
        |finding: &&Finding| matches!(finding, Finding::Stopped(_) | Finding::StageFailed(_));
    let end = findings.iter().find(ends_stage);
    let is_at_limit = findings
        .iter()
        .any(|finding| matches!(finding, Finding::AtLimit(_)));
    let unexpected = findings
        .iter()
        .filter(move |finding| !(is_at_limit && finding.is_symptom()));
    unexpected.filter(move |finding| {
        end.is_none_or(|end| ptr::eq(end, *finding))
            || matches!(finding, Finding::EarlierStage(_) | Finding::NotSaved(_))
    })
}

#[cfg(test)]
mod tests {
    use model::{RunnerEnd, Stage};

    use super::*;
    use crate::findings::finding::{EarlierStage, StageProblem};
    use crate::findings::runner_finding::RunnerFinding;
    use crate::verdict::exit_reason::ExitReason;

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
        let kind = Stage::named(&[stage.into(), "main".into()])[0].kind;
        Finding::EarlierStage(EarlierStage { position: 0, kind, findings: vec![finding] })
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
            assert_eq!(Verdict::from_findings(&findings), expected, "{findings:?}");
            findings.reverse();
            assert_eq!(Verdict::from_findings(&findings), expected, "{findings:?}");
            assert_eq!(deciding_finding(&findings).is_some(), expected.has_failed());
        }
    }

    #[test]
    fn a_killed_runner_hides_no_stop_and_gives_no_script_its_exit_code() {
        let stop = protocol::Stop { threshold: "a".to_owned(), missed_from: 1, at: 31 };
        for (stop, of_run, for_scripts) in [(Some(stop), 99, 99), (None, 137, 78)] {
            let killed = crate::fixtures::finished("a", 137, serde_json::json!({}));
            let outcome = model::StageOutcome { stop, ..crate::fixtures::outcome(vec![killed]) };
            let findings = crate::fixtures::summary(&outcome).findings;
            assert_eq!(Verdict::from_findings(&findings).exit_code(), of_run);
            assert_eq!(Verdict::for_scripts(&findings).exit_code(), for_scripts);
        }
    }
}
