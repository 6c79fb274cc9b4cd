//! Compares the highest load that the target sustains (`--find-limit`) with earlier searches.

use results::{Comparison, ComparisonFinding, Difference, GateExcuse};

use super::classify::classify;
use super::compared_value::ComparedValue;
use super::conclusion::conclude;
use super::gate_rule::Gate;
use super::{earlier_runs, losses};
use crate::margin::Margin;
use crate::runs::baseline::Baseline;
use crate::values::limit_values::limit_of_search;

/// A search's metrics come from its best trial, whose load differs between searches. So only the limits are compared.
/// There is no row if no earlier search found a load in the same unit.
///
/// - `now`: the highest sustained load of this search, if any load held.
/// - `unit`: the unit of the load, such as `requests/s`.
/// - `baselines`: the results of earlier searches.
/// - `allowed_change`: how much lower the load may be than before, as a share of the earlier load. None if a lower load
///   does not fail the search.
pub fn compare_searches(
    now: Option<f64>,
    unit: &str,
    baselines: &[Baseline],
    allowed_change: Option<f64>,
) -> Comparison {
    let mut searches = baselines.to_vec();
    searches.retain(|search| search.limit(unit).is_some());
    let gate = allowed_change.map(|asked| Gate::new(asked, &searches));
    let difference = now.and_then(|load| compare_limit(load, unit, &searches, gate));
    let differences: Vec<_> = difference.into_iter().collect();
    let mut findings = losses(&differences);
    if !differences.is_empty() {
        let short_history = gate.and_then(Gate::short_history);
        findings.extend(short_history.map(ComparisonFinding::ShortHistory));
    }
    let is_of_totals = false;
    let conclusion = conclude(&differences, Vec::new(), is_of_totals);
    Comparison {
        earlier_runs: earlier_runs(baselines),
        differences,
        steps: None,
        conclusion,
        findings,
        flaw: None,
    }
}

fn compare_limit(
    now: f64,
    unit: &str,
    baselines: &[Baseline],
    gate: Option<Gate>,
) -> Option<Difference> {
    let loads = baselines.iter().filter_map(|baseline| baseline.limit(unit));
    let earlier: Vec<_> = loads.map(|load| limit_of_search(load, unit)).collect();
    let before: Vec<_> = earlier.iter().collect();
    let mut limit = ComparedValue::new(&limit_of_search(now, unit), &before, None)?;
    if let Some(allowed_change) = gate.map(Gate::allowed_change)
        && limit.has_lost_more_than(allowed_change)
    {
        if limit.stands_out(allowed_change) {
            // The search has made sure of its limit, so the percentage is the only margin.
            limit.now.margin = Some(Margin::new(1.0));
        } else {
            limit.excuse = Some(GateExcuse::Chance);
        }
    }
    Some(classify(&limit, gate))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use results::fixtures;

    fn stored(json: serde_json::Value) -> Baseline {
        Baseline::from_history(fixtures::run(json))
    }

    fn search(unit: &str, holds: u64) -> Baseline {
        let limit = json!({"unit": unit, "holds": holds, "fails": holds + 10});
        stored(json!({"metrics": {}, "tminus": {"limit": limit, "exitCode": 0}}))
    }

    fn compared(now: f64, unit: &str, baselines: &[Baseline], gate: f64) -> Option<Difference> {
        let mut comparison = compare_searches(Some(now), unit, baselines, Some(gate));
        comparison.differences.pop()
    }

    #[test]
    fn a_limit_is_compared_with_those_of_the_same_unit() {
        let of_another_run = stored(json!({"metrics": {}, "tminus": {"stage": "main"}}));
        let mut baselines = vec![search("requests/s", 200), search("users", 10), of_another_run];
        let against_one = compared(170.0, "requests/s", &baselines, 0.1).unwrap();
        assert_eq!(against_one.excuse, Some(GateExcuse::ShortHistory));
        baselines.extend([search("requests/s", 200), search("requests/s", 200)]);
        let difference = compared(170.0, "requests/s", &baselines, 0.1).unwrap();
        assert!(difference.fails && (difference.change + 0.15).abs() < 1e-9, "{difference:?}");
        assert!(compared(170.0, "iterations/s", &baselines, 0.1).is_none());
    }

    #[test]
    fn a_limit_has_the_gates_percentage_as_its_margin() {
        for (now, before, gate, fails, excuse) in [
            (130.0, &[200][..], 0.1, true, None),
            (186.0, &[200, 200, 200], 0.05, true, None),
            (192.0, &[200, 200, 200], 0.05, false, None),
            (85.0, &[100, 150, 200], 0.25, false, Some(GateExcuse::Chance)),
            (70.0, &[100, 150, 200], 0.25, true, None),
        ] {
            let searches: Vec<_> = before.iter().map(|holds| search("users", *holds)).collect();
            let limit = compared(now, "users", &searches, gate).unwrap();
            assert_eq!((limit.fails, limit.excuse), (fails, excuse), "{limit:?}");
        }
    }

    #[test]
    fn any_load_that_held_before_must_hold_again() {
        // A limit that was found, the script's full load, and as much as the runners could generate.
        for (fails, exit_code) in [(json!(210), 0), (json!(null), 0), (json!(210), 78)] {
            let limit = json!({"unit": "requests/s", "holds": 200, "fails": fails});
            let search = json!({"metrics": {}, "tminus": {"limit": limit, "exitCode": exit_code}});
            let baselines = vec![stored(search); 3];
            let limit = compared(170.0, "requests/s", &baselines, 0.1);
            assert!(limit.is_some_and(|it| it.fails), "{fails} {exit_code}");
        }
    }
}
