//! What was measured at one load, as `summary.json` has it.

use std::collections::BTreeMap;

use protocol::Attempts;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::allowances::allowed_failures::are_many_failed;

/// With fewer samples, a threshold that holds does not show that the target can take a load.
pub const MIN_SAMPLES_OF_STEP: u64 = 20;
/// One or two stray samples, or failed requests, do not show that it cannot.
pub const MIN_MISSES: u64 = 3;
/// If a larger share of its iterations was dropped, a step's load was not sent.
pub const MAX_DROPPED_SHARE: f64 = 0.05;

/// A plateau, or a part of a ramp. Requests count by their end.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Step {
    /// In seconds after the start.
    pub from: i64,
    pub to: i64,
    /// The looping VUs that all runners ran at `from` and at `to`. None if they ran none.
    pub vus: Option<[f64; 2]>,
    /// The same for the planned iterations per second of arrival rates.
    pub rate: Option<[f64; 2]>,
    pub requests: u64,
    pub failed: u64,
    /// None if the runners counted their checks only for the whole test.
    pub checks: Option<u64>,
    pub failed_checks: Option<u64>,
    /// The test's most frequent names, such as `GET /orders`, if they have requests in this step.
    pub by_request: BTreeMap<String, StepRequests>,
    /// How many iterations were dropped.
    pub dropped: u64,
    pub good_per_second: f64,
    /// In ms. None without requests.
    #[serde(rename = "med")]
    pub median: Option<f64>,
    #[serde(rename = "p(95)")]
    pub p95: Option<f64>,
    /// Whether the thresholds hold. None if that cannot be told.
    pub holds: Option<bool>,
    /// The names of the thresholds that are missed, in the order in which they gave way.
    pub missed: Vec<String>,
    /// The names of those that have samples, and hold.
    #[serde(skip)]
    pub held: Vec<String>,
    /// Why `holds` is None.
    pub doubt: Option<StepDoubt>,
    /// Whether the plan falls, even if by less than a whole VU.
    #[serde(skip)]
    pub is_ramp_down: bool,
}

/// The requests of one name in one step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StepRequests {
    pub requests: u64,
    pub failed: u64,
    /// In ms.
    #[serde(rename = "med")]
    pub median: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StepDoubt {
    /// Many requests failed, and no threshold limits that.
    Failures,
    /// The same for half of the checks.
    FailedChecks,
    /// Half of the iterations threw.
    Exceptions,
    Dropped,
    Stall,
    /// A part of the requests stopped for good, and iterations hung.
    Hang,
    MissingRunner,
    /// A threshold that cannot be judged for a step has failed the test.
    UnplacedFailure,
    #[serde(other)]
    FewSamples,
}

impl Step {
    /// Whether it is missed, or shows in another way that the target did not take its load.
    pub fn has_given_way(&self) -> bool {
        use StepDoubt::{Dropped, Hang, Stall};
        let lacks_responses = matches!(self.doubt, Some(Stall | Hang | Dropped));
        self.holds == Some(false) || self.has_unlimited_errors() || lacks_responses
    }

    /// Whether it had many errors that no threshold is about.
    pub fn has_unlimited_errors(&self) -> bool {
        use StepDoubt::{Exceptions, FailedChecks, Failures};
        matches!(self.doubt, Some(Failures | FailedChecks | Exceptions))
    }

    /// Such a step mixes the requests of a higher load with those of a lower one, so it speaks for neither.
    pub fn is_falling(&self) -> bool {
        // A file has only the loads.
        let changes: Vec<_> = self
            .vus
            .iter()
            .chain(&self.rate)
            .map(|[first, last]| last - first)
            .collect();
        let rises = changes.iter().any(|change| *change > 0.0);
        let falls = changes.iter().any(|change| *change < 0.0);
        self.is_ramp_down || (falls && !rises)
    }

    /// From 0 to 1. None without requests.
    pub fn failed_share(&self) -> Option<f64> {
        (self.requests > 0).then(|| self.failed as f64 / self.requests as f64)
    }
}

impl StepRequests {
    /// From 0 to 1.
    pub fn failed_share(self) -> f64 {
        self.failed as f64 / self.requests.max(1) as f64
    }
}

/// Whether a step with these failures holds only if a threshold allows them.
pub fn are_too_many_failed(attempts: Attempts) -> bool {
    attempts.failed >= MIN_MISSES && (attempts.requests == 0 || are_many_failed(attempts))
}
