//! A run whose `summary.json` was saved.

use std::time::Duration;

use chrono::{DateTime, Utc};
use protocol::ProtocolCounts;
use serde::Deserialize;
use serde_json::Value;

use super::TestId;
use crate::scenario_rows::COMPLETE_SHARE;
use crate::{CompletedIterations, ScenarioRow};

/// The largest fields in the object `tminus` of a `summary.json`. No comparison needs them.
const LARGE_FIELDS: [&str; 3] = ["overTime", "requests", "runners"];

/// Two runs are comparable if their loads differ by at most this share.
const MAX_LOAD_DIFFERENCE: f64 = 0.05;

/// An earlier run is not comparable if its share of failed requests exceeds the new run's by more than this, because
/// failed requests distort the other metrics.
const MAX_EXTRA_FAILED_SHARE: f64 = 0.05;

/// An earlier run is not comparable if its share of completed iterations is lower than the new run's by more than this.
/// Some tests fall a little short in each run, for example because k6 drops an iteration for each VU that it adds.
const MAX_EXTRA_MISSING_SHARE: f64 = 0.1;

/// Why an earlier run cannot be compared with a new one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mismatch {
    /// It is a run of the test with this name.
    OtherTest(String),
    OtherLoad,
    OtherCut,
    OtherInterleaving,
    /// It is a search that has no maximum load in the same unit.
    OtherUnit,
    Failed,
    MoreFailedRequests,
    FewerIterations,
    Exceptions,
}

/// The load of a new run. It determines which earlier runs are comparable.
#[derive(Debug, Clone, Default)]
pub struct LoadToCompare {
    pub scenarios: Vec<ScenarioRow>,
    /// How many VUs all runners had together. `None` if it is unknown whether they determine the load.
    pub vus: Option<f64>,
    /// The share of HTTP requests that failed.
    pub failed_share: Option<f64>,
    /// Whether offsets spread the runners' arrivals.
    pub is_interleaved: bool,
    /// `--skip-first`
    pub skipped: Duration,
}

pub struct PastRun {
    pub start_at: DateTime<Utc>,
    /// What was tested, such as `Job checkout in load-test`.
    pub test_name: String,
    pub test: TestId,
    pub stage: String,
    pub exit_code: u64,
    /// The `summary.json`. Its largest fields are removed to save memory, because there may be thousands of runs.
    pub summary: Value,
}

/// How a run went, for comparisons.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunStatus {
    Passed,
    /// A threshold failed, or the run missed `--min-load` or `--baseline-fail`.
    ThresholdFailed,
    /// Load or runners were missing, or the run ended with an error.
    Incomplete,
}

impl PastRun {
    /// `None` if this is not the `summary.json` of a test that started.
    pub fn read(mut summary: Value) -> Option<Self> {
        let tminus_fields = &summary["tminus"];
        let start_at = tminus_fields["startAt"].as_str()?;
        let start_at = DateTime::parse_from_rfc3339(start_at).ok()?.to_utc();
        let test_name = tminus_fields["subject"].as_str()?.to_owned();
        let stage = tminus_fields["stage"].as_str()?.to_owned();
        let exit_code = tminus_fields["exitCode"].as_u64()?;
        for field in LARGE_FIELDS {
            summary["tminus"][field] = Value::Null;
        }
        // k6's tree of groups and checks can be large, too.
        summary["root_group"] = Value::Null;
        Some(Self {
            start_at,
            test: TestId::of(&test_name),
            test_name,
            stage,
            exit_code,
            summary,
        })
    }

    /// Whether this is a run of the given test and stage.
    pub fn is_of(&self, test_name: &str, stage: &str) -> bool {
        self.stage == stage && self.test == TestId::of(test_name)
    }

    /// Whether it passed with warnings. Results up to 0.8.0 do not say.
    pub fn is_amber(&self) -> bool {
        self.summary["tminus"]["amber"] == true
    }

    /// The number at a path such as `/metrics/http_reqs/rate`.
    pub fn number(&self, path: &str) -> Option<f64> {
        self.summary.pointer(path)?.as_f64()
    }

    /// The share of the planned iterations that were completed. `None` if the script does not plan a number of
    /// iterations, or if the result is from tminus 0.3.0, which did not record them.
    pub fn made_share(&self) -> Option<f64> {
        let planned = self.number("/tminus/load/planned")?;
        let made = self.number("/tminus/load/made")?;
        (planned > 0.0).then(|| made / planned)
    }

    /// The share of requests that failed, in the protocol with the highest one.
    pub fn failed_share(&self) -> Option<f64> {
        // k6 exports a Rate metric's share under the name `value`.
        let http_share = self.number("/metrics/http_req_failed/value");
        ProtocolCounts::in_summary(&self.summary).highest_failed_share(http_share)
    }

    /// Why a later run of the same test, with this load, cannot be compared with this one. None if it can.
    pub fn mismatch(&self, load: &LoadToCompare) -> Option<Mismatch> {
        if !self.has_same_load(load) {
            Some(Mismatch::OtherLoad)
        } else if self.skipped_seconds() != load.skipped.as_secs_f64() {
            Some(Mismatch::OtherCut)
        } else if self.is_interleaved() != load.is_interleaved {
            Some(Mismatch::OtherInterleaving)
        } else if self.exit_code != 0 {
            Some(Mismatch::Failed)
        } else if let (Some(before), Some(now)) = (self.failed_share(), load.failed_share)
            && before > now + MAX_EXTRA_FAILED_SHARE
        {
            Some(Mismatch::MoreFailedRequests)
        } else if let Some(before) = self.made_share()
            && let Some(now) = CompletedIterations::of(&load.scenarios, None)
            && before < now.made_share() - MAX_EXTRA_MISSING_SHARE
        {
            Some(Mismatch::FewerIterations)
        } else {
            None
        }
    }

    /// `--skip-first`
    pub fn skipped_seconds(&self) -> f64 {
        self.number("/tminus/skippedSeconds").unwrap_or(0.0)
    }

    /// Whether offsets spread the runners' arrivals, which lowers latencies. They never did up to 0.6.0.
    pub fn is_interleaved(&self) -> bool {
        self.summary["tminus"]["interleaved"] == true
    }

    /// Whether both runs had about the same load. True if one of the loads is unknown.
    fn has_same_load(&self, load: &LoadToCompare) -> bool {
        let before = Vec::<ScenarioRow>::deserialize(&self.summary["tminus"]["scenarios"]);
        let before = before.unwrap_or_default();
        let is_known = |rows: &[ScenarioRow]| rows.first().is_some_and(|row| !row.name.is_empty());
        if is_known(&before) && is_known(&load.scenarios) {
            let mut pairs = sorted(&before).into_iter().zip(sorted(&load.scenarios));
            return before.len() == load.scenarios.len()
                && pairs.all(|(before, now)| has_same_plan(before, now));
        }
        // Up to 0.6.0, results only have totals.
        let planned = CompletedIterations::of(&load.scenarios, None).map(|load| load.planned);
        let planned_before = self.number("/tminus/load/planned");
        let has_looping_vus = load
            .scenarios
            .iter()
            .any(|row| row.load.looping_vus.is_some());
        let has_no_plan = planned.is_none() && planned_before.is_none();
        let vus = load.vus.filter(|_| has_looping_vus || has_no_plan);
        is_similar_or_unknown(planned_before, planned)
            && is_similar_or_unknown(self.number("/metrics/vus_max/max"), vus)
    }

    pub fn status(&self) -> RunStatus {
        // Check the load first, because a run can exit with 0 even if it completed too few iterations.
        if let Some(share) = self.made_share()
            && share < COMPLETE_SHARE
        {
            return RunStatus::Incomplete;
        }
        match u8::try_from(self.exit_code) {
            Ok(0) => RunStatus::Passed,
            Ok(protocol::exit::THRESHOLDS) => RunStatus::ThresholdFailed,
            _ => RunStatus::Incomplete,
        }
    }
}

/// The order of the scripts on the command line does not matter.
fn sorted(rows: &[ScenarioRow]) -> Vec<&ScenarioRow> {
    let mut sorted = Vec::from_iter(rows);
    sorted.sort_by_key(|row| (&row.script, &row.name));
    sorted
}

fn has_same_plan(before: &ScenarioRow, now: &ScenarioRow) -> bool {
    let (before, now) = (before.load, now.load);
    let is_same =
        |a: Option<f64>, b: Option<f64>| a.is_some() == b.is_some() && is_similar_or_unknown(a, b);
    // Looping VUs cause the same load however long they run.
    let has_same_rate =
        before.planned.is_none() || is_same(before.planned_seconds, now.planned_seconds);
    is_same(before.planned, now.planned)
        && is_same(before.looping_vus, now.looping_vus)
        && has_same_rate
}

fn is_similar_or_unknown(load_before: Option<f64>, load_now: Option<f64>) -> bool {
    match (load_before, load_now) {
        (Some(before), Some(now)) => (now - before).abs() <= MAX_LOAD_DIFFERENCE * before,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn rows(scenarios: Value) -> Vec<ScenarioRow> {
        serde_json::from_value(scenarios).expect("they are scenarios")
    }

    #[test]
    fn each_scenario_must_plan_the_same() {
        let users = |vus: u64, seconds: u64| json!({"name": "a", "loopingVus": vus, "plannedSeconds": seconds});
        let rate = |planned: u64, seconds: u64| json!({"name": "b", "planned": planned, "plannedSeconds": seconds});
        let before = PastRun::read(json!({"tminus": {
            "subject": "shop", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0,
            "scenarios": [users(8, 10), rate(100, 10)],
        }}));
        let before = before.expect("it has started");
        for (now, is_same) in [
            (json!([users(8, 60), rate(101, 10)]), true),
            (json!([rate(100, 10), users(8, 10)]), true),
            (json!([users(1, 10), rate(100, 10)]), false),
            (json!([users(8, 10), rate(100, 5)]), false),
            (json!([users(8, 10), users(8, 10)]), false),
            (json!([users(8, 10)]), false),
        ] {
            let load = LoadToCompare { scenarios: rows(now), ..LoadToCompare::default() };
            assert_eq!(before.mismatch(&load).is_none(), is_same, "{load:?}");
        }
    }

    #[test]
    fn only_runs_with_the_same_load_are_compared() {
        let run = |planned: Option<u64>| {
            let summary = json!({
                "metrics": {
                    "vus_max": {"value": 8, "min": 8, "max": 8},
                    "http_req_failed": {"passes": 5, "fails": 5, "value": 0.5},
                },
                "tminus": {
                    "subject": "shop", "stage": "main", "startAt": "2026-12-22T19:00:00Z", "exitCode": 0,
                    "load": planned.map(|planned| json!({"planned": planned, "made": planned})),
                },
            });
            PastRun::read(summary).expect("it has started")
        };
        for (planned_before, planned_iterations, vus, failed_share, is_same) in [
            (Some(100), Some(101.0), Some(4.0), None, true),
            (Some(100), Some(50.0), Some(8.0), None, false),
            (Some(100), None, Some(4.0), None, true),
            (None, None, Some(8.0), None, true),
            // There were twice as many runners.
            (None, None, Some(4.0), None, false),
            (None, None, None, None, true),
            (None, None, None, Some(0.47), true),
            // In the earlier run, half of the requests failed.
            (None, None, None, Some(0.0), false),
        ] {
            let scenarios = rows(json!([{"name": "", "planned": planned_iterations}]));
            let load = LoadToCompare { scenarios, vus, failed_share, ..LoadToCompare::default() };
            let is_comparable = run(planned_before).mismatch(&load).is_none();
            assert_eq!(is_comparable, is_same, "{planned_before:?} {load:?}");
        }
        let interleaved = LoadToCompare { is_interleaved: true, ..LoadToCompare::default() };
        assert_eq!(run(None).mismatch(&interleaved), Some(Mismatch::OtherInterleaving));
    }
}
