//! The few numbers that a runner reports from k6's own summary, with `--start-only`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::clean::{clean_count, clean_number, is_statistic_of_trend};
use super::exported_metric::MAX_STATISTICS;
use super::k6_counters::Work;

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
    /// 0 without samples. None only in a result, if handleSummary() has deleted the metric.
    pub dropped_iterations: Option<u64>,
    pub checks: Option<u64>,
    pub failed_checks: Option<u64>,
}

/// Why a runner has no [`RunnerTotals`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MissingTotals {
    SummaryOff,
    /// By an empty `--summary-export=`.
    ExportOff,
    ChangedSummary,
    WrapperNamesExport,
    NotWritten,
    Unreadable,
    // Only `tminus` can tell the next two.
    NoLastReport,
    SharedExport,
}

/// A script's threshold on `http_req_failed` or `checks`. Its texts are never shown.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailureThreshold {
    /// With any tags.
    pub metric: String,
    pub expression: String,
    /// How many requests with these tags have failed. None without tags, or if the export lacks them.
    pub failed: Option<u64>,
}

impl RunnerTotals {
    pub(super) fn clean(&mut self) {
        let counts = &mut self.counts;
        for count in [
            &mut counts.requests,
            &mut counts.failed_requests,
            &mut counts.iterations,
            &mut counts.dropped_iterations,
            &mut counts.checks,
            &mut counts.failed_checks,
        ] {
            *count = count.map(clean_count);
        }
        counts.requests_per_second = counts.requests_per_second.map(clean_number);
        counts.iterations_per_second = counts.iterations_per_second.map(clean_number);
        self.request_duration = std::mem::take(&mut self.request_duration)
            .into_iter()
            .filter(|(statistic, _)| is_statistic_of_trend(statistic))
            .map(|(statistic, value)| (statistic, clean_number(value)))
            .take(MAX_STATISTICS)
            .collect();
    }
}

impl TotalCounts {
    /// Takes each count that is missing here from `other`.
    pub fn or(&self, other: Work) -> Work {
        Work {
            requests: self.requests.unwrap_or(other.requests),
            failed: self.failed_requests.unwrap_or(other.failed),
            iterations: self.iterations.unwrap_or(other.iterations),
            dropped: self.dropped_iterations.unwrap_or(other.dropped),
        }
    }
}
