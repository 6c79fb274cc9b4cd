//! The few numbers that a runner reports from k6's own summary, with `--start-only`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::clean::{clean_count, clean_number, is_statistic_of_trend};

/// k6 has six by default.
const MOST_STATISTICS: usize = 20;

/// What one k6 has counted by itself, including setup() and teardown().
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RunnerTotals {
    #[serde(flatten)]
    pub counts: TotalCounts,
    /// The statistics of `http_req_duration` that k6's summary has, such as `p(95)`, in ms.
    pub request_duration: BTreeMap<String, f64>,
}

/// The numbers that can be added up. Each is None if k6's summary lacks its metric, as it does without samples.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TotalCounts {
    pub requests: Option<u64>,
    pub requests_per_second: Option<f64>,
    pub failed_requests: Option<u64>,
    pub iterations: Option<u64>,
    pub iterations_per_second: Option<f64>,
    pub dropped_iterations: u64,
    pub checks: Option<u64>,
    pub failed_checks: Option<u64>,
}

impl RunnerTotals {
    pub(super) fn clean(&mut self) {
        let counts = &mut self.counts;
        for count in [
            &mut counts.requests,
            &mut counts.failed_requests,
            &mut counts.iterations,
            &mut counts.checks,
            &mut counts.failed_checks,
        ] {
            *count = count.map(clean_count);
        }
        counts.dropped_iterations = clean_count(counts.dropped_iterations);
        counts.requests_per_second = counts.requests_per_second.map(clean_number);
        counts.iterations_per_second = counts.iterations_per_second.map(clean_number);
        self.request_duration = std::mem::take(&mut self.request_duration)
            .into_iter()
            .filter(|(statistic, _)| is_statistic_of_trend(statistic))
            .map(|(statistic, value)| (statistic, clean_number(value)))
            .take(MOST_STATISTICS)
            .collect();
    }
}

impl TotalCounts {
    /// The iterations that k6 has completed or dropped.
    pub fn due_iterations(&self) -> u64 {
        self.iterations.unwrap_or(0) + self.dropped_iterations
    }

    /// From 0 to 1.
    pub fn dropped_share(&self) -> f64 {
        self.dropped_iterations as f64 / self.due_iterations().max(1) as f64
    }
}
