//! The Trends of the whole run, and the times of its requests. With `--start-only`, each is the slowest runner's.

use std::collections::BTreeSet;

use protocol::clean::clean_text;
use protocol::{
    Protocol, built_in_kind, duration_metric, percent_of, tags_of_metric, without_tags,
};
use record::summary_file::{Metrics, RequestFields};
use record::{RunRecord, Unit, are_most};
use results::{Quantity, Topic};

use super::{Basis, Role, TimeKind, Value};
use crate::margin::{
    MEDIAN_FACTOR, MIN_SAMPLES, Margin, PERCENTILE_FACTOR, ROUGH_MEDIAN_FACTOR, SAMPLES_FOR_MEDIAN,
    SAMPLES_FOR_PERCENTILE,
};
use crate::percentiles::{Percentiles, counted_or_assumed, share_below};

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

/// A test with more Trends of its own has one for each of its parts.
const MAX_MAIN_TRENDS: usize = 3;
/// A threshold's percentile shows a change only if this many samples lie above it, as with a p(95) of 200.
const SAMPLES_ABOVE_PERCENTILE: f64 = 10.0;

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
    /// Whether its main statistic [is watched](Value::is_watched).
    is_watched: bool,
    percentiles: Percentiles,
}

pub fn time_values(run: &RunRecord, basis: &Basis) -> Vec<Value> {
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
    fn new(name: &'a str, run: &RunRecord, metrics: &'a Metrics, basis: &Basis) -> Self {
        // The slowest runner's times rest on only its own samples.
        let runners = run.unmerged_runners();
        let in_one_runner = |count: f64| (count / runners as f64).floor();
        let iterations = metrics.samples("iterations").map(in_one_runner);
        let scope = scope(name, run, basis);
        let samples = metrics
            .samples(name)
            .or_else(|| counted_elsewhere(name, run).map(in_one_runner))
            // Only some iterations may have a part.
            .or(iterations.filter(|_| scope != Scope::Part))
            .unwrap_or(f64::INFINITY);
        let is_rare = samples < MIN_SAMPLES.min(iterations.unwrap_or(0.0));
        let is_watched = match scope {
            Scope::Main => name != ITERATION_TIME || !has_many_requests(run),
            Scope::Iterations => !has_many_requests(run),
            Scope::Part => is_own(name) && !is_rare && has_few_own_times(run, basis),
            Scope::NoTime => false,
        };
        Self {
            name,
            metrics,
            scope,
            samples,
            is_rare,
            is_watched,
            percentiles: Percentiles::from_trend(metrics, name),
        }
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
        } else if self.scope == Scope::Main || (self.scope == Scope::Iterations && self.is_watched)
        {
            self.counting(self.value(statistic)?, basis)
        } else if self.scope == Scope::Part && is_whole_trend(self.name) && !has_pauses(self.name) {
            // A script has a Trend of its own because it cares about that time.
            self.of_threshold(self.value(statistic)?, basis)
        } else {
            self.value(statistic)?
        };
        Some(Value {
            is_watched: self.is_watched,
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
            median = median_of_part(median, basis);
        }
        median.is_median_of_pauses = self.scope != Scope::Main && has_pauses(self.name);
        Some(self.counting(median, basis))
    }

    fn of_threshold(&self, value: Value, basis: &Basis) -> Value {
        if self.scope == Scope::NoTime || basis.is_of_stress_tests() {
            return value;
        }
        let statistic = value.name.statistic.as_str();
        let has_median = self.percentiles.median.is_some() && basis.has_median(self.name);
        if self.scope == Scope::Part && has_median && share_below(statistic).is_some() {
            return self.counting(as_part(value), basis);
        }
        let samples_needed = match percent_of(statistic) {
            Some(percent) => 100.0 * SAMPLES_ABOVE_PERCENTILE / (100.0 - percent),
            None if statistic == "avg" => SAMPLES_FOR_PERCENTILE,
            // A minimum or a maximum is a single sample.
            None => return Value { margin: None, ..value },
        };
        let samples = if self.scope == Scope::Part {
            counted_or_assumed(self.samples)
        } else {
            self.samples
        };
        let margin = if samples >= samples_needed {
            Some(Margin::LIMITED)
        } else {
            (!has_median && samples >= MIN_SAMPLES).then_some(Margin::JUMP)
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
        let time_kind = match self.scope {
            Scope::Main | Scope::Iterations => TimeKind::Main,
            Scope::Part | Scope::NoTime => TimeKind::Other,
        };
        Some(Value {
            samples: self.samples,
            margin,
            time_kind,
            percentiles: self.percentiles,
            ..value
        })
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

fn scope(trend: &str, run: &RunRecord, basis: &Basis) -> Scope {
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
    } else if is_own(trend) {
        !has_many_requests(run) && has_few_own_times(run, basis)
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

fn has_few_own_times(run: &RunRecord, basis: &Basis) -> bool {
    let is_own_time = |trend: &&str| is_own(trend) && basis.unit(trend) == Some(Unit::Time);
    let mut own_times = run.metrics.trends().filter(is_own_time);
    own_times.nth(MAX_MAIN_TRENDS).is_none()
}

/// WebSockets do not count, because k6 times only their handshakes.
fn has_many_requests(run: &RunRecord) -> bool {
    let http_requests = run.metrics.samples("http_reqs").unwrap_or(0.0);
    http_requests >= SAMPLES_FOR_MEDIAN || run.metrics.has_samples("grpc_req_duration")
}

/// Whether the script has created it. k6's browser names its own Trends after itself.
fn is_own(trend: &str) -> bool {
    is_whole_trend(trend) && built_in_kind(trend).is_none() && !trend.starts_with("browser_")
}

fn has_pauses(trend: &str) -> bool {
    TIMES_WITH_PAUSES.contains(&without_tags(trend))
}

/// The samples of a Trend whose count k6 has not exported: those of its Counter, or its scenario's iterations.
fn counted_elsewhere(trend: &str, run: &RunRecord) -> Option<f64> {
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

fn median_of_part(median: Value, basis: &Basis) -> Value {
    if basis.is_of_stress_tests() {
        Value {
            margin: (median.samples >= MIN_SAMPLES).then_some(Margin::JUMP),
            ..median
        }
    } else {
        as_part(median)
    }
}

fn as_part(time: Value) -> Value {
    Value { time_kind: TimeKind::Part, margin: Some(Margin::MIN_OF_PART), ..time }
}

/// A quick or rare request hides in the totals.
fn named_requests(run: &RunRecord, basis: &Basis) -> Vec<Value> {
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
    let metric = format!("{metric}{{name:{name}}}");
    let time = |statistic: &str, number: Option<f64>| {
        let mut value = Value::new(&metric, statistic, Quantity::Time, number?).about(topic);
        value.name.request = Some(clean_text(name));
        let is_time_of_failures = are_most(requests.failed as f64 / samples);
        Some(Value {
            samples,
            is_time_of_failures,
            percentiles: (&requests.latency).into(),
            ..value
        })
    };
    let median = time("med", requests.latency.med)
        .map(|median| Value { role: Role::Time, ..median_of_part(median, basis) });
    let for_tail = (samples >= SAMPLES_FOR_PERCENTILE).then_some(Margin::JUMP);
    let tail = time("p(95)", requests.latency.p95).map(|tail| Value { margin: for_tail, ..tail });
    median.into_iter().chain(tail).collect()
}
