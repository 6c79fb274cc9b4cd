//! Says whether the totals of `--start-only` are whole, and whether they show a broken test. None of that fails a run.

use std::collections::BTreeMap;

use model::{Outcome, RunnerState, StageKind};
use protocol::{
    Attempts, Feature, MissingTotals, Phase, RunnerName, RunnerTotals, TotalCounts, Work,
    WorkOverTime,
};

use super::runner_checks::is_armed;
use crate::failures::allowed_failures::{
    CHECKS, allows_failures, are_many_failed, covered_attempts,
};
use crate::{Assessment, Finding, StageTotals};

/// From this share on, dropped iterations are a warning.
const MANY_DROPPED: f64 = 0.01;
/// A runner is weaker if it has dropped this many times the share that the strongest has.
const WEAKER_FACTOR: f64 = 1.25;

/// What k6 counts as passed or failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attempted {
    Requests,
    Checks,
}

/// A runner that may have sent load.
struct Sender<'a> {
    runner: &'a RunnerState,
    totals: Result<RunnerTotals, MissingTotals>,
}

impl Assessment {
    /// Call this when all runners have ended, and each has its row.
    pub(super) fn add_totals(&mut self, outcome: &Outcome) {
        let Some(start_only) = &mut self.start_only else {
            return;
        };
        let mut senders = Vec::new();
        for (row, runner) in self.runners.iter_mut().zip(&outcome.runners) {
            if row.has_started || is_armed(runner) {
                let totals = own_totals(runner, &outcome.runners);
                row.totals = totals.clone().ok();
                senders.push(Sender { runner, totals });
            }
        }
        start_only.totals = add_up(&senders);
        start_only.runners_without_totals = senders
            .iter()
            .filter(|sender| sender.totals.is_err())
            .count();

        // In its own warm-up, tminus may turn the summary off, or end the load early, which drops iterations.
        if outcome.kind == StageKind::AddedWarmUp {
            return;
        }
        if !senders.is_empty() && senders.iter().all(Sender::has_finished_nothing) {
            self.findings.push(Finding::NothingFinished);
        }
        self.findings.extend(many_dropped(&senders));
        for script in outcome.script_names() {
            self.findings
                .extend(many_failed(&senders, script, Attempted::Checks));
            self.findings
                .extend(many_failed(&senders, script, Attempted::Requests));
        }
        self.findings.extend(missing_totals(&senders));
    }
}

fn own_totals(runner: &RunnerState, all: &[RunnerState]) -> Result<RunnerTotals, MissingTotals> {
    let totals = reported_totals(runner)?;
    // Pods that export to one path on a shared volume can read each other's file. That shows in equal rates, because k6
    // times its test to the nanosecond.
    let rate = totals
        .counts
        .requests_per_second
        .or(totals.counts.iterations_per_second);
    let equal = all
        .iter()
        .filter(|other| reported_totals(other) == Ok(totals));
    if rate.is_some_and(|rate| rate > 0.0) && equal.count() > 1 {
        return Err(MissingTotals::SharedExport);
    }
    Ok(RunnerTotals {
        counts: without_deleted(totals.counts, counted(runner)),
        ..totals.clone()
    })
}

fn reported_totals(runner: &RunnerState) -> Result<&RunnerTotals, MissingTotals> {
    let report = runner.report.as_ref().ok_or(MissingTotals::NoLastReport)?;
    let cause = if report.lacks(Feature::Totals) {
        MissingTotals::OldAgent
    } else if report.phase == Phase::Finished {
        report.missing_totals.unwrap_or(MissingTotals::Unknown)
    } else {
        MissingTotals::NoLastReport
    };
    report.totals.as_ref().ok_or(cause)
}

/// What k6's counters had reached in the last whole second of the load.
fn counted(runner: &RunnerState) -> Work {
    runner
        .counters()
        .map(WorkOverTime::total)
        .unwrap_or_default()
}

fn add_up(senders: &[Sender]) -> Option<StageTotals> {
    let known: Vec<_> = senders.iter().flat_map(|sender| &sender.totals).collect();
    let sum = StageTotals::new(&known)?;
    let with_totals = senders.iter().filter(|sender| sender.totals.is_ok());
    let counted = with_totals.map(|sender| counted(sender.runner)).sum();
    Some(StageTotals { counts: without_deleted(sum.counts, counted), ..sum })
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

impl Sender<'_> {
    fn exported(&self) -> TotalCounts {
        self.totals
            .as_ref()
            .map(|totals| totals.counts)
            .unwrap_or_default()
    }

    /// Each count from the totals, or else from the counters.
    fn at_least(&self) -> Work {
        self.exported().or(counted(self.runner))
    }

    fn has_exact_counts(&self) -> bool {
        self.totals.is_ok() && self.at_least() == self.exported().or(Work::default())
    }

    fn has_finished_nothing(&self) -> bool {
        // If k6 runs setup() itself, the counters lack the load's first second too.
        let k6_runs_setup = self
            .runner
            .report
            .as_ref()
            .is_some_and(|report| report.script.k6_runs_setup);
        let has_no_requests = match self.runner.counters().filter(|_| !k6_runs_setup) {
            // Unlike the totals, they leave out setup().
            Some(counters) => counters.seconds() > 0 && counters.total().requests == 0,
            None => self.at_least().requests == 0,
        };
        // Only the totals have an iteration that ended with the test.
        self.totals.is_ok() && has_no_requests && self.at_least().iterations == 0
    }

    fn attempts(&self, attempted: Attempted) -> Attempts {
        let Work { requests, failed, .. } = self.at_least();
        let TotalCounts { checks, failed_checks, .. } = self.exported();
        match attempted {
            Attempted::Requests => Attempts { requests, failed },
            Attempted::Checks => {
                Attempts { requests: checks.unwrap_or(0), failed: failed_checks.unwrap_or(0) }
            }
        }
    }

    /// How many of its failures are under no threshold that sets how many there may be.
    fn unjudged_failures(&self, attempted: Attempted) -> u64 {
        let Attempts { requests, failed } = self.attempts(attempted);
        match self.judged_failures(attempted) {
            Some(judged) => failed.saturating_sub(judged),
            // The script may allow any share but the whole.
            None if failed < requests => 0,
            None => failed,
        }
    }

    /// How many failures its thresholds cover. None if that is unknown: the agent is too old, or a tagged threshold has
    /// no count.
    fn judged_failures(&self, attempted: Attempted) -> Option<u64> {
        let report = self.runner.report.as_ref()?;
        if report.lacks(Feature::FailureThresholds) {
            return None;
        }
        let metric = match attempted {
            Attempted::Requests => "http_req_failed",
            Attempted::Checks => CHECKS,
        };
        let allowing: Vec<_> = report
            .failure_thresholds
            .iter()
            .filter(|threshold| allows_failures(&threshold.metric, &threshold.expression, metric))
            .collect();
        if allowing.iter().any(|threshold| threshold.metric == metric) {
            return Some(self.attempts(attempted).failed);
        }
        let mut tagged = Vec::new();
        for threshold in allowing {
            let failed = threshold.failed?;
            tagged.push((threshold.metric.as_str(), Attempts { requests: 0, failed }));
        }
        Some(covered_attempts(&tagged).failed)
    }
}

fn many_failed(senders: &[Sender], script: Option<&str>, attempted: Attempted) -> Option<Finding> {
    let mut attempts = Attempts::default();
    let mut unjudged = 0;
    let mut is_exact = true;
    for sender in senders
        .iter()
        .filter(|sender| sender.runner.script.as_deref() == script)
    {
        attempts.add(sender.attempts(attempted));
        unjudged += sender.unjudged_failures(attempted);
        is_exact &= sender.has_exact_counts();
    }
    let finding =
        Finding::ManyFailed { script: script.map(str::to_owned), attempted, attempts, is_exact };
    are_many_failed(Attempts { failed: unjudged, ..attempts }).then_some(finding)
}

fn many_dropped(senders: &[Sender]) -> Option<Finding> {
    let counts: Work = senders.iter().map(Sender::at_least).sum();
    if counts.dropped_share() < MANY_DROPPED {
        return None;
    }
    let is_exact = senders.iter().all(Sender::has_exact_counts);
    Some(Finding::ManyDropped { counts, is_exact, weakest: weakest(senders) })
}

/// None if all are about equally weak, as when the target is slow.
fn weakest(senders: &[Sender]) -> Option<RunnerName> {
    let share = |sender: &Sender| sender.at_least().dropped_share();
    let known = senders
        .iter()
        .filter(|sender| sender.at_least().due_iterations() > 0);
    let lowest_share = known.clone().map(share).reduce(f64::min)?;
    let weakest = known.max_by(|a, b| share(a).total_cmp(&share(b)))?;
    (share(weakest) > WEAKER_FACTOR * lowest_share).then(|| weakest.runner.name.clone())
}

fn missing_totals(senders: &[Sender]) -> Vec<Finding> {
    let mut by_cause: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for sender in senders {
        if let Err(cause) = sender.totals {
            by_cause
                .entry(cause)
                .or_default()
                .push(sender.runner.name.clone());
        }
    }
    by_cause
        .into_iter()
        .map(|(cause, runners)| Finding::NoTotals(runners, cause))
        .collect()
}
