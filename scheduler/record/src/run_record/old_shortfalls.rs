//! Before 0.24, a file has its findings only in words. Its numbers show what most of them were.

use std::collections::BTreeSet;

use protocol::exit;

use super::RunRecord;
use crate::allowances::allowed_failures::{CHECKS, MANY_FAILED_REQUESTS, allows_failures};
use crate::rows::scenario_row::CompletedIterations;
use crate::summary_file::Shortfall;

impl RunRecord {
    /// What keeps its load from counting as held.
    pub fn shortfalls(&self) -> BTreeSet<Shortfall> {
        let stored = self.tminus.run.shortfalls.clone();
        stored.unwrap_or_else(|| shortfalls_by_numbers(self))
    }
}

fn shortfalls_by_numbers(file: &RunRecord) -> BTreeSet<Shortfall> {
    let has_findings = file.tminus.amber || file.tminus.exit_code != Some(0);
    let is_many = |share: Option<f64>| share.is_some_and(|share| share >= MANY_FAILED_REQUESTS);
    let all = [
        (Shortfall::Threshold, has_missed_threshold(file)),
        (Shortfall::MissingLoad, has_findings && lacks_load(file)),
        (Shortfall::Hang, has_findings && has_hung(file)),
        (Shortfall::Failures, has_findings && has_many_failures(file)),
        (Shortfall::Exceptions, has_findings && is_many(file.exception_share())),
    ];
    all.into_iter()
        .filter_map(|(shortfall, applies)| applies.then_some(shortfall))
        .collect()
}

fn has_missed_threshold(file: &RunRecord) -> bool {
    // Then only the exit code tells.
    let has_failed_without_totals =
        file.lacks_totals() && file.tminus.exit_code == Some(exit::THRESHOLDS);
    file.metrics.has_missed_threshold() || file.tminus.stop.is_some() || has_failed_without_totals
}

fn lacks_load(file: &RunRecord) -> bool {
    let mut loads = Vec::from_iter(file.tminus.run.load);
    if !file.has_only_planned_scenarios() {
        let scenarios = file.tminus.run.scenarios.iter();
        loads.extend(
            scenarios.filter_map(|one| CompletedIterations::from_scenarios([&one.row], None)),
        );
    }
    // k6 may leave out the last one.
    loads
        .iter()
        .any(|load| !load.is_complete() && load.planned - load.made > 1.0)
}

fn has_hung(file: &RunRecord) -> bool {
    let run = &file.tminus.run;
    let mut scenarios = run.scenarios.iter();
    scenarios.any(|scenario| scenario.row.load.stuck_iterations() > 0)
        || run.events.iter().any(|event| event.is_stall())
        || run.cut_short_at.is_some()
        || file.has_only_hung()
}

fn has_many_failures(file: &RunRecord) -> bool {
    let thresholds = file.metrics.thresholds();
    let failed_checks = file.metrics.value(CHECKS, "rate").map(|rate| 1.0 - rate);
    let shares = [("http_req_failed", file.failed_request_share()), (CHECKS, failed_checks)];
    shares.into_iter().any(|(metric, share)| {
        let is_allowed = thresholds
            .iter()
            .any(|(selection, expression)| allows_failures(selection, expression, metric));
        !is_allowed && share.is_some_and(|share| share >= MANY_FAILED_REQUESTS)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::file_fixtures;

    #[test]
    fn the_numbers_of_an_old_file_show_its_findings() {
        let failed = json!({"passes": 5, "fails": 95, "value": 0.05});
        let allowed =
            json!({"passes": 5, "fails": 95, "value": 0.05, "thresholds": {"rate<0.1": false}});
        let missed = json!({"med": 9, "thresholds": {"med<5": true}});
        let stall = json!([{"kind": "stall", "from": 3, "to": 9}]);
        for (metrics, tminus, expected) in [
            // Only its gate has failed.
            (json!({}), json!({"exitCode": 99}), None),
            // `--pass-at-limit` has excused it.
            (json!({"wait": missed}), json!({"exitCode": 0}), Some(Shortfall::Threshold)),
            (
                json!({"http_req_failed": failed}),
                json!({"amber": true}),
                Some(Shortfall::Failures),
            ),
            (json!({"http_req_failed": allowed}), json!({"amber": true}), None),
            (json!({}), json!({"amber": true, "events": stall}), Some(Shortfall::Hang)),
            (
                json!({}),
                json!({"amber": true, "load": {"planned": 100, "made": 90}}),
                Some(Shortfall::MissingLoad),
            ),
            (
                json!({"iterations": {"count": 100}}),
                json!({"amber": true, "iterationsThatThrew": 7}),
                Some(Shortfall::Exceptions),
            ),
            // What a file has stored counts.
            (
                json!({"http_req_failed": failed}),
                json!({"amber": true, "shortfalls": []}),
                None,
            ),
        ] {
            let file = file_fixtures::run(json!({"metrics": metrics, "tminus": tminus}));
            assert_eq!(file.shortfalls(), BTreeSet::from_iter(expected), "{metrics} {tminus}");
        }
    }
}
