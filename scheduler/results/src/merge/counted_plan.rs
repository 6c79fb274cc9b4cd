//! The planned load with `--start-only`, and how much of it the runners ran.

use model::{RunnerState, StageOutcome};
use protocol::{RunnerResult, Work};
use record::ScenarioRow;

use super::scenario_rows::scenario_rows;
use crate::merge::sender::Sender;

/// The scenarios of all runners together, script by script. Empty unless each script's plan is known.
pub(crate) fn counted_plan(outcome: &StageOutcome) -> Vec<ScenarioRow> {
    let mut plan = Vec::new();
    for script in outcome.script_names() {
        let runners = outcome.runners.iter().filter(|runner| runs(runner, script));
        let parts: Vec<_> = runners.filter_map(result_with_plan).collect();
        if parts.is_empty() {
            return Vec::new();
        }
        let results: Vec<_> = parts.iter().collect();
        plan.extend(scenario_rows(script, &results, outcome.wanted_for(script)));
    }
    plan
}

/// A row with k6's counts for each script that plans a number of iterations. Empty if a runner's totals are incomplete.
pub(crate) fn scripts_with_plan(plan: &[ScenarioRow], senders: &[Sender]) -> Vec<ScenarioRow> {
    if senders.is_empty() || !senders.iter().all(Sender::has_exact_counts) {
        return Vec::new();
    }
    // k6's totals do not tell a script's scenarios apart, so a scenario with looping VUs makes the script's plan
    // unknown.
    let mut scripts = Vec::new();
    for scenarios in plan.chunk_by(|one, next| one.script == next.script) {
        let mut whole = scenarios[0].clone();
        for scenario in &scenarios[1..] {
            whole.load.add(&scenario.load);
        }
        let own_senders = senders
            .iter()
            .filter(|sender| runs(&sender.runner, whole.script.as_deref()));
        let work: Work = own_senders.map(Sender::at_least).sum();
        whole.load.completed = work.iterations;
        whole.load.dropped = work.dropped;
        scripts.push(whole);
    }
    scripts.retain(|script| script.load.planned.is_some());
    scripts
}

fn runs(runner: &RunnerState, script: Option<&str>) -> bool {
    script.is_none() || runner.script.as_deref() == script
}

fn result_with_plan(runner: &RunnerState) -> Option<RunnerResult> {
    let plan = &runner.counted()?.load_details.as_ref()?.plan;
    (!plan.is_empty()).then(|| RunnerResult { scenarios: plan.clone(), ..RunnerResult::default() })
}
