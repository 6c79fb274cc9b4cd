//! How much load a run planned and sent, and what that cost its runners. A history shows these, and judges none of them.

use protocol::measurements::Scenario;
use record::{RunRecord, ValueUnit};

/// A scenario's start includes how late its runners were.
const LATENESS_SECONDS: f64 = 0.5;

/// The names of the figures that say what a load has cost.
pub const PEAKS: [&str; 3] = ["peak requests", "peak CPU", "peak memory"];

/// What the details of a result say, which a history does not keep.
#[derive(Clone, Copy)]
pub struct Capacity {
    peak_rate: Option<f64>,
    /// Of the busiest runner, from 0 to 1. With `local`, both are those of the machine.
    cpu: Option<f64>,
    /// The most that any runner needed, in bytes.
    memory: Option<f64>,
}

/// The most that the scenarios plan at one time, in all runners together. Each is 0 if none has that kind of load.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PlannedLoad {
    /// Iterations per second.
    pub rate: f64,
    pub vus: f64,
    /// In all scenarios that have a number of them instead of a rate.
    pub iterations: f64,
    /// Whether it adds up the peaks of ramps, without knowing that they come at one time.
    pub may_be_less: bool,
}

impl Capacity {
    pub fn new(file: &RunRecord) -> Self {
        let runners = &file.tminus.run.runners;
        let cpu_shares = runners.iter().filter_map(|runner| Some(runner.cpu?.share));
        let bytes = runners
            .iter()
            .filter_map(|runner| Some(runner.memory?.bytes as f64));
        Self {
            peak_rate: file.peak_rate(),
            cpu: cpu_shares.reduce(f64::max),
            memory: bytes.reduce(f64::max),
        }
    }

    /// The name, the unit and the number of each figure, in the order of their columns.
    pub fn figures(self, file: &RunRecord) -> [(&'static str, ValueUnit, Option<f64>); 7] {
        let plan = PlannedLoad::new(file);
        let if_any = |amount: f64| (amount > 0.0).then_some(amount);
        let load = file.tminus.run.load.filter(|load| load.planned > 0.0);
        let [requests, cpu, memory] = PEAKS;
        [
            (requests, ValueUnit::PerSecond, self.peak_rate),
            ("planned rate", ValueUnit::PerSecond, if_any(plan.rate)),
            ("planned VUs", ValueUnit::Plain, if_any(plan.vus)),
            ("planned iterations", ValueUnit::Plain, if_any(plan.iterations)),
            ("plan completed", ValueUnit::Share, load.map(|load| load.made_share())),
            (cpu, ValueUnit::Share, self.cpu),
            (memory, ValueUnit::Bytes, self.memory),
        ]
    }
}

impl PlannedLoad {
    pub fn new(file: &RunRecord) -> Self {
        let loads: Vec<_> = file
            .tminus
            .run
            .scenarios
            .iter()
            .map(|scenario| scenario.row.load)
            .collect();
        let with_vus = loads.iter().filter(|load| load.looping_vus.is_some());
        let is_unknown_ramp = |load: &Scenario| {
            load.share_at_top.is_none() && load.average_of_peak.is_some_and(|share| share < 1.0)
        };
        Self {
            may_be_less: loads.len() > 1 && loads.iter().any(is_unknown_ramp),
            rate: highest_sum(&loads, highest_rate),
            vus: highest_sum(&loads, |load| load.looping_vus),
            iterations: with_vus.filter_map(|load| load.planned).sum(),
        }
    }
}

/// None unless it has an arrival rate.
fn highest_rate(load: &Scenario) -> Option<f64> {
    let average = load.planned.filter(|_| load.looping_vus.is_none())? / load.planned_seconds?;
    Some(average / load.average_of_peak.unwrap_or(1.0)).filter(|rate| rate.is_finite())
}

/// A sum is highest just after a scenario has begun.
fn highest_sum(loads: &[Scenario], amount: fn(&Scenario) -> Option<f64>) -> f64 {
    let sum_at = |time: f64| {
        let is_running = |load: &&Scenario| {
            load.start <= time && load.planned_end().is_none_or(|end| time < end)
        };
        loads
            .iter()
            .filter(is_running)
            .filter_map(|load| Some(amount(load)? * load.share_at_top.unwrap_or(1.0)))
            .sum::<f64>()
    };
    loads
        .iter()
        .map(|load| sum_at(load.start + LATENESS_SECONDS))
        .fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_scenarios_that_run_together_add_up() {
        let scenarios = json!([
            {"name": "a", "start": 0, "planned": 300, "plannedSeconds": 10},
            {"name": "b", "start": 0.1, "planned": 80, "plannedSeconds": 20, "averageOfPeak": 0.5},
            {"name": "after a", "start": 10, "planned": 200, "plannedSeconds": 10},
            {"name": "smoke", "start": 0, "planned": 6, "loopingVus": 2},
        ]);
        let plan = PlannedLoad::new(&fixtures::run(json!({"tminus": {"scenarios": scenarios}})));
        assert_eq!(plan, PlannedLoad { rate: 38.0, vus: 2.0, iterations: 6.0, may_be_less: true });
    }

    #[test]
    fn the_peaks_of_crossing_ramps_do_not_add_up() {
        let ramp = |name: &str, share: f64| json!({"name": name, "planned": 250, "plannedSeconds": 10, "averageOfPeak": 0.5, "shareAtTop": share});
        let scenarios = [ramp("up", 0.0), ramp("down", 1.0)];
        let plan = PlannedLoad::new(&fixtures::run(json!({"tminus": {"scenarios": scenarios}})));
        assert_eq!((plan.rate, plan.may_be_less), (50.0, false));
    }
}
