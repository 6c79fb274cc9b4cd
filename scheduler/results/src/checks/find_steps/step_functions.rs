//! Steps show what the load does to the target. So they are the parts of a test in which a function runs whose load
//! varies, and no function may join them later, because it could fail at any load.

use std::collections::{BTreeMap, BTreeSet};

use record::ScenarioRow;

use crate::merge::load_phase::LoadPhase;

/// Two loads of a function are the same if they differ by at most this share.
const ROUNDING: f64 = 0.01;

/// Its name. None is the default function.
type Function<'a> = Option<&'a str>;

/// Those that run in a part.
pub type Functions<'a> = BTreeSet<Function<'a>>;

pub fn functions_in<'a>(part: &LoadPhase, scenarios: &'a [ScenarioRow]) -> Functions<'a> {
    loads_in(part, scenarios).into_keys().collect()
}

/// The functions of each part that is a step. The other parts are separate tests, such as a smoke test before a ramp.
/// None if the test has no steps.
pub fn functions_of_steps<'a>(
    parts: &[LoadPhase],
    scenarios: &'a [ScenarioRow],
) -> Option<Vec<Functions<'a>>> {
    let mut steps: Vec<_> = parts
        .iter()
        .map(|part| functions_in(part, scenarios))
        .collect();
    steps.dedup();
    if steps.len() > 1 {
        let varying = varying_functions(parts, scenarios);
        steps.retain(|functions| !functions.is_disjoint(&varying));
    }
    let has_newcomer = steps
        .array_windows()
        .any(|[before, step]| !step.is_subset(before));
    (!steps.is_empty() && !has_newcomer).then_some(steps)
}

fn varying_functions<'a>(parts: &[LoadPhase], scenarios: &'a [ScenarioRow]) -> Functions<'a> {
    let ramps = scenarios
        .iter()
        .filter(|row| row.load.average_of_peak.is_some_and(|share| share < 1.0));
    let mut varying: Functions = ramps.map(|row| row.function.as_deref()).collect();
    let mut first_loads = BTreeMap::new();
    for (function, load) in parts.iter().flat_map(|part| loads_in(part, scenarios)) {
        let first = *first_loads.entry(function).or_insert(load);
        if (load - first).abs() > ROUNDING * first {
            varying.insert(function);
        }
    }
    varying
}

/// The VUs or the average rate of each function that runs in the middle of a part. A scenario with a number of iterations
/// has no planned load, and does not count.
fn loads_in<'a>(part: &LoadPhase, scenarios: &'a [ScenarioRow]) -> BTreeMap<Function<'a>, f64> {
    let middle = part.time.start.midpoint(part.time.end);
    let mut loads = BTreeMap::new();
    for ScenarioRow { function, load, .. } in scenarios {
        if let Some(end) = load.planned_end()
            && (load.start..end).contains(&middle)
        {
            let rate = load.planned.unwrap_or(0.0) / (end - load.start);
            *loads.entry(function.as_deref()).or_default() += load.looping_vus.unwrap_or(rate);
        }
    }
    loads
}

#[cfg(test)]
mod tests {
    use protocol::measurements::{Corners, LoadShape};
    use serde_json::json;

    use super::*;
    use crate::merge::load_phase::load_phases;

    #[test]
    fn the_steps_are_the_parts_of_the_functions_whose_load_varies() {
        // Each has its function, its time, and its first and last rate.
        let flat = |function, from, to, rate| (function, from, to, rate, rate);
        let ramp = |function, from, to| (function, from, to, 0.0, 50.0);
        // When each step begins.
        for (scenarios, expected) in [
            (vec![flat("a", 0.0, 8.0, 5.0), flat("a", 8.0, 16.0, 9.0)], &[0.0, 8.0][..]),
            // Background loads.
            (vec![ramp("a", 0.0, 16.0), flat("b", 0.0, 16.0, 1.0)], &[0.0]),
            (vec![ramp("a", 0.0, 16.0), flat("b", 0.0, 24.0, 1.0)], &[0.0]),
            (vec![ramp("a", 0.0, 16.0), flat("b", 0.0, 8.0, 1.0)], &[0.0, 8.0]),
            (vec![ramp("a", 8.0, 16.0), flat("b", 0.0, 24.0, 1.0)], &[8.0]),
            // A smoke test, a cache warmer, and a check afterwards.
            (
                vec![flat("b", 0.0, 4.0, 1.0), flat("c", 4.0, 8.0, 90.0), ramp("a", 8.0, 16.0)],
                &[8.0],
            ),
            (
                vec![flat("b", 0.0, 8.0, 8.0), ramp("a", 8.0, 16.0), flat("b", 16.0, 24.0, 8.0)],
                &[8.0],
            ),
            // Packs of tests, and functions that join later.
            (vec![flat("a", 0.0, 16.0, 3.0), flat("b", 8.0, 16.0, 1.0)], &[]),
            (vec![flat("a", 0.0, 8.0, 3.0), flat("b", 8.0, 16.0, 9.0)], &[]),
            (vec![ramp("a", 0.0, 8.0), ramp("b", 8.0, 16.0)], &[]),
            (vec![ramp("a", 0.0, 16.0), flat("b", 8.0, 16.0, 1.0)], &[]),
        ] {
            let mut shapes = Vec::new();
            let mut rows = Vec::new();
            for &(function, start, end, first, last) in &scenarios {
                let average = f64::midpoint(first, last);
                let row = json!({
                    "name": "", "start": start, "plannedSeconds": end - start,
                    "planned": average * (end - start), "averageOfPeak": average / last,
                });
                let function = Some(function.to_owned());
                rows.push(ScenarioRow { function, ..serde_json::from_value(row).unwrap() });
                let rate = Corners(vec![(start, first), (end, last)]);
                shapes.push(LoadShape { rate, ..LoadShape::default() });
            }
            let parts = load_phases(&LoadShape::sum(&shapes).unwrap());
            let of_steps = functions_of_steps(&parts, &rows).unwrap_or_default();
            let steps = parts
                .iter()
                .filter(|part| of_steps.contains(&functions_in(part, &rows)));
            let starts: Vec<_> = steps.map(|step| step.time.start).collect();
            assert_eq!(starts, expected, "{scenarios:?}");
        }
    }
}
