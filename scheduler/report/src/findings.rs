//! Lists what went wrong in a test stage, and what else the user should know.

use results::{Finding, StageProblem, Summary, lines_of};

use crate::errors::uncounted_note;

/// The problems, as lines for people to read. An error of the whole stage is omitted if the runners' problems already
/// explain it.
pub fn problems(summary: &Summary) -> Vec<String> {
    let mut lines = lines_of(&summary.findings, Finding::is_problem);
    if let Some(problem) = &summary.stage_problem
        && !problem.is_explained_by_runners
    {
        // `shows_stage` is false for `tminus local`, which has only one stage and does not name it.
        let line = if summary.shows_stage {
            line_with_stage(summary, problem)
        } else if problem.had_start_time {
            // The error came after the start time was set, so the test may have started.
            problem.error.clone()
        } else {
            format!("the test did not start: {}", problem.error)
        };
        lines.push(line);
    }
    lines
}

/// The problems, for JSON and JUnit. Unlike [`problems`], this always includes an error of the whole stage, with the
/// stage's name, because programs may search for that line.
pub(crate) fn complete_problems(summary: &Summary) -> Vec<String> {
    let mut lines = lines_of(&summary.findings, Finding::is_problem);
    if let Some(problem) = &summary.stage_problem {
        lines.push(line_with_stage(summary, problem));
    }
    lines
}

/// Remarks that do not fail the run.
pub fn notes(summary: &Summary) -> Vec<String> {
    let mut notes = lines_of(&summary.findings, |finding| !finding.is_problem());
    notes.extend(uncounted_note(summary));
    notes
}

/// Returns a text such as `main did not start: the Job was deleted`. Once a start time was set, the test may have
/// started, so the text is `main: the Job was deleted`.
fn line_with_stage(summary: &Summary, problem: &StageProblem) -> String {
    let stage = &summary.stage;
    let error = &problem.error;
    if problem.had_start_time {
        format!("{stage}: {error}")
    } else {
        format!("{stage} did not start: {error}")
    }
}

#[cfg(test)]
mod tests {
    use model::{Error, Status};
    use protocol::exit;
    use results::samples;

    use super::*;

    #[test]
    fn a_runner_that_did_not_start_is_shown_with_the_reason() {
        let too_late = "too late for the start time, so it did not run the test (--late skip)";
        let ready = samples::with_status("a", Status::Ready);
        let why_ready = "it was ready, but never received the start time";
        let succeeded = 0;
        for (runner, why) in [
            (samples::not_started("a", succeeded, too_late), too_late),
            (samples::not_started("a", exit::LATE, "too late"), "exit code 74: too late"),
            (ready, why_ready),
        ] {
            let mut outcome = samples::outcome(vec![runner]);
            let summary = samples::summary(&outcome);
            assert_eq!(problems(&summary), [format!("a: did not start: {why}")]);
            assert!(summary.runners[0].has_problem);

            // If enough others started, Kubernetes replaced this one.
            outcome.wanted = 0;
            assert!(samples::summary(&outcome).findings.is_empty());
        }
    }

    #[test]
    fn a_ready_runner_is_no_problem_if_the_others_have_prevented_the_start() {
        let ready = samples::with_status("a", Status::Ready);
        let failed = samples::not_started("b", 107, "no such file");
        let mut outcome = samples::outcome(vec![ready, failed]);
        outcome.plan = None;
        outcome.error = Some(Error::Impossible);
        let summary = samples::summary(&outcome);
        assert_eq!(problems(&summary), ["b: did not start: exit code 107: no such file"]);
        assert!(!summary.runners[0].has_problem && summary.runners[1].has_problem);
    }
}
