//! Evaluates a test stage (a warm-up or the main test), and collects everything that the reports show about it.

use std::ops::Range;

use chrono::{DateTime, SubsecRound, Utc};
use model::{Error, Outcome, Script, Status};
use protocol::{AddedThreshold, RunnerResult, StageName};

use crate::compare::compare;
use crate::group::{groups_by_cluster, groups_by_script};
use crate::run_metadata::unreachable_localhost;
use crate::start_spread::{Spread, spread};
use crate::thresholds::{judge_threshold, judge_thresholds};
use crate::unfinished::UnfinishedRunner;
use crate::{
    Assessment, Baseline, CompletedIterations, Difference, ExitReason, Finding, Group,
    MeasuredByRunner, MergedResult, Pipeline, RunMetadata, RunnerRow, TargetActivity, Threshold,
    lines_of,
};

const NO_EARLIER_RUN: &str = "no earlier run of this test passed with the same load, so --baseline-fail has nothing to \
    compare with";

pub struct Summary {
    /// The name of the load test, for people: `Job checkout in load-test`, or the name of a script.
    pub test_name: String,
    pub stage: StageName,
    /// Whether the terminal shows all that k6 prints, including k6's own summary.
    pub shows_k6: bool,
    /// Whether to show the stage's name. `local` has only one stage, and the user did not name it.
    pub shows_stage: bool,
    pub state: State,
    /// Whether the stage had ended before this command.
    pub is_old: bool,
    /// When this summary was made.
    pub made_at: DateTime<Utc>,
    /// None until `tminus` has published a start time.
    pub start_at: Option<DateTime<Utc>>,
    /// How many runners there should be.
    pub wanted: usize,
    /// How many runners started.
    pub started: usize,
    pub runners: Vec<RunnerRow>,
    /// What the runners of each cluster measured. Empty if there is only one cluster, or the stage is still running.
    pub clusters: Vec<Group>,
    /// What the runners of each script measured. Empty if all have the same one.
    pub scripts: Vec<Group>,
    /// How far from their plans the runners started. None if no runner reported its start.
    pub spread: Option<Spread>,
    /// Whether offsets spread the runners' arrivals.
    pub is_interleaved: bool,
    /// What the user should know about the runners and the result.
    pub findings: Vec<Finding>,
    /// What went wrong with the stage as a whole.
    pub stage_problem: Option<StageProblem>,
    /// The reason for the exit code.
    pub reason: ExitReason,
    /// What all runners measured together.
    pub merged: MergedResult,
    /// The runners that started, but ended without reporting a result, for instance when killed.
    pub unfinished: Vec<UnfinishedRunner>,
    pub thresholds: Vec<Threshold>,
    /// How many iterations the script plans, and how many completed. None if the script plans no fixed number.
    pub completed_iterations: Option<CompletedIterations>,
    /// How many iterations ended with an exception. None if no runner counted them.
    pub iterations_that_threw: Option<u64>,
    /// The comparison with earlier runs.
    pub differences: Vec<Difference>,
    /// What was tested, and with what: the hosts, the versions of k6, and the pipeline.
    pub run_metadata: RunMetadata,
    /// What the target did during the test. `None` without `--observe` and `--prometheus`.
    pub target: Option<TargetActivity>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// `tminus` waits for the runners, and has not published a start time yet.
    Gathering,
    /// There is a start time, and `tminus` follows the runners.
    Running,
    /// `tminus` no longer follows the runners. They ended, or the user did not ask to wait for that.
    Ended,
}

/// An error that prevented the start of a stage, or ended it early.
#[derive(Debug, Clone)]
pub struct StageProblem {
    pub error: String,
    /// Whether the runners already knew when to start.
    pub had_start_time: bool,
    /// Whether [`Summary::findings`] say the same in more detail. Reports for people then omit the error.
    pub is_explained_by_runners: bool,
}

impl Summary {
    pub fn has_threshold_on(&self, metric: &str) -> bool {
        let mut thresholds = self.thresholds.iter();
        thresholds.any(|threshold| threshold.metric == metric)
    }

    /// The time that the test has covered so far, in Unix seconds. `None` if no runner started.
    pub fn time_of_test(&self) -> Option<Range<i64>> {
        if self.started == 0 {
            return None;
        }
        let start = self.start_at?.round_subsecs(0).timestamp();
        let timeline = &self.merged.live_metrics.timeline;
        let seconds = match self.state {
            State::Ended => self.merged.load_seconds.ceil() as u32,
            // Runners report their test's duration only at its end. Until then, add up the timeline's intervals, each
            // of which is `step` seconds long.
            State::Gathering | State::Running => (timeline.intervals.len() * timeline.step) as u32,
        };
        Some(start..start + i64::from(seconds))
    }

    /// Whether any runner has a result, which may be partial.
    pub fn has_results(&self) -> bool {
        self.merged.runners > 0
    }

    /// How many runners reported all that they measured.
    pub fn complete_results(&self) -> usize {
        count_complete_results(&self.merged, &self.unfinished)
    }

    /// The metrics that a threshold applies to: those of its own script if it has one, otherwise those of all runners.
    pub fn merged_for(&self, threshold: &Threshold) -> &MergedResult {
        let mut scripts = self.scripts.iter();
        match scripts.find(|script| Some(&script.name) == threshold.script.as_ref()) {
            Some(own_script) => &own_script.merged,
            None => &self.merged,
        }
    }

    /// The thresholds of one of several scripts. If `script` is `None`, the thresholds that apply to all runners.
    pub fn thresholds_of(&self, script: Option<&str>) -> Vec<&Threshold> {
        let mut thresholds = Vec::from_iter(&self.thresholds);
        thresholds.retain(|threshold| threshold.script.as_deref() == script);
        thresholds
    }

    /// The finding that is the reason for the exit code. None if the reason is something else.
    pub fn worst_finding(&self) -> Option<&Finding> {
        for finding in &self.findings {
            let is_about_one_runner = finding.runner.is_some();
            if is_about_one_runner && self.stage_problem.is_some() {
                // The whole stage's problem has priority over that of one runner.
                continue;
            }
            if finding.is_problem() && finding.reason == self.reason {
                return Some(finding);
            }
        }
        None
    }

    /// The line of a finding, with the names of all runners that it applies to.
    pub fn line_of(&self, finding: &Finding) -> String {
        // `lines_of` merges findings with the same text, so their line is the first one.
        let mut lines = lines_of(&self.findings, |other| other.text == finding.text);
        lines.remove(0)
    }

    /// Whether a threshold failed the run: over all runners, or by ending one of them (abortOnFail).
    pub fn has_failed_threshold(&self) -> bool {
        if self.reason != ExitReason::ThresholdFailed {
            return false;
        }
        // `--min-load` and `--baseline-fail` set this reason too, so check that it really was a threshold.
        let has_failed_over_all = self.thresholds.iter().any(Threshold::has_failed);
        // A finding has this reason if a threshold ended a runner, or could not be evaluated.
        let has_finding_about_threshold = self
            .findings
            .iter()
            .any(|finding| finding.reason == ExitReason::ThresholdFailed);
        has_failed_over_all || has_finding_about_threshold
    }
}

/// What is needed besides the runners to evaluate a result.
#[derive(Default)]
pub struct Context<'a> {
    /// The thresholds that the user added to the script's own (`--threshold`).
    pub thresholds: &'a [AddedThreshold],
    /// The share of planned iterations that must complete (`--min-load`).
    pub min_load: Option<f64>,
    /// Earlier runs to compare the result with.
    pub baselines: Vec<Baseline>,
    /// How much worse a number may be than in earlier runs, as a share of the earlier value (`--baseline-fail`).
    pub allowed_change: Option<f64>,
    /// The pipeline that started tminus. The result names its commit and its address.
    pub pipeline: Pipeline,
}

/// Evaluates a stage after `tminus` stopped following its runners.
///
/// `outcome` is how the stage and its runners ended, and `assessment` is what the runners measured and reported.
///
/// The evaluation includes the user's *demands*: the requirements set with `--threshold`, `--min-load` and
/// `--baseline-fail`.
pub fn judge(outcome: &Outcome, assessment: Assessment, context: &Context) -> Summary {
    let mut thresholds = judge_thresholds_by_script(outcome, &assessment, context.thresholds);
    let mut reason = reason_without_demands(outcome, &assessment.findings, &thresholds);

    let has_complete_result =
        count_complete_results(&assessment.merged, &assessment.unfinished) > 0;
    let demands = if has_complete_result {
        judge_demands(outcome, &assessment, &thresholds, context)
    } else {
        Demands {
            completed_iterations: assessment.completed_iterations,
            findings: unjudged_demands(reason, context),
            ..Demands::default()
        }
    };
    if demands.have_failed() {
        // The exit code is the same as for a threshold of the script.
        reason = reason.or_worse(ExitReason::ThresholdFailed);
    }
    thresholds.extend(demands.thresholds);
    let mut findings = assessment.findings;
    // Mention a missing baseline even if this run failed, because the next run will have the same problem.
    if context.baselines.is_empty() && context.allowed_change.is_some() {
        findings.push(Finding::note(NO_EARLIER_RUN));
    }
    findings.extend(demands.findings);

    // In a cluster, failed requests to localhost suggest a wrong address. With `tminus local`, it is a valid target.
    // Only that command hides the stage's name, so `shows_stage` identifies it.
    let is_local_run = !outcome.shows_stage;
    if !is_local_run && let Some(address) = unreachable_localhost(&assessment.merged.live_metrics) {
        findings.push(Finding::note(format!(
            "all requests to {address} failed: in a cluster, that is the runner's own pod. Set the target's address in the \
             script, or with -e if the script reads it from a variable"
        )));
    }

    let Assessment { mut runners, results, unfinished, merged, .. } = assessment;
    let seconds_per_interval = merged.live_metrics.timeline.step;
    for runner in &mut runners {
        let result = results.iter().find(|result| result.runner == runner.runner);
        runner.measured = result.map(|result| MeasuredByRunner::new(result, seconds_per_interval));
    }
    Summary {
        stage_problem: stage_problem(outcome, &findings),
        clusters: groups_by_cluster(&runners, &results),
        scripts: groups_by_script(&runners, &results),
        findings,
        reason,
        run_metadata: RunMetadata::new(&results, &merged.live_metrics, context.pipeline.clone()),
        iterations_that_threw: add_up_exceptions(&results),
        merged,
        unfinished,
        thresholds,
        completed_iterations: demands.completed_iterations,
        differences: demands.differences,
        // The names, the times and the runners are known without results.
        ..summary_without_results(outcome, State::Ended, runners)
    }
}

/// Evaluates the thresholds that the runners reported, each over the runners with the same script.
///
/// `added_thresholds`: those of `--threshold`, which apply to all runners.
fn judge_thresholds_by_script(
    outcome: &Outcome,
    assessment: &Assessment,
    added_thresholds: &[AddedThreshold],
) -> Vec<Threshold> {
    if outcome.scripts.is_empty() {
        // All runners have the same script.
        return judge_thresholds(&Vec::from_iter(&assessment.results));
    }
    let mut thresholds = Vec::new();
    for Script { name, .. } in &outcome.scripts {
        for threshold in judge_thresholds(&assessment.results_of_script(name)) {
            // Agents also report the thresholds from `--threshold`. Skip them here: `judge_demands` evaluates them over
            // the runners of all scripts.
            let is_added = added_thresholds
                .iter()
                .any(|added| threshold.is_same(added));
            if !is_added {
                thresholds.push(Threshold { script: Some(name.clone()), ..threshold });
            }
        }
    }
    thresholds
}

/// What the user demands in addition to the script's thresholds, and what was measured.
#[derive(Default)]
struct Demands {
    /// The comparison with earlier runs. With `--baseline-fail`, a difference can fail the run.
    differences: Vec<Difference>,
    /// The completed iterations, and how many `--min-load` requires.
    completed_iterations: Option<CompletedIterations>,
    /// From `--threshold`.
    thresholds: Vec<Threshold>,
    /// What was not judged, and why.
    findings: Vec<Finding>,
}

impl Demands {
    fn have_failed(&self) -> bool {
        self.differences.iter().any(|difference| difference.fails)
            || self
                .completed_iterations
                .is_some_and(CompletedIterations::is_too_small)
            || self.thresholds.iter().any(Threshold::has_failed)
            || self.findings.iter().any(Finding::is_problem)
    }
}

/// Evaluates `--baseline-fail`, `--min-load` and `--threshold`.
///
/// `judged_thresholds`: the thresholds that the runners reported, which are already evaluated.
fn judge_demands(
    outcome: &Outcome,
    assessment: &Assessment,
    judged_thresholds: &[Threshold],
    context: &Context,
) -> Demands {
    let Assessment { results, unfinished, merged, .. } = assessment;
    let mut demands = Demands {
        completed_iterations: assessment.completed_iterations,
        ..Demands::default()
    };

    // Ignore `--baseline-fail` if results are missing: fewer runners send fewer requests, however fast the target is.
    let has_all_results = count_complete_results(merged, unfinished) >= outcome.wanted;
    let allowed_change = if has_all_results { context.allowed_change } else { None };
    let compared = compare(&outcome.stage, merged, &context.baselines, allowed_change);
    demands.differences = compared.differences;
    demands.findings.extend(compared.findings);
    let other_kind = Some(!outcome.is_interleaved());
    if context
        .baselines
        .iter()
        .any(|baseline| baseline.is_interleaved() == other_kind)
    {
        demands.findings.push(Finding::note(
            "latencies may differ from --baseline because only one of the runs interleaved its runners' arrivals",
        ));
    }

    if let Some(load) = &mut demands.completed_iterations {
        load.required_share = context.min_load;
    } else if context.min_load.is_some() {
        demands.findings.push(Finding::note(
            "--min-load was not checked, because the script does not set a number of iterations",
        ));
    }

    for added in context.thresholds {
        // Agents since 0.4 add the thresholds of `--threshold` to those of the script, and report them together.
        let is_judged = judged_thresholds.iter().any(|threshold| {
            let applies_to_all_runners = threshold.script.is_none();
            applies_to_all_runners && threshold.is_same(added)
        });
        if is_judged {
            continue;
        }
        // The agents are older, or there are several scripts. Evaluate the threshold here, if its metric was reported.
        match judge_threshold(&Vec::from_iter(results), &added.metric, &added.expression) {
            Some(threshold) => demands.thresholds.push(threshold),
            None => demands.findings.push(not_judged(added)),
        }
    }
    demands
}

/// For a threshold from `--threshold` whose metric no runner measured.
fn not_judged(AddedThreshold { metric, expression }: &AddedThreshold) -> Finding {
    let mut text = format!("{metric} {expression} was not evaluated: the metric was not measured");
    let has_tags = metric.contains('{');
    if has_tags {
        text += ". Metrics with tags are measured only for the script's own thresholds, and for --threshold of `run` \
        and `local` with tminus-agent 0.4 or later";
    }
    Finding::about_all(ExitReason::ThresholdFailed, text)
}

/// Lists demands that were not evaluated for lack of results.
///
/// `reason`: the reason for the exit code so far.
fn unjudged_demands(reason: ExitReason, context: &Context) -> Vec<Finding> {
    let mut findings = Vec::new();
    if reason != ExitReason::Passed {
        // The run failed before it had results, which explains why the other demands were not evaluated.
        return findings;
    }
    // A run passes without results only if `--wait` is not set, because `tminus` then exits before the test ends.
    if context.min_load.is_some() {
        findings.push(Finding::note("--min-load was not checked, because it needs --wait"));
    }
    if !context.thresholds.is_empty() {
        findings.push(Finding::note("--threshold was not evaluated, because it needs --wait"));
    }
    findings
}

/// The reason for the exit code, before evaluating the user's demands.
///
/// `thresholds`: the script's own.
fn reason_without_demands(
    outcome: &Outcome,
    findings: &[Finding],
    thresholds: &[Threshold],
) -> ExitReason {
    if let Some(error) = &outcome.error {
        // The error ended the stage for all runners, so it has priority over problems of single runners.
        let had_start_time = outcome.plan.is_some();
        return ExitReason::of_stage(error, had_start_time, &outcome.runners);
    }
    let mut reason = ExitReason::Passed;
    for finding in findings {
        reason = reason.or_worse(finding.reason);
    }
    if thresholds.iter().any(Threshold::has_failed) {
        reason = reason.or_worse(ExitReason::ThresholdFailed);
    }
    if let [only_runner] = &outcome.runners[..]
        && let Status::Ended(end) = &only_runner.status
    {
        // With a single runner, use its exit code, even if it failed before the start.
        reason = reason.or_worse(ExitReason::of_runner(end.code));
    }
    // `aborted_for` is set if one runner caused an abort. The others then did not complete their load.
    let is_load_missing = outcome.count_started() < outcome.wanted || outcome.aborted_for.is_some();
    if is_load_missing {
        reason = reason.or_worse(ExitReason::Incomplete);
    }
    reason
}

fn stage_problem(outcome: &Outcome, findings: &[Finding]) -> Option<StageProblem> {
    let error = outcome.error.as_ref()?;
    // `Impossible` says that too few runners are left, and `Stuck` that too few can become ready. Neither says why.
    let says_only_that_runners_failed = matches!(error, Error::Impossible | Error::Stuck);
    let has_problems = findings.iter().any(Finding::is_problem);
    Some(StageProblem {
        error: error.to_string(),
        had_start_time: outcome.plan.is_some(),
        is_explained_by_runners: says_only_that_runners_failed && has_problems,
    })
}

/// Summarizes an unfinished stage. It has no thresholds and checks yet, because runners report them at the end.
///
/// - `progress`: a line about how the stage is going.
/// - `results`: the metrics that the runners reported so far.
pub fn summarize_so_far(outcome: &Outcome, progress: &str, results: &[RunnerResult]) -> Summary {
    let state = if outcome.plan.is_some() { State::Running } else { State::Gathering };
    let mut runners = Vec::new();
    for runner in &outcome.runners {
        runners.push(RunnerRow::new(runner, outcome));
    }
    Summary {
        findings: vec![Finding::note(progress)],
        merged: MergedResult::new(&Vec::from_iter(results)),
        scripts: groups_by_script(&runners, results),
        // The names, the times and the runners are known without results.
        ..summary_without_results(outcome, state, runners)
    }
}

/// A summary with only the fields that are known at any time. The fields that need the runners' results are empty.
fn summary_without_results(outcome: &Outcome, state: State, runners: Vec<RunnerRow>) -> Summary {
    Summary {
        test_name: outcome.test_name.clone(),
        stage: outcome.stage.clone(),
        shows_k6: outcome.shows_k6,
        shows_stage: outcome.shows_stage,
        is_old: outcome.is_old,
        state,
        made_at: Utc::now(),
        start_at: outcome.plan.as_ref().map(|plan| plan.start_at),
        wanted: outcome.wanted,
        started: outcome.count_started(),
        spread: spread(&runners, outcome.share_a_clock),
        is_interleaved: outcome.is_interleaved(),
        runners,
        clusters: Vec::new(),
        scripts: Vec::new(),
        findings: Vec::new(),
        stage_problem: None,
        reason: ExitReason::Passed,
        merged: MergedResult::default(),
        unfinished: Vec::new(),
        thresholds: Vec::new(),
        completed_iterations: None,
        iterations_that_threw: None,
        differences: Vec::new(),
        run_metadata: RunMetadata::default(),
        target: None,
    }
}

/// How many runners reported all that they measured. `merged` includes partial results of unfinished runners.
fn count_complete_results(merged: &MergedResult, unfinished: &[UnfinishedRunner]) -> usize {
    let with_partial_result = unfinished.iter().filter(|runner| runner.has_partial_result);
    merged.runners - with_partial_result.count()
}

/// How many iterations of all runners ended with an exception. None if no runner counted them.
fn add_up_exceptions(results: &[RunnerResult]) -> Option<u64> {
    let exceptions_by_runner = results.iter().filter_map(|result| result.exceptions);
    exceptions_by_runner.reduce(u64::saturating_add)
}
