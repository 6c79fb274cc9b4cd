//! Whether two runs planned the same load.

use std::time::Duration;

use protocol::measurements::Scenario;
use record::{RunRecord, ScenarioRow};

/// Two runs are comparable if their loads differ by at most this share.
const MAX_LOAD_DIFFERENCE: f64 = 0.05;
/// A scenario's times include how late its runners were, which is not part of the plan.
const LATENESS_SECONDS: f64 = 0.5;

pub fn may_have_same_load(before: &RunRecord, now: &RunRecord) -> bool {
    let by_plan = is_same_plan(&before.scenarios(), &now.scenarios(), now.skipped());
    by_plan.unwrap_or_else(|| other_vus(before, now).is_none())
}

/// The VUs of both runs, if the VUs differ and one file is k6's own. Such a file says no more about its plan.
pub fn other_vus(before: &RunRecord, now: &RunRecord) -> Option<[f64; 2]> {
    if !before.is_of_k6() && !now.is_of_k6() {
        return None;
    }
    let vus = |run: &RunRecord, statistic| run.metrics.value("vus_max", statistic);
    // k6 adds VUs to an arrival rate if the target is slow. Two runs with the same plan then still begin with the same
    // number of VUs.
    let has_same_vus = is_similar_or_unknown(vus(before, "max"), vus(now, "max"))
        || is_similar_or_unknown(vus(before, "min"), vus(now, "min"));
    let has_same_rate = (has_only_rates(before) || has_only_rates(now))
        && is_similar(due_iterations(before), due_iterations(now));
    if has_same_vus || has_same_rate {
        return None;
    }
    Some([vus(before, "max")?, vus(now, "max")?])
}

/// Whether a run with `--start-only` lacks its plan, and nothing else shows that both runs had the same.
pub fn is_plan_in_doubt(before: &RunRecord, now: &RunRecord) -> bool {
    let have_same_work = before.script_content() == now.script_content()
        && is_similar(due_iterations(before), due_iterations(now));
    (before.lacks_plan() || now.lacks_plan()) && !have_same_work
}

/// The VUs of both runs, if they had other `preAllocatedVUs` for the same arrival rate. Fewer VUs drop iterations, where
/// more would queue.
pub fn other_preallocated_vus(before: &RunRecord, now: &RunRecord) -> Option<[f64; 2]> {
    let vus = |run: &RunRecord, statistic| {
        Some(run.metrics.value("vus_max", statistic)? * run.unmerged_runners() as f64)
    };
    // A slow start lowers the minimum, and a slow target raises the maximum.
    let differs = |statistic| !is_similar_or_unknown(vus(before, statistic), vus(now, statistic));
    let has_rate = now
        .scenarios()
        .iter()
        .any(|row| row.load.looping_vus.is_none());
    let are_other = has_rate && may_have_same_load(before, now) && differs("min") && differs("max");
    are_other.then_some([vus(before, "max")?, vus(now, "max")?])
}

/// Whether a run planned fewer VUs or a lower rate than the `other`, at its peak or on average.
pub fn is_lighter(run: &RunRecord, other: &RunRecord) -> bool {
    if let Some([vus, others]) = other_vus(run, other) {
        return vus < others;
    }
    let mut loads = planned_loads(run).into_iter().zip(planned_loads(other));
    !may_have_same_load(run, other)
        && loads.any(|(own, others)| own < (1.0 - MAX_LOAD_DIFFERENCE) * others)
}

fn planned_loads(run: &RunRecord) -> [f64; 4] {
    let sum = |of: fn(&Scenario) -> Option<f64>| {
        run.scenarios().iter().filter_map(|row| of(&row.load)).sum()
    };
    [
        sum(|load| load.looping_vus),
        sum(|load| Some(load.looping_vus? * load.average_of_peak.unwrap_or(1.0))),
        sum(|load| Some(load.planned? / load.planned_seconds?)),
        sum(|load| {
            Some(load.planned? / load.planned_seconds? / load.average_of_peak.unwrap_or(1.0))
        }),
    ]
}

fn has_only_rates(run: &RunRecord) -> bool {
    let rows = run.scenarios();
    let is_rate = |row: &ScenarioRow| row.load.planned.is_some() && row.load.looping_vus.is_none();
    !rows.is_empty() && rows.iter().all(is_rate)
}

fn due_iterations(run: &RunRecord) -> Option<f64> {
    let dropped = run.metrics.value("dropped_iterations", "count");
    Some(run.metrics.value("iterations", "count")? + dropped.unwrap_or(0.0))
}

/// Whether the scenarios of both runs plan the same load. None if a run does not tell its scenarios apart.
///
/// `skipped`: the `--skip-first` of both runs.
pub fn is_same_plan(
    before: &[ScenarioRow],
    now: &[ScenarioRow],
    skipped: Duration,
) -> Option<bool> {
    if before.first()?.name.is_empty() || now.first()?.name.is_empty() {
        return None;
    }
    let before = sorted(before);
    let now = sorted(now);
    let mut pairs = before.iter().zip(&now);
    let is_same = before.len() == now.len()
        && pairs.all(|(before, now)| has_same_load(before, now))
        && has_same_timing(&times(&before, skipped), &times(&now, skipped));
    Some(is_same)
}

pub fn is_similar_or_unknown(load_before: Option<f64>, load_now: Option<f64>) -> bool {
    match (load_before, load_now) {
        (Some(before), Some(now)) => (now - before).abs() <= MAX_LOAD_DIFFERENCE * before,
        _ => true,
    }
}

fn is_similar(before: Option<f64>, now: Option<f64>) -> bool {
    before.is_some() == now.is_some() && is_similar_or_unknown(before, now)
}

/// The order of the scripts on the command line does not matter.
fn sorted(rows: &[ScenarioRow]) -> Vec<Scenario> {
    let mut sorted: Vec<_> = rows.iter().collect();
    sorted.sort_by_key(|row| (&row.script, &row.name));
    sorted.iter().map(|row| row.load).collect()
}

fn has_same_load(before: &Scenario, now: &Scenario) -> bool {
    // Looping VUs cause the same load however long they run. But if the earlier run did not record the shape of its
    // ramp, only the duration shows that the ramp changed.
    let is_unknown_ramp =
        before.average_of_peak.is_none() && now.average_of_peak.is_some_and(|share| share < 1.0);
    let does_duration_matter = before.planned.is_some() || is_unknown_ramp;
    is_similar(before.planned, now.planned)
        && is_similar(before.looping_vus, now.looping_vus)
        && is_similar_or_unknown(before.average_of_peak, now.average_of_peak)
        && (!does_duration_matter || is_similar(before.planned_seconds, now.planned_seconds))
}

/// When each scenario begins and is to end, in seconds after the first one begins.
fn times(scenarios: &[Scenario], skipped: Duration) -> Vec<f64> {
    let times: Vec<_> = scenarios
        .iter()
        .flat_map(|scenario| [scenario.start, scenario.planned_end().unwrap_or(scenario.start)])
        .collect();
    let cut = skipped.as_secs_f64();
    let first = times.iter().copied().fold(f64::INFINITY, f64::min).max(cut);
    times.iter().map(|time| (time - first).max(0.0)).collect()
}

/// Whether the scenarios overlap in the same way. They still do if all times are stretched alike.
fn has_same_timing(before: &[f64], now: &[f64]) -> bool {
    let length_before = before.iter().copied().fold(0.0, f64::max);
    let length_now = now.iter().copied().fold(0.0, f64::max);
    let has_lengths = length_before > LATENESS_SECONDS && length_now > LATENESS_SECONDS;
    let stretch = if has_lengths { length_now / length_before } else { 1.0 };
    let tolerance = f64::max(MAX_LOAD_DIFFERENCE * length_now, LATENESS_SECONDS);
    let mut pairs = before.iter().zip(now);
    pairs.all(|(before, now)| (now - stretch * before).abs() <= tolerance)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn with(mut scenario: Value, field: &str, value: impl Into<Value>) -> Value {
        scenario[field] = value.into();
        scenario
    }

    #[test]
    fn a_file_of_k6_has_the_same_load_if_it_has_the_same_vus() {
        let export = |least: u64, most: u64| json!({"metrics": {"vus_max": {"value": most, "min": least, "max": most}, "iterations": {"count": 100}}});
        let of_rate = |iterations: u64| {
            let mut file = export(20, 20);
            file["metrics"]["iterations"]["count"] = iterations.into();
            with(
                file,
                "tminus",
                json!({"stage": "main", "scenarios": [{"name": "a", "planned": iterations}]}),
            )
        };
        for (now, expected) in [
            (export(10, 10), None),
            (export(10, 35), None),
            (export(4, 4), Some([10.0, 4.0])),
            (of_rate(100), None),
            (of_rate(200), Some([10.0, 20.0])),
        ] {
            let [before, now] = [export(10, 10), now].map(results::fixtures::run);
            assert_eq!(other_vus(&before, &now), expected, "{now:?}");
        }
    }

    #[test]
    fn each_scenario_must_plan_the_same_at_the_same_time() {
        let users = |vus: u64, seconds: u64| json!({"name": "a", "loopingVus": vus, "plannedSeconds": seconds, "averageOfPeak": 1});
        let rate = |planned: u64, seconds: u64| json!({"name": "b", "planned": planned, "plannedSeconds": seconds, "averageOfPeak": 1});
        let ramp = |seconds: u64, share: f64| with(users(8, seconds), "averageOfPeak", share);
        let old_ramp = || with(users(8, 10), "averageOfPeak", Value::Null);
        let after = |start: f64, scenario: Value| with(scenario, "start", start);
        let mix = || vec![users(8, 10), rate(100, 10)];
        for (before, now, is_same) in [
            (mix(), vec![rate(101, 10), users(8, 10)], true),
            (mix(), vec![users(1, 10), rate(100, 10)], false),
            (mix(), vec![users(8, 10), rate(100, 5)], false),
            (mix(), vec![users(8, 10), users(8, 10)], false),
            (mix(), vec![users(8, 10)], false),
            // The rate is a smaller part of the test, or no longer meets the users.
            (mix(), vec![users(8, 60), rate(100, 10)], false),
            (mix(), vec![users(8, 10), after(10.0, rate(100, 10))], false),
            // k6 ran a slower setup(), and a runner was late.
            (mix(), vec![after(3.0, users(8, 10)), after(3.2, rate(100, 10))], true),
            (vec![users(8, 10)], vec![users(8, 60)], true),
            (vec![users(8, 10)], vec![ramp(10, 0.6)], false),
            (vec![ramp(10, 0.9)], vec![ramp(15, 0.7)], false),
            (vec![ramp(10, 0.9)], vec![ramp(20, 0.9)], true),
            (vec![rate(100, 10)], vec![with(rate(100, 10), "averageOfPeak", 0.2)], false),
            (vec![old_ramp()], vec![ramp(10, 0.9)], true),
            (vec![old_ramp()], vec![ramp(15, 0.7)], false),
            (vec![old_ramp()], vec![users(8, 60)], true),
        ] {
            let rows = |scenarios: &[Value]| -> Vec<ScenarioRow> {
                serde_json::from_value(json!(scenarios)).unwrap()
            };
            let found = is_same_plan(&rows(&before), &rows(&now), Duration::ZERO);
            assert_eq!(found, Some(is_same), "{before:?} {now:?}");
        }
    }
}
