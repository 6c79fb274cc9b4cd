//! What the steps of stress tests say: how the target does at light load, and how much it can take.

use std::collections::BTreeSet;
use std::iter;

use protocol::{Attempts, Protocol, without_tags};

use super::failure_values::failed_share;
use super::time_values::request_times;
use crate::compare::basis::StressTest;
use crate::compare::ending::RunEnding;
use crate::differences::compared_value::{
    CAPACITY_FACTOR, ComparedValue, Margin, Quantity, ROUGH_MEDIAN_FACTOR, Rank,
    SAMPLES_FOR_MEDIAN, Topic,
};
use crate::steps::load_measure::LoadMeasure;
use crate::steps::step::MIN_SAMPLES;
use crate::steps::step::{Step, StepRequests};
use crate::summary_file::RequestFields;

/// `tests`: the new run first, here and below.
pub fn limit_values(tests: &[StressTest]) -> Vec<ComparedValue> {
    let mut values: Vec<_> = at_light_load(tests)
        .into_iter()
        .map(|value| ComparedValue { topic: Topic::LightLoad, ..value })
        .collect();
    values.extend(downtime(tests));
    values.extend(held_load(tests));
    values.extend(good_rate(tests));
    values.extend(p95_at_highest_load(tests));
    values
}

/// Whether the steps of all tests count checks.
pub fn has_checks_in_steps(tests: &[StressTest]) -> bool {
    tests.iter().all(|test| test.limit.peak.checks.is_some())
}

fn at_light_load(tests: &[StressTest]) -> Vec<ComparedValue> {
    let lower_limit = tests[0].low.min(tests[1].low);
    let runs: Vec<_> = tests
        .iter()
        .map(|test| light_steps(test, lower_limit))
        .collect();
    let sums = |read: &dyn Fn(&Step) -> Option<StepRequests>| {
        runs.iter()
            .map(|steps| sum(steps.iter().copied().filter_map(read)))
            .collect::<Vec<_>>()
    };
    let requests: Vec<_> = tests
        .iter()
        .map(|test| light_requests(test, lower_limit))
        .collect();
    let checks = sums(&|step| {
        Some(StepRequests { requests: step.checks?, failed: step.failed_checks?, median: 0.0 })
    });

    let mut values = Vec::new();
    for (metric, runs) in [
        ("failed requests at light load", &requests),
        ("failed checks at light load", &checks),
    ] {
        let attempts = runs
            .iter()
            .map(|run| Attempts { requests: run.requests, failed: run.failed });
        let share = failed_share(metric, attempts);
        values.extend(share.map(|share| ComparedValue { rank: Rank::Failures, ..share }));
    }
    let metric = "duration at light load";
    let medians = requests.iter().map(|run| run.latency.med);
    if let Some(median) = ComparedValue::new(metric, "med", Quantity::Time, medians) {
        let margin = Some(Margin::for_time(ROUGH_MEDIAN_FACTOR));
        values.push(ComparedValue { margin, rank: Rank::Time, ..median });
    }
    let names: BTreeSet<_> = runs[0]
        .iter()
        .flat_map(|step| step.by_request.keys())
        .collect();
    for name in names.iter().filter(|_| names.len() > 1) {
        let named = sums(&|step| step.by_request.get(*name).copied());
        let known: Vec<_> = named.iter().filter(|run| run.requests > 0).collect();
        values.extend(request_times(metric, name, &known));
    }
    values
}

/// The requests at light load. `lower_limit`: the highest load that held in every run that is compared.
pub fn light_requests(test: &StressTest, lower_limit: f64) -> RequestFields {
    let steps = light_steps(test, lower_limit).into_iter();
    sum(steps.filter_map(|step| {
        Some(StepRequests { requests: step.requests, failed: step.failed, median: step.median? })
    }))
}

/// The steps on the way to the peak with up to half of `lower_limit`. If those steps have too few requests for a
/// median, the next steps are included too.
fn light_steps<'a>(test: &StressTest<'a>, lower_limit: f64) -> Vec<&'a Step> {
    // Nearer to the limit, queues begin to form, and chance decides how long they get.
    let highest = lower_limit / 2.0;
    let mut steps = Vec::new();
    let mut requests = 0.0;
    for step in &test.run.tminus.run.steps {
        let is_needed = test.limit.measure.top(step) <= highest || requests < SAMPLES_FOR_MEDIAN;
        if is_needed && step.from <= test.limit.peak.from && !step.is_falling() {
            steps.push(step);
            requests += step.requests as f64;
        }
    }
    steps
}

/// A step keeps no samples, so each of its requests counts with the step's median.
fn sum(steps: impl Iterator<Item = StepRequests>) -> RequestFields {
    let mut steps: Vec<_> = steps.collect();
    steps.sort_by(|one, other| one.median.total_cmp(&other.median));
    let all: f64 = steps.iter().map(|step| step.requests as f64).sum();
    let mut sum = RequestFields::default();
    for step in steps {
        if (sum.requests as f64) < all / 2.0 {
            sum.latency.med = Some(step.median);
        } else if sum.requests as f64 == all / 2.0 {
            sum.latency.med = sum.latency.med.map(|lower| lower.midpoint(step.median));
        }
        sum.requests = sum.requests.saturating_add(step.requests);
        sum.failed = sum.failed.saturating_add(step.failed);
    }
    sum
}

/// How long the target was down at the end. None unless one side's target stayed down, while the other side's went on
/// serving.
fn downtime(tests: &[StressTest]) -> Option<ComparedValue> {
    let endings: Vec<_> = tests
        .iter()
        .map(|test| RunEnding::from_run(test.run))
        .collect();
    let (now, before) = endings.split_first()?;
    let differs = before
        .iter()
        .all(|old| old.has_outlived(*now) || now.has_outlived(*old));
    let times = endings
        .iter()
        .map(|ending| Some(1e3 * ending.seconds_down() as f64));
    let value = ComparedValue::new("downtime", "at the end", Quantity::Time, times)?;
    differs.then_some(ComparedValue { topic: Topic::Downtime, rank: Rank::Silence, ..value })
}

/// The highest load that held. None if the sides have different thresholds, because "held" then means something else on
/// each side.
fn held_load(tests: &[StressTest]) -> Option<ComparedValue> {
    let (now, before) = tests.split_first()?;
    let typical = &before[before.len() / 2];
    if typical.run.metrics.thresholds() != now.run.metrics.thresholds() {
        return None;
    }
    let unit = match now.limit.measure {
        LoadMeasure::Rate => "iterations/s",
        LoadMeasure::Vus => "users",
    };
    let loads = tests.iter().map(|test| Some(test.low));
    let value = ComparedValue::new("held_load", unit, Quantity::Amount, loads)?;
    let lie_apart = now.lies_above(typical) || typical.lies_above(now);
    let margin = value.margin.filter(|_| lie_apart);
    Some(ComparedValue { topic: Topic::HeldLoad, rank: Rank::Limit, margin, ..value })
}

fn good_rate(tests: &[StressTest]) -> Option<ComparedValue> {
    let mut peaks = tests.iter().map(|test| test.limit.peak);
    let rates = peaks.clone().map(|peak| Some(peak.good_per_second));
    let value = ComparedValue::new(
        "good requests at the highest load",
        "rate",
        Quantity::Throughput,
        rates,
    )?;
    let has_enough = peaks.any(|peak| peak.requests.saturating_sub(peak.failed) >= MIN_SAMPLES);
    let margin = has_enough.then_some(Margin::new(CAPACITY_FACTOR));
    Some(ComparedValue { topic: Topic::HighestLoad, rank: Rank::Throughput, margin, ..value })
}

/// A target that serves its whole load, but slowly, has the same throughput however slow it is.
fn p95_at_highest_load(tests: &[StressTest]) -> Option<ComparedValue> {
    let times = tests.iter().map(|test| test.limit.peak.p95);
    let value = ComparedValue::new("duration at the highest load", "p(95)", Quantity::Time, times)?;
    Some(ComparedValue {
        topic: Topic::TimeAtHighestLoad,
        rank: Rank::TimeAtHighestLoad,
        margin: Some(Margin::JUMP),
        ..value
    })
}

/// Whether the change of a request duration over the whole run may be chance. If about half of the requests are sent
/// above the limit, chance decides on which side of the limit their median lies. So the duration counts only if it
/// moved the same way at the highest load.
pub fn may_be_chance(total: &ComparedValue, tests: &[StressTest]) -> bool {
    if Protocol::from_duration_metric(without_tags(&total.metric)).is_none() {
        return false;
    }
    let confirms = |at_peak: &ComparedValue| {
        // Steps know no tags, so any request can confirm a time with tags.
        let is_same_request = total.request.is_none() || total.request == at_peak.request;
        is_same_request && at_peak.has_changed() && at_peak.is_loss() == total.is_loss()
    };
    !requests_at_highest_load(tests).iter().any(confirms)
}

fn requests_at_highest_load(tests: &[StressTest]) -> Vec<ComparedValue> {
    let mut medians = Vec::new();
    for name in tests[0].limit.peak.by_request.keys() {
        let peaks = tests
            .iter()
            .filter_map(|test| test.limit.peak.by_request.get(name));
        let runs: Vec<_> = peaks.map(|requests| sum(iter::once(*requests))).collect();
        medians.extend(request_times(
            "duration at the highest load",
            name,
            &runs.iter().collect::<Vec<_>>(),
        ));
    }
    medians
}
