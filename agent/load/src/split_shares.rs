//! Works out who gets which VUs under `--split`, and whether that does harm.

use protocol::RepeatedNumber;
use protocol::measurements::{ScenarioVus, UnevenSplit, VuShare};

use crate::executor::Executor;
use crate::{ScenarioLoad, ScriptLoad};

/// The load is lopsided if the first runner has this many times the VUs of the last, and more than one in excess.
const LOPSIDED_FROM: f64 = 1.5;

/// None if the split does no harm. `numbers`: those that the script counts over all runners.
pub fn uneven_split(
    load: &ScriptLoad,
    runners: u64,
    numbers: &[RepeatedNumber],
) -> Option<UnevenSplit> {
    let vus: Vec<_> = (0..runners)
        .map(|index| vus_of_runner(load, index, runners))
        .collect();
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

    let split = UnevenSplit {
        runners,
        shares: shares(&vus),
        undivided: cause.map(|scenario| scenario_vus(scenario, scenario.most_vus())),
        number_with_gaps: with_gaps.map(|(number, _scenario)| number),
        too_few_pre_allocated: load
            .scenarios
            .iter()
            .find_map(|scenario| too_few_pre_allocated(scenario, runners)),
    };
    (split.undivided.is_some() || split.too_few_pre_allocated.is_some()).then_some(split)
}

fn scenario_vus(scenario: &ScenarioLoad, vus: u64) -> ScenarioVus {
    ScenarioVus { name: scenario.name.clone(), vus }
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
        .then(|| scenario_vus(scenario, vus))
}

fn shares(vus_by_runner: &[u64]) -> Vec<VuShare> {
    let alike = vus_by_runner.chunk_by(|a, b| a == b);
    alike
        .map(|runners| VuShare { runners: runners.len() as u64, vus: runners[0] })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use protocol::RepeatedNumber::{IdInInstance, IdInTest, IterationInInstance, IterationInTest};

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
        let named: Value = scenarios
            .iter()
            .enumerate()
            .map(|(index, scenario)| (index.to_string(), scenario.clone()))
            .collect();
        let load = ScriptLoad::from_options(&json!({"scenarios": named}));
        uneven_split(&load, 3, numbers)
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
            let shares: Vec<_> = shares
                .iter()
                .map(|share| (share.runners, share.vus))
                .collect();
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
