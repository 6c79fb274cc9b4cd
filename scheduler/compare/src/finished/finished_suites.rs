//! Compares each test of a suite with its counterpart in earlier suites, for `tminus compare`.

use results::{ExitReason, Severity, Verdict};

use super::finished_runs::FinishedRuns;
use crate::runs::baseline::{
    Baseline, Baselines, counterparts, why_no_test_is_new, with_identities,
};
use crate::test_id::TestId;

pub struct FinishedSuites {
    /// The new suite's name, as the user gave it.
    pub name: String,
    /// All tests of the new suite, in their order. A new test is compared with nothing.
    pub tests: Vec<FinishedRuns>,
    /// The earlier tests that the new suite lacks.
    pub missing: Vec<Baseline>,
    /// Whether the gate fails because of the missing tests. The suite failed, so it may have ended before it reached
    /// them.
    pub has_ended_early: bool,
}

impl FinishedSuites {
    pub fn compare(
        name: String,
        before: &[Baseline],
        after: &[Baseline],
        has_failed: bool,
        allowed_change: Option<f64>,
    ) -> Self {
        let mut missing = before.to_vec();
        let mut tests = Vec::new();
        let (runs, identities): (Vec<_>, Vec<_>) = with_identities(after).into_iter().unzip();
        for (position, run) in runs.into_iter().enumerate() {
            let mut siblings = identities.clone();
            let test = siblings.remove(position);
            let Some(earlier) = counterparts(before, &test, Some(&siblings)) else {
                missing.retain(|old| TestId::from_file(&old.file).has_other_scripts(&test));
                tests.push(FinishedRuns::with_counterparts(
                    Baselines::for_uncertain_test(),
                    run.clone(),
                    allowed_change,
                ));
                continue;
            };
            missing.retain(|old| earlier.iter().all(|used| used.path != old.path));
            let why_not_new = why_no_test_is_new(before).filter(|_| earlier.is_empty());
            // As in a history, a new test cannot have regressed. But if the new test failed, the gate fails too.
            let is_new = why_not_new.is_none()
                && earlier.is_empty()
                && run.flaw.is_none()
                && run.file.tminus.exit_code == Some(0);
            tests.push(FinishedRuns::with_counterparts(
                Baselines { why_not_new, ..earlier.into() },
                run.clone(),
                allowed_change.filter(|_| !is_new),
            ));
        }
        tests.sort_by_key(|test| after.iter().position(|run| run.path == test.after.path));
        let lacks_test = missing.iter().any(|run| run.flaw.is_none());
        let has_ended_early = allowed_change.is_some() && has_failed && lacks_test;
        Self { name, tests, missing, has_ended_early }
    }

    pub fn verdict(&self) -> Verdict {
        let mut severities: Vec<_> = self.missing.iter().map(|_| Severity::Warning).collect();
        severities.extend(
            self.has_ended_early
                .then_some(Severity::Failure(ExitReason::ThresholdFailed)),
        );
        for test in &self.tests {
            severities.push(match test.verdict() {
                Verdict::Failed(reason) => Severity::Failure(reason),
                Verdict::Passed if test.comparison.conclusion.is_some() => Severity::Note,
                Verdict::Passed | Verdict::Doubtful => Severity::Warning,
            });
        }
        Verdict::from_severities(severities)
    }
}
