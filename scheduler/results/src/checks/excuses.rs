//! Failures that the user has allowed, or that Kubernetes mends. They become warnings or notes.

use model::StageOutcome;
use protocol::{RunnerName, exit};

use crate::checks::at_limit::excuse_limit;
use crate::checks::context::{Context, Excuses};
use crate::findings::finding::Finding;
use crate::findings::runner_finding::RunnerFinding;
use crate::summary::StageNumbers;
use crate::verdict::Severity;
use crate::verdict::exit_reason::ExitReason;

/// Returns the findings that count. Call this when all else is judged.
pub(crate) fn apply_excuses(
    mut findings: Vec<Finding>,
    outcome: &StageOutcome,
    numbers: &StageNumbers,
    context: &Context,
) -> Vec<Finding> {
    if context.passes_at_limit
        && let StageNumbers::Measured(measured) = numbers
    {
        findings = excuse_limit(findings, measured);
    }
    let Some(excuses) = &context.excuses else {
        return findings;
    };
    let can_spare_runners = can_spare_runners(outcome, numbers, excuses.min_runners);
    findings = excuse_allowed_failures(findings, excuses, can_spare_runners);
    excuse_replaced_runners(findings, outcome, &excuses.replaced_runners)
}

fn excuse_allowed_failures(
    findings: Vec<Finding>,
    excuses: &Excuses,
    can_spare_runners: bool,
) -> Vec<Finding> {
    let mut excused = Vec::new();
    for mut finding in findings {
        if excuses.may_miss_thresholds {
            match finding {
                Finding::ThresholdFailed(threshold) => {
                    finding = Finding::IgnoredThreshold(threshold)
                }
                Finding::MissedBySum { threshold, .. } => {
                    finding = Finding::MissedBySum { threshold, is_ignored: true }
                }
                // This repeats a threshold with abortOnFail for each runner.
                Finding::Runner(_, RunnerFinding::EndedByThreshold { .. }) => continue,
                // Without measurements, only k6's own error names the threshold.
                Finding::Runner(runner, RunnerFinding::Failed(end))
                    if end.code == exit::THRESHOLDS =>
                {
                    finding = Finding::Runner(runner, RunnerFinding::IgnoredThresholds(end))
                }
                _ => {}
            }
        }
        excused.push(match finding {
            Finding::Runner(runner, cause) if can_spare_runners && is_missing_load(&cause) => {
                Finding::Runner(runner, RunnerFinding::MissedWarmUp(Box::new(cause)))
            }
            other => other,
        });
    }
    excused
}

/// A warm-up can do without a pod that is replaced, and without its replacement, which comes too late. If that
/// misses the main test too, the main test fails.
fn excuse_replaced_runners(
    mut findings: Vec<Finding>,
    outcome: &StageOutcome,
    replaced: &[RunnerName],
) -> Vec<Finding> {
    if !outcome.kind.is_warm_up() || outcome.plan.is_none() || replaced.is_empty() {
        return findings;
    }
    let have_others_started = outcome.count_started() + replaced.len() >= outcome.wanted;
    for finding in &mut findings {
        if let Finding::Runner(runner, cause) = finding
            && is_absence(cause)
        {
            let is_replacement =
                have_others_started && matches!(cause, RunnerFinding::DidNotStart { .. });
            if replaced.contains(runner) || is_replacement {
                *cause = RunnerFinding::MissedWarmUp(Box::new(cause.clone()));
            }
        }
    }
    findings
}

/// Whether this is a warm-up that `--min-runners` lets do without some runners, and that had enough.
fn can_spare_runners(
    outcome: &StageOutcome,
    numbers: &StageNumbers,
    min_runners: Option<usize>,
) -> bool {
    let Some(plan) = &outcome.plan else {
        return false;
    };
    // Another command may have started this stage. Only its `--min-runners` can have led to a plan for fewer runners.
    let needed = plan.runners.min(min_runners.unwrap_or(outcome.wanted));
    outcome.kind.is_warm_up() && needed < outcome.wanted && numbers.finished_runners() >= needed
}

/// Whether a runner came late or was taken away, and did not fail by itself.
fn is_missing_load(finding: &RunnerFinding) -> bool {
    is_absence(finding) && finding.severity() == Severity::Failure(ExitReason::Incomplete)
}

fn is_absence(finding: &RunnerFinding) -> bool {
    matches!(
        finding,
        RunnerFinding::DidNotStart { .. } | RunnerFinding::Late { .. } | RunnerFinding::Lost(_)
    )
}

#[cfg(test)]
mod tests {
    use model::{RunnerState, Stage, Status, Waiting};
    use protocol::exit;
    use serde_json::json;

    use super::*;
    use crate::fixtures;
    use crate::verdict::Verdict::{self, Doubtful, Failed};

    fn verdict(
        stage: &Stage,
        second: RunnerState,
        planned: usize,
        min_runners: Option<usize>,
    ) -> Verdict {
        let mut outcome = fixtures::outcome(vec![fixtures::finished("a", 0, json!({})), second]);
        outcome.kind = stage.kind;
        outcome.plan.as_mut().unwrap().runners = planned;
        let may_miss_thresholds = stage.may_miss_thresholds;
        let excuses = Some(Excuses { may_miss_thresholds, min_runners, ..Excuses::default() });
        let context = Context { excuses, ..Context::default() };
        fixtures::summary_in(&context, &outcome).verdict()
    }

    fn stage(name: &str) -> Stage {
        Stage::named(&[name.into(), "main".into()]).remove(0)
    }

    #[test]
    fn only_a_warm_up_can_do_without_the_runners_that_min_runners_spares() {
        let waiting = || fixtures::with_status("b", Status::Waiting(Waiting::ContainerNotStarted));
        let ended = |code| fixtures::finished("b", code, json!({}));
        let incomplete = Failed(ExitReason::Incomplete);
        for (stage, second, planned, min_runners, expected) in [
            (stage("warmup"), waiting(), 1, Some(1), Doubtful),
            (stage("warmup"), waiting(), 1, None, Doubtful),
            (stage("warmup"), ended(exit::INTERRUPTED), 2, Some(1), Doubtful),
            (stage("warmup"), ended(exit::INTERRUPTED), 2, None, incomplete),
            (stage("warmup"), ended(107), 2, Some(1), Failed(ExitReason::Runner(107))),
            (stage("search"), waiting(), 1, Some(1), incomplete),
            (Stage::main(), waiting(), 1, Some(1), incomplete),
        ] {
            let case = format!("{stage:?} {} {planned} {min_runners:?}", second.status);
            assert_eq!(verdict(&stage, second, planned, min_runners), expected, "{case}");
        }
    }

    #[test]
    fn a_command_can_ignore_its_thresholds_but_no_error() {
        let missed = json!({"orders": {"count": 9, "rate": 3, "thresholds": {"count>10": true}}});
        for (may_miss_thresholds, code, expected) in [
            (true, exit::THRESHOLDS, Doubtful),
            (false, exit::THRESHOLDS, Failed(ExitReason::ThresholdFailed)),
            (true, 107, Failed(ExitReason::Runner(107))),
        ] {
            let stage = Stage { may_miss_thresholds, ..stage("warmup") };
            let second = fixtures::finished("b", code, missed.clone());
            assert_eq!(verdict(&stage, second, 2, None), expected, "{stage:?} {code}");
        }
    }

    #[test]
    fn only_a_warm_up_can_do_without_a_pod_that_is_replaced() {
        let incomplete = Failed(ExitReason::Incomplete);
        for (stage, code, replaced, expected) in [
            (stage("warmup"), exit::INTERRUPTED, &["b".into()][..], Doubtful),
            (stage("warmup"), exit::SIGKILLED, &["b".into()], Doubtful),
            (stage("warmup"), exit::INTERRUPTED, &["c".into()], incomplete),
            (stage("search"), exit::INTERRUPTED, &["b".into()], incomplete),
            (Stage::main(), exit::INTERRUPTED, &["b".into()], incomplete),
        ] {
            let runners = [("a", 0), ("b", code)]
                .map(|(name, code)| fixtures::finished(name, code, json!({})));
            let mut outcome = fixtures::outcome(runners.into());
            outcome.kind = stage.kind;
            outcome.plan.as_mut().unwrap().runners = 2;
            let excuses =
                Some(Excuses { replaced_runners: replaced.to_vec(), ..Excuses::default() });
            let context = Context { excuses, ..Context::default() };
            let summary = fixtures::summary_in(&context, &outcome);
            assert_eq!(summary.verdict(), expected, "{stage:?} {code} {replaced:?}");
        }
    }
}
