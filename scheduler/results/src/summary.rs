//! Evaluates a test stage (a warm-up or the main test), and collects everything that the reports show about it.

pub(crate) mod by_script;
pub mod pipeline;
pub mod run_metadata;
mod to_file;

use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use chrono::{DateTime, SubsecRound, Utc};
use model::{AfterK6, Error, Outcome, StageKind};
use protocol::{AddedThreshold, RunnerName, RunnerResult, StageName, Stop};

use crate::findings::deciding::deciding_finding;
use crate::findings::option_checks::check_demands;
use crate::findings::quality_checks::doubts;
use crate::findings::unfinished::UnfinishedRunner;
use crate::merge::group::{groups_by_cluster, groups_by_script};
use crate::merge::start_spread::{Spread, spread};
use crate::steps::find_steps;
use crate::summary::run_metadata::unreachable_localhost;
use crate::threshold_course::add_courses;
use crate::thresholds::judge_own_thresholds;
use crate::{
    Assessment, Baselines, ComparedSteps, CompletedIterations, Difference, ExitReason, Finding,
    LoadOverTime, MeasuredByRunner, MergedResult, Pipeline, RunMetadata, RunnerFinding,
    RunnerGroup, RunnerRow, ScenarioRow, StageProblem, StageTotals, Step, TargetActivity,
    TestEvent, TestLoad, Threshold, Verdict,
};
use run_metadata::EarlierTest;

#[derive(Debug)]
pub struct Summary {
    /// The name of the load test, for people: `Job checkout in load-test`, or the name of a script.
    pub test_name: String,
    pub stage: StageName,
    /// What the log calls it: its stage, or its place in a suite.
    pub stage_label: String,
    pub kind: StageKind,
    /// Whether the terminal shows all that k6 prints, including k6's own summary.
    pub shows_k6: bool,
    /// Whether to show the stage's name. `local` has only one stage, and the user did not name it.
    pub shows_stage: bool,
    pub state: State,
    /// None unless nothing was measured, because of `--start-only`.
    pub start_only: Option<StartOnly>,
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
    pub clusters: Vec<RunnerGroup>,
    /// What the runners of each script measured. Empty if all have the same one.
    pub scripts: Vec<RunnerGroup>,
    /// How far from their plans the runners started. None if no runner reported its start.
    pub spread: Option<Spread>,
    /// Whether offsets spread the runners' arrivals.
    pub is_interleaved: bool,
    /// What the user should know. The [`verdict`](Self::verdict) follows from these alone.
    pub findings: Vec<Finding>,
    /// What all runners measured together.
    pub merged: MergedResult,
    /// The runners that started, but ended without reporting a result, for instance when killed.
    pub unfinished: Vec<UnfinishedRunner>,
    pub thresholds: Vec<Threshold>,
    pub scenarios: Vec<ScenarioRow>,
    /// The planned load over time. None if it is unknown.
    pub load: Option<TestLoad>,
    /// The result at each load. Empty unless the load varies.
    pub steps: Vec<Step>,
    /// The longer steps that an aborted ramp has in common with a run that got further.
    pub coarser_steps: Vec<Step>,
    /// How many iterations the scenarios plan, and how many completed. None if they plan no fixed number.
    pub completed_iterations: Option<CompletedIterations>,
    /// How many iterations ended with an exception. None if no runner counted them.
    pub iterations_that_threw: Option<u64>,
    /// The comparison with earlier runs.
    pub differences: Vec<Difference>,
    pub compared_steps: Option<ComparedSteps>,
    /// What was tested, and with what: the hosts, the versions of k6, and the pipeline.
    pub run_metadata: RunMetadata,
    /// What the target did during the test. `None` without `--observe` and `--prometheus`.
    pub target: Option<TargetActivity>,
}

/// What a result has in place of measurements.
#[derive(Debug, Default)]
pub struct StartOnly {
    /// How many runners were followed to the end of their k6.
    pub finished: usize,
    /// Shows a runner's own summary.
    pub command_for_log: Option<String>,
    /// Whether that command reads the logs of pods.
    pub is_log_in_cluster: bool,
    /// The sum over the runners that have totals. None if none has.
    pub totals: Option<StageTotals>,
    /// How many others may have sent load.
    pub runners_without_totals: usize,
    /// None if k6 has counted nothing over time.
    pub load: Option<LoadOverTime>,
}

impl StartOnly {
    pub(crate) fn new(outcome: &Outcome) -> Self {
        Self {
            is_log_in_cluster: outcome.is_in_cluster,
            load: LoadOverTime::new(&outcome.runners),
            ..Self::default()
        }
    }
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

impl Summary {
    /// For a run's last stage, this is the verdict of the whole run.
    pub fn verdict(&self) -> Verdict {
        Verdict::from_findings(&self.findings)
    }

    /// Adds what the runners' commands did after k6, as far as that is news.
    pub fn add_ends_of_commands(&mut self, ends: &[(RunnerName, AfterK6)]) {
        let verdict = self.verdict();
        for (runner, after) in ends {
            let Some(new) = RunnerFinding::after_k6(after, verdict) else {
                continue;
            };
            let is_same = |old: &Finding| matches!(old, Finding::Runner(name, old) if name == runner && *old == new);
            if self.start_at.is_some() && !self.findings.iter().any(is_same) {
                self.findings.push(Finding::Runner(runner.clone(), new));
            }
        }
    }

    /// For a test that had ended before this command, but belongs to a run that goes on.
    pub fn mark_as_current(&mut self) {
        self.is_old = false;
        self.findings
            .retain(|finding| !matches!(finding, Finding::OldResult(_)));
    }

    /// What happened during the test, in the order of time.
    pub fn events(&self) -> impl Iterator<Item = &TestEvent> {
        self.findings.iter().filter_map(|finding| match finding {
            Finding::Event(event) => Some(event),
            _ => None,
        })
    }

    /// Why `--stop-if-missed` has ended this stage, or one before it.
    pub fn stop(&self) -> Option<&Stop> {
        self.findings.iter().find_map(|finding| match finding {
            Finding::Stopped(stop) => Some(stop),
            Finding::AtLimit(excused) => match &**excused {
                Finding::Stopped(stop) => Some(stop),
                _ => None,
            },
            Finding::EarlierStage(earlier) => earlier.stop(),
            _ => None,
        })
    }

    /// The finding that is the reason for the exit code. None if that is 0.
    pub fn deciding_finding(&self) -> Option<&Finding> {
        deciding_finding(&self.findings)
    }

    /// Whether `--threshold`, `--min-load` and `--baseline-fail` have seen all runners' results, and none failed.
    pub fn has_passed_gates(&self) -> bool {
        self.complete_results() >= self.wanted && !self.findings.iter().any(Finding::fails_gate)
    }

    /// Whether thresholds limit this metric in all runners that measure it.
    pub fn has_threshold_on(&self, metric: &str) -> bool {
        let is_in = |script: Option<&str>| {
            self.thresholds_of(script)
                .iter()
                .any(|it| it.metric == metric)
        };
        let is_covered = |script: &RunnerGroup| {
            is_in(Some(script.name.as_str())) || script.merged.kind(metric).is_none()
        };
        is_in(None) || (!self.scripts.is_empty() && self.scripts.iter().all(is_covered))
    }

    /// The time that a running test has covered so far, in Unix seconds. `None` if no runner started.
    pub fn time_so_far(&self) -> Option<Range<i64>> {
        let start_at = self.start_at.filter(|_| self.started > 0)?;
        // Runners report their test's duration only at its end. Until then, add up the timeline's intervals, each of
        // which is `step` seconds long.
        let timeline = &self.merged.live_metrics.timeline;
        Some(unix_seconds(start_at, (timeline.intervals.len() * timeline.step) as f64))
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

    /// How many runners have reported their end, with a result unless nothing was measured.
    pub fn finished_runners(&self) -> usize {
        match &self.start_only {
            Some(start_only) => start_only.finished,
            None => self.complete_results(),
        }
    }

    /// The totals of `--start-only`. None if those of any runner are missing.
    pub fn whole_totals(&self) -> Option<&StageTotals> {
        let start_only = self.start_only.as_ref()?;
        start_only
            .totals
            .as_ref()
            .filter(|_| start_only.runners_without_totals == 0)
    }

    /// The load over time with `--start-only`, which may lack runners.
    pub fn counted_load(&self) -> Option<&LoadOverTime> {
        self.start_only.as_ref()?.load.as_ref()
    }

    /// The same if it lacks none.
    pub fn whole_counted_load(&self) -> Option<&LoadOverTime> {
        self.counted_load().filter(|load| load.coverage.is_whole())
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
        self.thresholds
            .iter()
            .filter(|threshold| threshold.script.as_deref() == script)
            .collect()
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
    /// The options that the user gave, but that judge only the main test, which this stage is not.
    pub options_not_applied: Vec<&'static str>,
    /// The results of the stages before this one, if it is the run's last.
    pub earlier_stages: &'a [Rc<Summary>],
    /// Earlier runs to compare the result with.
    pub baselines: Baselines,
    /// How much worse a number may be than in earlier runs, as a share of the earlier value (`--baseline-fail`).
    pub allowed_change: Option<f64>,
    /// The pipeline that started tminus. The result names its commit and its address.
    pub pipeline: Pipeline,
    /// Whether the runners share the script's load (`--split`).
    pub is_split: bool,
    /// `--pass-at-limit`
    pub passes_at_limit: bool,
    /// The tests that the same container or command has run before this one.
    pub earlier_tests: &'a [EarlierTest],
}

/// Evaluates a stage after `tminus` stopped following its runners.
///
/// `outcome` is how the stage and its runners ended, and `assessment` is what the runners measured and reported.
pub fn judge(outcome: &Outcome, assessment: Assessment, context: &Context) -> Summary {
    let thresholds = judge_own_thresholds(outcome, &assessment, context.thresholds);
    let Assessment {
        mut runners,
        results,
        unfinished,
        scenarios,
        merged,
        findings,
        target,
        start_only,
    } = assessment;
    let seconds_per_interval = merged.live_metrics.timeline.step;
    for runner in &mut runners {
        let result = results.iter().find(|result| result.runner == runner.runner);
        runner.measured = result.map(|result| MeasuredByRunner::new(result, seconds_per_interval));
    }
    let mut summary = Summary {
        clusters: groups_by_cluster(&runners, &results),
        scripts: groups_by_script(&runners, &results),
        findings: findings_of_run(outcome, findings, context.earlier_stages),
        target,
        start_only,
        run_metadata: RunMetadata::new(&results, &merged.live_metrics, context.pipeline.clone())
            .with_identity(outcome, context.earlier_tests),
        iterations_that_threw: add_up_exceptions(&results),
        merged,
        unfinished,
        thresholds,
        completed_iterations: completed_iterations(outcome, &scenarios, context.min_load),
        scenarios,
        load: TestLoad::new(outcome, &results),
        // The names, the times and the runners are known without results.
        ..summary_without_results(outcome, State::Ended, runners)
    };
    // The scripts must not be told that this run has passed.
    let refusals = outcome.refusals().into_iter();
    let refused: Vec<_> = refusals
        .map(|(runner, why)| (runner, AfterK6::Refused(why)))
        .collect();
    summary.add_ends_of_commands(&refused);
    let all_results: Vec<_> = results.iter().collect();
    check_demands(&mut summary, &all_results, context);
    // In a cluster, failed requests to localhost suggest a wrong address. With `tminus local`, it is a valid target.
    if outcome.is_in_cluster
        && let Some(address) = unreachable_localhost(&summary.merged.live_metrics)
    {
        summary
            .findings
            .push(Finding::UnreachableLocalhost(address));
    }
    summary.findings.extend(doubts(&summary));
    add_courses(&mut summary, &results);
    (summary.steps, summary.coarser_steps) = find_steps(&summary);
    summary.compare_with_baselines(context);
    if context.passes_at_limit {
        summary.excuse_limit();
    }
    summary
}

/// None if no scenario plans a number of iterations, or if a script's plan is unknown because it has no result.
fn completed_iterations(
    outcome: &Outcome,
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
    outcome: &Outcome,
    of_runners: Vec<Finding>,
    earlier_stages: &[Rc<Summary>],
) -> Vec<Finding> {
    let has_failed_runner = of_runners.iter().any(Finding::is_failure);
    let mut findings: Vec<_> = earlier_stages
        .iter()
        .cloned()
        .map(Finding::EarlierStage)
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
pub fn summarize_not_started(outcome: &Outcome, earlier_stages: &[Rc<Summary>]) -> Summary {
    let mut findings = findings_of_run(outcome, Vec::new(), earlier_stages);
    if outcome.error.is_none()
        && let Some(failed) = earlier_stages.last()
    {
        findings.push(Finding::NotStarted { failed_stage: failed.stage.clone() });
    }
    Summary { findings, ..summary_without_results(outcome, State::Ended, Vec::new()) }
}

/// The time of a test that lasted this many seconds.
pub(crate) fn unix_seconds(start_at: DateTime<Utc>, seconds: f64) -> Range<i64> {
    let start = start_at.round_subsecs(0).timestamp();
    start..start + i64::from(seconds.ceil() as u32)
}

/// Summarizes an unfinished stage. It has no thresholds and checks yet, because runners report them at the end.
///
/// `results`: the metrics that the runners reported so far.
pub fn summarize_so_far(outcome: &Outcome, results: &[RunnerResult]) -> Summary {
    let state = if outcome.plan.is_some() { State::Running } else { State::Gathering };
    let runners: Vec<_> = outcome
        .runners
        .iter()
        .map(|runner| RunnerRow::new(runner, outcome))
        .collect();
    let all_results: Vec<_> = results.iter().collect();
    Summary {
        merged: MergedResult::new(&all_results),
        scripts: groups_by_script(&runners, results),
        // The names, the times and the runners are known without results.
        ..summary_without_results(outcome, state, runners)
    }
}

/// A summary with only the fields that are known at any time. The fields that need the runners' results are empty.
fn summary_without_results(outcome: &Outcome, state: State, runners: Vec<RunnerRow>) -> Summary {
    Summary {
        test_name: outcome.name_of_test(),
        stage: outcome.stage.for_container(),
        stage_label: outcome.stage.label(),
        kind: outcome.kind,
        shows_k6: outcome.shows_k6,
        shows_stage: outcome.shows_stage,
        is_old: outcome.is_old,
        state,
        start_only: outcome.is_start_only().then(|| StartOnly::new(outcome)),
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
        merged: MergedResult::default(),
        unfinished: Vec::new(),
        thresholds: Vec::new(),
        scenarios: Vec::new(),
        load: None,
        steps: Vec::new(),
        coarser_steps: Vec::new(),
        completed_iterations: None,
        iterations_that_threw: None,
        differences: Vec::new(),
        compared_steps: None,
        run_metadata: RunMetadata::default(),
        target: None,
    }
}

/// How many iterations of all runners ended with an exception. None if no runner counted them.
fn add_up_exceptions(results: &[RunnerResult]) -> Option<u64> {
    let exceptions_by_runner = results.iter().filter_map(|result| result.exceptions);
    exceptions_by_runner.reduce(u64::saturating_add)
}
