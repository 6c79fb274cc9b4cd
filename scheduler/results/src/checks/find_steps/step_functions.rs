//! Steps show what the load does to the target only if nothing else differs between them. So they must all run the same
//! functions of the script.

use std::collections::{BTreeMap, BTreeSet};

use crate::merge::load_phase::LoadPhase;
use crate::merge::scenario_rows::ScenarioRow;

/// By their names. None is the default function.
pub type Functions<'a> = BTreeSet<Option<&'a str>>;

/// Those that run in the middle of a part. A scenario with a number of iterations has no planned load, and does not count.
pub fn functions_in<'a>(part: &LoadPhase, scenarios: &'a [ScenarioRow]) -> Functions<'a> {
    let middle = part.time.start.midpoint(part.time.end);
    let is_running = |row: &&ScenarioRow| {
        row.load
            .planned_end()
            .is_some_and(|end| (row.load.start..end).contains(&middle))
    };
    scenarios
        .iter()
        .filter(is_running)
        .map(|row| row.function.as_deref())
        .collect()
}

/// The functions of those parts that are steps. The other parts are separate tests, such as a smoke test before a ramp.
/// None if there is no such series of steps, or more than one.
pub fn functions_of_steps<'a>(
    parts: &[LoadPhase],
    scenarios: &'a [ScenarioRow],
) -> Option<Functions<'a>> {
    let mut by_functions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for part in parts {
        by_functions
            .entry(functions_in(part, scenarios))
            .or_default()
            .push(part);
    }
    if by_functions.len() == 1 {
        return by_functions.into_keys().next();
    }
    let has_several_loads =
        |parts: &[&LoadPhase]| parts.iter().any(|part| !part.is_plateau_at(parts[0].first));
    let (series, others): (Vec<_>, Vec<_>) = by_functions
        .into_iter()
        .partition(|(_functions, parts)| has_several_loads(parts));
    let [(functions, _parts)] = &series[..] else {
        return None;
    };
    let is_separate = others
        .iter()
        .all(|(other, _parts)| other.is_disjoint(functions));
    is_separate.then(|| functions.clone())
}

#[cfg(test)]
mod tests {
    use protocol::measurements::{Corners, LoadShape};
    use serde_json::json;

    use super::*;
    use crate::merge::load_phase::load_phases;

    #[test]
    fn only_parts_that_run_the_same_functions_are_steps() {
        // Each has its function, its time, and its first and last rate.
        let flat = |function, from, to, rate| (function, from, to, rate, rate);
        let ramp = |function, from, to| (function, from, to, 0.0, 50.0);
        for (scenarios, expected) in [
            (vec![flat("a", 0.0, 8.0, 5.0), flat("a", 8.0, 16.0, 9.0)], Some("a")),
            (vec![ramp("a", 0.0, 16.0), flat("b", 0.0, 16.0, 1.0)], Some("a b")),
            (vec![flat("smoke", 0.0, 8.0, 1.0), ramp("a", 8.0, 16.0)], Some("a")),
            (vec![flat("a", 0.0, 16.0, 3.0), flat("b", 8.0, 16.0, 1.0)], None),
            (vec![flat("a", 0.0, 8.0, 3.0), flat("b", 8.0, 16.0, 9.0)], None),
            (vec![ramp("a", 0.0, 8.0), ramp("b", 8.0, 16.0)], None),
            (vec![ramp("a", 0.0, 16.0), flat("b", 8.0, 16.0, 1.0)], None),
            (
                vec![ramp("a", 0.0, 8.0), flat("a", 8.0, 16.0, 50.0), flat("b", 8.0, 16.0, 1.0)],
                None,
            ),
        ] {
            let mut shapes = Vec::new();
            let mut rows = Vec::new();
            for &(function, start, end, first, last) in &scenarios {
                let row = json!({"name": "", "start": start, "plannedSeconds": end - start});
                let function = Some(function.to_owned());
                rows.push(ScenarioRow { function, ..serde_json::from_value(row).unwrap() });
                let rate = Corners(vec![(start, first), (end, last)]);
                shapes.push(LoadShape { rate, ..LoadShape::default() });
            }
            let parts = load_phases(&LoadShape::sum(&shapes).unwrap());
            let expected = expected.map(|names| names.split(' ').map(Some).collect());
            assert_eq!(functions_of_steps(&parts, &rows), expected, "{scenarios:?}");
        }
    }
}
