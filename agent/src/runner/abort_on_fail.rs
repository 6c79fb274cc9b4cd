//! Stops the test as soon as a threshold with abortOnFail fails, if the agent evaluates the thresholds instead of k6.

use std::future::pending;
use std::time::Duration;

use tokio::time::interval;

use super::Runner;
use crate::k6::results::failed_thresholds;
use crate::k6::script_thresholds::Threshold;

/// The same interval at which k6 checks its own thresholds.
const CHECK_EVERY: Duration = Duration::from_secs(2);

impl Runner<'_> {
    /// Waits until a threshold with abortOnFail fails, and returns it, such as `checks rate>0.9`. Never returns if none
    /// does. Call this when the test begins.
    pub(super) async fn wait_for_failed_threshold(&self) -> String {
        if !self.test.agent_evaluates_thresholds {
            // k6 evaluates them, and exits by itself.
            return pending().await;
        }
        let mut checks = interval(CHECK_EVERY);
        // Skip the first tick, which comes immediately.
        checks.tick().await;
        loop {
            checks.tick().await;
            if let Some(threshold) = self.failed_aborting_thresholds() {
                return threshold;
            }
        }
    }

    /// The thresholds with abortOnFail that have failed so far, separated by commas. None if there are none.
    pub(super) fn failed_aborting_thresholds(&self) -> Option<String> {
        // The samples so far cover only this much of the test.
        let lag = self.samples.times().lag();
        let elapsed = self.time_since_start()?.saturating_sub(lag);
        let thresholds = self.test.thresholds.iter();
        let aborting = thresholds.filter(|threshold| can_abort(threshold, elapsed));
        let measured_so_far = self.samples.metrics();
        let known_metrics = self.known_metrics.borrow();
        let failed = failed_thresholds(aborting, &measured_so_far, &known_metrics, elapsed);
        if failed.is_empty() { None } else { Some(failed.join(", ")) }
    }
}

/// Whether a threshold has abortOnFail, and its delayAbortEval is over when the test has run for `elapsed`.
fn can_abort(threshold: &Threshold, elapsed: Duration) -> bool {
    threshold.aborts_after.is_some_and(|delay| delay <= elapsed)
}
