//! Finds each threshold's course: from the runners' tallies, or else from the timeline of their requests.

use std::collections::BTreeMap;
use std::mem;

use protocol::{Condition, Kind, Protocol, RunnerResult, Stop, Tallies, TallyRule};
use record::{Estimate, RunnerRow, Threshold, ThresholdCourse, ThresholdVerdict};

use crate::merge::group::results_of;
use crate::merge::merged_result::MergedResult;
use crate::summary::measured::MeasuredStage;
use crate::thresholds::request_limits::limit;

/// Gives each threshold its course, if it can be judged for a part of the test.
pub(crate) fn add_courses(
    measured: &mut MeasuredStage,
    runners: &[RunnerRow],
    results: &[RunnerResult],
) {
    let mut runners_by_script = BTreeMap::from([(None, results.iter().collect())]);
    for script in &measured.scripts {
        let name = Some(script.name.clone());
        let rows: Vec<_> = runners.iter().filter(|row| row.script == name).collect();
        runners_by_script.insert(name, results_of(&rows, results));
    }
    let mut thresholds = mem::take(&mut measured.thresholds);
    for threshold in &mut thresholds {
        let own_runners = runners_by_script.get(&threshold.script);
        let runners = own_runners.unwrap_or(&runners_by_script[&None]);
        let merged = measured.merged_for(threshold);
        let Some(rule) = rule(threshold, merged) else {
            continue;
        };
        let reported = reported_tallies(threshold, runners);
        // A timeline includes teardown().
        let teardown_from = runners
            .iter()
            .map(|runner| runner.load_seconds() as usize)
            .min()
            .filter(|_| reported.is_none());
        let tallies = reported.or_else(|| tallies_from_timeline(threshold, &rule, merged));
        threshold.course = tallies.map(|tallies| ThresholdCourse { rule, tallies, teardown_from });
    }
    measured.thresholds = thresholds;
}

/// The threshold of `--stop-if-missed` with its course, and without a value. None if the timeline does not have its samples.
pub(super) fn threshold_of_stop(stop: &Stop, merged: &MergedResult) -> Option<Threshold> {
    let (metric, expression) = stop.threshold.split_once(' ')?;
    let condition = Condition::parse(expression)?;
    let no_value = Estimate::exact(f64::NAN);
    let mut threshold =
        Threshold::new(metric, expression, &condition, no_value, ThresholdVerdict::Failed);
    let rule = rule(&threshold, merged)?;
    let tallies = tallies_from_timeline(&threshold, &rule, merged)?;
    threshold.course = Some(ThresholdCourse { rule, tallies, teardown_from: None });
    Some(threshold)
}

/// None for a threshold that says nothing about a part of the test, such as a Counter's.
fn rule(threshold: &Threshold, merged: &MergedResult) -> Option<TallyRule> {
    if !matches!(merged.kind(&threshold.metric), Some(Kind::Trend | Kind::Rate)) {
        return None;
    }
    TallyRule::for_condition(&Condition::parse(&threshold.expression)?)
}

/// None if a runner has samples of the metric, but no tallies: it was lost, or has too many thresholds.
fn reported_tallies(threshold: &Threshold, runners: &[&RunnerResult]) -> Option<Tallies> {
    let Threshold { metric, expression, .. } = threshold;
    let mut sum = Tallies::default();
    for runner in runners {
        if runner
            .metrics
            .get(metric)
            .is_some_and(|own| own.has_samples())
        {
            sum.add_runner(runner.tallies_of(metric, expression)?);
        }
    }
    Some(sum)
}

/// None unless the timeline has exactly the threshold's requests.
fn tallies_from_timeline(
    threshold: &Threshold,
    rule: &TallyRule,
    merged: &MergedResult,
) -> Option<Tallies> {
    let metric = limit(threshold)?.metric;
    // A timeline adds up all protocols, but these thresholds are only about HTTP.
    if metric.request().is_none() && !has_only_http(merged) {
        return None;
    }
    let timeline = &merged.live_metrics.timeline;
    let intervals: Vec<_> = timeline
        .intervals
        .iter()
        .map(|interval| metric.tally(rule, interval))
        .collect();
    // It has only the most frequent names.
    let has_samples = intervals.iter().any(|tally| tally.samples > 0);
    has_samples.then_some(Tallies { step: timeline.step, intervals })
}

fn has_only_http(merged: &MergedResult) -> bool {
    let is_unused = |protocol| merged.live_metrics.protocols.get(protocol).requests == 0;
    Protocol::ALL
        .into_iter()
        .all(|protocol| protocol == Protocol::Http || is_unused(protocol))
}
