//! What a runner should do in each scenario: its part of the script's load.

use protocol::measurements::{LoadShape, Scenario, VuRamps};

use crate::{ScenarioLoad, ScriptLoad};

/// A scenario in one runner, before the test.
#[derive(Debug, Clone)]
pub struct PlannedScenario {
    pub load: ScenarioLoad,
    /// Nothing is counted in it yet.
    pub scenario: Scenario,
    /// This runner's share of `load`.
    share: f64,
}

impl PlannedScenario {
    /// How many of the planned iterations are due in its first seconds. None without an arrival rate.
    pub fn arrivals_within(&self, seconds: f64) -> Option<f64> {
        Some(self.share * self.load.executor.arrivals_within(seconds)?)
    }

    /// This runner's load over time.
    pub fn shape(&self) -> LoadShape {
        let corners = self.load.executor.corners();
        let whole = if self.load.has_rate() {
            LoadShape { rate: corners, ..LoadShape::default() }
        } else {
            let vu_ramps = VuRamps::for_scenario(&corners);
            LoadShape { vus: corners, vu_ramps, ..LoadShape::default() }
        };
        whole.scaled(self.share).delayed(self.load.start_seconds)
    }

    /// Finds out which of a scenario's dropped iterations made k6 add VUs. It adds one whenever an iteration finds no
    /// free VU, until it has `maxVUs`.
    ///
    /// `initialized_vus`: the highest value of the metric `vus_max`, which includes other scenarios. 0 if it has none.
    pub fn count_new_vus(&self, scenario: &mut Scenario, initialized_vus: f64) {
        let Some(pre_allocated) = self.load.executor.pre_allocated_vus() else {
            return;
        };
        let first_vus = self.share * pre_allocated as f64;
        let most_vus = self.share * self.load.most_vus() as f64;
        let spare_vus = (most_vus - first_vus).round() as u64;
        // k6 deals out whole VUs, so it may have one less than `most_vus` at its limit.
        let has_room_left = initialized_vus > 0.0 && initialized_vus < most_vus.floor() - 1.0;
        scenario.dropped_for_new_vus = if has_room_left && spare_vus > 0 {
            scenario.dropped
        } else {
            scenario.dropped.min(spare_vus)
        };
        let added_vus = (initialized_vus - first_vus).ceil() as u64;
        scenario.added_vus = added_vus.min(scenario.dropped_for_new_vus);
    }
}

impl ScriptLoad {
    /// What a runner should do in each scenario, if its agent sets the execution segment.
    ///
    /// - `part`: the part of the script's load that is generated, such as 0.25.
    /// - `runners`: how many runners share that part. k6 deals it out in whole VUs, so only the sum of their plans is
    ///   exact.
    pub fn plan(&self, part: f64, runners: u32) -> Vec<PlannedScenario> {
        self.plan_each(|load| {
            let mut plan = load.plan_share(load.share_in_part(part) / f64::from(runners));
            plan.scenario.due_at_end /= f64::from(runners);
            plan
        })
    }

    /// What a runner should do in each scenario, if it generates the whole load, or the user's own execution segment.
    pub fn plan_as_written(&self) -> Vec<PlannedScenario> {
        let Some(segment) = self.users_segment() else {
            return self.plan(1.0, 1);
        };
        self.plan_each(|load| {
            let all_vus = load.most_vus();
            let mut plan = load.plan_share(segment.own_vus(all_vus) as f64 / all_vus as f64);
            if let Some(all_iterations) = load.iterations() {
                let own_iterations = segment.own_iterations(all_iterations as u64, all_vus);
                plan.scenario.planned = Some(own_iterations as f64);
            }
            plan
        })
    }

    /// Adds to each scenario's plan what it contributes to the script's highest load.
    fn plan_each(&self, plan: impl Fn(&ScenarioLoad) -> PlannedScenario) -> Vec<PlannedScenario> {
        let whole = |load: &ScenarioLoad| load.plan_share(1.0).shape();
        let shapes: Vec<_> = self.scenarios.iter().map(whole).collect();
        let sum = LoadShape::sum(&shapes).unwrap_or_default();
        let mut plans: Vec<_> = self.scenarios.iter().map(plan).collect();
        for (plan, own) in plans.iter_mut().zip(&shapes) {
            let (sum, own) = if plan.load.has_rate() {
                (&sum.rate, &own.rate)
            } else {
                (&sum.vus, &own.vus)
            };
            let share = sum.part_at_top(own).map(|load| load / own.highest());
            plan.scenario.share_at_top = share.filter(|share| share.is_finite());
        }
        plans
    }
}

impl ScenarioLoad {
    fn plan_share(&self, share: f64) -> PlannedScenario {
        let mut scenario = Scenario {
            start: self.start_seconds,
            planned_seconds: self.executor.planned_seconds(),
            planned: self.iterations(),
            looping_vus: (!self.has_rate()).then(|| self.most_vus() as f64),
            average_of_peak: Some(self.executor.average_of_peak()),
            ..Scenario::default()
        };
        scenario.scale_plan(share);
        let iterations = self.executor.planned_iterations();
        if iterations.is_some_and(|planned| planned.is_last_due_at_end) {
            scenario.due_at_end = 1.0;
        }
        PlannedScenario { load: self.clone(), scenario, share }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn one_of_two_runners_has_half_of_a_scenarios_shape() {
        let stages = json!([{"duration": "5s", "target": 120}]);
        for (scenario, vus, rate) in [
            (json!({"executor": "shared-iterations", "vus": 4}), &[][..], &[][..]),
            (
                json!({"executor": "constant-vus", "vus": 4, "duration": "3s", "startTime": "2s"}),
                &[(2.0, 2.0), (5.0, 2.0)],
                &[],
            ),
            (
                json!({"executor": "ramping-vus", "stages": stages}),
                &[(0.0, 0.5), (5.0, 60.0)],
                &[],
            ),
            (
                json!({"executor": "ramping-arrival-rate", "timeUnit": "1m0s", "stages": stages}),
                &[],
                &[(0.0, 0.0), (5.0, 1.0)],
            ),
        ] {
            let script = ScriptLoad::from_options(&json!({"scenarios": {"a": scenario}}));
            let shape = script.plan(1.0, 2)[0].shape();
            assert_eq!((&shape.vus.0[..], &shape.rate.0[..]), (vus, rate), "{scenario}");
        }
    }

    #[test]
    fn each_scenario_knows_its_part_of_the_highest_load() {
        let ramp = |from: u32, to: u32| {
            let stages = json!([{"duration": "10s", "target": to}]);
            json!({"executor": "ramping-arrival-rate", "startRate": from, "stages": stages})
        };
        let constant = |start: &str| json!({"executor": "constant-arrival-rate", "rate": 8, "duration": "5s", "startTime": start});
        let vus = json!({"executor": "constant-vus", "vus": 4, "duration": "1s"});
        let iterations = json!({"executor": "shared-iterations", "vus": 4});
        for (a, b, expected) in [
            (ramp(0, 50), ramp(0, 20), [Some(1.0), Some(1.0)]),
            (ramp(0, 50), ramp(40, 10), [Some(1.0), Some(0.25)]),
            (ramp(0, 50), constant("0s"), [Some(1.0), Some(0.0)]),
            (ramp(0, 50), constant("5s"), [Some(1.0), Some(1.0)]),
            (ramp(10, 0), constant("5s"), [Some(0.5), Some(1.0)]),
            (ramp(0, 5), constant("10s"), [Some(0.0), Some(1.0)]),
            (ramp(0, 50), vus.clone(), [Some(1.0), Some(1.0)]),
            (iterations, vus, [None, Some(1.0)]),
        ] {
            let options = json!({"scenarios": {"a": a, "b": b}});
            let plans = ScriptLoad::from_options(&options).plan(0.5, 3);
            let shares: Vec<_> = plans
                .iter()
                .map(|plan| plan.scenario.share_at_top)
                .collect();
            assert_eq!(shares, expected, "{options}");
        }
    }

    #[test]
    fn each_kind_of_scenario_has_its_plan() {
        let by_rate = json!({"executor": "constant-arrival-rate", "rate": 90, "timeUnit": "1m0s", "duration": "1m30s"});
        let by_vu = json!({"executor": "per-vu-iterations", "vus": 4, "iterations": 5});
        let by_time = json!({"executor": "constant-vus", "vus": 4, "duration": "1s"});
        let planned = |iterations| Some((iterations, false));
        for (options, part, expected) in [
            (json!({}), None, planned(1.0)),
            (json!({"vus": 2, "iterations": 5}), None, planned(5.0)),
            (json!({"iterations": 5, "executionSegment": "1/4:1/2"}), None, planned(0.0)),
            (
                json!({"vus": 4, "iterations": 10, "executionSegment": "0:3/10"}),
                None,
                planned(3.0),
            ),
            (
                json!({"iterations": 6, "executionSegment": "0:1"}),
                Some((1.0, 2)),
                planned(3.0),
            ),
            (json!({"vus": 2, "duration": "3s"}), None, None),
            (json!({"stages": [{"duration": "1s", "target": 3}]}), None, None),
            (json!({"scenarios": {"a": by_rate}}), None, planned(135.0)),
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
            let script = ScriptLoad::from_options(&options);
            let plans = match part {
                Some((load, runners)) => script.plan(load, runners).into_iter(),
                None => script.plan_as_written().into_iter(),
            };
            let planned: Vec<_> = plans.map(|plan| plan.scenario.planned).collect();
            let iterations = planned.iter().flatten().copied().reduce(|a, b| a + b);
            let load = iterations.map(|iterations| (iterations, planned.contains(&None)));
            assert_eq!(load, expected, "{options}");
        }
    }
}
