//! What k6's own counts say about the load with `--start-only`, and whether they are whole.

use std::collections::{BTreeMap, BTreeSet};

use model::StageKind;
use protocol::{Attempts, Protocol, RunnerName, TotalCounts, Work};
use record::{CHECKS, ThresholdDoubt, allows_failures, are_many_failed};

use super::load_checks::{LoadFacts, MissingIterations, check_load};
use crate::findings::failure_counts::{Attempted, Failures};
use crate::findings::finding::{EmptyThreshold, Finding};
use crate::merge::sender::Sender;
use crate::merge::silence::Silence;
use crate::summary::counted::CountedStage;
use crate::thresholds::covered_attempts::covered_attempts;

/// A runner is weaker if it has dropped this many times the share that the strongest has.
const WEAKER_FACTOR: f64 = 1.25;

pub(super) fn counted_doubts(counted: &CountedStage, kind: StageKind) -> Vec<Finding> {
    let senders = &counted.senders;
    // In its own warm-up, tminus may turn the summary off, or end the load early, which drops iterations.
    if kind == StageKind::AddedWarmUp || senders.is_empty() {
        return Vec::new();
    }
    let mut findings = Vec::new();
    if senders.iter().all(has_finished_nothing) {
        findings.push(Finding::NothingFinished);
    }
    let silence = counted.load.as_ref().and_then(|load| load.silence.clone());
    findings.extend(silence.filter(Silence::is_stall).map(Finding::Stalled));
    findings.extend(check_load(load_facts(counted)));
    findings.extend(missing_totals(senders));
    findings
}

fn load_facts(counted: &CountedStage) -> LoadFacts {
    let senders = &counted.senders;
    let scripts: BTreeSet<_> = senders
        .iter()
        .map(|sender| sender.runner.script.as_deref())
        .collect();
    let mut facts = LoadFacts {
        iterations: vec![vec![dropped_iterations(counted)]],
        exceptions: counted.iterations_that_threw(),
        are_exceptions_few: !scripts.iter().any(|script| throws_often(senders, *script)),
        lacks_exceptions: senders.iter().any(|sender| sender.exceptions().is_none()),
        empty_thresholds: empty_thresholds(counted),
        ..LoadFacts::default()
    };
    for script in scripts {
        for attempted in [Attempted::Checks, Attempted::Requests(Protocol::Http)] {
            facts
                .failures
                .push(vec![vec![failures(senders, script, attempted)]]);
        }
    }
    facts
}

fn empty_thresholds(counted: &CountedStage) -> Vec<EmptyThreshold> {
    let all = counted.thresholds.iter();
    all.filter(|threshold| threshold.doubt == Some(ThresholdDoubt::NoSamples))
        .map(|threshold| EmptyThreshold {
            script: threshold.script.clone(),
            metric: threshold.metric.clone(),
        })
        .collect()
}

/// Only the runners that count their exceptions can tell.
fn throws_often(senders: &[Sender], script: Option<&str>) -> bool {
    let mut iterations = Attempts::default();
    for sender in senders {
        if sender.runner.script.as_deref() == script
            && let Some(exceptions) = sender.exceptions()
        {
            // Without totals, the count of the iterations can lag behind.
            let all = sender.at_least().iterations.max(exceptions);
            iterations.add(Attempts { requests: all, failed: exceptions });
        }
    }
    are_many_failed(iterations)
}

fn has_finished_nothing(sender: &Sender) -> bool {
    // If k6 runs setup() itself, the counters lack the requests of the load's first second too.
    let report = sender.runner.report.as_ref();
    let k6_runs_setup = report.is_some_and(|report| report.script.k6_runs_setup);
    let has_no_requests = match sender.runner.counters().filter(|_| !k6_runs_setup) {
        // Unlike the totals, they leave out setup().
        Some(counters) => counters.seconds() > 0 && counters.total().requests == 0,
        None => sender.at_least().requests == 0,
    };
    let has_messages = sender
        .runner
        .counters()
        .is_some_and(|work| work.last_message.is_some());
    // Only the totals have an iteration that ended with the test.
    sender.totals.is_ok() && !has_messages && has_no_requests && sender.at_least().iterations == 0
}

fn failures(senders: &[Sender], script: Option<&str>, attempted: Attempted) -> Failures {
    let mut sum = Failures::new(script, attempted, Attempts::default());
    for sender in senders
        .iter()
        .filter(|sender| sender.runner.script.as_deref() == script)
    {
        let (metric, attempts) = own_attempts(sender, &sum.attempted);
        sum.attempts.add(attempts);
        sum.unjudged += match judged_failures(sender, metric, attempts) {
            Some(judged) => attempts.failed.saturating_sub(judged),
            // The script may allow any share but the whole.
            None if attempts.failed < attempts.requests => 0,
            None => attempts.failed,
        };
        sum.is_exact &= sender.has_exact_counts();
    }
    sum
}

/// With the name of the metric that counts them.
fn own_attempts(sender: &Sender, attempted: &Attempted) -> (&'static str, Attempts) {
    if let Attempted::Requests(_) = attempted {
        let Work { requests, failed, .. } = sender.at_least();
        return ("http_req_failed", Attempts { requests, failed });
    }
    let TotalCounts { checks, failed_checks, .. } = sender.exported();
    (
        CHECKS,
        Attempts { requests: checks.unwrap_or(0), failed: failed_checks.unwrap_or(0) },
    )
}

/// How many failures a runner's thresholds cover. None if that is unknown, as if a tagged threshold has no count.
fn judged_failures(sender: &Sender, metric: &str, attempts: Attempts) -> Option<u64> {
    let counted = sender.runner.report.as_ref()?.numbers.counted();
    let allowing: Vec<_> = counted
        .iter()
        .flat_map(|counted| &counted.failure_thresholds)
        .filter(|threshold| allows_failures(&threshold.metric, &threshold.expression, metric))
        .collect();
    if allowing.iter().any(|threshold| threshold.metric == metric) {
        return Some(attempts.failed);
    }
    let mut tagged = Vec::new();
    for threshold in allowing {
        let failed = threshold.failed?;
        tagged.push((threshold.metric.as_str(), Attempts { requests: 0, failed }));
    }
    Some(covered_attempts(&tagged).failed)
}

fn dropped_iterations(counted: &CountedStage) -> MissingIterations {
    let senders = &counted.senders;
    let work: Work = senders.iter().map(Sender::at_least).sum();
    let is_exact = senders.iter().all(Sender::has_exact_counts);
    let planned = counted
        .completed_iterations
        .filter(|_| counted.dropped_of_plan == work.dropped)
        .map(|iterations| iterations.planned as u64);
    MissingIterations {
        due: work.due_iterations(),
        missing: work.dropped,
        finding: Finding::ManyDropped { work, planned, is_exact, weakest: weakest(senders) },
    }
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
