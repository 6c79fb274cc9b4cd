//! Lists what went wrong in a test stage, and what else the user should know.

use protocol::exit;
use results::{ExitReason, Finding, RunnerFinding, Summary};

use crate::wording::common::test_names::TestNames;
use crate::wording::judging::findings::{about_runners, line, line_of};
use crate::wording::judging::verdict::whole_verdict;
use crate::wording::runners::runner_text::runner_lines;

/// The problems, as lines for people to read. An error of the whole stage is omitted if the runners' problems already
/// explain it.
pub fn problems(summary: &Summary) -> Vec<String> {
    let is_abort = |finding: &Finding| matches!(finding, Finding::StageFailed(problem) if problem.reason == ExitReason::Aborted);
    let was_aborted = summary.findings.iter().any(is_abort);
    let is_shown = |finding: &Finding| match finding {
        // The stage's own error says why.
        Finding::Runner(_, RunnerFinding::Failed(end)) if was_aborted => end.code != exit::ABORTED,
        Finding::StageFailed(problem) => !problem.is_explained_by_runners,
        _ => finding.is_failure(),
    };
    lines(summary, is_shown, summary.shows_stage)
}

/// The problems, for JSON and JUnit. Unlike [`problems`], this always includes an error of the whole stage, with the
/// stage's name, because programs may search for that line.
pub(crate) fn complete_problems(
    summary: &Summary,
    is_wanted: impl Fn(&Finding) -> bool,
) -> Vec<String> {
    let names_stage = true;
    lines(summary, |finding| finding.is_failure() && is_wanted(finding), names_stage)
}

/// Remarks that do not fail the run.
pub fn notes(summary: &Summary) -> Vec<String> {
    lines(summary, |finding| !finding.is_failure(), summary.shows_stage)
}

/// The notes about what the runners were short of.
pub fn shortages(summary: &Summary) -> Vec<String> {
    let is_shortage =
        |finding: &Finding| matches!(finding, Finding::Runner(_, RunnerFinding::Shortage(_)));
    lines(summary, is_shortage, summary.shows_stage)
}

/// First the lines about individual runners, then those about all runners together.
fn lines(
    summary: &Summary,
    is_wanted: impl Fn(&Finding) -> bool,
    names_stage: bool,
) -> Vec<String> {
    let wanted = summary.findings.iter().filter(|finding| is_wanted(finding));
    let names = TestNames::for_stage(summary);
    let of_runners = runner_lines(about_runners(wanted.clone()), &summary.runners, None);
    let mut lines: Vec<_> = of_runners.iter().map(|line| names.in_quote(line)).collect();
    for finding in wanted {
        lines.extend(
            earlier_stage_line(summary, finding)
                .or_else(|| line(summary, finding, names_stage, &names)),
        );
    }
    lines
}

/// The line that a finding has in these lists, if any.
pub fn listed_line(summary: &Summary, finding: &Finding) -> Option<String> {
    earlier_stage_line(summary, finding).or_else(|| line_of(summary, finding, None))
}

fn earlier_stage_line(summary: &Summary, finding: &Finding) -> Option<String> {
    let Finding::EarlierStage(stage) = finding else {
        return None;
    };
    let earlier = summary.earlier_stage(stage);
    finding
        .is_failure()
        .then(|| format!("stage {}: {}", earlier.stage, whole_verdict(earlier).whole_text()))
}
