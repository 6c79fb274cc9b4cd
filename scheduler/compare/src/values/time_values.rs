//! The Trends of the whole run, and the times of its requests. With `--start-only`, each is the slowest runner's.

use std::collections::BTreeSet;

use protocol::clean::clean_text;
use protocol::{Protocol, duration_metric, percent_of, tags_of_metric, without_tags};
use results::summary_file::{Metrics, RequestFields, SummaryFile};
use results::{Quantity, Topic, Unit, are_most};

use super::{Basis, Role, Value};
use crate::margin::{
    MEDIAN_FACTOR, MIN_SAMPLES, Margin, PERCENTILE_FACTOR, ROUGH_MEDIAN_FACTOR, SAMPLES_FOR_MEDIAN,
    SAMPLES_FOR_PERCENTILE,
};

const HTTP_TIME: &str = "http_req_duration";
const ITERATION_TIME: &str = "iteration_duration";
/// These times include the script's own `sleep()`, which is often random.
const TIMES_WITH_PAUSES: [&str; 3] = [ITERATION_TIME, "group_duration", "ws_session_duration"];
/// Each of these Trends has as many samples as this Counter has counted.
const COUNTERS_OF_TRENDS: [(&str, &str); 3] = [
    (HTTP_TIME, "http_reqs"),
    ("ws_connecting", "ws_sessions"),
    ("ws_session_duration", "ws_sessions"),
];

/// With fewer samples, the median of a part must jump.
const SAMPLES_FOR_PART: f64 = 20.0;
/// A threshold's percentile shows a change only if this many samples lie above it, as with a p(95) of 200.
const SAMPLES_ABOVE_PERCENTILE: f64 = 10.0;
/// Chance puts two medians of n samples up to about this × (p(95) − median) / √n apart, which is three standard errors.
const CHANCE_OF_MEDIAN: f64 = 3.0;

/// What a Trend says about the test.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// The time of a protocol's requests, or of what the test does instead of requests.
    Main,
    /// The time of the iterations, beside a main time.
    Iterations,
    /// A tagged time, a group's, or one of the script's own.
    Part,
    /// Higher may be better, as with items sold.
    NoTime,
}

struct Trend<'a> {
    name: &'a str,
    metrics: &'a Metrics,
    scope: Scope,
    samples: f64,
    /// Whether it has too few samples to be more than a login.
    is_rare: bool,
}

pub fn time_values(run: &SummaryFile, basis: &Basis) -> Vec<Value> {
    let mut values = named_requests(run, basis);
    for script in &run.tminus.run.scripts {
        let trend = Trend::new(HTTP_TIME, run, &script.metrics, basis);
        let times = trend
            .main_statistic(basis)
            .into_iter()
            .chain(trend.median(basis));
        values.extend(times.map(|time| time.of_script(&script.script)));
    }
    let taken: BTreeSet<_> = values.iter().map(|time| time.name.metric.clone()).collect();
    for name in run.metrics.trends() {
        let has_threshold = basis.limited_statistics.contains_key(name);
        if (is_whole_trend(name) || has_threshold) && !taken.contains(name) {
            values.extend(Trend::new(name, run, &run.metrics, basis).values(basis));
        }
    }
    values
}

/// False for a tagged Trend, and for a phase of a request such as `http_req_waiting`.
pub fn is_whole_trend(name: &str) -> bool {
    let is_phase = name.starts_with("http_req_") && name != HTTP_TIME;
    !is_phase && !name.contains('{')
}

impl<'a> Trend<'a> {
    fn new(name: &'a str, run: &SummaryFile, metrics: &'a Metrics, basis: &Basis) -> Self {
        // The slowest runner's times rest on only its own samples.
        let runners = if run.is_start_only() { run.tminus.run.started.max(1) } else { 1 };
        let in_one_runner = |count: f64| (count / runners as f64).floor();
        let iterations = metrics.samples("iterations").map(in_one_runner);
        let samples = metrics
            .samples(name)
            .or_else(|| counted_elsewhere(name, run).map(in_one_runner))
            .or(iterations)
            .unwrap_or(f64::INFINITY);
        let is_rare = samples < MIN_SAMPLES.min(iterations.unwrap_or(0.0));
        Self { name, metrics, scope: scope(name, run, basis), samples, is_rare }
    }

    /// Its main statistic, its median, the statistic of each threshold, and its p(99), which varies too much to count.
    fn values(&self, basis: &Basis) -> Vec<Value> {
        let main = self.main_statistic(basis);
        let mut values: Vec<_> = main.into_iter().chain(self.median(basis)).collect();
        let limited = basis.limited_statistics.get(self.name);
        for statistic in limited.into_iter().flatten() {
            let known = values
                .iter()
                .position(|value| value.name.statistic == *statistic);
            match known {
                Some(position) if values[position].role == Role::Shown => {
                    values[position] = self.of_threshold(values[position].clone(), basis);
                }
                Some(_counts_already) => {}
                None => values.extend(self.value(statistic).map(|it| self.of_threshold(it, basis))),
            }
        }
        let has_tail = values.iter().any(|value| value.name.statistic == "p(99)");
        if !has_tail && is_whole_trend(self.name) {
            values.extend(
                self.value("p(99)")
                    .map(|tail| Value { margin: None, ..tail }),
            );
        }
        values
    }

    fn main_statistic(&self, basis: &Basis) -> Option<Value> {
        let statistic = basis.main_statistic(self.name)?;
        let value = if statistic == "med" {
            self.any_median(basis)?
        } else if self.scope == Scope::Main {
            self.counting(self.value(statistic)?, basis)
        } else {
            self.value(statistic)?
        };
        Some(Value {
            is_judged: self.scope != Scope::NoTime && is_whole_trend(self.name),
            second_slowest: self.second_slowest(statistic),
            ..value
        })
    }

    /// None if it is the main statistic.
    fn median(&self, basis: &Basis) -> Option<Value> {
        self.any_median(basis)
            .filter(|_| basis.main_statistic(self.name) != Some("med"))
    }

    fn any_median(&self, basis: &Basis) -> Option<Value> {
        let mut median = self.value("med")?;
        if self.scope == Scope::Part {
            median.margin = margin_of_part(self.samples, basis);
        }
        if self.scope != Scope::Main && has_pauses(self.name) {
            median.average = self.metrics.value(self.name, "avg");
            if let Some(margin) = &mut median.margin
                && let Some(p95) = self.metrics.value(self.name, "p(95)")
            {
                let chance = CHANCE_OF_MEDIAN * (p95 - median.number) / self.samples.sqrt();
                margin.distance = margin.distance.max(chance);
            }
        }
        Some(self.counting(median, basis))
    }

    fn of_threshold(&self, value: Value, basis: &Basis) -> Value {
        if self.scope == Scope::NoTime || basis.is_of_stress_tests() {
            return value;
        }
        let statistic = value.name.statistic.as_str();
        let samples_needed = match percent_of(statistic) {
            Some(percent) => 100.0 * SAMPLES_ABOVE_PERCENTILE / (100.0 - percent),
            None if statistic == "avg" => SAMPLES_FOR_PERCENTILE,
            // A minimum or a maximum is a single sample.
            None => return Value { margin: None, ..value },
        };
        let has_median = self.metrics.value(self.name, "med").is_some();
        let margin = if self.samples >= samples_needed {
            Some(Margin::PART)
        } else {
            (!has_median && self.samples >= MIN_SAMPLES).then_some(Margin::JUMP)
        };
        self.counting(Value { margin, ..value }, basis)
    }

    fn counting(&self, value: Value, basis: &Basis) -> Value {
        let has_pauses = has_pauses(self.name);
        let is_distorted = basis.is_of_stress_tests() && (self.scope == Scope::Main || has_pauses);
        let role = if self.scope == Scope::NoTime || self.is_rare || is_distorted {
            Role::Shown
        } else if has_pauses && self.scope != Scope::Main {
            Role::Work
        } else {
            Role::Time
        };
        Value { role, ..value }
    }

    /// A value that is only shown.
    fn value(&self, statistic: &str) -> Option<Value> {
        let factor = if percent_of(statistic).is_some() {
            (self.samples >= SAMPLES_FOR_PERCENTILE).then_some(PERCENTILE_FACTOR)
        } else if statistic == "med" && self.samples >= SAMPLES_FOR_MEDIAN {
            Some(MEDIAN_FACTOR)
        } else {
            Some(ROUGH_MEDIAN_FACTOR)
        };
        let (quantity, margin) = if self.scope == Scope::NoTime {
            (Quantity::Other, factor.map(Margin::new))
        } else {
            (Quantity::Time, factor.map(Margin::for_time))
        };
        let number = self.metrics.value(self.name, statistic)?;
        let value = Value::new(self.name, statistic, quantity, number);
        Some(Value { samples: self.samples, margin, ..value })
    }

    /// k6 interpolates the p(95) of up to 20 samples between the two slowest, so the p(95) and the maximum give the
    /// second slowest.
    fn second_slowest(&self, statistic: &str) -> Option<f64> {
        let weight = (self.samples - 1.0) * (100.0 - percent_of(statistic)?) / 100.0;
        let part_of_slowest = (1.0 - weight) * self.metrics.value(self.name, "max")?;
        let second = (self.metrics.value(self.name, statistic)? - part_of_slowest) / weight;
        (0.0 < weight && weight < 1.0).then_some(second)
    }
}

fn scope(trend: &str, run: &SummaryFile, basis: &Basis) -> Scope {
    let is_time = |trend: &str| basis.unit(trend) == Some(Unit::Time);
    if !is_time(trend) {
        return Scope::NoTime;
    }
    if !is_whole_trend(trend) {
        return Scope::Part;
    }
    let is_main = if has_pauses(trend) {
        let mut times = run.metrics.trends().filter(|other| is_time(other));
        times.all(|other| has_pauses(other) || !is_whole_trend(other))
    } else {
        Protocol::from_duration_metric(trend).is_some() || !has_many_requests(run)
    };
    if is_main {
        Scope::Main
    } else if trend == ITERATION_TIME {
        Scope::Iterations
    } else {
        Scope::Part
    }
}

/// WebSockets do not count, because k6 times only their handshakes.
fn has_many_requests(run: &SummaryFile) -> bool {
    let http_requests = run.metrics.samples("http_reqs").unwrap_or(0.0);
    http_requests >= SAMPLES_FOR_MEDIAN || run.metrics.has_samples("grpc_req_duration")
}

fn has_pauses(trend: &str) -> bool {
    TIMES_WITH_PAUSES.contains(&without_tags(trend))
}

/// The samples of a Trend whose count k6 has not exported: those of its Counter, or its scenario's iterations.
fn counted_elsewhere(trend: &str, run: &SummaryFile) -> Option<f64> {
    let base_name = without_tags(trend);
    let mut counters = COUNTERS_OF_TRENDS.iter();
    if let Some((_trend, counter)) = counters.find(|(name, _counter)| *name == base_name)
        && let Some(count) = run.metrics.samples(&trend.replacen(base_name, counter, 1))
    {
        return Some(count);
    }
    let mut tags = tags_of_metric(trend).into_iter();
    let (_key, name) = tags.find(|(key, _value)| key == "scenario")?;
    let mut scenarios = run.tminus.run.scenarios.iter();
    let scenario = scenarios.find(|scenario| scenario.row.name == name)?;
    scenario.row.load.planned
}

fn margin_of_part(samples: f64, basis: &Basis) -> Option<Margin> {
    if samples >= SAMPLES_FOR_PART && !basis.is_of_stress_tests() {
        Some(Margin::PART)
    } else {
        (samples >= MIN_SAMPLES).then_some(Margin::JUMP)
    }
}

/// A quick or rare request hides in the totals.
fn named_requests(run: &SummaryFile, basis: &Basis) -> Vec<Value> {
    if !basis.has_several_requests {
        return Vec::new();
    }
    let fields = &run.tminus.run;
    let mut values = Vec::new();
    for (name, requests) in &fields.by_request {
        let metric = duration_metric(name, &fields.protocols());
        values.extend(request_times(Topic::Total, metric, name, requests, basis));
    }
    values
}

/// The median of the requests with this name, and their p(95), which is only shown.
pub(super) fn request_times(
    topic: Topic,
    metric: &str,
    name: &str,
    requests: &RequestFields,
    basis: &Basis,
) -> Vec<Value> {
    let samples = requests.requests as f64;
    let for_tail = (samples >= SAMPLES_FOR_PERCENTILE).then_some(Margin::JUMP);
    let mut values = Vec::new();
    for (statistic, time, role, margin) in [
        ("med", requests.latency.med, Role::Time, margin_of_part(samples, basis)),
        ("p(95)", requests.latency.p95, Role::Shown, for_tail),
    ] {
        let Some(time) = time else {
            continue;
        };
        let metric = format!("{metric}{{name:{name}}}");
        let mut value = Value::new(&metric, statistic, Quantity::Time, time).about(topic);
        value.name.request = Some(clean_text(name));
        let is_time_of_failures = are_most(requests.failed as f64 / samples);
        values.push(Value { role, samples, margin, is_time_of_failures, ..value });
    }
    values
}
