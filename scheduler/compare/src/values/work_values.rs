//! How much a run got done. Work is a rate, so that runs of different lengths can be compared.

use record::RunRecord;
use results::Quantity;

use super::throughput::rate_of;
use super::{Basis, Role, Value};
use crate::margin::{CAPACITY_FACTOR, Margin, SAMPLES_FOR_MEDIAN, THROUGHPUT_FACTOR};

/// k6's own Counters whose rate is compared.
pub const THROUGHPUTS: [&str; 8] = [
    "http_reqs",
    "iterations",
    "grpc_streams",
    "grpc_streams_msgs_received",
    "grpc_streams_msgs_sent",
    "ws_sessions",
    "ws_msgs_received",
    "ws_msgs_sent",
];
/// The rates that count as work. Requests do not, because polling, retries and redirects raise them too.
const WORK: [&str; 3] = ["iterations", "ws_msgs_received", "grpc_streams_msgs_received"];

/// The rate of a shorter load halves if k6 waits a moment for the CPU.
const MIN_SECONDS_OF_RATE: f64 = 0.1;
pub const DROPPED_ITERATIONS: &str = "dropped_iterations";
/// k6 drops an iteration for each VU that it adds, so a few say nothing.
const MARGIN_OF_DROPS: Margin = Margin { factor: 1.5, distance: 0.05, can_shrink: false };

pub fn work_values(run: &RunRecord, basis: &Basis) -> Vec<Value> {
    let rates = THROUGHPUTS.into_iter();
    let mut values: Vec<_> = rates
        .filter_map(|metric| rate(metric, run, basis))
        .collect();
    values.extend(dropped_iterations(run));
    if basis.is_of_stress_tests() {
        for total in &mut values {
            total.role = Role::Shown;
        }
    }
    if let Some(load) = run.tminus.run.load.filter(|load| load.planned > 0.0) {
        let quantity = Quantity::PassedShare { attempts: load.planned };
        values.push(Value::new("planned iterations run", "share", quantity, load.made_share()));
    }
    if run.tminus.run.has_counts_of_k6() {
        values.extend(counted_rates(run));
    }
    values
}

fn rate(metric: &str, run: &RunRecord, basis: &Basis) -> Option<Value> {
    let Some(number) = rate_of(metric, run, basis) else {
        let none = Value::new(metric, "rate", Quantity::Throughput, 0.0);
        return is_unanswered(metric, run).then_some(Value { role: Role::Work, ..none });
    };
    let samples = run.metrics.samples(metric).unwrap_or(f64::INFINITY);
    let factor = if run.tminus.run.has_counts_of_k6() && metric == "iterations" {
        // In such a run, nothing else shows a hang, or the capacity of an overloaded target.
        Some(CAPACITY_FACTOR)
    } else {
        (samples >= SAMPLES_FOR_MEDIAN).then_some(THROUGHPUT_FACTOR)
    };
    let is_long_enough = samples >= number * MIN_SECONDS_OF_RATE;
    Some(Value {
        role: if WORK.contains(&metric) && is_long_enough {
            Role::Work
        } else {
            Role::Shown
        },
        samples,
        margin: factor.map(Margin::new),
        is_watched: is_long_enough,
        ..Value::new(metric, "rate", Quantity::Throughput, number)
    })
}

/// Whether a Counter is missing because it has counted nothing, although the test has asked for it.
fn is_unanswered(metric: &str, run: &RunRecord) -> bool {
    match metric {
        "iterations" => run.has_only_hung(),
        "ws_msgs_received" => run.metrics.has_samples("ws_sessions"),
        "grpc_streams_msgs_received" => run.metrics.has_samples("grpc_streams"),
        _ => false,
    }
}

/// None unless the run plans a number of iterations.
fn dropped_iterations(run: &RunRecord) -> Option<Value> {
    let if_missing = run.tminus.run.load.map(|_plan| 0.0);
    let dropped = run.metrics.samples(DROPPED_ITERATIONS).or(if_missing)?;
    let samples = dropped + run.metrics.samples("iterations")?;
    let quantity = Quantity::FailedShare { attempts: samples };
    let share = Value::new(DROPPED_ITERATIONS, "share", quantity, dropped / samples);
    Some(Value { role: Role::Work, samples, margin: Some(MARGIN_OF_DROPS), ..share })
}

/// What a result with `--start-only` shows in place of steps.
fn counted_rates(run: &RunRecord) -> Vec<Value> {
    let failed_share = run.metrics.value("http_req_failed", "rate").unwrap_or(0.0);
    let requests = run.metrics.value("http_reqs", "rate");
    let successful = requests.map(|rate| rate * (1.0 - failed_share));
    [("successful requests", successful), ("requests at the peak", run.peak_rate())]
        .into_iter()
        .filter_map(|(name, rate)| Some(Value::new(name, "rate", Quantity::Throughput, rate?)))
        .collect()
}
