//! Adds up the load of a test, scenario by scenario, and finds the parts that fell short of their plan.

use std::collections::BTreeSet;

use protocol::RunnerResult;
use protocol::measurements::{Scenario, Scenarios};
use record::{CompletedIterations, ScenarioRow};

use super::dropped_iterations::DroppedIterations;

/// With fewer iterations, it can be chance that one runner completes some, and another none.
const ENOUGH_TO_COMPARE: u64 = 5;

/// Adds up the scenarios of one script.
///
/// `wanted`: how many runners there should be. Some of them may have no result, or only a partial one.
pub fn scenario_rows(
    script: Option<&str>,
    runners: &[&RunnerResult],
    wanted: usize,
) -> Vec<ScenarioRow> {
    let (partial, complete): (Vec<&RunnerResult>, Vec<_>) = runners
        .iter()
        .partition(|runner| runner.scenarios.is_empty());
    let mut sums = Scenarios::new();
    for (name, scenario) in complete.iter().flat_map(|runner| &runner.scenarios) {
        let mut own = *scenario;
        if has_hung_alone(name, scenario, &complete) {
            own.stuck = own.interrupted;
        }
        let sum = sums.entry(name.clone());
        sum.and_modify(|sum| sum.add(&own)).or_insert(own);
    }
    let is_only_scenario = sums.len() == 1;
    let mut rows = Vec::new();
    for (name, mut load) in sums {
        // All runners of a script plan the same load, including runners that could not report their plan.
        load.scale_plan(wanted as f64 / complete.len() as f64);
        // Three thirds of 100 may add up to 99.99999999999999.
        load.planned = load.planned.map(f64::round);
        // A partial result does not say which scenario its counts are from.
        for runner in partial.iter().filter(|_| is_only_scenario) {
            load.completed = load.completed.saturating_add(runner.count_of("iterations"));
            load.requests = load.requests.saturating_add(runner.count_of("http_reqs"));
        }
        let durations = complete
            .iter()
            .filter_map(|runner| runner.scenarios.get(&name)?.planned_seconds);
        // `--skip-first` takes less from a runner that began late.
        let seconds_of_one_runner = durations.reduce(f64::min);
        rows.push(ScenarioRow {
            script: script.map(str::to_owned),
            function: complete
                .iter()
                .find_map(|runner| runner.functions.get(&name))
                .cloned(),
            name,
            load,
            seconds_of_one_runner,
        });
    }
    rows
}

/// A runner that completes nothing cannot tell a hang from a long iteration, but the other runners show what is normal.
fn has_hung_alone(name: &str, own: &Scenario, runners: &[&RunnerResult]) -> bool {
    let mut others = runners
        .iter()
        .filter_map(|runner| runner.scenarios.get(name));
    own.planned.is_some()
        && own.completed == 0
        && own.interrupted >= ENOUGH_TO_COMPARE
        && others.any(|other| other.completed >= ENOUGH_TO_COMPARE)
}

/// The names of the scenarios that did not run, although others did.
pub fn idle_scenarios(rows: &[ScenarioRow]) -> Vec<String> {
    if !rows.iter().any(|row| row.load.has_run()) {
        return Vec::new();
    }
    let idle = rows.iter().filter(|row| !row.load.has_run());
    idle.map(ScenarioRow::full_name).collect()
}

/// The iterations of the whole test, of a script, or of a scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct PartOfLoad {
    /// None for the whole test.
    pub name: Option<String>,
    pub iterations: CompletedIterations,
    pub dropped: DroppedIterations,
}

impl PartOfLoad {
    fn new<'a>(
        name: Option<String>,
        iterations: CompletedIterations,
        rows: impl IntoIterator<Item = &'a ScenarioRow>,
    ) -> Self {
        let dropped = DroppedIterations::from_scenarios(rows.into_iter().map(|row| &row.load));
        Self { name, iterations, dropped }
    }
}

/// What misses `--min-load`: the whole test, or else single scripts. `total`: the sum of all `rows`.
pub fn too_small_parts(
    rows: &[ScenarioRow],
    total: Option<CompletedIterations>,
) -> Vec<PartOfLoad> {
    let Some(iterations) = total else {
        return Vec::new();
    };
    if iterations.is_too_small() {
        return vec![PartOfLoad::new(None, iterations, rows)];
    }
    let mut scripts = load_by_script(rows, iterations.required_share);
    scripts.retain(|script| script.iterations.is_too_small());
    scripts
}

/// The whole test, each script, and each scenario that has lost iterations. `total`: the sum of all `rows`.
pub fn parts_of_load(
    rows: &[ScenarioRow],
    total: Option<CompletedIterations>,
) -> Vec<Vec<PartOfLoad>> {
    let Some(iterations) = total else {
        return Vec::new();
    };
    let mut scenarios = Vec::new();
    for row in rows {
        // A small scenario can also miss its plan by rounding.
        let has_lost_iterations =
            row.load.dropped > 0 || row.load.interrupted > row.load.cut_by_planned_end();
        if has_lost_iterations
            && let Some(iterations) = CompletedIterations::from_scenarios([row], None)
        {
            scenarios.push(PartOfLoad::new(Some(row.full_name()), iterations, [row]));
        }
    }
    vec![
        vec![PartOfLoad::new(None, iterations, rows)],
        load_by_script(rows, iterations.required_share),
        scenarios,
    ]
}

/// The scripts that plan iterations. Empty if all runners have the same script.
fn load_by_script(rows: &[ScenarioRow], required_share: Option<f64>) -> Vec<PartOfLoad> {
    let scripts: BTreeSet<_> = rows.iter().filter_map(|row| row.script.as_ref()).collect();
    scripts
        .into_iter()
        .filter_map(|script| {
            let own_rows = rows
                .iter()
                .filter(|row| row.script.as_ref() == Some(script));
            let iterations = CompletedIterations::from_scenarios(own_rows.clone(), required_share)?;
            Some(PartOfLoad::new(Some(script.clone()), iterations, own_rows))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::checks::load_checks::{LoadFacts, check_load};
    use crate::checks::quality_checks::missing_iterations;
    use crate::findings::finding::Finding;

    fn incomplete_parts(
        rows: &[ScenarioRow],
        total: Option<CompletedIterations>,
    ) -> Vec<PartOfLoad> {
        let facts =
            LoadFacts { iterations: missing_iterations(rows, total), ..LoadFacts::default() };
        let part_of = |finding| match finding {
            Finding::LoadIncomplete(part) => part,
            other => panic!("{other:?}"),
        };
        check_load(facts).into_iter().map(part_of).collect()
    }

    fn result(json: Value) -> RunnerResult {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn an_iteration_at_the_very_end_is_unplanned() {
        for (completed, expected) in [(1083, 3.0), (1080, 0.0), (900, 0.0)] {
            let fields = serde_json::json!({"name": "a", "planned": 1080, "completed": completed});
            let row: ScenarioRow = serde_json::from_value(fields).unwrap();
            assert_eq!(row.unplanned_iterations(), Some(expected));
        }
    }

    #[test]
    fn a_small_part_does_not_hide_in_the_sum() {
        let row = |script: &str, name: &str, planned: u64, completed: u64| json!({"script": script, "name": name, "planned": planned, "completed": completed, "dropped": planned - completed});
        let names = |parts: Vec<PartOfLoad>| -> Vec<_> {
            parts
                .into_iter()
                .map(|part| part.name.unwrap_or("all".to_owned()))
                .collect()
        };
        for (small, incomplete, too_small) in [
            (row("pay", "b", 5, 5), vec![], vec![]),
            (row("pay", "b", 5, 0), vec!["pay"], vec!["pay"]),
            (row("pay", "b", 100, 99), vec![], vec![]),
            (row("pay", "b", 99, 98), vec!["pay"], vec![]),
            (row("pay", "b", 100, 97), vec!["pay"], vec![]),
            (row("pay", "b", 500, 0), vec!["all"], vec!["all"]),
            (row("browse", "b", 5, 0), vec!["browse b"], vec![]),
        ] {
            let rows = json!([row("browse", "a", 1000, 1000), small]);
            let rows: Vec<ScenarioRow> = serde_json::from_value(rows).unwrap();
            let total = CompletedIterations::from_scenarios(&rows, Some(0.95));
            assert_eq!(names(incomplete_parts(&rows, total)), incomplete, "{rows:?}");
            assert_eq!(names(too_small_parts(&rows, total)), too_small, "{rows:?}");
        }
    }

    #[test]
    fn only_planned_iterations_count_as_completed() {
        let pays = |planned: f64, completed: u64| {
            result(json!({"scenarios": {"pay": {"planned": planned, "completed": completed}}}))
        };
        let mix = |completed: u64| {
            let pay = json!({"planned": 20, "completed": completed});
            result(json!({"scenarios": {"pay": pay, "browse": {"completed": 500}}}))
        };
        let killed = result(json!({"metrics": {"iterations": {"count": 7, "rate": 1}}}));
        for (runners, wanted, expected) in [
            (vec![pays(100.0, 30), pays(100.0, 31)], 2, Some((200.0, 61.0))),
            (vec![pays(30.0, 31)], 1, Some((30.0, 30.0))),
            (vec![pays(29.999, 30); 3], 3, Some((90.0, 90.0))),
            (vec![mix(0), mix(5)], 2, Some((40.0, 5.0))),
            // One runner was lost.
            (vec![pays(30.0, 30)], 2, Some((60.0, 30.0))),
            (vec![pays(30.0, 30), killed.clone()], 2, Some((60.0, 37.0))),
            (vec![mix(20), killed.clone()], 2, Some((40.0, 20.0))),
            (vec![killed], 1, None),
        ] {
            let results: Vec<_> = runners.iter().collect();
            let rows = scenario_rows(None, &results, wanted);
            let load = CompletedIterations::from_scenarios(&rows, None);
            assert_eq!(load.map(|load| (load.planned, load.made)), expected, "{rows:?}");
        }
    }

    #[test]
    fn an_iteration_that_the_planned_end_cuts_off_counts_unless_it_hung() {
        let healthy = Scenario {
            planned: Some(40.0),
            planned_seconds: Some(20.0),
            end: 20.0,
            completed: 34,
            interrupted: 6,
            stuck: 0,
            ..Scenario::default()
        };
        for (what, load, made) in [
            ("healthy", healthy, 40.0),
            ("some were dropped", Scenario { completed: 30, dropped: 4, ..healthy }, 36.0),
            ("one more was due", Scenario { dropped: 1, ..healthy }, 39.0),
            ("they hung", Scenario { stuck: 6, ..healthy }, 34.0),
            ("aborted", Scenario { end: 19.0, ..healthy }, 34.0),
            ("maxDuration was over", Scenario { planned_seconds: None, ..healthy }, 34.0),
            ("none ever ended", Scenario { completed: 0, interrupted: 40, ..healthy }, 0.0),
        ] {
            let row = ScenarioRow {
                script: None,
                name: "visits".to_owned(),
                load,
                seconds_of_one_runner: None,
                function: None,
            };
            let iterations = CompletedIterations::from_scenarios([&row], None);
            assert_eq!(iterations.map(|iterations| iterations.made), Some(made), "{what}");
        }
    }

    #[test]
    fn the_iterations_of_a_runner_that_completes_none_hung_if_others_complete_theirs() {
        let runner = |completed: u64| {
            let visits = json!({"planned": 20, "completed": completed, "interrupted": 20 - completed, "stuck": 0});
            result(json!({"scenarios": {"visits": visits}}))
        };
        for (completed, stuck) in [([17, 0], 20), ([17, 1], 0), ([2, 0], 0)] {
            let runners = completed.map(runner);
            let results: Vec<_> = runners.iter().collect();
            let rows = scenario_rows(None, &results, 2);
            assert_eq!(rows[0].load.stuck_iterations(), stuck, "{completed:?}");
        }
    }
}
