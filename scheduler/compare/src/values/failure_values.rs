//! What failed or hung in the whole run.

use protocol::{Attempts, Protocol, SCRIPT_EXCEPTIONS, without_tags};
use record::own_failures::{FailureMetric, exceptions};
use record::summary_file::{Metrics, ScenarioFields};
use record::{CHECKS, RunRecord};
use results::{Quantity, Topic};

use super::{Basis, Role, Value};

/// k6's own Rates.
pub const SHARES: [&str; 3] = ["http_req_failed", CHECKS, "browser_http_req_failed"];

pub fn failure_values(run: &RunRecord, basis: &Basis) -> Vec<Value> {
    let mut values = failed_requests(run);
    values.extend(shares_of_parts(run, basis));
    let mut checks = share(&run.metrics, CHECKS).map(watched);
    let mut hangs = hangs(run);
    if basis.is_of_stress_tests() {
        // The steps show these at light load.
        let checks_in_steps = checks.as_mut().filter(|_| basis.has_checks_in_steps);
        for total in values.iter_mut().chain(checks_in_steps) {
            total.role = Role::Shown;
        }
        // A ramp that gets further may hang at a load that the other run never had, just as it may be slow there.
        hangs = hangs.map(|count| Value { role: Role::Time, ..count });
    } else {
        values.extend(answers(run));
        values.extend(outage(run));
    }
    values.extend(checks);
    values.extend(hangs);
    for (metric, is_by_iteration) in basis.failure_metrics.values() {
        values.extend(own_failures(run, metric, *is_by_iteration));
    }
    if let Some(threw) = failed_share(SCRIPT_EXCEPTIONS, exceptions(run)) {
        values.push(threw.about(Topic::OwnFailures));
    }
    values
}

/// The failed share of each protocol.
pub fn failed_requests(run: &RunRecord) -> Vec<Value> {
    let mut shares = Vec::new();
    for protocol in Protocol::ALL {
        if let Some(rate) = protocol.failure_metric() {
            shares.extend(share(&run.metrics, rate));
        }
        if protocol != Protocol::Http {
            let name = format!("failed {}", protocol.requests_noun());
            shares.extend(failed_share(&name, run.tminus.run.protocols().get(protocol)));
        }
    }
    shares.into_iter().map(watched).collect()
}

/// A small script's or a rare request's failures hide in the totals.
fn shares_of_parts(run: &RunRecord, basis: &Basis) -> Vec<Value> {
    let mut shares = Vec::new();
    for script in &run.tminus.run.scripts {
        for metric in ["http_req_failed", CHECKS] {
            let of_script = share(&script.metrics, metric).map(watched);
            shares.extend(of_script.map(|share| share.of_script(&script.script)));
        }
    }
    for metric in basis.limited_statistics.keys() {
        if metric.contains('{') && SHARES.contains(&without_tags(metric)) {
            shares.extend(share(&run.metrics, metric));
        }
    }
    shares
}

fn own_failures(run: &RunRecord, metric: &FailureMetric, is_by_iteration: bool) -> Option<Value> {
    let fields = run.metrics.0.get(metric.name)?;
    let attempts = metric.attempts(run, is_by_iteration);
    let share = failed_share(&metric.row_name(is_by_iteration), attempts)?;
    let is_tolerated = fields.thresholds.values().all(|is_missed| !is_missed);
    Some(Value { is_tolerated, ..share }.about(Topic::OwnFailures))
}

/// How many requests finished. One that is never answered has no time, and is no failure.
fn answers(run: &RunRecord) -> Option<Value> {
    // A file may have been cut down to its times.
    let if_missing = (!run.metrics.has_samples("http_req_duration")).then_some(0.0);
    let count = run.metrics.samples("http_reqs").or(if_missing)?;
    let value = Value::new("http_reqs", "count", Quantity::Amount, count);
    Some(Value { role: Role::Failures, ..value }.about(Topic::Answers))
}

/// A few hung iterations hardly move a rate, and their requests are in no metric.
fn hangs(run: &RunRecord) -> Option<Value> {
    let hung = hung_iterations(run)?;
    // A looping VU stays in its hung iteration, however long the test is. An arrival rate starts others.
    let could_hang = |scenario: &ScenarioFields| {
        let load = scenario.row.load;
        load.looping_vus.or(load.planned).unwrap_or(0.0)
    };
    let all: f64 = run.tminus.run.scenarios.iter().map(could_hang).sum();
    // Several ramps can each cut off an iteration of the same VU.
    let samples = all.max(hung).max(1.0);
    let value = Value::new("hung iterations", "count", Quantity::Faults, hung);
    Some(Value { role: Role::Failures, samples, ..value }.about(Topic::Hangs))
}

/// None if the run does not know.
pub fn hung_iterations(run: &RunRecord) -> Option<f64> {
    let scenarios = run.tminus.run.scenarios.iter();
    let counts = scenarios.map(|scenario| scenario.row.load.stuck_iterations() as f64);
    let sum = counts.reduce(|sum, count| sum + count);
    sum.filter(|_| !run.has_only_planned_scenarios())
}

/// Two outages differ only in how much failed, and not in how it failed.
fn outage(run: &RunRecord) -> Option<Value> {
    let requests = run.metrics.samples("http_req_failed");
    let attempts = requests.or(run.metrics.samples("iterations"));
    let samples = attempts.unwrap_or(f64::INFINITY);
    let quantity = Quantity::FailedShare { attempts: samples };
    let value = Value::new("failed requests or checks", "rate", quantity, run.failed_share());
    run.is_outage()
        .then(|| Value { role: Role::Failures, samples, ..value }.about(Topic::Outage))
}

/// None without attempts.
pub fn failed_share(metric: &str, attempts: Attempts) -> Option<Value> {
    let samples = attempts.requests as f64;
    let quantity = Quantity::FailedShare { attempts: samples };
    let value = Value::new(metric, "rate", quantity, attempts.failed_share()?);
    Some(Value { role: Role::Failures, samples, ..value })
}

fn share(metrics: &Metrics, metric: &str) -> Option<Value> {
    let samples = metrics.samples(metric)?;
    let quantity = if without_tags(metric) == CHECKS {
        Quantity::PassedShare { attempts: samples }
    } else {
        Quantity::FailedShare { attempts: samples }
    };
    let value = Value::new(metric, "rate", quantity, metrics.value(metric, "rate")?);
    Some(Value { role: Role::Failures, samples, ..value })
}

fn watched(value: Value) -> Value {
    Value { is_watched: true, ..value }
}
