//! Evaluates each runner of a test stage: did it start, how did it end, and what does that mean for the exit code?
//!
//! The input is a [`StageOutcome`], which contains the last known status of each runner. Each problem or note becomes a
//! [`Finding`].

mod runner_end;

use std::collections::HashMap;
use std::ops::Range;

use model::{Results, RunnerState, StageOutcome, Status};
use protocol::{ExitMeaning, Health, RunnerName, RunnerResult};
use record::{RunnerRow, ScenarioRow, UnfinishedRunner};

use crate::checks::runner_timing::{correct_times, finding_about_absences, findings_about_timing};
use crate::checks::unknown_types::findings_about_types;
use crate::findings::finding::Finding;
use crate::findings::runner_finding::RunnerFinding;
use crate::merge::describe_runner::{lateness, runner_row, was_aborted_because_of_another};
use crate::merge::group::results_of;
use crate::merge::merge_metrics::metrics_of_mixed_types;
use crate::merge::merged_result::MergedResult;
use crate::merge::scenario_rows::{idle_scenarios, scenario_rows};
use crate::merge::unfinished::add_partial_results;
use crate::observed::target_activity::TargetActivity;
use crate::summary::unix_seconds;
use runner_end::{assess_end, late_resume};

/// What is known about all runners of a stage.
#[derive(Default)]
pub struct Assessment {
    pub runners: Vec<RunnerRow>,
    /// What the runners measured. Partial or missing for an unfinished runner.
    pub results: Vec<RunnerResult>,
    /// The runners that started, but ended without reporting a result, for instance when killed.
    pub unfinished: Vec<UnfinishedRunner>,
    pub scenarios: Vec<ScenarioRow>,
    /// What all runners measured together.
    pub merged: MergedResult,
    pub findings: Vec<Finding>,
    /// What the target did meanwhile. The caller adds this, if it was observed.
    pub target: Option<TargetActivity>,
    /// Whether `tminus` waited until the runners ended.
    pub followed_to_end: bool,
}

/// Evaluates a stage's runners.
///
/// - `results`: what the runners reported.
/// - `followed_to_end`: whether `tminus` waited until the runners ended. If not, they are still running, so a missing
///   result is not a problem.
pub fn assess_runners(
    outcome: &StageOutcome,
    results: Results,
    followed_to_end: bool,
) -> Assessment {
    let mut assessment = Assessment { followed_to_end, ..Assessment::default() };
    let runners_without_result = assessment.add_runners(outcome, results);
    assessment.check_stage(outcome);
    // This adds partial results, so it comes before anything is added up.
    assessment.add_unfinished(&runners_without_result, outcome);
    assessment.align_times(outcome);
    assessment.add_scenarios(outcome);
    assessment.merge_results();
    assessment
}

/// What is wrong with a runner's start or end. The first case that applies decides.
fn assess_runner(
    runner: &RunnerState,
    outcome: &StageOutcome,
    result: &Result<RunnerResult, String>,
    followed_to_end: bool,
) -> Option<RunnerFinding> {
    let has_started = runner.has_started(outcome.plan.as_ref());
    if runner.status == Status::Unexpected {
        // This report does not come from any of the test's runners, so it may be forged.
        Some(RunnerFinding::Unexpected)
    } else if was_aborted_because_of_another(runner, outcome) {
        // Only the runner that caused the abort has a problem.
        let has_script_aborted = outcome
            .runners
            .iter()
            .any(RunnerState::ended_by_script_abort);
        (has_started && has_script_aborted).then_some(RunnerFinding::CutShort)
    } else if !has_started && outcome.count_started() >= outcome.wanted {
        // The test did not need this runner, for instance because Kubernetes replaced its pod with another one.
        None
    } else if !has_started {
        assess_missing_start(runner, outcome)
    } else if followed_to_end && let Some(plan) = &outcome.plan {
        assess_end(runner, plan, outcome, result)
    } else if let [only_runner] = &outcome.runners[..]
        && let Status::Ended(end) = &only_runner.status
        && end.meaning() != ExitMeaning::Passed
    {
        // A single runner's exit code counts even if `tminus` did not wait for it.
        Some(RunnerFinding::Failed(end.clone()))
    } else {
        // The runner is still running, or the start plan was deleted.
        None
    }
}

impl Assessment {
    /// The time of the test, in Unix seconds. None if no runner started.
    pub fn time_of_test(&self, outcome: &StageOutcome) -> Option<Range<i64>> {
        let plan = outcome.plan.as_ref()?;
        (outcome.count_started() > 0).then(|| unix_seconds(plan.start_at, self.merged.load_seconds))
    }

    /// Adds each runner with its findings and its result. Returns those that should have a result, but have none.
    fn add_runners(&mut self, outcome: &StageOutcome, mut results: Results) -> Vec<RunnerName> {
        // Without a start plan, a runner has started only if the plan was deleted during the test. The whole stage has
        // then failed, and its results do not count.
        let has_results = outcome.plan.is_some() && !outcome.is_start_only();
        let mut runners_without_result = Vec::new();
        for runner in &outcome.runners {
            // Results are large, so they are moved, not copied.
            let result = results
                .remove(&runner.name)
                .unwrap_or_else(|| Err(why_without_result(runner)));
            let finding = assess_runner(runner, outcome, &result, self.followed_to_end);
            if has_results && runner.has_started(outcome.plan.as_ref()) {
                if let Ok(result) = result {
                    self.add_result(runner, result, outcome);
                } else if self.followed_to_end {
                    runners_without_result.push(runner.name.clone());
                }
            }
            self.add_runner(runner, outcome, finding);
        }
        runners_without_result
    }

    /// Adds the findings about all runners together.
    fn check_stage(&mut self, outcome: &StageOutcome) {
        // The stage's own failure explains more than the number of its runners.
        if !has_stage_failed(outcome) {
            self.check_missing_runners(outcome);
            self.check_extra_load(outcome);
        }
        self.findings.extend(setup_failed_in_some(outcome));
        self.findings.extend(setup_after_start(outcome));
        self.findings.extend(aborted_before_load(outcome));
    }

    fn add_scenarios(&mut self, outcome: &StageOutcome) {
        for script in outcome.script_names() {
            let results = self.results_of_script(script);
            let rows = scenario_rows(script, &results, outcome.wanted_for(script));
            self.scenarios.extend(rows);
        }
        let idle = idle_scenarios(&self.scenarios);
        if !outcome.is_main_test() && !idle.is_empty() {
            self.findings.push(Finding::IdleScenarios(idle));
        }
    }

    fn merge_results(&mut self) {
        let all_results: Vec<_> = self.results.iter().collect();
        for metric in metrics_of_mixed_types(&all_results) {
            self.findings.push(Finding::MixedTypes(metric.to_owned()));
        }
        self.merged = MergedResult::new(&all_results);
    }

    fn add_finding(&mut self, runner: &RunnerName, finding: RunnerFinding) {
        self.findings.push(Finding::Runner(runner.clone(), finding));
    }

    fn add_runner(
        &mut self,
        runner: &RunnerState,
        outcome: &StageOutcome,
        finding: Option<RunnerFinding>,
    ) {
        let mut row = runner_row(runner, outcome);
        if let Some(finding) = finding {
            let about_runner = Finding::Runner(runner.name.clone(), finding);
            row.has_problem |= about_runner.is_failure();
            self.findings.push(about_runner);
        }
        if row.has_started {
            for finding in findings_about_timing(runner)
                .into_iter()
                .chain(late_resume(runner, outcome))
            {
                self.add_finding(&runner.name, finding);
            }
            if let Some(plan) = &outcome.plan
                && let Some(finding) = finding_about_absences(runner, plan)
            {
                self.add_finding(&runner.name, finding);
            }
        }
        // Of a runner that goes on, these numbers would cover only the first seconds.
        if row.has_started
            && self.followed_to_end
            && let Some(health) = health_of(runner)
        {
            row.set_health(health);
            for shortage in &health.shortages {
                self.add_finding(&runner.name, RunnerFinding::Shortage(shortage.clone()));
            }
        }
        self.runners.push(row);
        if runner.is_in_teardown() && matches!(runner.status, Status::Ended(_)) {
            self.add_finding(&runner.name, RunnerFinding::TeardownCutOff);
        }
        if let Some(report) = &runner.report
            && let Some(note) = &report.end.note_on_teardown
        {
            self.add_finding(&runner.name, RunnerFinding::Remark(note.clone()));
        }
    }

    /// Adds a finding if some of the wanted runners never appeared at all.
    fn check_missing_runners(&mut self, outcome: &StageOutcome) {
        let mut appeared = 0;
        for runner in &outcome.runners {
            // `Unexpected` means a report that does not come from any of the test's runners.
            if runner.status != Status::Unexpected {
                appeared += 1;
            }
        }
        if appeared < outcome.wanted {
            self.findings
                .push(Finding::NeverAppeared { runners: outcome.wanted - appeared });
        }
    }

    /// Adds a finding if more runners sent load than were wanted.
    fn check_extra_load(&mut self, outcome: &StageOutcome) {
        let is_healthy = |row: &&RunnerRow| row.has_started && !row.has_problem;
        let healthy = self.runners.iter().filter(is_healthy).count();
        let armed = outcome.runners.iter().filter(|runner| runner.is_armed());
        let with_load = healthy + armed.count();
        // With fewer healthy runners, the result lacks load, and the findings about the others say so.
        if healthy >= outcome.wanted && with_load > outcome.wanted {
            self.findings.push(Finding::TooManyRunners(with_load));
        }
    }

    /// Adds a runner's result, and the findings about it.
    fn add_result(
        &mut self,
        runner: &RunnerState,
        mut result: RunnerResult,
        outcome: &StageOutcome,
    ) {
        if let Some(ahead) = runner.clock_ahead {
            correct_times(&mut result, ahead);
        }
        // If the result was too large for a status report, parts are missing.
        let mut findings: Vec<_> = result
            .left_out
            .iter()
            .cloned()
            .map(RunnerFinding::Remark)
            .collect();
        // A threshold that cannot be evaluated over all runners fails the run. But if a script has only one runner,
        // that runner's k6 has all samples, and its own evaluation is enough.
        let runners_of_script = outcome.wanted_for(runner.script.as_deref());
        if runners_of_script > 1 {
            findings.extend(why_thresholds_cannot_be_merged(&result));
        }
        findings.extend(findings_about_types(&result));
        for finding in findings {
            self.add_finding(&runner.name, finding);
        }
        self.results.push(result);
    }

    /// Adds the runners that ended without a result, and what they had reported before.
    fn add_unfinished(&mut self, runners: &[RunnerName], outcome: &StageOutcome) {
        // This adds their partial results to `results`, and returns a description of each of these runners.
        self.unfinished = add_partial_results(&mut self.results, runners, &outcome.reported);
        for runner in &self.unfinished {
            let finding =
                RunnerFinding::Unfinished { has_partial_result: runner.has_partial_result };
            self.findings
                .push(Finding::Runner(runner.name.clone(), finding));
        }
    }

    /// Makes the times of all runners count from the start of the first one, so that rates cover the whole test.
    /// Offsets do not count, because they only fill the gaps between the others' arrivals.
    fn align_times(&mut self, outcome: &StageOutcome) {
        let lateness_by_runner: HashMap<_, _> = outcome
            .runners
            .iter()
            .filter_map(|runner| Some((&runner.name, lateness(runner, outcome.plan.as_ref()?)?)))
            .collect();
        let earliest = lateness_by_runner
            .values()
            .min()
            .copied()
            .unwrap_or_default();
        for result in &mut self.results {
            if let Some(lateness) = lateness_by_runner.get(&result.runner) {
                result.delay_by((*lateness - earliest).as_seconds_f64());
            }
        }
    }

    /// The results of the runners with this script. It is None if all have the same one.
    pub fn results_of_script(&self, script: Option<&str>) -> Vec<&RunnerResult> {
        let runners: Vec<_> = self
            .runners
            .iter()
            .filter(|runner| script.is_none() || runner.script.as_deref() == script)
            .collect();
        results_of(&runners, &self.results)
    }
}

/// As of the runner's last report.
fn health_of(runner: &RunnerState) -> Option<&Health> {
    runner.report.as_ref()?.process.health.as_ref()
}

fn aborted_before_load(outcome: &StageOutcome) -> Option<Finding> {
    let mut aborted = outcome
        .runners
        .iter()
        .filter(|runner| runner.ended_by_threshold());
    aborted
        .any(|runner| runner.reported_start().is_none())
        .then_some(Finding::AbortedBeforeLoad)
}

/// Runners that resume together do not begin their load together if each k6 first runs setup().
fn setup_after_start(outcome: &StageOutcome) -> Option<Finding> {
    let mut reports = outcome
        .runners
        .iter()
        .filter_map(|runner| runner.report.as_ref());
    let is_run_by_k6 = reports.any(|report| report.script.k6_runs_setup);
    (is_run_by_k6 && outcome.count_started() > 1).then_some(Finding::SetupAfterStart)
}

/// If each runner ran setup(), and only some failed, they may have collided, as when each creates the same account.
fn setup_failed_in_some(outcome: &StageOutcome) -> Option<Finding> {
    let mut failed = 0;
    let mut others = 0;
    for report in outcome
        .runners
        .iter()
        .filter_map(|runner| runner.report.as_ref())
    {
        let is_shared = report.setup.parts.is_some();
        if is_shared {
            return None;
        } else if report.end.has_setup_failed {
            failed += 1;
        } else {
            others += 1;
        }
    }
    // `--setup once` works only with one script.
    let can_be_shared = outcome.scripts.is_empty();
    (failed > 0 && others > 0 && can_be_shared)
        .then_some(Finding::SetupFailedInSome { runners: failed })
}

/// Whether the stage as a whole failed: it has no start plan, or an error ended it.
fn has_stage_failed(outcome: &StageOutcome) -> bool {
    outcome.plan.is_none() || outcome.error.is_some()
}

/// Why thresholds cannot be evaluated over all runners. Empty if they can.
fn why_thresholds_cannot_be_merged(result: &RunnerResult) -> Vec<RunnerFinding> {
    let mut reasons = Vec::new();
    if let Some(reason) = &result.thresholds_unknown {
        reasons.push(RunnerFinding::ThresholdsUnknown(reason.clone()));
    }
    // An agent leaves out a metric of a known type only if it has infinite samples, which JSON cannot hold.
    for metric in &result.missing_metrics {
        if !result.is_type_unknown(metric) {
            reasons.push(RunnerFinding::InfiniteValues(metric.clone()));
        }
    }
    reasons
}

/// Evaluates a runner that was needed but did not start.
fn assess_missing_start(runner: &RunnerState, outcome: &StageOutcome) -> Option<RunnerFinding> {
    // An `Armed` runner is ready, and also knows the start time.
    let was_ready = matches!(runner.status, Status::Ready | Status::Armed);
    if has_stage_failed(outcome) && was_ready {
        // This runner is not the reason why the stage failed.
        return None;
    }
    if let Status::Ended(end) = &runner.status
        && runner.ended_by_threshold()
    {
        return Some(RunnerFinding::Failed(end.clone()));
    }
    let is_alone = outcome.runners.len() == 1;
    Some(RunnerFinding::DidNotStart {
        status: runner.status.clone(),
        is_alone,
        may_have_bypassed_agent: runner.may_have_bypassed_agent(),
    })
}

/// Why a runner reported no result.
fn why_without_result(runner: &RunnerState) -> String {
    if let Some(report) = &runner.report
        && let Some(reason) = &report.reason
    {
        // Why the runner ended also explains why it has no result.
        return reason.clone();
    }
    runner
        .removal_reason
        .clone()
        .unwrap_or("its last report never arrived".to_owned())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use chrono::TimeDelta;
    use protocol::exit;
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    /// A runner that started 5 s before the others.
    fn first_runner() -> RunnerState {
        let mut first = fixtures::finished("first", 0, json!({}));
        let report = first.report.as_mut().unwrap();
        let start = &mut Arc::make_mut(report).start;
        let start = start.as_mut().unwrap();
        start.at -= TimeDelta::seconds(5);
        first
    }

    fn findings_about_runners(outcome: &StageOutcome) -> Vec<RunnerFinding> {
        let mut findings = Vec::new();
        for finding in fixtures::summary(outcome).findings {
            if let Finding::Runner(_, finding) = finding {
                findings.push(finding);
            }
        }
        findings
    }

    #[test]
    fn a_single_runner_is_never_late() {
        let orders = json!({"orders": {"count": 50, "rate": 10}});
        let mut outcome = fixtures::outcome(vec![fixtures::finished("a", 0, orders)]);
        let plan = outcome.plan.as_mut().unwrap();
        plan.start_at -= TimeDelta::seconds(5);
        let summary = fixtures::summary(&outcome);
        assert!(summary.findings.is_empty());
        assert_eq!(fixtures::measured(&summary).merged.load_seconds, 5.0);
    }

    #[test]
    fn the_time_of_the_load_includes_what_a_runner_has_missed() {
        // It made 50 orders in 5 s, and began 5 s after the start time as a replacement.
        let orders = json!({"orders": {"count": 50, "rate": 10}});
        let runners = vec![first_runner(), fixtures::finished("a", 0, orders)];
        let mut outcome = fixtures::outcome(runners);
        let plan = outcome.plan.as_mut().unwrap();
        plan.start_at -= TimeDelta::seconds(5);
        let summary = fixtures::summary(&outcome);
        assert_eq!(fixtures::measured(&summary).merged.load_seconds, 10.0);
        assert_eq!(fixtures::measured(&summary).merged.value("orders", "rate"), Some(5.0));
    }

    #[test]
    fn more_load_than_wanted_is_no_clean_pass() {
        for (wanted, third_code, expected) in [(3, 0, None), (2, 0, Some(3)), (2, 105, None)] {
            let runner = |(name, code)| fixtures::finished(name, code, json!({}));
            let runners = [("a", 0), ("b", 0), ("c", third_code)].map(runner);
            let summary =
                fixtures::summary(&StageOutcome { wanted, ..fixtures::outcome(runners.into()) });
            let too_many = summary.findings.iter().find_map(|finding| match finding {
                Finding::TooManyRunners(count) => Some(*count),
                _ => None,
            });
            assert_eq!(too_many, expected, "{wanted} {third_code}");
        }
    }

    #[test]
    fn a_late_runner_is_late_whatever_its_thresholds_say() {
        let orders = json!({"orders": {"count": 9, "rate": 3, "thresholds": {"count>10": true}}});
        for (code, metrics) in [(0, json!({})), (exit::THRESHOLDS, orders)] {
            let runners = vec![first_runner(), fixtures::finished("a", code, metrics)];
            let mut outcome = fixtures::outcome(runners);
            assert_eq!(findings_about_runners(&outcome), []);

            // An earlier start time makes the runner late.
            let plan = outcome.plan.as_mut().unwrap();
            plan.start_at -= TimeDelta::seconds(5);
            assert_eq!(findings_about_runners(&outcome), [RunnerFinding::Late { seconds: 5.0 }]);
        }
    }

    #[test]
    fn a_late_answer_to_the_resume_is_a_warning_and_a_missing_one_is_none() {
        for (answered_after, expected) in [
            (None, vec![]),
            (Some(0), vec![]),
            (Some(5), vec![RunnerFinding::ResumedLate { seconds: 5.0 }]),
        ] {
            let mut runner = fixtures::finished("a", 0, json!({}));
            let report = Arc::make_mut(runner.report.as_mut().unwrap());
            let start = report.start.as_mut().unwrap();
            start.confirmed_at =
                answered_after.map(|seconds| start.at + TimeDelta::seconds(seconds));
            let outcome = fixtures::outcome(vec![runner, fixtures::finished("b", 0, json!({}))]);
            assert_eq!(findings_about_runners(&outcome), expected);
            assert_eq!(fixtures::summary(&outcome).verdict().exit_code(), 0);
        }
    }
}
