//! What goes wrong when `--split` cannot divide a script's VUs evenly. k6 deals out the VUs of each scenario by
//! themselves, and always begins with the first runner.

use serde::{Deserialize, Serialize};

use super::executor::Executor;
use super::{ScenarioLoad, ScriptLoad};
use crate::RepeatedNumber;
use crate::report::clean::{clean_count, first_clean_line};

/// How many different shares are reported.
const MOST_SHARES: usize = 8;
/// The load is lopsided if the first runner has this many times the VUs of the last, and more than one in excess.
const LOPSIDED_FROM: f64 = 1.5;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct UnevenSplit {
    pub runners: u64,
    /// Who gets what, beginning with the first runner.
    pub shares: Vec<VuShare>,
    /// A scenario whose VUs do not divide, if that idles runners or makes the script skip numbers.
    pub undivided: Option<ScenarioVus>,
    /// A number that the script counts over all runners, and that gets gaps.
    pub number_with_gaps: Option<RepeatedNumber>,
    /// An arrival rate with its `preAllocatedVUs`, if some runners get iterations but none of these VUs.
    pub too_few_pre_allocated: Option<ScenarioVus>,
}

/// Runners that each get the same number of VUs, at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VuShare {
    pub runners: u64,
    pub vus: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioVus {
    pub name: String,
    pub vus: u64,
}

impl UnevenSplit {
    /// None if the split does no harm. `numbers`: those that the script counts over all runners.
    pub fn of_load(load: &ScriptLoad, runners: u64, numbers: &[RepeatedNumber]) -> Option<Self> {
        let vus = Vec::from_iter((0..runners).map(|index| vus_of_runner(load, index, runners)));
        let (first, last) = (*vus.first()?, *vus.last()?);
        let is_beyond_one_round = first > last + 1;
        let is_lopsided =
            last == 0 || (is_beyond_one_round && first as f64 >= LOPSIDED_FROM * last as f64);

        let undivided = || {
            load.scenarios
                .iter()
                .filter(|scenario| !scenario.most_vus().is_multiple_of(runners))
        };
        let with_gaps = numbers.iter().find_map(|number| {
            let has_gaps = |scenario: &&ScenarioLoad| match number {
                RepeatedNumber::IterationInTest => !numbers_iterations_by_share(scenario),
                _ => number.is_of_iterations() || is_beyond_one_round,
            };
            Some((*number, undivided().find(has_gaps)?))
        });
        let cause = match with_gaps {
            Some((_number, scenario)) => Some(scenario),
            None => undivided().next().filter(|_| is_lopsided),
        };

        let split = Self {
            runners,
            shares: shares(&vus),
            undivided: cause.map(|scenario| ScenarioVus::new(scenario, scenario.most_vus())),
            number_with_gaps: with_gaps.map(|(number, _scenario)| number),
            too_few_pre_allocated: load
                .scenarios
                .iter()
                .find_map(|scenario| too_few_pre_allocated(scenario, runners)),
        };
        (split.undivided.is_some() || split.too_few_pre_allocated.is_some()).then_some(split)
    }

    /// Makes it short, and safe to show and to calculate with.
    pub(crate) fn clean(&mut self) {
        self.runners = clean_count(self.runners).max(1);
        self.shares.truncate(MOST_SHARES);
        for scenario in self
            .undivided
            .iter_mut()
            .chain(&mut self.too_few_pre_allocated)
        {
            scenario.name = first_clean_line(&scenario.name);
            scenario.vus = clean_count(scenario.vus);
        }
    }
}

impl ScenarioVus {
    fn new(scenario: &ScenarioLoad, vus: u64) -> Self {
        Self { name: scenario.name.clone(), vus }
    }
}

/// The most VUs that a runner has at a time. Scenarios that do not overlap use the same VUs.
fn vus_of_runner(load: &ScriptLoad, index: u64, runners: u64) -> u64 {
    let vus_at = |seconds: f64| {
        let running = load.scenarios.iter().filter(|scenario| {
            scenario.start_seconds <= seconds
                && scenario.latest_end().is_none_or(|end| seconds < end)
        });
        running
            .map(|scenario| scenario.most_vus().saturating_sub(index).div_ceil(runners))
            .sum()
    };
    let at_each_start = load
        .scenarios
        .iter()
        .map(|scenario| vus_at(scenario.start_seconds));
    at_each_start.max().unwrap_or(0)
}

/// Whether k6 deals out the numbers of the iterations in the proportion of the VUs, and not one to each runner in turn.
fn numbers_iterations_by_share(scenario: &ScenarioLoad) -> bool {
    scenario.has_rate() || matches!(scenario.executor, Executor::SharedIterations { .. })
}

fn too_few_pre_allocated(scenario: &ScenarioLoad, runners: u64) -> Option<ScenarioVus> {
    let vus = scenario.executor.pre_allocated_vus()?;
    let runners_with_iterations = runners.min(scenario.most_vus());
    // Without any, one k6 drops an iteration too.
    (1..runners_with_iterations)
        .contains(&vus)
        .then(|| ScenarioVus::new(scenario, vus))
}

fn shares(vus_by_runner: &[u64]) -> Vec<VuShare> {
    let alike = vus_by_runner.chunk_by(|a, b| a == b);
    Vec::from_iter(alike.map(|runners| VuShare { runners: runners.len() as u64, vus: runners[0] }))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::RepeatedNumber::{IdInInstance, IdInTest, IterationInInstance, IterationInTest};

    fn looping(vus: u64) -> Value {
        json!({"executor": "constant-vus", "vus": vus, "duration": "10s"})
    }

    fn rate(pre_allocated: u64, most: u64) -> Value {
        json!({
            "executor": "constant-arrival-rate", "rate": 3, "duration": "10s",
            "preAllocatedVUs": pre_allocated, "maxVUs": most,
        })
    }

    fn among_three(scenarios: &[Value], numbers: &[RepeatedNumber]) -> Option<UnevenSplit> {
        let named = scenarios
            .iter()
            .enumerate()
            .map(|(index, scenario)| (index.to_string(), scenario.clone()));
        let load = ScriptLoad::of_options(&json!({"scenarios": Value::from_iter(named)}));
        UnevenSplit::of_load(&load, 3, numbers)
    }

    #[test]
    fn idle_and_overworked_runners_are_found() {
        let later =
            json!({"executor": "constant-vus", "vus": 4, "duration": "10s", "startTime": "1m0s"});
        for (scenarios, expected) in [
            (vec![looping(4)], vec![]),
            (vec![looping(100), looping(1), looping(1)], vec![]),
            (vec![looping(4), later], vec![]),
            (vec![looping(2)], vec![(2, 1), (1, 0)]),
            (vec![looping(1); 12], vec![(1, 12), (2, 0)]),
            (vec![looping(3), looping(1), looping(2)], vec![(1, 3), (1, 2), (1, 1)]),
            (vec![rate(1, 1)], vec![(1, 1), (2, 0)]),
        ] {
            let shares = among_three(&scenarios, &[]).unwrap_or_default().shares;
            let shares = Vec::from_iter(shares.iter().map(|share| (share.runners, share.vus)));
            assert_eq!(shares, expected, "{scenarios:?}");
        }
    }

    #[test]
    fn numbers_get_gaps_unless_k6_deals_them_out_like_the_vus() {
        let shared = json!({"executor": "shared-iterations", "vus": 5, "iterations": 30});
        for (scenarios, number, has_gaps) in [
            (vec![looping(6)], IterationInTest, false),
            (vec![looping(5)], IterationInTest, true),
            (vec![shared.clone()], IterationInTest, false),
            (vec![rate(5, 5)], IterationInTest, false),
            (vec![shared], IterationInInstance, true),
            (vec![looping(5)], IdInTest, false),
            (vec![looping(5)], IdInInstance, false),
            (vec![looping(31), looping(31)], IdInTest, true),
            (vec![looping(31), looping(31)], IdInInstance, true),
        ] {
            let found = among_three(&scenarios, &[number]).map(|split| split.number_with_gaps);
            assert_eq!(found, has_gaps.then_some(Some(number)), "{number:?} {scenarios:?}");
        }
    }

    #[test]
    fn each_runner_with_a_rate_needs_a_pre_allocated_vu() {
        for (pre_allocated, most, expected) in
            [(1, 30, true), (3, 30, false), (0, 30, false), (2, 2, false)]
        {
            let split = among_three(&[rate(pre_allocated, most)], &[]).unwrap_or_default();
            assert_eq!(
                split.too_few_pre_allocated.is_some(),
                expected,
                "{pre_allocated} of {most}"
            );
        }
    }
}
