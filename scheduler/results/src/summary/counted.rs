//! What a result has with `--start-only`: what each k6 has counted by itself.

use model::{RunnerState, StageKind, StageOutcome, Status};
use protocol::measurements::in_one_group;
use protocol::{
    ExitMeaning, LoggedErrors, MissingTotals, Phase, RunnerName, RunnerTotals, TotalCounts, Work,
    WorkOverTime, keep_worst_checks,
};
use record::{CompletedIterations, RunnerMetrics, RunnerThreshold, ScenarioRow, StageTotals};
use serde_json::Value;

use crate::merge::add_exports::add_up_exports;
use crate::merge::add_totals::add_up_totals;
use crate::merge::counted_plan::{counted_plan, scripts_with_plan};
use crate::merge::describe_runner::too_late_by;
use crate::merge::load_over_time::LoadOverTime;
use crate::merge::merge_metrics::MAX_NAMED_CHECKS;
use crate::merge::sender::{Sender, counted};
use crate::thresholds::runner_thresholds::runner_thresholds;

#[derive(Debug)]
pub struct CountedStage {
    /// How many runners were followed to the end of their k6.
    pub finished: usize,
    /// Shows a runner's own summary.
    pub command_for_log: Option<String>,
    /// Whether that command reads the logs of pods.
    pub is_log_in_cluster: bool,
    /// Empty unless the runners were followed to their ends.
    pub(crate) senders: Vec<Sender>,
    /// The sum over the runners that have totals. None if none has.
    pub totals: Option<StageTotals>,
    /// Of the same runners.
    pub metrics: RunnerMetrics,
    /// Their checks, added up, in the form of k6's tree of groups and checks. Null if there are none.
    pub root_group: Value,
    /// Nothing is counted in these scenarios. Empty if they are unknown.
    pub(crate) plan: Vec<ScenarioRow>,
    /// None if the plan has no number of iterations, or the totals are incomplete.
    pub completed_iterations: Option<CompletedIterations>,
    /// How many iterations k6 dropped in the scripts that `completed_iterations` is about.
    pub dropped_of_plan: u64,
    /// Whether all runners started on time and ran to their end, so that each planned iteration became due.
    pub has_run_whole_plan: bool,
    /// None if k6 has counted nothing over time.
    pub load: Option<LoadOverTime>,
    /// Empty also if the runners cannot read their logs.
    pub errors: LoggedErrors,
    /// Empty for the warm-up that tminus adds, in which a cold target is expected to miss them.
    pub thresholds: Vec<RunnerThreshold>,
    /// The runners that ran on time and to their end, and failed only because they missed some of these `thresholds`.
    pub with_only_missed_thresholds: Vec<RunnerName>,
}

impl CountedStage {
    /// `followed_to_end`: whether `tminus` waited until the runners ended.
    pub(crate) fn new(outcome: &StageOutcome, followed_to_end: bool) -> Self {
        let plan = outcome.plan.as_ref();
        let followed = if followed_to_end { &outcome.runners[..] } else { &[] };
        let senders: Vec<_> = followed
            .iter()
            .filter(|runner| runner.may_send_load(plan))
            .map(|runner| Sender { runner: runner.clone(), totals: own_totals(runner, followed) })
            .collect();
        let has_finished = |runner: &&RunnerState| {
            plan.is_some() && runner.has_started(plan) && !runner.status.is_lost()
        };
        let judging = if outcome.kind == StageKind::AddedWarmUp {
            &[]
        } else {
            &senders[..]
        };
        let with_only_missed_thresholds = judging
            .iter()
            .filter(|sender| has_only_missed_thresholds(sender, outcome))
            .map(|sender| sender.runner.name.clone())
            .collect();
        let scenarios = counted_plan(outcome);
        // The warm-up that tminus adds may be stopped before its plan is done.
        let scripts = scripts_with_plan(&scenarios, judging);
        let dropped = scripts.iter().map(|script| script.load.dropped);
        let numbers = followed.iter().filter_map(|runner| runner.counted());
        Self {
            completed_iterations: CompletedIterations::from_scenarios(&scripts, None),
            dropped_of_plan: dropped.fold(0, u64::saturating_add),
            has_run_whole_plan: senders.len() >= outcome.wanted
                && senders
                    .iter()
                    .all(|sender| has_run_to_end(&sender.runner, outcome)),
            plan: scenarios,
            thresholds: runner_thresholds(judging),
            with_only_missed_thresholds,
            finished: followed.iter().filter(has_finished).count(),
            command_for_log: None,
            is_log_in_cluster: outcome.is_in_cluster,
            errors: LoggedErrors::from_runners(numbers.map(|counted| &counted.logged_errors)),
            totals: add_up(&senders),
            metrics: add_up_exports(&senders.iter().collect::<Vec<_>>()),
            root_group: add_up_checks(&senders),
            senders,
            load: LoadOverTime::new(&outcome.runners, plan),
        }
    }

    /// How many runners may have sent load, but have no totals.
    pub fn runners_without_totals(&self) -> usize {
        self.senders
            .iter()
            .filter(|sender| sender.totals.is_err())
            .count()
    }

    /// The most metrics that any runner's report had no room for.
    pub fn omitted_metrics(&self) -> usize {
        let exports = self.senders.iter().filter_map(Sender::export);
        exports
            .map(|export| export.omitted_metrics)
            .max()
            .unwrap_or(0)
    }

    /// How many iterations threw an exception. None if no runner could count them.
    pub fn iterations_that_threw(&self) -> Option<u64> {
        self.senders
            .iter()
            .filter_map(Sender::exceptions)
            .reduce(u64::saturating_add)
    }

    /// None if those of any runner are missing.
    pub fn whole_totals(&self) -> Option<&StageTotals> {
        self.totals
            .as_ref()
            .filter(|_| self.runners_without_totals() == 0)
    }

    /// None if it lacks any runner.
    pub fn whole_load(&self) -> Option<&LoadOverTime> {
        self.load.as_ref().filter(|load| load.coverage.is_whole())
    }

    /// The second after which nothing succeeded, if a hang or `abortOnFail` ended the load before its time.
    pub(crate) fn cut_short_at(&self) -> Option<u32> {
        let silence = self.load.as_ref().and_then(|load| load.silence.as_ref());
        if let Some(stall) = silence.filter(|silence| silence.is_stall()) {
            return Some(stall.time.start as u32);
        }
        let runners = || self.senders.iter().map(|sender| &sender.runner);
        let counted_seconds = runners()
            .filter_map(RunnerState::counters)
            .map(WorkOverTime::seconds);
        let was_aborted = runners().any(RunnerState::ended_by_threshold);
        was_aborted.then(|| counted_seconds.max().unwrap_or(0))
    }

    /// Whether the runners have ended, and their totals or their counters are known.
    pub(crate) fn has_numbers(&self) -> bool {
        !self.senders.is_empty() && (self.whole_totals().is_some() || self.whole_load().is_some())
    }

    pub(crate) fn totals_of(&self, runner: &RunnerName) -> Option<RunnerTotals> {
        let sender = self
            .senders
            .iter()
            .find(|sender| sender.runner.name == *runner)?;
        sender.totals.clone().ok()
    }
}

fn has_run_to_end(runner: &RunnerState, outcome: &StageOutcome) -> bool {
    let has_usual_code =
        matches!(meaning_of_end(runner), Some(ExitMeaning::Passed | ExitMeaning::ThresholdFailed));
    let is_late = outcome
        .plan
        .as_ref()
        .is_some_and(|plan| too_late_by(runner, plan, outcome).is_some());
    has_usual_code && !is_late && !runner.ended_by_threshold()
}

fn meaning_of_end(runner: &RunnerState) -> Option<ExitMeaning> {
    match &runner.status {
        Status::Ended(end) => Some(end.meaning()),
        _ => None,
    }
}

fn has_only_missed_thresholds(sender: &Sender, outcome: &StageOutcome) -> bool {
    let has_their_code = meaning_of_end(&sender.runner) == Some(ExitMeaning::ThresholdFailed);
    let has_missed_any = sender
        .thresholds()
        .iter()
        .any(|threshold| threshold.is_missed);
    has_their_code && has_missed_any && has_run_to_end(&sender.runner, outcome)
}

fn own_totals(runner: &RunnerState, all: &[RunnerState]) -> Result<RunnerTotals, MissingTotals> {
    let totals = reported_totals(runner)?;
    // Pods that export to one path on a shared volume can read each other's file. No two k6 take the same time.
    let k6_seconds = |runner: &RunnerState| runner.counted()?.load_details.as_ref()?.k6_seconds;
    let equal = all
        .iter()
        .filter(|other| k6_seconds(other) == k6_seconds(runner));
    if k6_seconds(runner).is_some() && equal.count() > 1 {
        return Err(MissingTotals::SharedExport);
    }
    Ok(RunnerTotals {
        counts: without_deleted(totals.counts, counted(runner)),
        ..totals.clone()
    })
}

fn reported_totals(runner: &RunnerState) -> Result<&RunnerTotals, MissingTotals> {
    let report = runner.report.as_ref().ok_or(MissingTotals::NoLastReport)?;
    match runner.counted().and_then(|counted| counted.totals.as_ref()) {
        Some(totals) => totals.as_ref().map_err(|cause| *cause),
        None if report.phase == Phase::Finished => Err(MissingTotals::NotWritten),
        None => Err(MissingTotals::NoLastReport),
    }
}

fn add_up(senders: &[Sender]) -> Option<StageTotals> {
    let known: Vec<_> = senders.iter().flat_map(|sender| &sender.totals).collect();
    let sum = add_up_totals(&known)?;
    let with_totals = senders.iter().filter(|sender| sender.totals.is_ok());
    let counted = with_totals.map(|sender| counted(&sender.runner)).sum();
    Some(StageTotals { counts: without_deleted(sum.counts, counted), ..sum })
}

fn add_up_checks(senders: &[Sender]) -> Value {
    let exports = senders.iter().filter_map(Sender::export);
    let checks: Vec<_> = exports.flat_map(|export| export.checks.clone()).collect();
    if checks.is_empty() {
        return Value::Null;
    }
    let mut root_group = in_one_group(&checks);
    keep_worst_checks(&mut root_group, MAX_NAMED_CHECKS);
    root_group
}

/// A total that is below its counter lacks a metric that a handleSummary() has deleted.
fn without_deleted(totals: TotalCounts, counted: Work) -> TotalCounts {
    let requests = totals.requests.filter(|total| *total >= counted.requests);
    let iterations = totals
        .iterations
        .filter(|total| *total >= counted.iterations);
    TotalCounts {
        requests,
        requests_per_second: requests.and(totals.requests_per_second),
        iterations,
        iterations_per_second: iterations.and(totals.iterations_per_second),
        dropped_iterations: totals
            .dropped_iterations
            .filter(|total| *total >= counted.dropped),
        ..totals
    }
}
