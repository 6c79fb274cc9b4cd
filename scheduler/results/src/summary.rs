//! Evaluates a test stage (a warm-up or the main test), and collects everything that the reports show about it.

use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, SubsecRound, Utc};
use model::{Error, Outcome, Status};
use program::units::counted;
use protocol::{AddedThreshold, RunnerResult, StageName};

use crate::group::{groups_by_cluster, groups_by_script};
use crate::run_metadata::unreachable_localhost;
use crate::start_spread::{Spread, spread};
use crate::thresholds::judge_own_thresholds;
use crate::unfinished::UnfinishedRunner;
use crate::{
    Assessment, Baseline, CompletedIterations, Difference, ExitReason, Finding, Group,
    MeasuredByRunner, MergedResult, Pipeline, RunMetadata, RunnerRow, ScenarioRow, TargetActivity,
    Threshold, lines_of,
};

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
    pub scenarios: Vec<ScenarioRow>,
    /// How many iterations the scenarios plan, and how many completed. None if they plan no fixed number.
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
    /// Whether thresholds limit this metric in all runners that measure it.
    pub fn has_threshold_on(&self, metric: &str) -> bool {
        let is_in = |script: Option<&str>| {
            self.thresholds_of(script)
                .iter()
                .any(|it| it.metric == metric)
        };
        let is_covered = |script: &Group| {
            is_in(Some(script.name.as_str())) || script.merged.kind(metric).is_none()
        };
        is_in(None) || (!self.scripts.is_empty() && self.scripts.iter().all(is_covered))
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
        let partial = self
            .unfinished
            .iter()
            .filter(|runner| runner.has_partial_result);
        self.merged.runners - partial.count()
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
}

/// What is needed besides the runners to evaluate a result.
#[derive(Default)]
pub struct Context<'a> {
    /// The thresholds that the user added to the script's own (`--threshold`).
    pub thresholds: &'a [AddedThreshold],
    /// The share of planned iterations that must complete (`--min-load`).
    pub min_load: Option<f64>,
    /// How much of the test's beginning the runners should have left out (`--skip-first`).
    pub skip_first: Option<Duration>,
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
pub fn judge(outcome: &Outcome, assessment: Assessment, context: &Context) -> Summary {
    let thresholds = judge_own_thresholds(outcome, &assessment, context.thresholds);
    let Assessment { mut runners, results, unfinished, scenarios, merged, mut findings } =
        assessment;

    // In a cluster, failed requests to localhost suggest a wrong address. With `tminus local`, it is a valid target.
    let is_local_run = outcome.share_a_clock;
    if !is_local_run && let Some(address) = unreachable_localhost(&merged.live_metrics) {
        findings.push(Finding::note(format!(
            "all requests to {address} failed: in a cluster, that is the runner's own pod. Set the target's address in the \
             script, or with -e if the script reads it from a variable"
        )));
    }

    let seconds_per_interval = merged.live_metrics.timeline.step;
    for runner in &mut runners {
        let result = results.iter().find(|result| result.runner == runner.runner);
        runner.measured = result.map(|result| MeasuredByRunner::new(result, seconds_per_interval));
    }
    let mut summary = Summary {
        stage_problem: stage_problem(outcome, &findings),
        clusters: groups_by_cluster(&runners, &results),
        scripts: groups_by_script(&runners, &results),
        findings,
        run_metadata: RunMetadata::new(&results, &merged.live_metrics, context.pipeline.clone()),
        iterations_that_threw: add_up_exceptions(&results),
        merged,
        unfinished,
        thresholds,
        completed_iterations: CompletedIterations::of(&scenarios, context.min_load),
        scenarios,
        // The names, the times and the runners are known without results.
        ..summary_without_results(outcome, State::Ended, runners)
    };
    if summary.complete_results() > 0 {
        summary.check_demands(&Vec::from_iter(&results), context);
    } else if exit_reason(outcome, &summary) == ExitReason::Passed {
        // A run passes without results only if `--wait` is not set, because `tminus` then exits before the test ends.
        if context.min_load.is_some() {
            summary.add_note("--min-load was not checked, because it needs --wait");
        }
        if !context.thresholds.is_empty() {
            summary.add_note("--threshold was not evaluated, because it needs --wait");
        }
    }
    summary.add_notes_on_iterations();
    summary.reason = exit_reason(outcome, &summary);
    summary
}

impl Summary {
    fn add_note(&mut self, text: impl Into<String>) {
        self.findings.push(Finding::note(text));
    }

    fn add_notes_on_iterations(&mut self) {
        if let Some(load) = self.completed_iterations
            && !load.is_complete()
        {
            self.add_note(format!(
                "completed {} of {} planned iterations",
                load.made, load.planned
            ));
        }
        let interrupted = self.scenarios.iter().map(|row| row.load.interrupted);
        let interrupted = interrupted.fold(0, u64::saturating_add) as usize;
        if interrupted > 0 {
            self.add_note(format!(
                "k6 interrupted {}: requests that were still waiting for a response are in no metric",
                counted(interrupted, "iteration")
            ));
        }
    }
}

fn exit_reason(outcome: &Outcome, summary: &Summary) -> ExitReason {
    if let Some(error) = &outcome.error {
        // The error ended the stage for all runners, so it has priority over problems of single runners.
        let had_start_time = outcome.plan.is_some();
        return ExitReason::of_stage(error, had_start_time, &outcome.runners);
    }
    let mut reason = summary.reason_of_checks();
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
        scenarios: Vec::new(),
        completed_iterations: None,
        iterations_that_threw: None,
        differences: Vec::new(),
        run_metadata: RunMetadata::default(),
        target: None,
    }
}

/// How many iterations of all runners ended with an exception. None if no runner counted them.
fn add_up_exceptions(results: &[RunnerResult]) -> Option<u64> {
    let exceptions_by_runner = results.iter().filter_map(|result| result.exceptions);
    exceptions_by_runner.reduce(u64::saturating_add)
}
