//! Evaluates what the user demands in addition to the script's thresholds. Each check passes, fails, or is a finding
//! that says why it was not evaluated.

use protocol::measurements::ALL_SCENARIOS;
use protocol::{RunnerResult, tags_of_metric};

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
        self.check_skipped_thresholds(results);
        self.check_added_thresholds(results, context);
        // Missing results fail the run anyway, and fewer runners send fewer requests, however fast the target is.
        let has_all_results = self.complete_results() >= self.wanted;
        if has_all_results {
            self.check_min_load(results, context);
            self.check_cut(results, context);
        }
        let allowed_change = context.allowed_change.filter(|_| has_all_results);
        let comparison = compare(self, &context.baselines, allowed_change);
        self.differences = comparison.differences;
        self.findings.extend(comparison.findings);
    }

    /// A threshold does not pass if `--skip-first` left out all its samples.
    fn check_skipped_thresholds(&mut self, results: &[&RunnerResult]) {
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
    }

    fn check_added_thresholds(&mut self, results: &[&RunnerResult], context: &Context) {
        for added in context.thresholds {
            // Those about the target are evaluated when its last events have arrived.
            if !is_about_target(&added.metric) {
                let selects_nothing = self.names_absent_part(&added.metric);
                let (threshold, finding) = judge_added_threshold(results, added, selects_nothing);
                self.thresholds.extend(threshold);
                self.findings.extend(finding);
            }
        }
    }

    /// Whether a metric such as `errors{script:typo}` names a script or a scenario that the test does not have.
    fn names_absent_part(&self, metric: &str) -> bool {
        for (tag, value) in tags_of_metric(metric) {
            if tag == "script" && !self.may_have_script(&value) {
                return true;
            }
            if tag == "scenario" && !self.may_have_scenario(&value) {
                return true;
            }
        }
        false
    }

    /// A test's only script has no name, and may set the tag `script` itself.
    fn may_have_script(&self, name: &str) -> bool {
        let mut scripts = self.scenarios.iter().map(|row| row.script.as_deref());
        scripts.any(|script| script.is_none() || script == Some(name))
    }

    /// Runners that cannot tell scenarios apart report them as `ALL_SCENARIOS`.
    fn may_have_scenario(&self, name: &str) -> bool {
        let mut rows = self.scenarios.iter();
        rows.any(|row| row.name == name || row.name == ALL_SCENARIOS)
    }

    /// `--min-load` does not pass without a planned load to compare with.
    fn check_min_load(&mut self, results: &[&RunnerResult], context: &Context) {
        if context.min_load.is_none() || self.completed_iterations.is_some() {
            return;
        }
        let why = if results
            .iter()
            .any(|result| result.is_from_agent_before_0_4())
        {
            "it needs tminus-agent 0.4 or later"
        } else {
            "no scenario plans its iterations"
        };
        self.findings
            .push(Finding::not_evaluated("--min-load", why));
    }

    /// With `--skip-first`, all runners must have made the same cut, and each script needs some load after it.
    fn check_cut(&mut self, results: &[&RunnerResult], context: &Context) {
        let skipped = context.skip_first.unwrap_or(self.merged.skipped());
        let why = if results.iter().any(|result| result.skipped() != skipped) {
            "not all runners applied --skip-first, which needs tminus-agent 0.7 and TMINUS_SKIP_FIRST"
        } else if !skipped.is_zero() && self.has_script_without_load() {
            "a script finished no request and no iteration after --skip-first"
        } else {
            return;
        };
        self.findings.push(Finding::not_evaluated("the test", why));
    }

    fn has_script_without_load(&self) -> bool {
        let has_load = |script: &Option<String>| {
            let mut rows = self.scenarios.iter().filter(|row| row.script == *script);
            rows.any(|row| row.load.completed > 0 || row.load.requests > 0)
        };
        self.scenarios.iter().any(|row| !has_load(&row.script))
    }
}
