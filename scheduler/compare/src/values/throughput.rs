//! The rates of Counters, with a count and a time that cover the same period.
//!
//! k6 divides a count by the whole test's time, which includes setup(), teardown() and the wait for the last response.
//! Those times say nothing about throughput, so only the time in which scenarios start iterations counts here. But
//! looping VUs finish their last iterations after that time, so the work that they did then is left out too.

use protocol::measurements::Scenario;
use record::{CompletedIterations, RunRecord, ScenarioRow};

use super::Basis;

/// None if the Counter has counted nothing.
pub fn rate_of(metric: &str, run: &RunRecord, basis: &Basis) -> Option<f64> {
    let while_sending = rate_while_sending(metric, run).filter(|_| basis.uses_sending_time);
    while_sending.or(run.metrics.value(metric, "rate"))
}

/// Each scenario, with what it has done. The totals of `--start-only` know that only for all of them together.
fn loads(run: &RunRecord) -> Vec<Scenario> {
    let scenarios = run.tminus.run.scenarios.iter();
    let loads = scenarios.map(|scenario| scenario.row.load);
    if !run.has_only_planned_scenarios() {
        return loads.collect();
    }
    let whole = loads.reduce(|mut sum, load| {
        sum.add(&load);
        sum
    });
    let iterations = |statistic| run.metrics.value("iterations", statistic);
    let (Some(whole), Some(count), Some(rate)) = (whole, iterations("count"), iterations("rate"))
    else {
        return Vec::new();
    };
    let requests = run.metrics.samples("http_reqs").unwrap_or(0.0);
    vec![Scenario {
        end: count / rate,
        completed: count as u64,
        requests: requests as u64,
        ..whole
    }]
}

fn rate_while_sending(metric: &str, run: &RunRecord) -> Option<f64> {
    let count = run.metrics.value(metric, "count")?;
    Some(count * share_in_time(metric, run) / sending_seconds(run)?)
}

/// How long any scenario started iterations after the cut of `--skip-first`. None if that time is unknown.
pub fn sending_seconds(run: &RunRecord) -> Option<f64> {
    let loads = loads(run);
    let starts = loads.iter().map(|load| load.start);
    let first_start = starts.reduce(f64::min)?.max(run.skipped().as_secs_f64());
    let ends = loads.iter().map(|load| load.end - load.overrun());
    let seconds = ends.reduce(f64::max)? - first_start;
    (seconds > 0.0).then_some(seconds)
}

/// How much of a count belongs to the time of sending. Each scenario weighs as much as it has counted.
fn share_in_time(metric: &str, run: &RunRecord) -> f64 {
    let mut all = 0.0;
    let mut in_time = 0.0;
    for load in loads(run) {
        let count = if metric == "http_reqs" { load.requests } else { load.completed };
        all += count as f64;
        in_time += count as f64 * share_of_looping_vus(&load, run).unwrap_or(1.0);
    }
    if all > 0.0 { in_time / all } else { 1.0 }
}

/// The planned time, as a share of the time that a VU worked. None unless VUs loop until their time is over.
fn share_of_looping_vus(load: &Scenario, run: &RunRecord) -> Option<f64> {
    let vus = load.looping_vus.filter(|vus| *vus > 0.0)?;
    let planned = load.planned_end()? - load.start.max(run.skipped().as_secs_f64());
    if planned <= 0.0 || load.overrun() == 0.0 {
        return None;
    }
    let iterations_per_vu = load.completed as f64 / vus;
    let mut worked = planned + load.overrun();
    // One late response must not count for all VUs. Each VU began its last iteration in time, so it needs at most one
    // iteration's time beyond the plan.
    if iterations_per_vu > 1.0 {
        worked = worked.min(planned + planned / (iterations_per_vu - 1.0));
    }
    // If the same VUs ran all of the test's iterations to their ends, the iterations' durations give the exact time.
    let is_only_scenario = run.tminus.run.scenarios.len() == 1;
    let is_constant = load.average_of_peak == Some(1.0);
    if is_only_scenario
        && is_constant
        && load.interrupted == 0
        && let Some(milliseconds) = run.metrics.value("iteration_duration", "avg")
    {
        // k6 leaves the wait for `minIterationDuration` out of the durations, but that wait is part of each VU's time.
        let in_iterations = iterations_per_vu * milliseconds / 1e3;
        if in_iterations >= planned {
            worked = worked.min(in_iterations);
        }
    }
    Some(planned / worked)
}

pub fn has_sent_planned_rate(run: &RunRecord) -> bool {
    let rows = run.scenarios();
    let has_rate =
        |row: &ScenarioRow| row.load.planned.is_some() && row.load.planned_seconds.is_some();
    let iterations = CompletedIterations::from_scenarios(&rows, None);
    rows.iter().all(has_rate) && iterations.is_some_and(CompletedIterations::is_complete)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use results::fixtures;

    /// `seconds`: how long an iteration takes on average. k6's own rate is always 19.
    fn run(scenarios: &[Value], seconds: f64) -> RunRecord {
        let count: f64 = scenarios
            .iter()
            .filter_map(|row| row["completed"].as_f64())
            .sum();
        let iterations = json!({"count": count.max(1.0), "rate": 19});
        let metrics =
            json!({"iterations": iterations, "iteration_duration": {"avg": 1e3 * seconds}});
        fixtures::run(json!({"metrics": metrics, "tminus": {"scenarios": scenarios}}))
    }

    #[test]
    fn a_count_and_its_time_cover_the_same_period() {
        let rate = |start: f64, end: f64| json!({"name": "a", "planned": 100, "completed": 100, "plannedSeconds": 5, "start": start, "end": end});
        let users = |completed: u64, seconds: f64, end: f64| json!({"name": "b", "loopingVus": 4, "averageOfPeak": 1, "completed": completed, "plannedSeconds": seconds, "end": end});
        let counted = |end: f64| json!({"name": "c", "planned": 100, "completed": 100, "end": end});
        let alone = |scenario: Value| run(&[scenario], 0.0);
        let journeys = || run(&[users(12, 10.0, 14.55)], 4.85);
        let mix = |users: Value| run(&[users, rate(0.0, 5.0)], 0.5);
        for (before, now, percent) in [
            (alone(rate(0.0, 5.0)), alone(rate(0.0, 8.0)), 0.0),
            (alone(rate(0.0, 8.0)), alone(rate(3.0, 8.0)), 0.0),
            (alone(counted(5.0)), alone(counted(10.0)), -50.0),
            // One response is 4 s late.
            (run(&[users(100, 5.0, 5.1)], 0.204), run(&[users(100, 5.0, 9.0)], 0.243), -2.0),
            // No VU begins a third iteration any more, or only one does.
            (journeys(), run(&[users(8, 10.0, 10.04)], 5.02), -3.0),
            (journeys(), run(&[users(9, 10.0, 14.99)], 5.0), -3.0),
            // Only the duration changes, or only the speed.
            (journeys(), run(&[users(20, 20.0, 24.25)], 4.85), 0.0),
            (run(&[users(8, 10.0, 10.2)], 5.1), run(&[users(8, 10.0, 18.0)], 9.0), -43.0),
            (mix(users(8, 10.0, 10.04)), mix(users(12, 10.0, 14.55)), 0.0),
            // k6's own file has only its rate.
            (run(&[], 0.0), alone(rate(0.0, 8.0)), 5.0),
            (run(&[], 0.0), journeys(), 0.0),
            (journeys(), run(&[], 0.0), 0.0),
        ] {
            let basis = Basis::new(&[&now, &before], None);
            let rates = [&now, &before].map(|run| rate_of("iterations", run, &basis).unwrap());
            let change = 100.0 * (rates[0] / rates[1] - 1.0);
            assert_eq!(change.round(), percent, "{:?}", now.scenarios());
        }
    }
}
