//! A finding is a problem or a note for the user, about an individual runner or about the result as a whole.

use model::GroupedRunners;
use protocol::RunnerName;

use crate::ExitReason;

#[derive(Debug, Clone, PartialEq)]
pub struct Finding {
    /// None if the finding is about all runners together.
    pub runner: Option<RunnerName>,
    /// How this finding affects the run's exit code: the worst reason of all findings wins. `Passed` for a mere note.
    pub reason: ExitReason,
    pub text: String,
    /// Whether the target is to blame, and not the runner: a threshold with abortOnFail stopped k6, or the script
    /// itself marked the test as failed.
    pub is_failed_test: bool,
}

impl Finding {
    pub fn about(runner: &RunnerName, reason: ExitReason, text: impl Into<String>) -> Self {
        Self { runner: Some(runner.clone()), ..Self::about_all(reason, text) }
    }

    pub fn about_all(reason: ExitReason, text: impl Into<String>) -> Self {
        Self { runner: None, reason, text: text.into(), is_failed_test: false }
    }

    /// A note about all runners together, which does not fail the run.
    pub fn note(text: impl Into<String>) -> Self {
        Self::about_all(ExitReason::Passed, text)
    }

    /// Something that the user asked for could not be checked. Like a failed check, that fails the run.
    pub fn not_evaluated(check: &str, why: &str) -> Self {
        Self::about_all(ExitReason::ThresholdFailed, format!("{check} was not evaluated: {why}"))
    }

    pub fn is_problem(&self) -> bool {
        self.reason != ExitReason::Passed
    }
}

/// Formats the findings that `is_wanted` selects: first those about individual runners, then those about all runners
/// together. Runners with the same text share a line.
pub fn lines_of(findings: &[Finding], is_wanted: impl Fn(&Finding) -> bool) -> Vec<String> {
    let mut about_runners = GroupedRunners::default();
    let mut about_all = Vec::new();
    for finding in findings {
        if !is_wanted(finding) {
            continue;
        }
        match &finding.runner {
            Some(runner) => about_runners.add(runner, &finding.text),
            None => about_all.push(finding.text.clone()),
        }
    }
    let mut lines = about_runners.lines();
    lines.extend(about_all);
    lines
}
