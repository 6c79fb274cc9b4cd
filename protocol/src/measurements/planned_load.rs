//! What a script's scenarios plan. All functions here read a script's options, as k6 writes them to an archive.
//!
//! The number of iterations is known in advance for scenarios with an arrival rate or a fixed number of iterations.
//! Other scenarios, such as `constant-vus`, run as many iterations as their VUs manage.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::longest_load::{patience, planned_end};
use super::{Scenario, Scenarios};

/// A scenario before the test.
#[derive(Debug, Clone)]
pub struct PlannedScenario {
    pub name: String,
    /// Nothing is counted in it yet.
    pub scenario: Scenario,
    /// How long k6 gives its iterations to finish before it interrupts them.
    pub patience_seconds: f64,
    config: Value,
}

impl PlannedScenario {
    /// How many of the planned iterations are due in its first seconds. None without an arrival rate.
    pub fn arrivals_within(&self, seconds: f64) -> Option<f64> {
        let share = arrivals(&self.config, seconds)? / arrivals(&self.config, f64::INFINITY)?;
        Some(share * self.scenario.planned?)
    }
}

/// What a runner should do in each scenario. Empty if `options` is null.
///
/// - `load`: the part of the script's load that is generated, such as 0.25.
/// - `runners`: how many runners share that part. k6 deals it out in whole VUs, so only the sum of their plans is exact.
pub fn planned_scenarios(options: &Value, load: f64, runners: u32) -> Vec<PlannedScenario> {
    let mut planned = Vec::new();
    for (name, config) in named_scenarios(options).unwrap_or_default() {
        let start = seconds(&config["startTime"]).unwrap_or(0.0);
        let mut scenario = Scenario {
            start,
            planned_seconds: planned_end(&config).map(|end| end - start),
            // Round down as k6 does: 1.5 iterations per second for 1 s are one iteration.
            planned: planned_iterations(&config).map(f64::floor),
            looping_vus: (!is_arrival_rate(&config)).then(|| vus_of(&config)),
            ..Scenario::default()
        };
        let share = match execution_segment(options) {
            Some(users_segment) if runners == 1 => users_segment,
            _ => share_of_scenario(&config, load) / f64::from(runners),
        };
        scenario.scale_plan(share);
        planned.push(PlannedScenario {
            name,
            scenario,
            patience_seconds: patience(&config),
            config,
        });
    }
    planned
}

/// What versions 0.4 to 0.6 know of a script's plan.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct PlannedLoad {
    /// How many iterations this runner should run.
    pub iterations: f64,
    /// Whether the script also has scenarios whose number of iterations is unknown.
    pub has_other_scenarios: bool,
}

impl PlannedLoad {
    /// None if no scenario plans a number of iterations.
    pub fn of(scenarios: &Scenarios) -> Option<Self> {
        let plans = || scenarios.values().map(|scenario| scenario.planned);
        Some(Self {
            iterations: plans().flatten().reduce(|a, b| a + b)?,
            has_other_scenarios: plans().any(|planned| planned.is_none()),
        })
    }
}

/// Whether any scenario starts iterations at its own rate, no matter how long responses take.
pub fn has_arrival_rate(options: &Value) -> bool {
    let scenarios = scenarios(options).unwrap_or_default();
    scenarios.iter().any(is_arrival_rate)
}

fn is_arrival_rate(scenario: &Value) -> bool {
    let executor = scenario["executor"].as_str().unwrap_or_default();
    executor.ends_with("-arrival-rate")
}

/// How many VUs each scenario has at most. Empty if `options` is null.
pub fn vus_by_scenario(options: &Value) -> Vec<u64> {
    let scenarios = scenarios(options).unwrap_or_default();
    scenarios
        .iter()
        .map(|scenario| vus_of(scenario) as u64)
        .collect()
}

/// How many VUs a scenario has at most.
fn vus_of(scenario: &Value) -> f64 {
    let mut numbers = Vec::new();
    for field in ["vus", "startVUs", "preAllocatedVUs", "maxVUs"] {
        numbers.push(&scenario[field]);
    }
    // The targets of an arrival rate are rates.
    if !is_arrival_rate(scenario) {
        let stages = scenario["stages"].as_array().into_iter().flatten();
        numbers.extend(stages.map(|stage| &stage["target"]));
    }
    let known_numbers = numbers.into_iter().filter_map(Value::as_f64);
    known_numbers.fold(1.0, f64::max)
}

/// The share of a scenario's load that k6 generates for an execution segment of this size. k6 divides the VUs first,
/// and then the rate or the iterations in the same proportion. So a sixteenth of four VUs is a quarter of the load.
pub(super) fn share_of_scenario(scenario: &Value, part: f64) -> f64 {
    let all_vus = vus_of(scenario);
    vus_in_part(all_vus, part) / all_vus
}

/// How many of these VUs k6 gives to an execution segment of this size, if one other segment has the rest.
pub fn vus_in_part(all_vus: f64, part: f64) -> f64 {
    // The larger segment gets the first VU, and the others are dealt out evenly. The margin covers rounding errors.
    let share_of_other_vus = (all_vus - 1.0) * part;
    if part >= 0.5 {
        1.0 + (share_of_other_vus + 1e-9).floor()
    } else {
        (share_of_other_vus - 1e-9).ceil().abs()
    }
}

/// A script's scenarios, without their names. None if `options` is null, as it is if k6 could not read the script.
pub(super) fn scenarios(options: &Value) -> Option<Vec<Value>> {
    let named = named_scenarios(options)?;
    Some(
        named
            .into_iter()
            .map(|(_name, scenario)| scenario)
            .collect(),
    )
}

/// A script without `scenarios` has a single one, which k6 creates from other options, such as `iterations` or
/// `duration`.
fn named_scenarios(options: &Value) -> Option<Vec<(String, Value)>> {
    let options = options.as_object()?;
    if let Some(Value::Object(scenarios_by_name)) = options.get("scenarios") {
        return Some(scenarios_by_name.clone().into_iter().collect());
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
    Some(vec![("default".to_owned(), scenario)])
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
    // k6's default for both is 1.
    let number_or_1 = |field: &str| scenario[field].as_f64().unwrap_or(1.0);
    match scenario["executor"].as_str()? {
        "shared-iterations" => Some(number_or_1("iterations")),
        "per-vu-iterations" => Some(number_or_1("vus") * number_or_1("iterations")),
        _ => arrivals(scenario, f64::INFINITY),
    }
}

/// How many iterations an arrival rate starts in its first seconds. None for any other scenario.
fn arrivals(scenario: &Value, mut seconds_left: f64) -> Option<f64> {
    let time_unit = seconds(&scenario["timeUnit"]).unwrap_or(1.0);
    match scenario["executor"].as_str()? {
        "constant-arrival-rate" => {
            let duration = seconds(&scenario["duration"])?.min(seconds_left);
            Some(scenario["rate"].as_f64().unwrap_or(1.0) * duration / time_unit)
        }
        "ramping-arrival-rate" => {
            let mut rate = scenario["startRate"].as_f64().unwrap_or(0.0);
            let mut iterations = 0.0;
            for stage in scenario["stages"].as_array()? {
                let target = stage["target"].as_f64()?;
                let whole_stage = seconds(&stage["duration"])?;
                let duration = whole_stage.min(seconds_left);
                if duration > 0.0 {
                    // k6 changes the rate linearly from the old one to the target.
                    let average_rate = rate + (target - rate) * (duration / whole_stage) / 2.0;
                    iterations += average_rate * duration / time_unit;
                }
                rate = target;
                seconds_left -= duration;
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
    fn a_scenario_has_as_many_vus_as_it_can_reach() {
        let stages = json!([{"target": 900}, {"target": 0}]);
        let rate = json!({"executor": "ramping-arrival-rate", "stages": stages, "preAllocatedVUs": 5, "maxVUs": 20});
        let ramp = json!({"executor": "ramping-vus", "stages": stages});
        for (options, expected) in [
            (json!(null), vec![]),
            (json!({}), vec![1]),
            (json!({"vus": 50, "duration": "1s"}), vec![50]),
            (json!({"stages": stages}), vec![900]),
            (json!({"scenarios": {"a": rate, "b": ramp}}), vec![20, 900]),
        ] {
            assert_eq!(vus_by_scenario(&options), expected, "{options}");
        }
    }

    #[test]
    fn a_ramp_has_few_arrivals_at_first() {
        let stages = json!([{"duration": "4s", "target": 8}, {"duration": "2s", "target": 8}]);
        let ramp = json!({"executor": "ramping-arrival-rate", "stages": stages});
        let plan = &planned_scenarios(&json!({"scenarios": {"a": ramp}}), 1.0, 2)[0];
        for (seconds, expected) in [(0.0, 0.0), (2.0, 2.0), (5.0, 12.0), (60.0, 16.0)] {
            assert_eq!(plan.arrivals_within(seconds), Some(expected), "{seconds}");
        }
    }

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
            (
                json!({"iterations": 6, "executionSegment": "0:1"}),
                Some((1.0, 2)),
                planned(3.0),
            ),
            (json!({"vus": 2, "duration": "3s"}), None, None),
            (json!({"stages": [{"duration": "1s", "target": 3}]}), None, None),
            (json!({"scenarios": {"a": by_rate}}), None, planned(135.0)),
            // 4.5, 6, 0 and 5 iterations.
            (json!({"scenarios": {"a": by_stages}}), None, planned(15.0)),
            (json!({"scenarios": {"a": by_vu, "b": by_rate}}), Some((1.0, 10)), planned(15.5)),
            // A sixteenth is one of four VUs, and none of a single one.
            (
                json!({"scenarios": {"a": by_vu, "b": by_rate}}),
                Some((0.0625, 1)),
                planned(5.0),
            ),
            (json!({"scenarios": {"a": by_vu, "b": by_time}}), None, Some((20.0, true))),
            (json!({"scenarios": {"b": by_time}}), None, None),
            (Value::Null, None, None),
        ] {
            let (load, runners) = part.unwrap_or((1.0, 1));
            let plans = planned_scenarios(&options, load, runners).into_iter();
            let load = PlannedLoad::of(&plans.map(|plan| (plan.name, plan.scenario)).collect());
            let load = load.map(|load| (load.iterations, load.has_other_scenarios));
            assert_eq!(load, expected, "{options}");
        }
    }
}
