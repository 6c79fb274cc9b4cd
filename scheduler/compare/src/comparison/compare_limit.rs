//! Compares the highest load that the target sustains (`--find-limit`) with earlier searches.

use results::{Comparison, ComparisonFinding, Difference};

use super::classify::{Gate, classify};
use super::compared_value::ComparedValue;
use super::conclusion::conclude;
use super::{earlier_runs, losses};
use crate::runs::baseline::{Baseline, runs_needed};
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
    let difference = now.and_then(|load| compare_limit(load, unit, baselines, allowed_change));
    let differences: Vec<_> = difference.into_iter().collect();
    let mut findings = losses(&differences, allowed_change);
    let searches = differences.first().map(|limit| limit.before.all.len());
    let too_few =
        searches.filter(|count| allowed_change.is_some() && *count < runs_needed(baselines));
    findings.extend(too_few.map(ComparisonFinding::TooFewRuns));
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
    allowed_change: Option<f64>,
) -> Option<Difference> {
    let loads = baselines.iter().filter_map(|baseline| baseline.limit(unit));
    let earlier: Vec<_> = loads.map(|load| limit_of_search(load, unit)).collect();
    let before: Vec<_> = earlier.iter().collect();
    let limit = ComparedValue::new(&limit_of_search(now, unit), &before, None)?;
    Some(classify(&limit, Gate::new(allowed_change, baselines)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use results::fixtures;

    fn stored(json: serde_json::Value) -> Baseline {
        Baseline::from_history(fixtures::file(json))
    }

    #[test]
    fn a_limit_is_compared_with_those_of_the_same_unit() {
        let before = |unit: &str, holds: u64| {
            let limit = json!({"unit": unit, "holds": holds, "fails": holds + 10});
            stored(json!({"metrics": {}, "tminus": {"limit": limit, "exitCode": 0}}))
        };
        let of_another_run = stored(json!({"metrics": {}, "tminus": {"stage": "main"}}));
        let mut baselines = vec![before("requests/s", 200), before("users", 10), of_another_run];
        let compared = compare_limit(170.0, "requests/s", &baselines, Some(0.1));
        assert!(compared.is_some_and(|it| it.lacks_runs && !it.fails), "one run may be chance");
        baselines.extend([before("requests/s", 200), before("requests/s", 200)]);
        let compared = compare_limit(170.0, "requests/s", &baselines, Some(0.1));
        let difference = compared.unwrap();
        assert!(difference.fails && (difference.change + 0.15).abs() < 1e-9, "{difference:?}");
        assert!(compare_limit(170.0, "iterations/s", &baselines, None).is_none());
    }

    #[test]
    fn any_load_that_held_before_must_hold_again() {
        // A limit that was found, the script's full load, and as much as the runners could generate.
        for (fails, exit_code) in [(json!(210), 0), (json!(null), 0), (json!(210), 78)] {
            let limit = json!({"unit": "requests/s", "holds": 200, "fails": fails});
            let search = json!({"metrics": {}, "tminus": {"limit": limit, "exitCode": exit_code}});
            let baselines = vec![stored(search); 3];
            let compared = compare_limit(170.0, "requests/s", &baselines, Some(0.1));
            assert!(compared.is_some_and(|it| it.fails), "{fails} {exit_code}");
        }
    }
}
