//! What was measured at one load, as `summary.json` has it.

use protocol::Interval;
use serde::{Deserialize, Serialize};

use crate::load_phase::LoadPhase;

/// A plateau, or a part of a ramp. Requests count by their end.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Step {
    /// In seconds after the start.
    pub from: i64,
    pub to: i64,
    /// The looping VUs that all runners plan at `from` and at `to`. None if they plan none.
    pub vus: Option<[f64; 2]>,
    /// The same for the iterations per second of arrival rates.
    pub rate: Option<[f64; 2]>,
    pub requests: u64,
    pub failed: u64,
    /// How many iterations were dropped.
    pub dropped: u64,
    pub good_per_second: f64,
    /// In ms. None without requests.
    #[serde(rename = "med")]
    pub median: Option<f64>,
    #[serde(rename = "p(95)")]
    pub p95: Option<f64>,
    /// Whether the thresholds that can be judged over time hold. None if that cannot be told.
    pub holds: Option<bool>,
    /// The thresholds that hold, as positions in [`Summary::thresholds`](crate::Summary::thresholds).
    #[serde(skip)]
    pub held: Vec<usize>,
    /// Those that are missed.
    #[serde(skip)]
    pub missed: Vec<usize>,
    /// Why `holds` is None.
    #[serde(skip)]
    pub doubt: Option<StepDoubt>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepDoubt {
    /// Too few requests have a threshold.
    FewRequests,
    Dropped,
    Stall,
    MissingRunner,
}

impl Step {
    /// A step that is not judged yet. `total`: the sum of its intervals, which cover `counted_seconds`.
    pub(super) fn new(part: &LoadPhase, total: &Interval, counted_seconds: usize) -> Self {
        let if_any = |ends: [f64; 2]| (ends != [0.0; 2]).then_some(ends);
        Self {
            from: part.time.start as i64,
            to: part.time.end as i64,
            vus: if_any([part.first.vus, part.last.vus]),
            rate: if_any([part.first.rate, part.last.rate]),
            requests: total.requests,
            failed: total.failed,
            dropped: total.dropped,
            good_per_second: total.successes() as f64 / counted_seconds as f64,
            median: total.percentile(50.0),
            p95: total.percentile(95.0),
            ..Self::default()
        }
    }

    /// From 0 to 1. None without requests.
    pub fn failed_share(&self) -> Option<f64> {
        (self.requests > 0).then(|| self.failed as f64 / self.requests as f64)
    }
}
