//! How many iterations a script plans. With the option `--min-load`, a run fails if it completes too few of them.
//!
//! That number is known in advance for scenarios with an arrival rate or a fixed number of iterations. Other scenarios,
//! such as `constant-vus`, run as many iterations as their VUs manage.

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct PlannedLoad {
    /// How many iterations this runner should run.
    pub iterations: f64,
    /// Whether the script also has scenarios whose number of iterations is unknown. If so, k6's `iterations` metric
    /// counts more than the planned ones, because it covers all scenarios.
    pub has_other_scenarios: bool,
}

impl PlannedLoad {
    /// Reads a script's options, as k6 writes them to an archive. None if no scenario plans a number of iterations, or
    /// if `options` is null.
    ///
    /// `given_part`: the part of the script's load that this runner generates, such as 0.25. Defaults to the script's
    /// `executionSegment`, or else to the whole load.
    pub fn of_script(options: &Value, given_part: Option<f64>) -> Option<Self> {
        let part = match given_part {
            Some(part) => part,
            None => execution_segment(options).unwrap_or(1.0),
        };
        let mut load = Self { iterations: 0.0, has_other_scenarios: false };
        let mut has_planned_iterations = false;
        for scenario in scenarios(options)? {
            match planned_iterations(&scenario) {
                Some(iterations) => {
                    has_planned_iterations = true;
                    // Round down as k6 does: 1.5 iterations per second for 1 s are one iteration.
                    load.iterations += part * iterations.floor();
                }
                None => load.has_other_scenarios = true,
            }
        }
        if has_planned_iterations { Some(load) } else { None }
    }
}

/// Whether all scenarios have an arrival-rate executor, which starts iterations no matter how long responses take.
///
/// `options`: a script's options, as k6 writes them to an archive.
pub fn has_arrival_rate(options: &Value) -> bool {
    let scenarios = scenarios(options).unwrap_or_default();
    let has_rate = |scenario: &Value| {
        let executor = scenario["executor"].as_str().unwrap_or_default();
        executor.ends_with("-arrival-rate")
    };
    !scenarios.is_empty() && scenarios.iter().all(has_rate)
}

/// A script's scenarios. A script without `scenarios` has a single one, which k6 creates from other options, such as
/// `iterations` or `duration`. None if `options` is null, as it is if k6 could not read the script.
pub(super) fn scenarios(options: &Value) -> Option<Vec<Value>> {
    let options = options.as_object()?;
    if let Some(Value::Object(scenarios_by_name)) = options.get("scenarios") {
        return Some(scenarios_by_name.values().cloned().collect());
    }
    let has_duration = is_set(options.get("duration")) || is_set(options.get("stages"));
    let executor = if has_duration && !is_set(options.get("iterations")) {
        // With `stages`, k6 uses `ramping-vus`. That makes no difference here, because neither plans its iterations.
        "constant-vus"
    } else {
        // k6 uses this executor if `iterations` is set, and also for its default of a single iteration.
        "shared-iterations"
    };
    // The top-level options have the same names as a scenario's fields.
    let mut scenario = Value::Object(options.clone());
    scenario["executor"] = executor.into();
    Some(vec![scenario])
}

/// Whether an option has a value. An empty list, such as `stages: []`, does not count.
fn is_set(option: Option<&Value>) -> bool {
    match option {
        None | Some(Value::Null) => false,
        Some(Value::Array(items)) => !items.is_empty(),
        Some(_) => true,
    }
}

/// How many iterations a scenario plans. None if that is not known in advance.
fn planned_iterations(scenario: &Value) -> Option<f64> {
    // k6's defaults are 1 for `iterations`, `vus` and `rate`, and 1 s for `timeUnit`.
    let number_or_1 = |field: &str| scenario[field].as_f64().unwrap_or(1.0);
    let time_unit = seconds(&scenario["timeUnit"]).unwrap_or(1.0);
    match scenario["executor"].as_str()? {
        "shared-iterations" => Some(number_or_1("iterations")),
        "per-vu-iterations" => Some(number_or_1("vus") * number_or_1("iterations")),
        "constant-arrival-rate" => {
            let duration = seconds(&scenario["duration"])?;
            Some(number_or_1("rate") * duration / time_unit)
        }
        "ramping-arrival-rate" => {
            let mut rate = scenario["startRate"].as_f64().unwrap_or(0.0);
            let mut iterations = 0.0;
            for stage in scenario["stages"].as_array()? {
                let target = stage["target"].as_f64()?;
                // k6 changes the rate linearly from the old one to the target.
                let average_rate = (rate + target) / 2.0;
                iterations += average_rate * seconds(&stage["duration"])? / time_unit;
                rate = target;
            }
            Some(iterations)
        }
        _ => None,
    }
}

/// Reads a duration as k6 writes it, such as `1m30s` or `1.5s`.
pub fn seconds(duration: &Value) -> Option<f64> {
    // k6 writes microseconds as `µs`. Give humantime the ASCII spelling, `us`.
    let text = duration.as_str()?.replace('µ', "u");
    let parsed = humantime::parse_duration(&text).ok()?;
    Some(parsed.as_secs_f64())
}

/// The part of the load that the option `executionSegment` makes k6 generate: 0.25 for `1/4:1/2`. None if it is not
/// set.
pub(super) fn execution_segment(options: &Value) -> Option<f64> {
    let (from, to) = options["executionSegment"].as_str()?.split_once(':')?;
    Some(fraction(to)? - fraction(from)?)
}

/// Reads `1/4` or `1`.
fn fraction(text: &str) -> Option<f64> {
    let (numerator, denominator) = text.split_once('/').unwrap_or((text, "1"));
    let dividend: f64 = numerator.parse().ok()?;
    let divisor: f64 = denominator.parse().ok()?;
    Some(dividend / divisor)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_kind_of_scenario_has_its_plan() {
        let by_rate = json!({"executor": "constant-arrival-rate", "rate": 90, "timeUnit": "1m0s", "duration": "1m30s"});
        let by_stages = json!({"executor": "ramping-arrival-rate", "startRate": 0, "timeUnit": null, "stages": [
            {"duration": "1s", "target": 9}, {"duration": "1s", "target": 3}, {"duration": "0s", "target": 20},
            {"duration": "500ms", "target": 0},
        ]});
        let by_vu = json!({"executor": "per-vu-iterations", "vus": 4, "iterations": 5});
        let by_time = json!({"executor": "constant-vus", "vus": 4, "duration": "1s"});
        let planned = |iterations| Some((iterations, false));
        for (options, part, expected) in [
            (json!({}), None, planned(1.0)),
            (json!({"vus": 2, "iterations": 5}), None, planned(5.0)),
            (json!({"iterations": 5, "executionSegment": "1/4:1/2"}), None, planned(1.25)),
            (json!({"iterations": 6, "executionSegment": "0:1"}), Some(0.5), planned(3.0)),
            (json!({"vus": 2, "duration": "3s"}), None, None),
            (json!({"stages": [{"duration": "1s", "target": 3}]}), None, None),
            (json!({"scenarios": {"a": by_rate}}), None, planned(135.0)),
            // 4.5, 6, 0 and 5 iterations.
            (json!({"scenarios": {"a": by_stages}}), None, planned(15.0)),
            (json!({"scenarios": {"a": by_vu, "b": by_rate}}), Some(0.1), planned(15.5)),
            (json!({"scenarios": {"a": by_vu, "b": by_time}}), None, Some((20.0, true))),
            (json!({"scenarios": {"b": by_time}}), None, None),
            (Value::Null, None, None),
        ] {
            let load = PlannedLoad::of_script(&options, part);
            let load = load.map(|load| (load.iterations, load.has_other_scenarios));
            assert_eq!(load, expected, "{options}");
        }
    }
}
