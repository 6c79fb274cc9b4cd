//! What the steps of a stress test say: how the target does at light load, and how much it can take.

use std::collections::BTreeSet;
use std::iter;

use protocol::Attempts;
use record::summary_file::RequestFields;
use record::{MIN_SAMPLES_OF_STEP, RunRecord, Step, StepRequests};
use results::{LoadMeasure, Quantity, Topic};

use super::failure_values::failed_share;
use super::time_values::request_times;
use super::{Basis, Role, Value};
use crate::ending::RunEndings;
use crate::limits::StressTest;
use crate::margin::{CAPACITY_FACTOR, Margin, ROUGH_MEDIAN_FACTOR, SAMPLES_FOR_MEDIAN};

const TIME_AT_LIGHT_LOAD: &str = "duration at light load";
const TIME_AT_HIGHEST_LOAD: &str = "duration at the highest load";

/// Empty unless the runs count as stress tests, and this one has steps.
pub fn limit_values(run: &RunRecord, basis: &Basis) -> Vec<Value> {
    let (Some(lowest_limit), Some(test)) = (basis.lowest_limit, StressTest::even_of_outage(run))
    else {
        return Vec::new();
    };
    let mut values = vec![good_rate(&test), held_load(&test), downtime(run)];
    values.extend(at_light_load(&test, lowest_limit, basis));
    values.extend(times_at_highest_load(&test, basis));
    values
}

/// The highest load that held in a search.
pub fn limit_of_search(load: f64, unit: &str) -> Value {
    let value = Value::new("limit", unit, Quantity::Amount, load);
    Value { role: Role::Work, is_watched: true, ..value }.about(Topic::HeldLoad)
}

fn at_light_load(test: &StressTest, lowest_limit: f64, basis: &Basis) -> Vec<Value> {
    let steps = light_steps(test, lowest_limit);
    let requests = light_requests(test, lowest_limit);
    let checks = sum(steps.iter().filter_map(|step| {
        Some(StepRequests { requests: step.checks?, failed: step.failed_checks?, median: 0.0 })
    }));
    let mut values = Vec::new();
    for (metric, RequestFields { requests, failed, .. }) in [
        ("failed requests at light load", &requests),
        ("failed checks at light load", &checks),
    ] {
        values.extend(failed_share(metric, Attempts { requests: *requests, failed: *failed }));
    }
    if let Some(median) = requests.latency.med {
        values.push(Value {
            role: Role::Time,
            margin: Some(Margin::for_time(ROUGH_MEDIAN_FACTOR)),
            ..Value::new(TIME_AT_LIGHT_LOAD, "med", Quantity::Time, median)
        });
    }
    let names: BTreeSet<_> = steps
        .iter()
        .flat_map(|step| step.by_request.keys())
        .collect();
    for name in names.iter().filter(|_| names.len() > 1) {
        let named = sum(steps
            .iter()
            .filter_map(|step| step.by_request.get(*name).copied()));
        values.extend(request_times(Topic::LightLoad, TIME_AT_LIGHT_LOAD, name, &named, basis));
    }
    values
        .into_iter()
        .map(|value| value.about(Topic::LightLoad))
        .collect()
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

/// How long the target was down at the end.
fn downtime(run: &RunRecord) -> Value {
    let time = 1e3 * RunEndings::new(run).of_load.seconds_down() as f64;
    let value = Value::new("downtime", "at the end", Quantity::Time, time);
    Value { role: Role::Failures, ..value }.about(Topic::Downtime)
}

fn held_load(test: &StressTest) -> Value {
    let unit = match test.limit.measure {
        LoadMeasure::Rate => "iterations/s",
        LoadMeasure::Vus => "users",
    };
    let value = Value::new("held_load", unit, Quantity::Amount, test.low);
    let up_to = test.high.is_finite().then_some(test.high);
    Value { role: Role::Work, up_to, ..value }.about(Topic::HeldLoad)
}

fn good_rate(test: &StressTest) -> Value {
    let peak = test.limit.peak;
    let name = "good requests at the highest load";
    let value = Value::new(name, "rate", Quantity::Throughput, peak.good_per_second);
    let has_enough = peak.requests.saturating_sub(peak.failed) >= MIN_SAMPLES_OF_STEP;
    let margin = has_enough.then_some(Margin::new(CAPACITY_FACTOR));
    Value { role: Role::Work, margin, ..value }.about(Topic::HighestLoad)
}

/// A target that serves its whole load, but slowly, has the same throughput however slow it is.
fn times_at_highest_load(test: &StressTest, basis: &Basis) -> Vec<Value> {
    let topic = Topic::TimeAtHighestLoad;
    let peak = test.limit.peak;
    let mut values = Vec::new();
    if let Some(p95) = peak.p95 {
        let value = Value::new(TIME_AT_HIGHEST_LOAD, "p(95)", Quantity::Time, p95);
        values.push(Value { role: Role::Time, margin: Some(Margin::JUMP), ..value }.about(topic));
    }
    for (name, requests) in &peak.by_request {
        let requests = sum(iter::once(*requests));
        let medians = request_times(topic, TIME_AT_HIGHEST_LOAD, name, &requests, basis);
        values.extend(
            medians
                .into_iter()
                .map(|median| Value { role: Role::Shown, ..median }),
        );
    }
    values
}
