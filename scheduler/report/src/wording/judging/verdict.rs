//! The verdict: how a test stage went, in one sentence. It is the last line of a log, and the headline of the HTML
//! report.

use std::collections::BTreeSet;

use model::{StageKind, Status};
use program::units::{counted, number_text};
use protocol::exit;
use record::{Threshold, ThresholdVerdict};
use results::{
    ComparisonFinding, ExitReason, Finding, MeasuredStage, RunnerFinding, State, Summary,
};

use crate::wording::common::last_line::{Clause, FittedLine, Joint, LastLine, Rank};
use crate::wording::common::phrases::{first_and_count, load_text};
use crate::wording::common::test_names::TestNames;
use crate::wording::comparing::{accept_advice, failed_gate_text};
use crate::wording::judging::finding_lists::problems;
use crate::wording::judging::findings::{line_of, line_without_nodes};
use crate::wording::judging::warnings::{is_stress_test, warnings};
use crate::wording::load::step_text::held_load_text;

/// In a longer problem, the names of nodes would take the room of the reason. The list of problems has them.
const MAX_LENGTH_WITH_NODES: usize = 150;
/// The failed thresholds' metrics take at most this many characters, unless the first one does. A table has them all.
const MAX_LENGTH_OF_METRICS: usize = 70;

/// Returns a text such as `is running`, or `failed with exit code 99: pay's p(95) is 612ms, not <500ms`.
pub fn verdict(summary: &Summary) -> String {
    fitted_verdict(summary).text
}

pub(crate) fn fitted_verdict(summary: &Summary) -> FittedLine {
    let label = if summary.kind == StageKind::Main {
        ""
    } else {
        &summary.stage_label
    };
    whole_verdict(summary).fitted_after(label)
}

pub(crate) fn whole_verdict(summary: &Summary) -> LastLine {
    match summary.state {
        State::Gathering => LastLine::new("is waiting for its runners"),
        State::Running if summary.started > 0 => LastLine::new("is running"),
        State::Running => LastLine::new("is about to start"),
        State::Ended => final_verdict(summary),
    }
}

/// Such as `passed: 3 of 3 thresholds hold, but ran 30% of the planned iterations`.
fn final_verdict(summary: &Summary) -> LastLine {
    let mut line = LastLine::new(outcome_text(summary));
    if !summary.verdict().has_failed() {
        line.add(explanation(summary));
        line.add_reasons(warnings(summary));
        return line;
    }
    line.add_reasons(explanation(summary));
    if is_incomplete_with_results(summary) {
        line.add(remaining_results(summary));
    }
    let held = held_load_text(summary.steps()).filter(|_| is_stress_test(summary));
    line.add(held.map(|text| Clause::remark(Rank::High, text)));
    line.add(warnings(summary));
    line.add(accept_advice(&summary.findings).map(|text| Clause::remark(Rank::High, text)));
    line
}

/// Returns a text such as `passed`, `failed with exit code 107`, or `incomplete, exit code 78`.
fn outcome_text(summary: &Summary) -> String {
    let code = summary.verdict().exit_code();
    let results = summary.finished_runners();
    if is_incomplete_with_results(summary) {
        format!("incomplete, exit code {code}")
    } else if summary.verdict().has_failed() {
        format!("failed with exit code {code}")
    } else if results == 0 {
        // A run can only pass without any results if the user did not ask to wait for them.
        "started".to_owned()
    } else if summary.has_excuse_at_limit() {
        "passed at its limit".to_owned()
    } else {
        "passed".to_owned()
    }
}

/// `5 of 6 runners have a result; based on those, 3 of 3 thresholds hold`
fn remaining_results(summary: &Summary) -> Vec<Clause> {
    let results = summary.finished_runners();
    let have = if results == 1 { "has" } else { "have" };
    let text = format!("{results} of {} {have} a result", counted(summary.wanted, "runner"));
    let thresholds = passed_thresholds_text(summary);
    let mut clauses = vec![Clause::remark(Rank::High, text)];
    clauses.extend(
        thresholds.map(|held| Clause::remark(Rank::Spare, format!("based on those, {held}"))),
    );
    clauses
}

/// Whether some runners were missing, lost or late, but at least one reported its result.
fn is_incomplete_with_results(summary: &Summary) -> bool {
    let is_about_runners = match summary.deciding_finding() {
        Some(Finding::EarlierStage(_) | Finding::Runner(_, RunnerFinding::RefusedTest(_))) => false,
        Some(Finding::Runner(_, RunnerFinding::Failed(end))) => end.code != exit::OVERLOADED,
        _ => true,
    };
    let is_incomplete = summary.verdict().reason() == ExitReason::Incomplete;
    is_incomplete && is_about_runners && summary.complete_results() > 0
}

/// For a failed run, why it failed, such as `pay's p(95) is 612ms, not <500ms`. For any other run, how many thresholds
/// passed. Empty if there is nothing to say.
pub(crate) fn explanation(summary: &Summary) -> Vec<Clause> {
    let Some(deciding) = summary.deciding_finding() else {
        let (rank, text) = if summary.has_excuse_at_limit() {
            (Rank::Essential, held_load_text(summary.steps()))
        } else {
            (
                Rank::Spare,
                passed_thresholds_text(summary).or_else(|| passed_runners_text(summary)),
            )
        };
        return Vec::from_iter(text.map(|text| Clause::new(Joint::Detail, rank, text)));
    };
    let failures = failed_measurements(summary, |_| true);
    if !failures.is_empty() {
        return failures;
    }
    match deciding {
        Finding::EarlierStage(earlier) => {
            let earlier = summary.earlier_stage(earlier);
            // The log leaves out the verdict of a stage that did not start, which may be all that has its reason.
            let is_listed = earlier.start_at.is_some() || problem_in_verdict(earlier).is_none();
            let causes = blame(earlier_stage_text(summary, earlier), explanation(earlier));
            causes
                .into_iter()
                .map(|cause| Clause { is_listed, ..cause })
                .collect()
        }
        _ => Vec::from_iter(problem(summary, cause(summary, deciding))),
    }
}

/// The part of the [`explanation`] that a command cannot ignore.
pub(crate) fn failed_gates(summary: &Summary) -> Vec<Clause> {
    let is_gate =
        |finding: &Finding| finding.fails_gate() || matches!(finding, Finding::Stopped(_));
    let mut failures = failed_measurements(summary, is_gate);
    failures.retain(|clause| clause.joint == Joint::Failure);
    failures
}

/// Puts `beginning` before the `causes` of another result's failure, which has told them in full.
pub(crate) fn blame(beginning: String, causes: Vec<Clause>) -> Vec<Clause> {
    let mut causes = causes.into_iter();
    let first = match causes.next() {
        Some(cause) => format!("{beginning}: {}", cause.text),
        None => beginning,
    };
    let all = [Clause::failure(first)].into_iter().chain(causes);
    all.map(Clause::listed).collect()
}

fn problem(summary: &Summary, finding: &Finding) -> Option<Clause> {
    let known_code = Some(summary.verdict().exit_code());
    let whole = line_of(summary, finding, None)?;
    let is_listed = problems(summary).contains(&whole);
    // If a runner gave only its exit code, at least name the runner.
    let mut text = line_of(summary, finding, known_code).unwrap_or(whole);
    if text.chars().count() > MAX_LENGTH_WITH_NODES {
        text = line_without_nodes(summary, finding, known_code).unwrap_or(text);
    }
    Some(Clause { is_listed, ..Clause::failure(text) })
}

/// If a stage failed only because its runners did, their own problem says more, such as an error in the script.
fn cause<'a>(summary: &'a Summary, deciding: &'a Finding) -> &'a Finding {
    if !matches!(deciding, Finding::StageFailed(problem) if problem.is_explained_by_runners) {
        return deciding;
    }
    let is_of_runner = |it: &&Finding| matches!(it, Finding::Runner(..)) && it.is_failure();
    let of_runners = summary.findings.iter().filter(is_of_runner);
    let exit_code = summary.verdict().exit_code();
    let most_telling = of_runners.min_by_key(|finding| relevance(finding, exit_code));
    most_telling.unwrap_or(deciding)
}

/// How well a runner's problem explains a failed stage, from best to worst.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Relevance {
    GaveTheExitCode,
    Failed,
    MayHaveWaitedForOthers,
}

fn relevance(finding: &Finding, exit_code: u8) -> Relevance {
    let Finding::Runner(_, RunnerFinding::DidNotStart { status, .. }) = finding else {
        return Relevance::Failed;
    };
    match status {
        Status::Ended(end) if end.code == exit_code => Relevance::GaveTheExitCode,
        Status::Waiting(_) => Relevance::MayHaveWaitedForOthers,
        _ => Relevance::Failed,
    }
}

/// The problem that the verdict already tells in full, so that people need not read it twice.
pub(crate) fn problem_in_verdict(summary: &Summary) -> Option<String> {
    let cause = cause(summary, summary.deciding_finding()?);
    let in_verdict = line_of(summary, cause, Some(summary.verdict().exit_code()))?;
    line_of(summary, cause, None).filter(|_| verdict(summary).contains(&in_verdict))
}

/// `stage search failed, so the main test did not run`
fn earlier_stage_text(summary: &Summary, earlier: &Summary) -> String {
    let mut text = format!("stage {} failed", earlier.stage);
    if summary.start_at.is_none() {
        let stage = stage_name(summary);
        if earlier.findings.iter().any(may_lack_agent) {
            text += &format!(", so tminus did not start {stage}");
        } else {
            text += &format!(", so {stage} did not run");
        }
    }
    text
}

/// A pod without an agent goes through its stages by itself, and may send their whole load.
fn may_lack_agent(finding: &Finding) -> bool {
    let Finding::Runner(_, RunnerFinding::DidNotStart { status, may_have_bypassed_agent, .. }) =
        finding
    else {
        return false;
    };
    *may_have_bypassed_agent || matches!(status, Status::Waiting(_) | Status::Stuck(_))
}

fn stage_name(summary: &Summary) -> &str {
    if summary.shows_stage { &summary.stage } else { "the main test" }
}

/// None unless the runners have ended, and their exit codes are all that is known.
fn passed_runners_text(summary: &Summary) -> Option<String> {
    summary.counted().filter(|counted| counted.finished > 0)?;
    let passed = summary
        .runners
        .iter()
        .filter(|row| row.has_started && row.exit_code == Some(0));
    let count = passed.count();
    (count > 0).then(|| format!("k6 succeeded in {count} of {}", counted(summary.wanted, "runner")))
}

/// Returns a text such as `2 of 2 thresholds hold`. None if no threshold holds.
fn passed_thresholds_text(summary: &Summary) -> Option<String> {
    let thresholds = &summary.measured()?.thresholds;
    let all = thresholds.len();
    let is_passed = |threshold: &&Threshold| threshold.verdict == ThresholdVerdict::Passed;
    let passed = thresholds.iter().filter(is_passed).count();
    let hold = if passed == 1 { "holds" } else { "hold" };
    if passed == 0 {
        None
    } else if passed == all {
        Some(format!("{passed} of {} {hold}", counted(all, "threshold")))
    } else {
        // The others have no samples. "1 of 2" would read as if one had failed.
        Some(format!("{} {hold}", counted(passed, "threshold")))
    }
}

/// The measurements that failed the run: `--stop-if-missed`, its thresholds, `--baseline-fail` and `--min-load`. Empty if
/// they are not the reason for its exit code.
fn failed_measurements(summary: &Summary, is_wanted: fn(&Finding) -> bool) -> Vec<Clause> {
    if summary.verdict().reason() != ExitReason::ThresholdFailed {
        return Vec::new();
    }
    let names = TestNames::for_stage(summary);
    let findings = || summary.findings.iter().filter(|finding| is_wanted(finding));
    let mut thresholds = Vec::new();
    let mut loads = Vec::new();
    let mut sums = Vec::new();
    let mut reasons = Vec::new();
    for finding in findings() {
        match finding {
            Finding::Stopped(_) => reasons.extend(problem(summary, finding)),
            Finding::ThresholdFailed(threshold) => thresholds.push(threshold),
            Finding::MissedBySum { is_ignored: false, .. } => sums.push(finding),
            Finding::LoadTooSmall(part) => loads.push(part),
            _ => {}
        }
    }
    reasons.extend(match (summary.measured(), &thresholds[..]) {
        (None, _) | (_, []) => missed_in_runners(summary, findings()),
        (Some(measured), [only]) => {
            Some(Clause::failure(failed_threshold_text(measured, only, &names)))
        }
        (Some(measured), several) => {
            Some(Clause::failure(failed_thresholds_text(measured, several, &names)))
        }
    });
    reasons.extend(sums.first().and_then(|missed| problem(summary, missed)));
    reasons.extend(held_by_sum(summary, &names).into_iter().flatten());
    reasons.extend(failed_gate_text(&summary.differences, &names).map(Clause::failure));
    if let Some(part) = loads.first()
        && let Some(required_share) = part.iterations.required_share
    {
        let percent = number_text(100.0 * required_share);
        reasons.push(Clause::failure(format!("{}, not {percent}%", load_text(part))));
    }
    let without_value = findings().find(|finding| {
        matches!(
            finding,
            Finding::NotEvaluated(..) | Finding::Comparison(ComparisonFinding::NotEvaluated(_))
        )
    });
    reasons.extend(without_value.and_then(|finding| problem(summary, finding)));
    reasons
}

/// For a threshold that has no value over all runners: with `--start-only`, or if it aborted the test in only one of them.
fn missed_in_runners<'a>(
    summary: &Summary,
    mut findings: impl Iterator<Item = &'a Finding>,
) -> Option<Clause> {
    // A stop ends all runners.
    if summary.stop().is_some() {
        return None;
    }
    let is_missed = |finding: &&Finding| matches!(finding, Finding::Runner(_, of_runner) if of_runner.blames_target());
    problem(summary, findings.find(is_missed)?)
}

/// For the lower limits that runners with `--split --start-only` have missed only because each has a share of the load.
fn held_by_sum(summary: &Summary, names: &TestNames) -> Option<[Clause; 2]> {
    let thresholds = summary.counted()?.thresholds.iter();
    let held: Vec<_> = thresholds
        .filter(|threshold| threshold.held_by_sum)
        .map(|threshold| names.threshold(&threshold.name()))
        .collect();
    let doubt =
        format!("{} holds for the sum of the runners", first_and_count(&held, "more threshold")?);
    let advice =
        "each k6 judges only its share: write the limit for one runner, or drop --start-only";
    Some([Clause::remark(Rank::High, doubt), Clause::new(Joint::But, Rank::Low, advice)])
}

/// Returns a text such as `2 of 3 thresholds failed, on checks, pay`. `failed` must not be empty.
///
/// If the test has several scripts and only one of them failed, the text names that script and counts only its
/// thresholds: `checkout: 2 of 3 thresholds failed`.
fn failed_thresholds_text(
    measured: &MeasuredStage,
    failed: &[&Threshold],
    names: &TestNames,
) -> String {
    let first = failed[0];
    let are_of_same_script = failed.iter().all(|other| other.script == first.script);
    let total = if are_of_same_script {
        measured.thresholds_of(first.script.as_deref()).len()
    } else {
        measured.thresholds.len()
    };
    let metrics: BTreeSet<_> = failed
        .iter()
        .map(|threshold| names.metric(&threshold.metric))
        .collect();
    let text = format!(
        "{} of {} failed, on {}",
        failed.len(),
        counted(total, "threshold"),
        metrics_text(&metrics)
    );
    if are_of_same_script { first.with_script(&text) } else { text }
}

/// `browse, checks, login and 3 more`
fn metrics_text(metrics: &BTreeSet<String>) -> String {
    let mut named = Vec::new();
    for metric in metrics {
        named.push(metric.as_str());
        if named.len() > 1 && named.join(", ").chars().count() > MAX_LENGTH_OF_METRICS {
            named.pop();
            return format!("{} and {} more", named.join(", "), metrics.len() - named.len());
        }
    }
    named.join(", ")
}

/// Returns a text such as `pay's p(95) is 612ms, not <500ms`. With several scripts, it starts with the script's name.
fn failed_threshold_text(
    measured: &MeasuredStage,
    threshold: &Threshold,
    names: &TestNames,
) -> String {
    let Threshold { metric, statistic, condition, limit, .. } = threshold;
    // With several scripts, these are the metrics of the threshold's own script.
    let merged = measured.merged_for(threshold);
    let value_text = merged.format(metric, statistic, threshold.judged_value);
    let limit_text = merged.format(metric, statistic, *limit);
    let name = names.value(metric, statistic);
    let text = if value_text == limit_text {
        // Rounding hides the difference: 1503 and 1500 are both `1.5s`. Show the exact numbers instead.
        format!("{name} is {}, not {condition}", threshold.judged_value)
    } else {
        // Keep only the `<` of a condition such as `<500`, so that the number can be shown with its unit.
        let is_operator_char = |char: char| "<>=!".contains(char);
        let operator = condition.trim_end_matches(|char: char| !is_operator_char(char));
        format!("{name} is {value_text}, not {operator}{limit_text}")
    };
    threshold.with_script(&text)
}

#[cfg(test)]
mod tests {
    use model::RunnerEnd;
    use results::fixtures;
    use serde_json::{Value, json};

    use super::*;

    /// The metrics of a runner: a Trend whose only sample is 1000, with these thresholds.
    fn metrics(thresholds: Value) -> Value {
        json!({"steps": {
            "count": 1, "avg": 1000, "min": 1000, "max": 1000, "distribution": vec![1000; 10],
            "thresholds": thresholds,
        }})
    }

    #[test]
    fn the_verdict_is_a_sentence() {
        let holds = json!({"p(50)>9": false});
        let fails = json!({"p(50)>1000": true});
        let two_of_three_fail = json!({"p(50)>1000": true, "max < 3": true, "min>1": false});
        let mut with_unused_rate = metrics(holds.clone());
        with_unused_rate["paid"] =
            json!({"passes": 0, "fails": 0, "value": 0, "thresholds": {"rate>0.99": false}});
        for (exit_code, metrics, wanted_runners, expected) in [
            (0, json!({}), 1, "passed"),
            (0, metrics(holds.clone()), 1, "passed: 1 of 1 threshold holds"),
            (0, with_unused_rate, 1, "passed: 1 threshold holds, but paid has no samples"),
            (107, metrics(holds.clone()), 1, "failed with exit code 107: a: exit code 107"),
            (
                99,
                metrics(fails),
                1,
                "failed with exit code 99: p(50) of steps is 1000, not >1000",
            ),
            (
                99,
                metrics(two_of_three_fail),
                1,
                "failed with exit code 99: 2 of 3 thresholds failed, on steps",
            ),
            (
                0,
                metrics(holds),
                2,
                "incomplete, exit code 78: 1 runner never appeared; 1 of 2 runners has a result; based on those, 1 of 1 threshold holds",
            ),
        ] {
            let mut outcome = fixtures::outcome(vec![fixtures::finished("a", exit_code, metrics)]);
            outcome.wanted = wanted_runners;
            assert_eq!(verdict(&fixtures::summary(&outcome)), expected);
        }
    }

    #[test]
    fn the_verdict_names_the_runner_whose_exit_code_it_has() {
        let killed = fixtures::not_started("a", 137, "Error");
        let failed = fixtures::not_started("b", 107, "no such file");
        let mut outcome = fixtures::outcome(vec![killed, failed]);
        outcome.plan = None;
        outcome.error = Some(model::Error::Impossible);
        assert_eq!(
            verdict(&fixtures::summary(&outcome)),
            "failed with exit code 107: b: did not start: no such file"
        );
    }

    #[test]
    fn a_pod_that_is_gone_has_no_exit_code() {
        let end = RunnerEnd::killed(Some("pod evicted".to_owned()));
        let mut outcome = fixtures::outcome(vec![fixtures::with_status("a", Status::Ended(end))]);
        outcome.plan = None;
        outcome.error = Some(model::Error::Impossible);
        let text = verdict(&fixtures::summary(&outcome));
        assert!(text.ends_with("a: did not start: pod evicted"), "{text}");
    }

    #[test]
    fn only_pods_with_an_agent_are_known_not_to_have_run_the_main_test() {
        let exited = Status::Ended(RunnerEnd { code: 0, reason: None, at: None });
        let mut without_agent = fixtures::with_status("a", exited);
        without_agent.update_status(None);
        for (runner, is_known) in
            [(fixtures::not_started("a", 107, "no file"), true), (without_agent, false)]
        {
            let mut outcome = fixtures::outcome(vec![runner]);
            outcome.plan = None;
            outcome.error = Some(model::Error::Stuck);
            let summary = fixtures::summary(&outcome);
            let text = earlier_stage_text(&summary, &summary);
            assert_eq!(text.contains("did not run"), is_known, "{text}");
        }
    }

    #[test]
    fn a_failed_stress_test_has_one_reason_and_the_load_that_held() {
        for (threshold, marks, ending) in [
            ("max<3", "✓1 ✓2 ✗3", "not <3; the load that held was 2 iter./s"),
            ("max<3", "✓1 ✗2 ✓3 ✗4", "not <3; the load that held was 1 iter./s"),
            ("max<3", "✗1 ✗2", "not <3; no load held"),
            ("max<3", "1 ✗2", "not <3"),
            ("max<3", "✓1 ✓2", "not <3; 5 of 9 checks failed"),
            ("max>3", "✓1 ✗2", "holds, but 5 of 9 checks failed"),
        ] {
            let runner = fixtures::finished("a", 0, metrics(json!({threshold: false})));
            let mut summary = fixtures::summary(&fixtures::outcome(vec![runner]));
            fixtures::measured_mut(&mut summary).steps = fixtures::steps(marks);
            summary
                .findings
                .push(fixtures::many_failed(results::Attempted::Checks, 5, 9));
            assert!(verdict(&summary).ends_with(ending), "{}", verdict(&summary));
        }
    }

    /// Each of these metrics has missed a threshold.
    fn missed(names: &[String]) -> Summary {
        let trend = metrics(json!({"p(95)<500": true}))["steps"].take();
        let all = names.iter().map(|name| (name.clone(), trend.clone()));
        let runner = fixtures::finished("a", 99, Value::Object(all.collect()));
        fixtures::summary(&fixtures::outcome(vec![runner]))
    }

    fn time_of(tag: &str) -> String {
        format!("http_req_duration{{{tag}}}")
    }

    #[test]
    fn a_test_has_its_own_name_unless_two_would_look_alike() {
        let many: Vec<_> = (10..30)
            .map(|number| format!("scenario:order_{number}"))
            .collect();
        for (tags, expected) in [
            (vec!["scenario:pay"], "99: pay's p(95) is 1000, not <500"),
            (vec!["scenario:pay", "name:search"], "failed, on pay, search"),
            (
                vec!["scenario:pay", "name:pay"],
                "on http_req_duration{name:pay}, http_req_duration{scenario:pay}",
            ),
            (many.iter().map(String::as_str).collect(), "order_15, order_16 and 13 more"),
        ] {
            let names: Vec<_> = tags.into_iter().map(time_of).collect();
            let text = verdict(&missed(&names));
            assert!(text.ends_with(expected), "{text}");
        }
    }

    #[test]
    fn any_findings_fit_after_the_failure_and_the_files_have_the_rest() {
        let all = fixtures::findings().into_iter();
        let mut warnings: Vec<_> = all
            .filter(|(_finding, severity)| *severity == results::Severity::Warning)
            .map(|(finding, _severity)| finding)
            .collect();
        for _ in 0..warnings.len() {
            warnings.rotate_left(1);
            let mut summary = missed(&[time_of("scenario:pay")]);
            summary.findings.extend(warnings.iter().cloned());
            let line = fitted_verdict(&summary);
            assert!(format!("✗ {}", line.text).chars().count() <= 200, "{}", line.text);
            assert!(
                line.text
                    .starts_with("failed with exit code 99: pay's p(95) is 1000, not <500; ")
            );
            assert!(line.text.ends_with(" more findings"), "{}", line.text);
            let notes = crate::json::render(&summary)["tminus"]["notes"].take();
            let document = crate::run_document::document(&summary, &crate::TargetParts::default());
            assert!(!line.above.is_empty());
            for above in &line.above {
                assert!(
                    notes
                        .as_array()
                        .unwrap()
                        .contains(&above.text.as_str().into())
                );
                assert!(document.lines.iter().any(|line| line.text == above.text));
            }
        }
    }

    #[test]
    fn a_doubt_gets_the_room_before_the_symptoms() {
        let mut summary = missed(&[time_of("scenario:pay")]);
        summary.findings.extend([
            fixtures::many_failed(results::Attempted::Checks, 500_000, 900_000),
            Finding::SkippedScenarios(vec!["nightly_import_of_the_catalogue".to_owned()]),
            Finding::Exceptions { count: 400_000, are_all_counted: true },
            Finding::Runner("a".into(), RunnerFinding::Overloaded { lag_seconds: 9 }),
        ]);
        assert_eq!(
            verdict(&summary),
            "failed with exit code 99: pay's p(95) is 1000, not <500; 500000 of 900000 checks failed, and --skip-first \
             left out all of nightly_import_of_the_catalogue, and a runner was overloaded; 1 more finding"
        );
    }

    #[test]
    fn the_names_of_nodes_leave_room_for_the_reason() {
        let runners = ["a", "b", "c"].map(|name| model::RunnerState {
            node: Some(format!("gke-production-default-pool-8f3a2b1c-x9z{name}")),
            ..fixtures::not_started(name, 107, "the script needs users.csv")
        });
        let mut outcome = fixtures::outcome(runners.into());
        outcome.plan = None;
        outcome.error = Some(model::Error::Impossible);
        let summary = fixtures::summary(&outcome);
        assert_eq!(
            verdict(&summary),
            "failed with exit code 107: 3 runners: did not start: the script needs users.csv"
        );
        assert_eq!(problem_in_verdict(&summary), None);
    }

    #[test]
    fn markdown_has_no_body_of_a_response() {
        let mut outcome = fixtures::outcome(vec![fixtures::not_started(
            "a",
            107,
            r#"no login: {"token":"hidden"}"#,
        )]);
        outcome.plan = None;
        let summary = fixtures::summary(&outcome);
        let markdown = crate::markdown::render(&crate::document::run_document::document(
            &summary,
            &crate::TargetParts::default(),
        ));
        let heading = markdown.lines().next().unwrap_or_default();
        assert!(heading.contains("no login") && !markdown.contains("hidden"), "{markdown}");
    }
}
