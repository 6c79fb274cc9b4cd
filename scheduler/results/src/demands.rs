//! Evaluates what the user demands in addition to the script's thresholds. Each check passes, fails, or is a finding
//! that says why it was not evaluated.

use protocol::RunnerResult;

use crate::compare::compare;
use crate::thresholds::judge_added_threshold;
use crate::{Context, ExitReason, Finding, Summary, Threshold, ThresholdVerdict, is_about_target};

impl Summary {
    /// The one place that turns all checks and problems into a verdict.
    pub(crate) fn reason_of_checks(&self) -> ExitReason {
        let has_failed_check = self.thresholds.iter().any(Threshold::has_failed)
            || self
                .completed_iterations
                .is_some_and(|load| load.is_too_small())
            || self.differences.iter().any(|difference| difference.fails);
        let of_checks = if has_failed_check {
            ExitReason::ThresholdFailed
        } else {
            ExitReason::Passed
        };
        let of_findings = self.findings.iter().map(|finding| finding.reason);
        of_findings.fold(of_checks, ExitReason::or_worse)
    }

    /// Evaluates `--threshold`, `--min-load`, `--skip-first` and `--baseline-fail`.
    pub(crate) fn check_demands(&mut self, results: &[&RunnerResult], context: &Context) {
        for threshold in &mut self.thresholds {
            let was_skipped =
                |result: &&RunnerResult| result.skipped_metrics.contains(&threshold.metric);
            if threshold.verdict == ThresholdVerdict::NoSamples && results.iter().any(was_skipped) {
                threshold.verdict = ThresholdVerdict::NotEvaluated;
                let why = "--skip-first left out all its samples";
                self.findings
                    .push(Finding::not_evaluated(&threshold.name(), why));
            }
        }
        // Those about the target are evaluated when its last events have arrived.
        for added in context
            .thresholds
            .iter()
            .filter(|added| !is_about_target(&added.metric))
        {
            let (threshold, finding) = judge_added_threshold(results, added);
            self.thresholds.extend(threshold);
            self.findings.extend(finding);
        }
        // Missing results fail the run anyway, and fewer runners send fewer requests, however fast the target is.
        let has_all_results = self.complete_results() >= self.wanted;
        if has_all_results && context.min_load.is_some() && self.completed_iterations.is_none() {
            let has_old_agent = results.iter().any(|result| result.made_with.is_none());
            let why = if has_old_agent {
                "it needs tminus-agent 0.4 or later"
            } else {
                "no scenario plans its iterations"
            };
            self.findings
                .push(Finding::not_evaluated("--min-load", why));
        }
        if has_all_results && let Some(why) = self.why_cut_is_invalid(results, context) {
            self.findings.push(Finding::not_evaluated("the test", why));
        }
        let allowed_change = context.allowed_change.filter(|_| has_all_results);
        let comparison = compare(self, &context.baselines, allowed_change);
        self.differences = comparison.differences;
        self.findings.extend(comparison.findings);
    }

    fn why_cut_is_invalid(
        &self,
        results: &[&RunnerResult],
        context: &Context,
    ) -> Option<&'static str> {
        let skipped = context.skip_first.unwrap_or(self.merged.skipped());
        if results.iter().any(|result| result.skipped() != skipped) {
            return Some(
                "not all runners applied --skip-first, which needs tminus-agent 0.7 and TMINUS_SKIP_FIRST",
            );
        }
        let has_judged_load = |script: &Option<String>| {
            let mut rows = self.scenarios.iter().filter(|row| row.script == *script);
            rows.any(|row| row.load.completed > 0 || row.load.requests > 0)
        };
        let has_ended_early = self
            .scenarios
            .iter()
            .any(|row| !has_judged_load(&row.script));
        (!skipped.is_zero() && has_ended_early)
            .then_some("a script finished no request and no iteration after --skip-first")
    }
}
