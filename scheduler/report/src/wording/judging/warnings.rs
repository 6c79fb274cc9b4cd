//! The end of a verdict's sentence: what does not fail the run, but may make its result worthless.

use chrono::{DateTime, Utc};
use model::LostFiles;
use program::units::counted;
use protocol::checks;
use results::{
    Attempted, ComparisonFinding, ExitReason, Failures, Finding, RunnerFinding, Severity,
    StageNumbers, Summary, Trouble, Verdict,
};

use crate::wording::common::last_line::{Clause, Joint, Rank, joined};
use crate::wording::common::phrases::{
    first_and_count, load_text, options_not_applied_text, shown_count, with_name,
};
use crate::wording::common::request_names::public_name;
use crate::wording::common::test_names::TestNames;
use crate::wording::common::values::date_text;
use crate::wording::comparing::comparison_warning;
use crate::wording::load::counted_text::silence_text;
use crate::wording::load::event_lines::event_warning;
use crate::wording::load::totals_text::{count_text, many_dropped_text};
use crate::wording::runners::clock_text::clocks_apart_text;
use crate::wording::runners::health_text::near_cpu_limit_text;

const SHORT_OF_CPU: &str = "a runner was short of CPU";
/// Two counts are of the same failures if they differ by at most one in this many.
const SAME_WITHIN_ONE_IN: u64 = 10;
/// The verdict only counts those beyond these.
const MAX_LOST_FILES: usize = 5;

/// Such as `6 of 6 checks failed, and refused has no samples`. None if there is nothing to say.
pub fn warnings_text(summary: &Summary) -> Option<String> {
    let warnings = warnings(summary);
    (!warnings.is_empty()).then(|| joined(&warnings))
}

/// An accepted loss comes first, because it is why the run has passed.
pub fn warnings(summary: &Summary) -> Vec<Clause> {
    let is_explained_by_steps = is_stress_test(summary);
    let has_failed = summary.verdict().has_failed();
    let joint = if has_failed { Joint::Warning } else { Joint::But };
    let mut findings: Vec<_> = summary.findings.iter().collect();
    findings.sort_by_key(|finding| {
        !matches!(finding, Finding::Comparison(ComparisonFinding::Accepted { .. }))
    });
    let mut warnings: Vec<Clause> = Vec::new();
    for finding in findings {
        // Several runners can have the same one.
        if finding.severity() == Severity::Warning
            && !repeats_burst(summary, finding)
            && !(is_explained_by_steps && finding.is_symptom())
            && let Some(text) = warning_text(summary, finding)
            && !warnings.iter().any(|known| known.text == text)
        {
            let rank = if has_failed && !casts_doubt(finding) {
                Rank::Low
            } else {
                Rank::High
            };
            warnings.push(Clause { joint, rank, text, is_listed: has_own_line(finding) });
        }
    }
    // A line above says it too, so it is only needed if it may be why the verdict is not green.
    let has_other_reason = warnings.len() > 1 || has_failed;
    if has_other_reason && !may_follow_from_lack_of_cpu(summary) {
        warnings.retain(|warning| warning.text != SHORT_OF_CPU);
    }
    // A runner can drop iterations before it counts as short of CPU. A green verdict stays without a "but".
    let is_green = summary.verdict() == Verdict::Passed;
    let names_shortage = warnings.iter().any(|warning| warning.text == SHORT_OF_CPU);
    if may_follow_from_lack_of_cpu(summary) && !is_green && !names_shortage {
        let near_limit = near_cpu_limit_text(&summary.runners);
        warnings.extend(near_limit.map(|text| Clause::new(joint, Rank::High, text)));
    }
    warnings
}

/// Whether a failure beside this warning may not be the fault of the build under test.
fn casts_doubt(finding: &Finding) -> bool {
    match finding {
        Finding::Comparison(finding) => matches!(finding, ComparisonFinding::OtherLoad { .. }),
        Finding::Runner(..)
        | Finding::OldResult(_)
        | Finding::TooManyRunners(_)
        | Finding::ClocksApart(_)
        | Finding::TargetDisrupted => true,
        _ => false,
    }
}

/// Whether a note or an event says all that its warning does.
fn has_own_line(finding: &Finding) -> bool {
    matches!(
        finding,
        Finding::Runner(..)
            | Finding::Event(_)
            | Finding::Stuck(_)
            | Finding::LoadIncomplete(_)
            | Finding::UnreadableLogs { .. }
            | Finding::SkippedScenarios(_)
            | Finding::OptionsNotApplied { .. }
    )
}

/// Whether the verdict names a missed threshold, or missing iterations.
fn may_follow_from_lack_of_cpu(summary: &Summary) -> bool {
    let is_such_warning = |finding: &Finding| {
        matches!(
            finding,
            Finding::ManyDropped { .. }
                | Finding::LoadIncomplete(_)
                | Finding::IgnoredThreshold(_)
                | Finding::MissedAfterPeak(_)
                | Finding::Runner(_, RunnerFinding::IgnoredThresholds(_))
        )
    };
    summary.verdict().reason() == ExitReason::ThresholdFailed
        || summary.findings.iter().any(is_such_warning)
}

/// Whether the steps show at what load the thresholds were missed, with or without `--pass-at-limit`.
pub fn is_stress_test(summary: &Summary) -> bool {
    is_failed_stress_test(summary) || summary.has_excuse_at_limit()
}

/// Whether thresholds fail the run, and the steps show at what load.
fn is_failed_stress_test(summary: &Summary) -> bool {
    // `--baseline-fail` and `--min-load` have the same exit code.
    let is_own_failure = |finding: &Finding| {
        finding.is_failure()
            && !matches!(finding, Finding::Comparison(_) | Finding::LoadTooSmall(_))
    };
    summary.verdict().reason() == ExitReason::ThresholdFailed
        && summary.findings.iter().any(is_own_failure)
        && summary.steps().iter().any(|step| step.holds == Some(false))
}

/// Whether a finding counts the same failures as the burst that the verdict names: the requests themselves, or the
/// checks and exceptions that followed from them. The tables still have each count.
fn repeats_burst(summary: &Summary, finding: &Finding) -> bool {
    let named_event = summary.events().find(|event| event.is_warning());
    let Some(Trouble::Failures { attempts: burst, .. }) = named_event.map(|event| event.trouble)
    else {
        return false;
    };
    let is_same = |count: u64| count.abs_diff(burst.failed) <= count / SAME_WITHIN_ONE_IN;
    match finding {
        Finding::ManyFailed(Failures { attempted: Attempted::Requests(_), attempts, .. }) => {
            is_same(attempts.failed)
        }
        Finding::Exceptions { count, .. } => is_same(*count),
        Finding::ManyFailed(of_checks) if let Some(measured) = summary.measured() => {
            // A response often has several checks.
            let mut failing = checks(&measured.merged.root_group);
            failing.retain(|check| check.fails > 0);
            is_same(of_checks.attempts.failed) || failing.iter().all(|check| is_same(check.fails))
        }
        _ => false,
    }
}

/// None if a line below the verdict says it, or another part of the sentence.
// Without a wildcard, a new finding does not compile until it has words here, or is listed as no warning.
#[deny(clippy::wildcard_enum_match_arm)]
pub fn warning_text(summary: &Summary, finding: &Finding) -> Option<String> {
    let names = || TestNames::for_stage(summary);
    Some(match finding {
        Finding::EarlierStage(stage) => {
            let earlier = summary.earlier_stage(stage);
            match warnings_text(earlier) {
                Some(warnings) => format!("in stage {}, {warnings}", earlier.stage),
                None => format!("stage {} has warnings", earlier.stage),
            }
        }
        Finding::OldResult(start_at) => old_result_text(*start_at),
        Finding::LostFiles(lost) => lost_files_text(lost),
        Finding::TooManyRunners(count) => {
            format!("{count} runners sent load instead of {}", summary.wanted)
        }
        Finding::ClocksApart(apart) => clocks_apart_text(apart, &summary.runners),
        Finding::IgnoredThreshold(threshold) => {
            format!("{} failed, which the command ignores", names().threshold(&threshold.name()))
        }
        Finding::MissedBySum { threshold, .. } => {
            format!("{} failed, which the command ignores", names().threshold(threshold))
        }
        Finding::MissedAfterPeak(thresholds) => missed_after_peak_text(thresholds, &names()),
        Finding::DecidedBySum(threshold) => {
            format!("each runner alone missed {}", names().threshold(&threshold.name()))
        }
        Finding::NoSamples(thresholds) => match &thresholds[..] {
            [only] => with_name(
                only.script.as_deref(),
                format!("{} has no samples", names().metric(&only.metric)),
            ),
            _ => format!("{} thresholds have no samples", thresholds.len()),
        },
        Finding::OptionsNotApplied { options, .. } => options_not_applied_text(options),
        Finding::Comparison(finding) => comparison_warning(finding, &names())?,
        Finding::LoadIncomplete(part) if !part.iterations.is_too_small() => load_text(part),
        // A line above says it too, and a failed verdict is about its reason.
        Finding::Stuck(count) if !summary.verdict().has_failed() => {
            format!("{} did not finish", counted(*count as usize, "iteration"))
        }
        Finding::Exceptions { count, are_all_counted } => {
            exceptions_text(summary, *count, *are_all_counted)
        }
        Finding::UnreadableLogs { .. } if summary.iterations_that_threw().unwrap_or(0) == 0 => {
            "exceptions could not be counted".to_owned()
        }
        Finding::ManyFailed(failures) => many_failed_text(summary, failures)?,
        Finding::Event(_) => event_warning(summary)?,
        Finding::Runner(_, finding) => runner_warning(summary, finding)?,
        Finding::SkippedScenarios(scenarios) => {
            format!("--skip-first left out all of {}", scenarios.join(", "))
        }
        Finding::ManyDropped { work, planned, is_exact, weakest } => {
            many_dropped_text(*work, *planned, *is_exact, weakest.as_ref())
        }
        Finding::NothingFinished if !summary.verdict().has_failed() => {
            "no iteration and no request finished".to_owned()
        }
        Finding::Stalled(silence) => silence_text(silence),
        Finding::TargetDisrupted => summary.target.as_ref()?.disruption.clone()?,
        // The sentence already has what the conditions above leave out.
        Finding::LoadIncomplete(_)
        | Finding::Stuck(_)
        | Finding::NothingFinished
        | Finding::UnreadableLogs { .. } => {
            return None;
        }
        // These are failures or notes.
        Finding::NotStarted { .. }
        | Finding::StageFailed(_)
        | Finding::Progress(_)
        | Finding::NeverAppeared { .. }
        | Finding::SetupFailedInSome { .. }
        | Finding::SetupAfterStart
        | Finding::ClocksCorrected(_)
        | Finding::ClocksUncompared { .. }
        | Finding::AbortedBeforeLoad
        | Finding::AbortedFor(_)
        | Finding::Stopped(_)
        | Finding::AtLimit(_)
        | Finding::NotAtLimit { .. }
        | Finding::AbortedByOneRunner(_)
        | Finding::ThresholdFailed(_)
        | Finding::LoadTooSmall(_)
        | Finding::ScriptWithoutPlan(_)
        | Finding::NotEvaluated(..)
        | Finding::NeedsWait(_)
        | Finding::NotSaved(_)
        | Finding::UnlistedStatus(_)
        | Finding::PartialRows(_)
        | Finding::UnreachableLocalhost(_)
        | Finding::IdleScenarios(_)
        | Finding::MixedTypes(_)
        | Finding::FewExceptions { .. }
        | Finding::NoTotals(..)
        | Finding::AlreadyDelivered
        | Finding::TargetNotObserved(_) => return None,
    })
}

fn lost_files_text(lost: &LostFiles) -> String {
    let shown = shown_count(lost.count(), MAX_LOST_FILES);
    let named: Vec<_> = lost.paths.iter().take(shown).map(String::as_str).collect();
    let mut names = named.join(", ");
    let others = lost.count() - named.len();
    if others > 0 {
        let at_least = if lost.may_be_more() { "at least " } else { "" };
        names += &format!(" and {at_least}{others} more files");
    }
    format!("{names} did not come back from the pods")
}

fn missed_after_peak_text(thresholds: &[String], names: &TestNames) -> String {
    let missed: Vec<_> = thresholds
        .iter()
        .map(|name| names.threshold(name))
        .collect();
    let was = if missed.len() == 1 { "was" } else { "were" };
    format!(
        "{} {was} missed only after the peak (a recovery or a final check needs its own threshold)",
        missed.join(" and ")
    )
}

/// None for a failure or a note.
#[deny(clippy::wildcard_enum_match_arm)]
fn runner_warning(summary: &Summary, finding: &RunnerFinding) -> Option<String> {
    Some(match finding {
        RunnerFinding::Overloaded { .. } => "a runner was overloaded".to_owned(),
        RunnerFinding::Shortage(shortage) if shortage.kind.is_of_cpu() => SHORT_OF_CPU.to_owned(),
        RunnerFinding::Shortage(shortage) => format!("a runner {}", shortage.kind),
        RunnerFinding::ResumedLate { .. } => late_resume_text(summary)?,
        RunnerFinding::ClockSet(_) => "a runner's clock was set".to_owned(),
        RunnerFinding::Absent { .. } => "a runner was cut off for a while".to_owned(),
        RunnerFinding::StillRunning(_) => "a runner's container has not ended".to_owned(),
        RunnerFinding::IgnoredThresholds(_) => {
            "thresholds failed, which the command ignores".to_owned()
        }
        RunnerFinding::TeardownCutOff => "teardown() was cut off".to_owned(),
        RunnerFinding::MissedWarmUp(_) => "a runner missed the warm-up".to_owned(),
        RunnerFinding::RemovedAfterTest(_) => {
            "a runner's pod was removed after its test".to_owned()
        }
        RunnerFinding::Unexpected
        | RunnerFinding::RefusedTest(_)
        | RunnerFinding::MayRunTest(_)
        | RunnerFinding::DidNotStart { .. }
        | RunnerFinding::Lost(_)
        | RunnerFinding::EndedByThreshold { .. }
        | RunnerFinding::Failed(_)
        | RunnerFinding::CommandFailed(_)
        | RunnerFinding::Late { .. }
        | RunnerFinding::NoResult(_)
        | RunnerFinding::Unfinished { .. }
        | RunnerFinding::ThresholdsUnknown(_)
        | RunnerFinding::InfiniteValues(_)
        | RunnerFinding::TypeOfThresholdUnknown { .. }
        | RunnerFinding::TypesUnknown { .. }
        | RunnerFinding::WrongClock { .. }
        | RunnerFinding::CutShort
        | RunnerFinding::HasMostFailures { .. }
        | RunnerFinding::ManySeries
        | RunnerFinding::Remark(_) => return None,
    })
}

/// `runner-2 resumed late`, about the first such runner.
fn late_resume_text(summary: &Summary) -> Option<String> {
    let texts: Vec<_> = summary
        .findings
        .iter()
        .filter_map(|finding| match finding {
            Finding::Runner(runner, RunnerFinding::ResumedLate { .. }) => {
                Some(format!("{runner} resumed late"))
            }
            _ => None,
        })
        .collect();
    first_and_count(&texts, "more runner")
}

/// `40 of 40 iterations threw an exception`
pub fn exceptions_text(summary: &Summary, count: u64, are_all_counted: bool) -> String {
    let at_least = if are_all_counted { "" } else { "at least " };
    let all = match &summary.numbers {
        StageNumbers::Measured(measured) => Some(measured.merged.text("iterations", "count")),
        StageNumbers::Counted(counted) => counted
            .whole_totals()
            .and_then(|sum| sum.counts.iterations)
            .map(count_text),
    };
    let all = all.unwrap_or("the".to_owned());
    format!(
        "{at_least}{} of {all} iterations threw an exception",
        count_as_in_tables(summary, count)
    )
}

/// `12 of 720 requests failed`
fn many_failed_text(summary: &Summary, failures: &Failures) -> Option<String> {
    let noun = match failures.attempted {
        Attempted::Requests(protocol) => protocol.requests_noun(),
        Attempted::Checks => "checks",
        Attempted::Check(_) => return failed_check_text(summary),
    };
    let failed = count_as_in_tables(summary, failures.attempts.failed);
    let text = if failures.is_exact {
        format!(
            "{failed} of {} {noun} failed",
            count_as_in_tables(summary, failures.attempts.requests)
        )
    } else {
        format!("at least {failed} of the {noun} failed")
    };
    Some(with_name(failures.part.as_deref(), text))
}

fn count_as_in_tables(summary: &Summary, count: u64) -> String {
    match summary.numbers {
        StageNumbers::Measured(_) => count.to_string(),
        StageNumbers::Counted(_) => count_text(count),
    }
}

/// `the check "paid" failed 3 of 3 times`, about the first of the checks that failed often.
fn failed_check_text(summary: &Summary) -> Option<String> {
    let texts: Vec<_> = summary.findings.iter().filter_map(one_check_text).collect();
    first_and_count(&texts, "more failing check")
}

fn one_check_text(finding: &Finding) -> Option<String> {
    let Finding::ManyFailed(Failures { part, attempted: Attempted::Check(name), attempts, .. }) =
        finding
    else {
        return None;
    };
    let text = format!(
        "the check \"{}\" failed {} of {}",
        public_name(name),
        attempts.failed,
        counted(attempts.requests as usize, "time")
    );
    Some(with_name(part.as_deref(), text))
}

pub fn old_result_text(start_at: DateTime<Utc>) -> String {
    let time = date_text(start_at);
    format!("this is an old result, from {time}: the test was not run again")
}

#[cfg(test)]
mod tests {
    use protocol::Attempts;
    use results::{TestEvent, fixtures};

    use super::*;

    #[test]
    fn each_warning_has_words() {
        let mut summary = fixtures::summary(&fixtures::outcome(Vec::new()));
        for (finding, _severity) in fixtures::findings() {
            // The words about the target come from its recording, which this summary lacks.
            let needs_recording = matches!(finding, Finding::TargetDisrupted);
            let has_words = finding.severity() == Severity::Warning && !needs_recording;
            summary.findings = vec![finding];
            assert_eq!(warnings_text(&summary).is_some(), has_words, "{:?}", summary.findings);
        }
    }

    #[test]
    fn the_failures_of_a_burst_are_counted_once() {
        let trouble = Trouble::Failures {
            attempts: Attempts { requests: 60, failed: 60 },
            counts_all_names: true,
            is_expected: false,
        };
        for (failed, parts) in [(60, 1), (65, 1), (90, 4)] {
            let mut summary = fixtures::summary(&fixtures::outcome(Vec::new()));
            let check = serde_json::json!({"path": "::ok", "passes": 9, "fails": failed});
            fixtures::measured_mut(&mut summary).merged.root_group =
                serde_json::json!({"checks": {"a": check, "b": check}});
            summary.findings = vec![
                Finding::Event(TestEvent { trouble, time: 9..12, request: None }),
                Finding::Exceptions { count: failed, are_all_counted: true },
                fixtures::many_failed(Attempted::Checks, 2 * failed, 480),
                fixtures::many_failed(Attempted::Requests(protocol::Protocol::Http), failed, 240),
            ];
            let text = warnings_text(&summary).unwrap_or_default();
            assert_eq!(text.split(", and ").count(), parts, "{text}");
        }
    }
}
