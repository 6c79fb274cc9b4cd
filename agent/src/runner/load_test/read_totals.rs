//! With `--start-only`, reads what the runner's last report needs from k6's export.

use protocol::{FailureThreshold, MAX_FAILURE_THRESHOLDS, MissingTotals, Report, RunnerTotals};

use super::LoadTest;
use crate::k6::script::script_thresholds::ScriptThreshold;
use crate::k6::summary_export::ExportedMetrics;

impl LoadTest {
    /// Call this after k6 exits.
    pub fn read_totals(&self) -> CountedEnd {
        let exported = match &self.export {
            Ok(_) if self.is_summary_off() => Err(MissingTotals::SummaryOff),
            Ok(export) => export.read(),
            Err(cause) => Err(*cause),
        };
        let failure_thresholds = self
            .thresholds
            .iter()
            .filter_map(|threshold| failure_threshold(threshold, exported.as_ref().ok()))
            .take(MAX_FAILURE_THRESHOLDS)
            .collect();
        CountedEnd { totals: exported.map(ExportedMetrics::into_totals), failure_thresholds }
    }
}

/// What the last report has in place of a result.
pub struct CountedEnd {
    totals: Result<RunnerTotals, MissingTotals>,
    failure_thresholds: Vec<FailureThreshold>,
}

impl CountedEnd {
    pub fn add_to_report(self, report: &mut Report) {
        match self.totals {
            Ok(totals) => report.totals = Some(totals),
            Err(cause) => report.missing_totals = Some(cause),
        }
        report.failure_thresholds = self.failure_thresholds;
    }
}

/// Keeps untagged thresholds on `http_req_failed` and `checks`. A tagged one on `http_req_failed` is kept too, unless
/// the export shows no failures for its tags.
fn failure_threshold(
    threshold: &ScriptThreshold,
    exported: Option<&ExportedMetrics>,
) -> Option<FailureThreshold> {
    let ScriptThreshold { selection, expression, .. } = threshold;
    let failed = if matches!(selection.name.as_str(), "http_req_failed" | "checks") {
        None
    } else if selection.metric == "http_req_failed" {
        exported.and_then(|metrics| metrics.failed_requests_of(&selection.name))
    } else {
        return None;
    };
    (failed != Some(0)).then(|| FailureThreshold {
        metric: selection.name.clone(),
        expression: expression.clone(),
        failed,
    })
}
