//! Evaluates what the user demands in addition to the script's thresholds. Each check passes, fails, or is a finding
//! that says why it was not evaluated.

mod cut_checks;
mod exceptions_threshold;

use model::StageOutcome;
use protocol::measurements::ALL_SCENARIOS;
use protocol::{AddedThreshold, Kind, RunnerResult, tags_of_metric};
use record::{CompletedIterations, RunnerRow, Threshold, ThresholdVerdict};

use crate::checks::context::Context;
use crate::findings::finding::{Demand, Finding};
use crate::findings::runner_finding::RunnerFinding;
use crate::merge::scenario_rows::too_small_parts;
use crate::observed::target_activity::TargetActivity;
use crate::observed::target_threshold::{is_about_target, judge_target_threshold};
use crate::summary::StageNumbers;
use crate::summary::measured::MeasuredStage;
use crate::thresholds::judge_added_threshold;
use crate::thresholds::obstacle::Obstacle;
use crate::verdict::Verdict;
use exceptions_threshold::judge_exceptions_threshold;

/// Evaluates `--threshold`, `--min-load` and `--skip-first`. The added thresholds go into `numbers`, and each threshold
/// that has failed gets a finding. `known`: the findings so far.
pub(crate) fn check_demands(
    outcome: &StageOutcome,
    numbers: &mut StageNumbers,
    runners: &[RunnerRow],
    results: &[RunnerResult],
    target: Option<&TargetActivity>,
    known: &[Finding],
    context: &Context,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    // A run passes without results only if `--wait` is not set, because `tminus` then exits before the test ends.
    if numbers.finished_runners() == 0 && !Verdict::from_findings(known).has_failed() {
        for (option, is_given) in [
            ("--min-load", context.min_load.is_some()),
            ("--threshold", !context.thresholds.is_empty()),
            ("--baseline-fail", context.allowed_change.is_some()),
        ] {
            if is_given {
                findings.push(Finding::NeedsWait(option));
            }
        }
    }
    let measured = match numbers {
        StageNumbers::Measured(measured) => measured,
        StageNumbers::Counted(counted) => {
            let missed = counted
                .thresholds
                .iter()
                .filter(|threshold| threshold.missed_by_sum);
            findings.extend(missed.map(|threshold| Finding::MissedBySum {
                threshold: threshold.name(),
                is_ignored: false,
            }));
            return findings;
        }
    };
    let results: Vec<_> = results.iter().collect();
    let has_all_results = measured.complete_results() >= outcome.wanted;
    let mut check = DemandCheck { measured, runners, known, findings, has_all_results };
    if check.measured.complete_results() > 0 {
        check.check_added_thresholds(&results, context);
        check.check_min_load(context);
        check.check_cut(&results, context.skip_first);
        if !context.options_not_applied.is_empty() {
            check.findings.push(Finding::OptionsNotApplied {
                options: context.options_not_applied.clone(),
                kind: outcome.kind,
            });
        }
    }
    if check.measured.has_results() {
        // The target's restarts are known even if all runners were killed.
        check.check_target_thresholds(target, context);
    }
    for threshold in &check.measured.thresholds {
        if threshold.verdict == ThresholdVerdict::Failed {
            check
                .findings
                .push(Finding::ThresholdFailed(threshold.clone()));
        }
        if !context.is_split && is_decided_by_sum(threshold, check.measured) {
            check
                .findings
                .push(Finding::DecidedBySum(threshold.clone()));
        }
    }
    check.findings.extend(aborted_by_one_runner(&check));
    check.findings
}

/// What the checks read, and what they have found.
struct DemandCheck<'a> {
    measured: &'a mut MeasuredStage,
    runners: &'a [RunnerRow],
    known: &'a [Finding],
    findings: Vec<Finding>,
    /// Missing results fail the run anyway, and fewer runners send fewer requests, however fast the target is.
    has_all_results: bool,
}

/// Whether a script's threshold on a Counter has the opposite verdict in each single runner.
fn is_decided_by_sum(threshold: &Threshold, measured: &MeasuredStage) -> bool {
    let merged = measured.merged_for(threshold);
    let is_sum = merged.runners > 1 && merged.kind(&threshold.metric) == Some(Kind::Counter);
    let is_opposite = match threshold.verdict {
        ThresholdVerdict::Passed => threshold.failing_runners == merged.runners,
        ThresholdVerdict::Failed => threshold.failing_runners == 0,
        ThresholdVerdict::NotEvaluated | ThresholdVerdict::NoSamples => false,
    };
    is_sum && is_opposite && !threshold.is_added
}

/// None unless abortOnFail has stopped the test only for thresholds that hold over all runners.
fn aborted_by_one_runner(check: &DemandCheck) -> Option<Finding> {
    let mut holding = None;
    for finding in check.known {
        let Finding::Runner(runner, RunnerFinding::EndedByThreshold { thresholds, .. }) = finding
        else {
            continue;
        };
        let row = check.runners.iter().find(|row| row.runner == *runner)?;
        for aborting in thresholds {
            let of_all = check.measured.thresholds.iter().find(|threshold| {
                let is_of_runner = threshold.script.is_none() || threshold.script == row.script;
                is_of_runner && aborting.is(threshold)
            })?;
            if of_all.has_failed() {
                return None;
            }
            holding.get_or_insert(of_all);
        }
    }
    holding.cloned().map(Finding::AbortedByOneRunner)
}

impl DemandCheck<'_> {
    fn check_added_thresholds(&mut self, results: &[&RunnerResult], context: &Context) {
        for added in context.thresholds {
            if self.measured.means_exceptions(&added.metric) {
                let counting_runners = results
                    .iter()
                    .filter(|result| result.exceptions.is_some())
                    .count();
                let exceptions = self
                    .measured
                    .iterations_that_threw
                    .filter(|_| counting_runners >= self.measured.complete_results());
                let (threshold, obstacle) = judge_exceptions_threshold(exceptions, added);
                self.record_added_threshold(added, threshold, obstacle);
            } else if !is_about_target(&added.metric) {
                let selects_nothing = self.names_absent_part(&added.metric);
                let (threshold, obstacle) = judge_added_threshold(results, added, selects_nothing);
                self.record_added_threshold(added, threshold, obstacle);
            }
        }
    }

    fn check_target_thresholds(&mut self, target: Option<&TargetActivity>, context: &Context) {
        for added in context.thresholds {
            if is_about_target(&added.metric) {
                let (threshold, obstacle) = judge_target_threshold(target, added);
                self.record_added_threshold(added, threshold, obstacle);
            }
        }
    }

    fn record_added_threshold(
        &mut self,
        added: &AddedThreshold,
        threshold: Option<Threshold>,
        obstacle: Option<Obstacle>,
    ) {
        if let Some(threshold) = threshold {
            self.measured
                .thresholds
                .push(Threshold { is_added: true, ..threshold });
        }
        if let Some(obstacle) = obstacle {
            let name = format!("{} {}", added.metric, added.expression);
            self.findings
                .push(Finding::NotEvaluated(Demand::AddedThreshold(name), obstacle));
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
        let mut scripts = self
            .measured
            .scenarios
            .iter()
            .map(|row| row.script.as_deref());
        scripts.any(|script| script.is_none() || script == Some(name))
    }

    /// Runners that cannot tell scenarios apart report them as `ALL_SCENARIOS`.
    fn may_have_scenario(&self, name: &str) -> bool {
        let mut rows = self.measured.scenarios.iter();
        rows.any(|row| row.name == name || row.name == ALL_SCENARIOS)
    }

    /// `--min-load` applies to each script, and does not pass without a planned load to compare with.
    fn check_min_load(&mut self, context: &Context) {
        if context.min_load.is_none() {
            return;
        }
        let too_small =
            too_small_parts(&self.measured.scenarios, self.measured.completed_iterations);
        self.findings
            .extend(too_small.into_iter().map(Finding::LoadTooSmall));
        if !self.has_all_results {
            return;
        }
        if self.measured.completed_iterations.is_none() {
            self.findings
                .push(Finding::NotEvaluated(Demand::MinLoad, Obstacle::NoPlan));
            return;
        }
        for script in &self.measured.scripts {
            let rows = self
                .measured
                .scenarios
                .iter()
                .filter(|row| row.script.as_ref() == Some(&script.name));
            if CompletedIterations::from_scenarios(rows, None).is_none() {
                self.findings
                    .push(Finding::ScriptWithoutPlan(script.name.clone()));
            }
        }
    }
}
