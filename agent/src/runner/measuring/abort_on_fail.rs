//! Stops the test as soon as a threshold with abortOnFail fails, if the agent evaluates the thresholds instead of k6.

use std::future::pending;
use std::time::Duration;

use protocol::RunnerResult;
use tokio::time::interval;

use super::Measuring;
use super::results::failed_thresholds;
use crate::k6::script::script_thresholds::ScriptThreshold;
use crate::reporter::Reporter;

/// The same interval at which k6 checks its own thresholds.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

impl Measuring<'_> {
    /// Waits until a threshold with abortOnFail fails, and returns it, such as `checks rate>0.9`. Never returns if none
    /// does. Call this when the test begins.
    pub(super) async fn wait_for_failed_threshold(&self, reporter: &Reporter<'_>) -> String {
        if !self.plan.agent_evaluates_thresholds {
            // k6 evaluates them, and exits by itself.
            return pending().await;
        }
        let mut checks = interval(CHECK_INTERVAL);
        // Skip the first tick, which comes immediately.
        checks.tick().await;
        loop {
            checks.tick().await;
            if let Some(threshold) = self.failed_aborting_thresholds(reporter) {
                return threshold;
            }
        }
    }

    /// The thresholds with abortOnFail that have failed so far, separated by commas. None if there are none.
    pub fn failed_aborting_thresholds(&self, reporter: &Reporter<'_>) -> Option<String> {
        // The samples so far cover only this much of the test.
        let lag = self.samples.times().lag();
        let elapsed = reporter.time_since_start()?.saturating_sub(lag);
        let thresholds = self.test.thresholds.iter();
        let aborting = thresholds.filter(|threshold| can_abort(threshold, elapsed));
        let measured_so_far = self.samples.metrics();
        let known_metrics = self.known_metrics.borrow();
        let failed = failed_thresholds(aborting, &measured_so_far, &known_metrics, elapsed);
        if failed.is_empty() { None } else { Some(failed.join(", ")) }
    }
}

/// A warm-up fails only by a threshold that would have aborted it. As in k6, none does so before its delayAbortEval is
/// over, or before its metric has samples.
pub fn remove_thresholds_that_cannot_abort(
    result: &mut RunnerResult,
    thresholds: &[ScriptThreshold],
) {
    let load_took = Duration::from_secs_f64(result.load_seconds());
    let aborting: Vec<_> = thresholds
        .iter()
        .filter(|threshold| can_abort(threshold, load_took))
        .collect();
    for (name, metric) in &mut result.metrics {
        let has_samples = metric.has_samples();
        metric.thresholds.retain(|expression, _has_failed| {
            let is_meant = |threshold: &&ScriptThreshold| {
                threshold.selection.name == *name && threshold.expression == *expression
            };
            has_samples && aborting.iter().any(is_meant)
        });
    }
    result.missing_metrics.retain(|name| {
        let mut metrics = aborting.iter().map(|threshold| &threshold.selection.name);
        metrics.any(|metric| metric == name)
    });
}

/// Whether a threshold has abortOnFail, and its delayAbortEval is over when the test has run for `elapsed`.
fn can_abort(threshold: &ScriptThreshold, elapsed: Duration) -> bool {
    threshold.aborts_after.is_some_and(|delay| delay <= elapsed)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::k6::script::script_thresholds::thresholds;

    #[test]
    fn a_warm_up_keeps_only_the_thresholds_that_could_have_aborted_it() {
        for (delay, count, is_kept) in [
            (None, 3, true),
            (Some("2s"), 3, true),
            (Some("1m0s"), 3, false),
            (None, 0, false),
        ] {
            let threshold =
                json!({"threshold": "count>5", "abortOnFail": true, "delayAbortEval": delay});
            let options = json!({"thresholds": {"orders": [threshold]}});
            let orders = json!({"count": count, "rate": 1, "thresholds": {"count>5": true}});
            let result = json!({"load_seconds": 3, "metrics": {"orders": orders}});
            let mut result: RunnerResult = serde_json::from_value(result).unwrap();
            remove_thresholds_that_cannot_abort(&mut result, &thresholds(&options));
            let kept = &result.metrics["orders"].thresholds;
            assert_eq!(!kept.is_empty(), is_kept, "{delay:?} {count}");
        }
    }
}
