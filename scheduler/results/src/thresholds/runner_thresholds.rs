//! Gathers the script's thresholds with `--start-only`, where each k6 judges them alone.

use std::collections::BTreeMap;

use protocol::{Attempts, Condition, Emptiness, ExportedThreshold, Kind};
use record::{
    FailureStatistic, RunnerMetric, RunnerThreshold, RunnerValues, ThresholdDoubt, failures_among,
};

use crate::merge::add_exports::add_up_exports;
use crate::merge::sender::Sender;
use crate::thresholds::{may_record_only_errors, watches_for_errors};

/// Only forged reports have more.
const MAX_THRESHOLDS: usize = 2000;

/// The missed ones come first.
pub(crate) fn runner_thresholds(senders: &[Sender]) -> Vec<RunnerThreshold> {
    let mut by_script: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for sender in senders {
        by_script
            .entry(&sender.runner.script)
            .or_default()
            .push(sender);
    }
    let mut all: Vec<_> = by_script
        .values()
        .flat_map(|senders| thresholds_of_script(senders))
        .collect();
    all.sort_by_key(|threshold| !threshold.is_missed());
    all.truncate(MAX_THRESHOLDS);
    all
}

fn thresholds_of_script(senders: &[&Sender]) -> Vec<RunnerThreshold> {
    let metrics = add_up_exports(senders);
    let iterations = senders
        .iter()
        .filter_map(|sender| sender.exported().iterations)
        .map(|count| count as f64)
        .sum();
    let is_split = senders.iter().any(|sender| sender.is_split());
    let mut verdicts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for threshold in senders.iter().flat_map(|sender| sender.thresholds()) {
        verdicts
            .entry((&threshold.metric, &threshold.expression))
            .or_default()
            .push(threshold);
    }
    let mut all = Vec::new();
    for ((name, expression), of_runners) in verdicts {
        let Some(condition) = Condition::parse(expression) else {
            continue;
        };
        let missed_in = of_runners.iter().filter(|own| own.is_missed).count();
        let metric = metrics.0.get(name);
        let emptiness = shared_emptiness(senders, name);
        // k6 exports 0 for a metric without samples. That is no measurement, but it can be why a threshold was missed.
        let shown = metric.filter(|_| emptiness.is_none() || missed_in > 0);
        let values = shown.and_then(|metric| RunnerValues::new(metric, condition.statistic));
        let is_trend_with_samples =
            shown.is_some_and(|metric| metric.kind == Kind::Trend && !metric.has_only_zeros());
        all.push(RunnerThreshold {
            script: senders[0].runner.script.clone(),
            metric: name.clone(),
            expression: expression.clone(),
            missed_in,
            missed_by_sum: is_split
                && missed_in == 0
                && shown.is_some_and(|metric| exceeds_upper_limit(metric, &condition)),
            held_by_sum: is_split
                && missed_in > 0
                && shown.is_some_and(|metric| reaches_lower_limit(metric, &condition)),
            judged_in: of_runners.len(),
            runners: senders.len(),
            doubt: emptiness
                .filter(|_| missed_in == 0)
                .and_then(|emptiness| doubt(of_runners[0], metric?.kind, emptiness)),
            emptiness,
            lacks_statistic: is_trend_with_samples && values.is_none(),
            values,
            failures: metric.and_then(|metric| limited_failures(metric, &condition, iterations)),
        });
    }
    all
}

/// Whether the runners' sum of a Counter is too high.
fn exceeds_upper_limit(metric: &RunnerMetric, condition: &Condition) -> bool {
    let is_upper_limit = condition.holds(0.0) && !condition.holds(f64::INFINITY);
    let sum = metric.sum(condition.statistic);
    metric.kind == Kind::Counter && is_upper_limit && sum.is_some_and(|sum| !condition.holds(sum))
}

/// Whether the runners' sum of a Counter is high enough.
fn reaches_lower_limit(metric: &RunnerMetric, condition: &Condition) -> bool {
    let is_lower_limit = !condition.holds(0.0);
    let sum = metric.sum(condition.statistic);
    metric.kind == Kind::Counter && is_lower_limit && sum.is_some_and(|sum| condition.holds(sum))
}

/// None unless the metric seems empty in all runners that have it: one runner with samples is enough.
fn shared_emptiness(senders: &[&Sender], metric: &str) -> Option<Emptiness> {
    let of_runners = senders
        .iter()
        .filter_map(|sender| sender.export()?.metrics.get(metric));
    let all: Vec<_> = of_runners
        .map(|own| own.emptiness())
        .collect::<Option<_>>()?;
    if all.contains(&Emptiness::OnlyZeros) {
        return Some(Emptiness::OnlyZeros);
    }
    all.first().copied()
}

fn doubt(
    threshold: &ExportedThreshold,
    kind: Kind,
    emptiness: Emptiness,
) -> Option<ThresholdDoubt> {
    if watches_for_errors(&threshold.metric, &threshold.expression) {
        return None;
    }
    let condition = Condition::parse(&threshold.expression)?;
    if kind == Kind::Rate && may_record_only_errors(&threshold.metric, &condition) {
        return None;
    }
    Some(match emptiness {
        Emptiness::NoSamples => ThresholdDoubt::NoSamples,
        Emptiness::OnlyZeros => ThresholdDoubt::OnlyZeros,
    })
}

/// The failures that a threshold limits, in all runners together. None if it limits none.
///
/// A Counter's failures are among the `iterations`. So are those of a Rate to which the script adds nothing but its errors.
fn limited_failures(
    metric: &RunnerMetric,
    condition: &Condition,
    iterations: f64,
) -> Option<Attempts> {
    if !matches!(metric.kind, Kind::Counter | Kind::Rate) {
        return None;
    }
    let passes = metric.sum("passes");
    let fails = metric.sum("fails");
    let failures = match FailureStatistic::limited_by(condition, metric.kind == Kind::Rate)? {
        FailureStatistic::Count => failures_among(metric.sum("count")?, iterations),
        FailureStatistic::FalseSamples => failures_among(fails?, passes? + fails?),
        FailureStatistic::TrueSamples if fails? == 0.0 => {
            failures_among(passes?, iterations.max(passes?))
        }
        FailureStatistic::TrueSamples => failures_among(passes?, passes? + fails?),
    };
    Some(failures)
}
