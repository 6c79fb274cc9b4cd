//! A run whose `summary.json` was saved.

use chrono::{DateTime, Utc};
use serde_json::Value;

use crate::completed_iterations::COMPLETE_SHARE;

/// The largest fields in the object `tminus` of a `summary.json`. No comparison needs them.
const LARGE_FIELDS: [&str; 3] = ["overTime", "requests", "runners"];

/// Two runs are comparable if their loads differ by at most this share.
const MAX_LOAD_DIFFERENCE: f64 = 0.05;

/// An earlier run is not comparable if its share of failed requests exceeds the new run's by more than this, because
/// failed requests distort the other metrics.
const MAX_EXTRA_FAILED_SHARE: f64 = 0.05;

/// The load of a new run. It determines which earlier runs are comparable.
#[derive(Debug, Clone, Copy, Default)]
pub struct LoadToCompare {
    /// `None` if the script does not plan a number of iterations.
    pub planned_iterations: Option<f64>,
    /// How many VUs all runners had together.
    pub vus: Option<f64>,
    /// The share of HTTP requests that failed.
    pub failed_share: Option<f64>,
    /// Whether offsets spread the runners' arrivals.
    pub is_interleaved: bool,
}

pub struct PastRun {
    pub start_at: DateTime<Utc>,
    /// What was tested, such as `Job checkout in load-test`.
    pub test_name: String,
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
        Some(Self { start_at, test_name, stage, exit_code, summary })
    }

    /// Whether this is a run of the given test and stage.
    pub fn is_of(&self, test_name: &str, stage: &str) -> bool {
        self.test_name == test_name && self.stage == stage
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

    /// Whether a later run with this load can be compared with this one.
    pub fn is_comparable(&self, load: &LoadToCompare) -> bool {
        if let Some(failed_share_before) = self.number("/metrics/http_req_failed/value")
            && let Some(failed_share_now) = load.failed_share
            && failed_share_before > failed_share_now + MAX_EXTRA_FAILED_SHARE
        {
            return false;
        }
        self.is_interleaved() == load.is_interleaved && self.has_same_load(load)
    }

    /// Whether offsets spread the runners' arrivals, which lowers latencies. They never did up to 0.6.0.
    pub fn is_interleaved(&self) -> bool {
        self.summary["tminus"]["interleaved"] == true
    }

    /// Whether both runs had about the same load. True if one of the loads is unknown.
    fn has_same_load(&self, load: &LoadToCompare) -> bool {
        let iterations_before = self.number("/tminus/load/planned");
        if iterations_before.is_some() || load.planned_iterations.is_some() {
            return is_similar_or_unknown(iterations_before, load.planned_iterations);
        }
        // Neither run planned a number of iterations, so compare their numbers of VUs instead.
        let vus_before = self.number("/metrics/vus_max/max");
        is_similar_or_unknown(vus_before, load.vus)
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
            let load =
                LoadToCompare { planned_iterations, vus, failed_share, is_interleaved: false };
            let is_comparable = run(planned_before).is_comparable(&load);
            assert_eq!(is_comparable, is_same, "{planned_before:?} {load:?}");
        }
        let interleaved = LoadToCompare { is_interleaved: true, ..LoadToCompare::default() };
        assert!(!run(None).is_comparable(&interleaved));
    }
}
