//! Evaluates each runner of a test stage: did it start, how did it end, and what does that mean for the exit code?
//!
//! The input is an [`Outcome`], which contains the last known status of each runner. Each problem or note becomes a
//! [`Finding`], whose [`ExitReason`] is `Passed` if it is only a note.

use std::collections::HashMap;

use chrono::{DateTime, TimeDelta, Utc};
use model::{Outcome, Results, Runner, RunnerEnd, Status};
use program::units::counted;
use protocol::{ExitMeaning, Plan, RunnerName, RunnerResult};

use crate::group::results_of;
use crate::merge::metrics_of_mixed_types;
use crate::row::{lateness, was_aborted_because_of_another};
use crate::scenario_rows::{idle_scenarios, scenario_rows};
use crate::thresholds::{confirms_failed_threshold, failed_aborting_thresholds};
use crate::unfinished::{UnfinishedRunner, add_partial_results};
use crate::unknown_types::findings_about_types;
use crate::{ExitReason, Finding, MergedResult, RunnerRow, ScenarioRow, Threshold};

/// If a threshold with abortOnFail stopped at most this many runners, each one's message shows when it stopped, and at
/// which value. With more runners, the messages omit that, so that they are identical and can be shown as one line.
const MAX_RUNNERS_WITH_DETAILS: usize = 2;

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
}

/// Evaluates a stage's runners.
///
/// - `results`: what the runners reported.
/// - `followed_to_end`: whether `tminus` waited until the runners ended. If not, they are still running, so a missing
///   result is not a problem.
pub fn assess_runners(
    outcome: &Outcome,
    mut results: Results,
    followed_to_end: bool,
) -> Assessment {
    let mut assessment = Assessment::default();
    let mut runners_without_result = Vec::new();
    let have_enough_started = outcome.count_started() >= outcome.wanted;
    for runner in &outcome.runners {
        // `outcome.plan` is the start plan, which contains the start time that `tminus` published for the runners.
        let has_started = runner.has_started(outcome.plan.as_ref());
        // What the runner measured, or why that is unknown. Results are large, so they are moved, not copied.
        let result = match results.remove(&runner.name) {
            Some(result) => result,
            None => Err(why_without_result(runner)),
        };
        // A runner gets at most one finding here: the first case that applies decides.
        let finding = if runner.status == Status::Unexpected {
            // This report does not come from any of the test's runners, so it may be forged.
            Some(Finding::about(&runner.name, ExitReason::Invented, runner.status.to_string()))
        } else if was_aborted_because_of_another(runner, outcome) {
            // Only the runner that caused the abort has a problem.
            None
        } else if !has_started && have_enough_started {
            // The test did not need this runner, for instance because Kubernetes replaced its pod with another one.
            None
        } else if !has_started {
            assess_missing_start(runner, outcome)
        } else if followed_to_end && let Some(plan) = &outcome.plan {
            assess_end(runner, plan, outcome, &result)
        } else {
            // The runner is still running, or the start plan was deleted.
            None
        };
        // If a runner started but there is no start plan, the plan was deleted during the test. The whole stage has
        // then failed, and its results do not count.
        if has_started && outcome.plan.is_some() {
            if let Ok(result) = result {
                assessment.add_result(runner, result, outcome);
            } else if followed_to_end {
                runners_without_result.push(runner.name.clone());
            }
        }
        assessment.add_runner(runner, outcome, finding);
    }
    assessment.add_never_seen(outcome);
    assessment.add_unfinished(&runners_without_result, outcome);
    // The remaining steps must come after `add_unfinished`, because it adds partial results.
    assessment.align_times(outcome);
    for script in outcome.script_names() {
        let results = assessment.results_of_script(script);
        let rows = scenario_rows(script, &results, outcome.wanted_for(script));
        assessment.scenarios.extend(rows);
    }
    let idle = idle_scenarios(&assessment.scenarios);
    if outcome.is_warm_up && !idle.is_empty() {
        let text = format!("the warm-up was too light or too short to run {}", idle.join(", "));
        assessment.findings.push(Finding::note(text));
    }
    let all_results: Vec<&RunnerResult> = assessment.results.iter().collect();
    for metric in metrics_of_mixed_types(&all_results) {
        let text =
            format!("{metric} is not added up, because its type differs between the scripts");
        assessment.findings.push(Finding::note(text));
    }
    assessment.merged = MergedResult::new(&all_results);
    assessment
}

impl Assessment {
    fn add_runner(&mut self, runner: &Runner, outcome: &Outcome, finding: Option<Finding>) {
        let mut row = RunnerRow::new(runner, outcome);
        if let Some(finding) = finding {
            if finding.is_problem() {
                row.has_problem = true;
            }
            self.findings.push(finding);
        }
        self.runners.push(row);
    }

    /// Adds a finding if some of the wanted runners never appeared at all.
    fn add_never_seen(&mut self, outcome: &Outcome) {
        if has_stage_failed(outcome) {
            // The stage's own failure explains more than the number of missing runners.
            return;
        }
        let mut appeared = 0;
        for runner in &outcome.runners {
            // `Unexpected` means a report that does not come from any of the test's runners.
            if runner.status != Status::Unexpected {
                appeared += 1;
            }
        }
        if appeared < outcome.wanted {
            let text = format!("{} never appeared", counted(outcome.wanted - appeared, "runner"));
            self.findings
                .push(Finding::about_all(ExitReason::Incomplete, text));
        }
    }

    /// Adds a runner's result, and a finding for each remark in it.
    fn add_result(&mut self, runner: &Runner, result: RunnerResult, outcome: &Outcome) {
        let mut remarks = Vec::new();
        if let Some(live_metrics) = &result.live {
            // For instance, that the runner was short of memory.
            remarks.extend(live_metrics.remarks.clone());
        }
        if let Some(remark_on_missing_parts) = &result.left_out {
            // The result was too large for a status report, so parts are missing.
            remarks.push(remark_on_missing_parts.clone());
        }
        for remark in remarks {
            self.findings
                .push(Finding::about(&runner.name, ExitReason::Passed, remark));
        }
        // A threshold that cannot be evaluated over all runners fails the run. But if a script has only one runner,
        // that runner's k6 has all samples, and its own evaluation is enough.
        let runners_of_script = outcome.wanted_for(runner.script.as_deref());
        if runners_of_script > 1 {
            for why in why_thresholds_cannot_be_merged(&result) {
                self.findings
                    .push(Finding::about(&runner.name, ExitReason::ThresholdFailed, why));
            }
        }
        self.findings
            .extend(findings_about_types(&runner.name, &result));
        self.results.push(result);
    }

    /// Adds the runners that ended without a result, and what they had reported before.
    fn add_unfinished(&mut self, runners: &[RunnerName], outcome: &Outcome) {
        // This adds their partial results to `results`, and returns a description of each of these runners.
        self.unfinished = add_partial_results(&mut self.results, runners, &outcome.reported);
        for runner in &self.unfinished {
            let text = if runner.has_partial_result {
                "ended without a result: only its requests, failures, latencies and iterations up to its last report \
                are included"
            } else {
                "ended without a result, and none of its measurements are known"
            };
            // This is only a note, because `assess_end` has already decided what the runner's end means for the run.
            self.findings
                .push(Finding::about(&runner.name, ExitReason::Passed, text));
        }
    }

    /// Makes the times of all runners count from the start of the first one, so that rates cover the whole test.
    /// Offsets do not count, because they only fill the gaps between the others' arrivals.
    fn align_times(&mut self, outcome: &Outcome) {
        let mut lateness_by_runner = HashMap::new();
        for runner in &outcome.runners {
            let lateness = outcome
                .plan
                .as_ref()
                .and_then(|plan| lateness(runner, plan));
            lateness_by_runner.extend(lateness.map(|lateness| (&runner.name, lateness)));
        }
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
        let mut runners = Vec::from_iter(&self.runners);
        runners.retain(|runner| script.is_none() || runner.script.as_deref() == script);
        results_of(&runners, &self.results)
    }
}

/// Whether the stage as a whole failed: it has no start plan, or an error ended it.
fn has_stage_failed(outcome: &Outcome) -> bool {
    outcome.plan.is_none() || outcome.error.is_some()
}

/// Why thresholds cannot be evaluated over all runners. Empty if they can.
fn why_thresholds_cannot_be_merged(result: &RunnerResult) -> Vec<String> {
    let mut reasons = Vec::new();
    if let Some(reason) = &result.thresholds_unknown {
        reasons.push(format!(
            "its thresholds were evaluated for this runner only, and not for all together, because `k6 archive` failed: {reason}"
        ));
    }
    // An agent leaves out a metric of a known type only if it has infinite samples, which JSON cannot hold.
    for metric in &result.missing_metrics {
        if result.is_type_unknown(metric) {
            continue;
        }
        reasons.push(format!(
            "the thresholds on {metric} cannot be evaluated for all runners together, because it has infinite values"
        ));
    }
    reasons
}

/// Evaluates a runner that was needed but did not start.
fn assess_missing_start(runner: &Runner, outcome: &Outcome) -> Option<Finding> {
    // An `Armed` runner is ready, and also knows the start time.
    let was_ready = matches!(runner.status, Status::Ready | Status::Armed);
    if has_stage_failed(outcome) && was_ready {
        // This runner is not the reason why the stage failed.
        return None;
    }
    let why = if runner.status == Status::Ready {
        "it was ready, but never received the start time".to_owned()
    } else {
        runner.status.text_if_not_started()
    };
    let text = format!("did not start: {why}");
    Some(Finding::about(&runner.name, ExitReason::Incomplete, text))
}

/// Why a runner reported no result.
fn why_without_result(runner: &Runner) -> String {
    if let Some(report) = &runner.report
        && let Some(reason) = &report.reason
    {
        // Why the runner ended also explains why it has no result.
        return reason.clone();
    }
    "its last report never arrived".to_owned()
}

/// Evaluates a runner that generated load.
///
/// Returns only the runner's first problem, so the most important checks come first: how the runner ended, whether it
/// started late, and whether it has a result.
///
/// `result`: what the runner measured, or why that is unknown.
fn assess_end(
    runner: &Runner,
    plan: &Plan,
    outcome: &Outcome,
    result: &Result<RunnerResult, String>,
) -> Option<Finding> {
    if runner.status.is_lost() {
        return Some(assess_loss(runner, plan, outcome, result.is_ok()));
    }
    if runner.ended_by_threshold() {
        let shows_details = count_ended_by_threshold(outcome) <= MAX_RUNNERS_WITH_DETAILS;
        let text = early_end_text(result, shows_details);
        let finding = Finding::about(&runner.name, ExitReason::ThresholdFailed, text);
        // With `is_failed_test`, `--find-limit` blames the target, and not the runner.
        return Some(Finding { is_failed_test: true, ..finding });
    }
    if let Status::Ended(end) = &runner.status
        && end.meaning() != ExitMeaning::Passed
        && !failed_only_by_thresholds(end, result)
    {
        let reason = ExitReason::of_runner(end.code);
        let finding = Finding::about(&runner.name, reason, end.to_string());
        // If the script itself failed the test, the target is to blame, and not the runner.
        let is_failed_test = end.meaning() == ExitMeaning::FailedByScript;
        return Some(Finding { is_failed_test, ..finding });
    }

    if let Some(lateness) = too_late_by(runner, plan, outcome) {
        // Until this runner started, the target got less load than intended.
        let text = format!("started {:.1} s late", lateness.as_seconds_f64());
        return Some(Finding::about(&runner.name, ExitReason::Incomplete, text));
    }

    if let Err(why) = result {
        let text = format!("no result: {why}");
        return Some(Finding::about(&runner.name, ExitReason::Incomplete, text));
    }

    if let Status::Ended(end) = &runner.status
        && end.meaning() == ExitMeaning::Passed
        && let Some(errors) = &end.reason
        && !result.as_ref().is_ok_and(RunnerResult::lists_errors)
    {
        // Agents up to 0.6.0 report only the last error that k6 logged, as the reason of a runner that passed.
        let text = format!("k6 logged errors: {errors}");
        return Some(Finding::about(&runner.name, ExitReason::Passed, text));
    }
    None
}

/// Whether a runner ended with an error only because a threshold failed for it, and its result contains that threshold.
///
/// The runner then has no problem: the threshold is evaluated over all runners, and may pass there.
fn failed_only_by_thresholds(end: &RunnerEnd, result: &Result<RunnerResult, String>) -> bool {
    match result {
        Ok(result) => {
            end.meaning() == ExitMeaning::ThresholdFailed && confirms_failed_threshold(result)
        }
        Err(_) => false,
    }
}

/// Counts the runners that get the message of [`early_end_text`]: a threshold with abortOnFail stopped them, and they
/// were neither lost nor aborted because of another runner.
fn count_ended_by_threshold(outcome: &Outcome) -> usize {
    let mut count = 0;
    for runner in &outcome.runners {
        if runner.ended_by_threshold()
            && runner.has_started(outcome.plan.as_ref())
            && !runner.status.is_lost()
            && !was_aborted_because_of_another(runner, outcome)
        {
            count += 1;
        }
    }
    count
}

/// Returns a text such as `ended early after 2.5 s by checks rate>0.9, which was 60.00%`.
///
/// - `result`: what this runner measured, or why that is unknown.
/// - `shows_details`: whether to include the time and the measured value.
fn early_end_text(result: &Result<RunnerResult, String>, shows_details: bool) -> String {
    let mut time = String::new();
    let mut thresholds = Vec::new();
    if let Ok(result) = result {
        let only_this_runner = MergedResult::new(&[result]);
        if shows_details {
            time = format!(" after {:.1} s", only_this_runner.load_seconds);
        }
        for threshold in failed_aborting_thresholds(result) {
            let Threshold { metric, statistic, expression, judged_value, .. } = threshold;
            let mut text = format!("{metric} {expression}");
            if shows_details {
                let value = only_this_runner.format(&metric, &statistic, judged_value);
                text += &format!(", which was {value}");
            }
            thresholds.push(text);
        }
    }
    // The list is empty if the runner has no result, or if its last samples made the threshold pass again.
    if thresholds.is_empty() {
        return "ended early by a threshold with abortOnFail".to_owned();
    }
    format!("ended early{time} by {}", thresholds.join(", and "))
}

/// How much later than it was due a runner started. None if that was not too late.
fn too_late_by(runner: &Runner, plan: &Plan, outcome: &Outcome) -> Option<TimeDelta> {
    let lateness = lateness(runner, plan)?;
    // A runner that is alone cannot fall behind any others.
    let has_other_runners = outcome.count_started() > 1;
    let is_late = has_other_runners && lateness > late_tolerance(plan);
    is_late.then_some(lateness)
}

/// How long after the start time a runner may start without being late.
fn late_tolerance(plan: &Plan) -> TimeDelta {
    // A damaged plan may have a time that is too long for a `TimeDelta`.
    TimeDelta::from_std(plan.late_tolerance).unwrap_or(TimeDelta::MAX)
}

/// When a lost runner was killed, or else when it last reported. None if both are unknown.
fn time_of_loss(runner: &Runner) -> Option<DateTime<Utc>> {
    if let Status::Lost(last_report_at) = &runner.status {
        return Some(*last_report_at);
    }
    if let Status::Ended(end) = &runner.status
        && let Some(killed_at) = end.at
    {
        return Some(killed_at);
    }
    let last_report = runner.report.as_ref()?;
    last_report.written_at
}

/// Evaluates a lost runner: one that was killed, or stopped reporting.
///
/// The finding has a text such as `lost 9 s after the start, with 33.3% of the load (exit code 137: OOMKilled)`.
fn assess_loss(runner: &Runner, plan: &Plan, outcome: &Outcome, has_result: bool) -> Finding {
    let mut seconds = 0;
    if let Some(lost_at) = time_of_loss(runner) {
        // The last report may predate the start time.
        seconds = (lost_at - plan.start_at).num_seconds().max(0);
    }
    // All runners of a script generate an equal load.
    let runners_of_script = outcome.wanted_for(runner.script.as_deref());
    let percent = 100.0 / runners_of_script.max(1) as f64;
    let load = match &runner.script {
        Some(script) => format!("the load of {script}"),
        None => "the load".to_owned(),
    };
    let status = &runner.status;
    let mut text =
        format!("lost {seconds} s after the start, with {percent:.1}% of {load} ({status})");
    // With `--setup once`, one runner runs teardown() for all.
    if plan.runner_for_teardown.as_ref() == Some(&runner.name) {
        // One that had the time to report a result has run teardown() if the others finished soon enough.
        let did_not = if has_result { "may not have run" } else { "did not run" };
        text +=
            &format!("; teardown() {did_not}, because this runner was supposed to run it for all");
    }
    let reason = match status {
        Status::Ended(end) => ExitReason::of_runner(end.code),
        // The runner no longer reports, so it has no exit code.
        _ => ExitReason::Incomplete,
    };
    Finding::about(&runner.name, reason, text)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol::exit;
    use serde_json::json;

    use super::*;
    use crate::{Baseline, Context, lines_of, samples};

    /// A runner that started 5 s before the others.
    fn first_runner() -> Runner {
        let mut first = samples::finished("first", 0, json!({}));
        let report = first.report.as_mut().expect("it has finished");
        let start = &mut Arc::make_mut(report).start;
        let start = start.as_mut().expect("it has started");
        start.at -= TimeDelta::seconds(5);
        first
    }

    #[test]
    fn a_single_runner_is_never_late() {
        let orders = json!({"orders": {"count": 50, "rate": 10}});
        let mut outcome = samples::outcome(vec![samples::finished("a", 0, orders)]);
        let plan = outcome.plan.as_mut().expect("there is a plan");
        plan.start_at -= TimeDelta::seconds(5);
        let summary = samples::summary(&outcome);
        assert!(summary.findings.is_empty());
        assert_eq!(summary.merged.load_seconds, 5.0);
    }

    #[test]
    fn the_time_of_the_load_includes_what_a_runner_has_missed() {
        // It made 50 orders in 5 s, and began 5 s after the start time as a replacement.
        let orders = json!({"orders": {"count": 50, "rate": 10}});
        let runners = vec![first_runner(), samples::finished("a", 0, orders)];
        let mut outcome = samples::outcome(runners);
        let plan = outcome.plan.as_mut().expect("there is a plan");
        plan.start_at -= TimeDelta::seconds(5);
        let summary = samples::summary(&outcome);
        assert_eq!(summary.merged.load_seconds, 10.0);
        assert_eq!(summary.merged.value("orders", "rate"), Some(5.0));
    }

    #[test]
    fn a_runner_that_never_appeared_is_missing_and_makes_no_target_slower() {
        let requests = |count: u64| json!({"http_reqs": {"count": count, "rate": count}});
        let earlier = json!({"metrics": requests(20), "tminus": {"stage": "main"}});
        let context = Context {
            baselines: vec![Baseline::from_history(earlier); 3],
            allowed_change: Some(0.1),
            ..Context::default()
        };
        for (wanted, findings, reason) in [
            (1, vec![], ExitReason::ThresholdFailed),
            (2, vec!["1 runner never appeared"], ExitReason::Incomplete),
        ] {
            let mut outcome = samples::outcome(vec![samples::finished("a", 0, requests(10))]);
            outcome.wanted = wanted;
            let summary = samples::summary_in(&context, &outcome);
            assert_eq!(lines_of(&summary.findings, |_| true), findings);
            assert_eq!(summary.reason, reason);
        }
    }

    #[test]
    fn a_comparison_that_lacks_a_side_does_not_pass() {
        let trend = |count: u64| json!({"count": count, "avg": 1, "min": 1, "max": 1, "p(95)": 1, "distribution": [1, 1, 1, 1, 1]});
        let earlier = json!({"metrics": {"pay": trend(5)}, "tminus": {"stage": "main"}});
        let context = Context {
            baselines: vec![Baseline::from_history(earlier); 3],
            allowed_change: Some(0.1),
            ..Context::default()
        };
        for (metrics, reason) in [
            (json!({"pay": trend(5)}), ExitReason::Passed),
            (json!({"pay": trend(0)}), ExitReason::ThresholdFailed),
            (json!({}), ExitReason::ThresholdFailed),
        ] {
            let outcome = samples::outcome(vec![samples::finished("a", 0, metrics)]);
            assert_eq!(samples::summary_in(&context, &outcome).reason, reason);
        }
    }

    #[test]
    fn a_late_runner_is_late_whatever_its_thresholds_say() {
        let orders = json!({"orders": {"count": 9, "rate": 3, "thresholds": {"count>10": true}}});
        for (code, metrics) in [(0, json!({})), (exit::THRESHOLDS, orders)] {
            let runners = vec![first_runner(), samples::finished("a", code, metrics)];
            let mut outcome = samples::outcome(runners);
            assert!(samples::summary(&outcome).findings.is_empty());

            // An earlier start time makes the runner late.
            let plan = outcome.plan.as_mut().expect("there is a plan");
            plan.start_at -= TimeDelta::seconds(5);
            let finding = Finding::about(&"a".into(), ExitReason::Incomplete, "started 5.0 s late");
            assert_eq!(samples::summary(&outcome).findings, [finding]);
        }
    }
}
