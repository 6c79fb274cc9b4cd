//! Evaluates a test stage (a warm-up or the main test): applies all rules in their order, and builds its [`Summary`].

use std::rc::Rc;

use chrono::Utc;
use model::{AfterK6, Error, RunnerState, StageKind, StageOutcome};
use protocol::{RunnerName, RunnerResult};
use record::{CompletedIterations, RunMetadata, RunnerRow, ScenarioRow};

use crate::checks::accept::accept_regressions;
use crate::checks::clock_checks::findings_about_clocks;
use crate::checks::context::Context;
use crate::checks::courses::add_courses;
use crate::checks::doubts::{doubts, old_result, target_doubts};
use crate::checks::excuses::apply_excuses;
use crate::checks::find_steps::find_steps;
use crate::checks::option_checks::check_demands;
use crate::checks::runner_checks::Assessment;
use crate::circumstances::{run_metadata, unreachable_localhost};
use crate::compared::Comparison;
use crate::compared::comparison_finding::ComparisonFinding;
use crate::findings::finding::{EarlierStage, Finding, StageProblem};
use crate::findings::runner_finding::RunnerFinding;
use crate::merge::describe_runner::{measured_by_runner, runner_row};
use crate::merge::group::{groups_by_cluster, groups_by_script};
use crate::merge::merged_result::MergedResult;
use crate::merge::start_spread::{ClockAgreement, spread};
use crate::merge::test_load::TestLoad;
use crate::summary::measured::MeasuredStage;
use crate::summary::{StageNumbers, State, Summary};
use crate::thresholds::judge_own_thresholds;
use crate::verdict::Verdict;
use crate::verdict::exit_reason::ExitReason;

/// The first step of judging a stage, after `tminus` stopped following its runners: merges their numbers, and applies each
/// rule that needs no earlier run. Each rule returns its findings, and may read those before it. Nothing is excused yet.
///
/// `outcome` is how the stage and its runners ended, and `assessment` is what the runners measured and reported.
pub fn measure_stage(outcome: &StageOutcome, assessment: Assessment, context: &Context) -> Summary {
    let mut thresholds = Vec::new();
    for script in outcome.script_names() {
        let results = assessment.results_of_script(script);
        thresholds.extend(judge_own_thresholds(script, &results, context.thresholds));
    }
    let Assessment {
        mut runners,
        results,
        unfinished,
        scenarios,
        merged,
        findings: of_runners,
        target,
        followed_to_end,
    } = assessment;
    let run_metadata = run_metadata(outcome, &results, &merged.live_metrics, context);
    // In a cluster, failed requests to localhost suggest a wrong address. With `tminus local`, it is a valid target.
    let unreachable = unreachable_localhost(&merged.live_metrics).filter(|_| outcome.is_in_cluster);
    let mut numbers = StageNumbers::new(outcome, followed_to_end, || MeasuredStage {
        merged,
        clusters: groups_by_cluster(&runners, &results),
        scripts: groups_by_script(&runners, &results),
        unfinished,
        thresholds,
        completed_iterations: completed_iterations(outcome, &scenarios, context.min_load),
        scenarios,
        load: TestLoad::new(outcome, &results),
        iterations_that_threw: add_up_exceptions(&results),
        was_aborted: outcome.stop.is_some()
            || outcome.runners.iter().any(RunnerState::ended_by_threshold),
        ..MeasuredStage::default()
    });
    if let StageNumbers::Counted(counted) = &mut numbers {
        counted.command_for_log.clone_from(&context.command_for_log);
    }
    for runner in &mut runners {
        add_numbers_of_runner(runner, &numbers, &results);
    }

    let mut findings = findings_of_run(outcome, of_runners, context.earlier_stages);
    findings.extend(refused_tests(outcome, &findings));
    findings.extend(check_demands(
        outcome,
        &mut numbers,
        &runners,
        &results,
        target.as_ref(),
        &findings,
        context,
    ));
    findings.extend(unreachable.map(Finding::UnreachableLocalhost));
    findings.extend(findings_about_clocks(outcome, &runners));
    findings.extend(old_result(outcome));
    findings.extend(target.iter().flat_map(target_doubts));
    findings.extend(doubts(&numbers, &runners, &findings, outcome.kind));
    if let StageNumbers::Measured(measured) = &mut numbers {
        add_courses(measured, &runners, &results);
        (measured.steps, measured.coarser_steps) = find_steps(measured, &findings, outcome.kind);
    }
    Summary {
        findings,
        earlier_stages: context.earlier_stages.to_vec(),
        target,
        run_metadata,
        ..summary_without_findings(outcome, State::Ended, runners, numbers)
    }
}

/// Adds the comparison with earlier runs to what [`measure_stage`] has returned, and applies the excuses. The verdict
/// follows from the findings that are left.
pub fn decide_stage(
    alone: Summary,
    mut comparison: Comparison,
    outcome: &StageOutcome,
    context: &Context,
) -> Summary {
    if alone.kind.is_warm_up() {
        // A cold target is no news, and only the test itself says why its history has nothing to compare with.
        comparison.findings.retain(|finding| {
            use ComparisonFinding::{Loss, NothingCompared, OnlyPoorRuns};
            !matches!(finding, Loss(_) | NothingCompared { .. } | OnlyPoorRuns { .. })
        });
    }
    let mut findings = alone.findings;
    findings.extend(comparison.findings.into_iter().map(Finding::Comparison));
    let mut summary = Summary {
        findings: apply_excuses(findings, outcome, &alone.numbers, context),
        compared_steps: comparison.steps,
        earlier_runs: comparison.earlier_runs,
        differences: comparison.differences,
        conclusion: comparison.conclusion,
        ..alone
    };
    if let Some(allowed_change) = context
        .allowed_change
        .filter(|_| context.accepts_regression)
    {
        accept_regressions(&mut summary, allowed_change, comparison.flaw, context.is_in_command);
    }
    summary
}

/// What is known only after the scripts around k6 have got their verdict.
#[derive(Default)]
pub struct Aftermath {
    /// What the runners' commands did after k6, as their agents have reported it.
    pub after_k6: Vec<(RunnerName, AfterK6)>,
    /// The same for the other runners, as their pods show it.
    pub shown_by_pods: Vec<(RunnerName, AfterK6)>,
    /// Whether an earlier command has delivered this result.
    pub was_delivered: bool,
    /// Whether the test belongs to a suite that goes on. Its result is then no old one, even if it had ended before this
    /// command.
    pub is_of_running_suite: bool,
}

/// The last step of judging a stage. It is apart from [`decide_stage`], because the commands around k6 wait for that
/// verdict.
pub fn judge_aftermath(summary: &mut Summary, aftermath: &Aftermath) {
    let findings = &mut summary.findings;
    if summary.start_at.is_some() {
        findings.extend(findings_after_k6(&aftermath.after_k6, findings));
        findings.extend(findings_after_k6(&aftermath.shown_by_pods, findings));
    }
    // This comes last, because a result that fails for another reason keeps its exit code.
    if aftermath.was_delivered && summary.kind == StageKind::Main {
        findings.push(Finding::AlreadyDelivered);
    }
    if aftermath.is_of_running_suite {
        summary.is_old = false;
        findings.retain(|finding| !matches!(finding, Finding::OldResult(_)));
    }
}

/// What the runners' commands did after k6, as far as the `known` findings do not say it.
fn findings_after_k6(ends: &[(RunnerName, AfterK6)], known: &[Finding]) -> Vec<Finding> {
    let verdict = Verdict::from_findings(known);
    let mut news = Vec::new();
    for (runner, after) in ends {
        let Some(new) = RunnerFinding::after_k6(after, verdict) else {
            continue;
        };
        let is_same = |old: &Finding| matches!(old, Finding::Runner(name, old) if name == runner && *old == new);
        if !known.iter().chain(&news).any(is_same) {
            news.push(Finding::Runner(runner.clone(), new));
        }
    }
    news
}

/// The scripts must not be told that a run with a refused test has passed.
fn refused_tests(outcome: &StageOutcome, known: &[Finding]) -> Vec<Finding> {
    if outcome.plan.is_none() {
        return Vec::new();
    }
    let refusals = outcome.refusals().into_iter();
    let refused: Vec<_> = refusals
        .map(|(runner, why)| (runner, AfterK6::Refused(why)))
        .collect();
    findings_after_k6(&refused, known)
}

fn add_numbers_of_runner(row: &mut RunnerRow, numbers: &StageNumbers, results: &[RunnerResult]) {
    match numbers {
        StageNumbers::Measured(measured) => {
            let seconds_per_interval = measured.merged.live_metrics.timeline.step;
            let result = results.iter().find(|result| result.runner == row.runner);
            row.measured = result
                .map(|result| measured_by_runner(result, &row.shortages, seconds_per_interval));
        }
        StageNumbers::Counted(counted) => row.totals = counted.totals_of(&row.runner),
    }
}

/// None if no scenario plans a number of iterations, or if a script's plan is unknown because it has no result.
fn completed_iterations(
    outcome: &StageOutcome,
    scenarios: &[ScenarioRow],
    min_load: Option<f64>,
) -> Option<CompletedIterations> {
    for script in outcome.script_names() {
        if !scenarios.iter().any(|row| row.script.as_deref() == script) {
            return None;
        }
    }
    CompletedIterations::from_scenarios(scenarios, min_load)
}

/// Puts the findings about the runners between those about earlier stages and about this stage as a whole.
fn findings_of_run(
    outcome: &StageOutcome,
    of_runners: Vec<Finding>,
    earlier_stages: &[Rc<Summary>],
) -> Vec<Finding> {
    let has_failed_runner = of_runners.iter().any(Finding::is_failure);
    let mut findings: Vec<_> = earlier_stages
        .iter()
        .enumerate()
        .map(|(position, stage)| {
            let findings = stage.findings.clone();
            Finding::EarlierStage(EarlierStage { position, kind: stage.kind, findings })
        })
        .collect();
    findings.extend(outcome.stop.clone().map(Finding::Stopped));
    findings.extend(of_runners);
    if let Some(error) = &outcome.error {
        // `Impossible` says that too few runners are left, and `Stuck` that too few can become ready. Neither says why.
        let says_only_that_runners_failed = matches!(error, Error::Impossible | Error::Stuck);
        let had_start_time = outcome.plan.is_some();
        findings.push(Finding::StageFailed(StageProblem {
            error: error.to_string(),
            reason: ExitReason::for_stage(error, had_start_time, &outcome.runners),
            had_start_time,
            is_explained_by_runners: says_only_that_runners_failed && has_failed_runner,
        }));
    } else if let Some(cause) = &outcome.aborted_for
        && !has_failed_runner
        && outcome.stop.is_none()
    {
        findings.push(Finding::AbortedFor(cause.clone()));
    }
    findings
}

/// The result of a stage that never started, so that a pipeline which shows its files finds them.
///
/// `outcome` has an error if that is the reason. Otherwise, the last of the `earlier_stages` has failed.
pub fn summarize_not_started(outcome: &StageOutcome, earlier_stages: &[Rc<Summary>]) -> Summary {
    let mut findings = findings_of_run(outcome, Vec::new(), earlier_stages);
    if outcome.error.is_none()
        && let Some(failed) = earlier_stages.last()
    {
        findings.push(Finding::NotStarted { failed_stage: failed.stage.clone() });
    }
    let followed_to_end = false;
    let numbers = StageNumbers::new(outcome, followed_to_end, MeasuredStage::default);
    Summary {
        findings,
        earlier_stages: earlier_stages.to_vec(),
        ..summary_without_findings(outcome, State::Ended, Vec::new(), numbers)
    }
}

/// Summarizes an unfinished stage. It has no thresholds and checks yet, because runners report them at the end.
///
/// `results`: the metrics that the runners reported so far.
pub fn summarize_so_far(outcome: &StageOutcome, results: &[RunnerResult]) -> Summary {
    let state = if outcome.plan.is_some() { State::Running } else { State::Gathering };
    let runners: Vec<_> = outcome
        .runners
        .iter()
        .map(|runner| runner_row(runner, outcome))
        .collect();
    let all_results: Vec<_> = results.iter().collect();
    let followed_to_end = false;
    let numbers = StageNumbers::new(outcome, followed_to_end, || MeasuredStage {
        merged: MergedResult::new(&all_results),
        scripts: groups_by_script(&runners, results),
        ..MeasuredStage::default()
    });
    summary_without_findings(outcome, state, runners, numbers)
}

/// A summary with only the fields that are known at any time.
fn summary_without_findings(
    outcome: &StageOutcome,
    state: State,
    runners: Vec<RunnerRow>,
    numbers: StageNumbers,
) -> Summary {
    Summary {
        test_name: outcome.name_of_test(),
        stage: outcome.stage.for_container(),
        stage_label: outcome.stage.label(),
        kind: outcome.kind,
        shows_k6: outcome.shows_k6,
        shows_stage: outcome.shows_stage,
        is_old: outcome.is_old,
        state,
        numbers,
        made_at: Utc::now(),
        start_at: outcome.plan.as_ref().map(|plan| plan.start_at),
        wanted: outcome.wanted,
        started: outcome.count_started(),
        spread: spread(&runners, ClockAgreement::new(outcome)),
        is_interleaved: outcome.is_interleaved(),
        runners,
        findings: Vec::new(),
        earlier_stages: Vec::new(),
        differences: Vec::new(),
        earlier_runs: Vec::new(),
        compared_steps: None,
        conclusion: None,
        run_metadata: RunMetadata::default(),
        target: None,
    }
}

/// How many iterations of all runners ended with an exception. None if no runner counted them.
fn add_up_exceptions(results: &[RunnerResult]) -> Option<u64> {
    let exceptions_by_runner = results.iter().filter_map(|result| result.exceptions);
    exceptions_by_runner.reduce(u64::saturating_add)
}
