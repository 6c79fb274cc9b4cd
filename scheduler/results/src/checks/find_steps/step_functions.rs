//! Finds the steps in which the functions of a test first run. What fails from then on may fail at any load.

use std::collections::{BTreeMap, BTreeSet};

use crate::merge::scenario_rows::ScenarioRow;
use crate::steps::step::Step;

/// Sets [`Step::starts_function`], unless all functions of the test begin together.
pub fn note_first_runs(steps: &mut [Step], scenarios: &[ScenarioRow]) {
    let mut by_function: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in scenarios.iter().filter(|row| row.load.has_run()) {
        let function = (&row.script, &row.function);
        by_function.entry(function).or_default().push(row);
    }
    let first_step = |rows: &Vec<&ScenarioRow>| {
        steps
            .iter()
            .position(|step| rows.iter().any(|row| runs_in(row, step)))
    };
    let first_steps: BTreeSet<_> = by_function.values().filter_map(first_step).collect();
    if first_steps.len() > 1 {
        for position in first_steps {
            steps[position].starts_function = true;
        }
    }
}

fn runs_in(row: &ScenarioRow, step: &Step) -> bool {
    // Steps have whole seconds.
    row.load.start.round() < step.to as f64 && row.load.end > step.from as f64
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    #[test]
    fn each_of_several_functions_starts_in_one_step() {
        // Each scenario has its function, its start and its end. Each step takes 10 s.
        for (scenarios, expected) in [
            (&[("a", 0.0, 10.0), ("a", 10.0, 30.0)][..], [false, false, false]),
            (&[("a", 0.0, 30.0), ("b", 0.0, 15.0)], [false, false, false]),
            (&[("a", 0.0, 30.0), ("b", 9.9, 30.0)], [true, true, false]),
            (&[("a", 0.0, 30.0), ("b", 25.0, 26.0)], [true, false, true]),
            (&[("b", 20.0, 30.0), ("a", 0.0, 30.0), ("b", 0.0, 5.0)], [false, false, false]),
            (&[("a", 0.0, 30.0), ("audit", 30.0, 31.0)], [false, false, false]),
        ] {
            let row = |&(function, start, end): &(&str, f64, f64)| {
                let fields = json!({"name": "", "start": start, "end": end, "completed": 1});
                let function = Some(function.to_owned());
                ScenarioRow { function, ..serde_json::from_value(fields).unwrap() }
            };
            let rows: Vec<_> = scenarios.iter().map(row).collect();
            let mut steps = fixtures::steps("✓1 ✓2 ✓3");
            note_first_runs(&mut steps, &rows);
            let found: Vec<_> = steps.iter().map(|step| step.starts_function).collect();
            assert_eq!(found, expected, "{scenarios:?}");
        }
    }
}
