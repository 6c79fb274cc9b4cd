//! With `--late join`, a runner can start after all others. It then stops when they do. For instance, Kubernetes
//! replaces a pod that is lost in the fifth hour, and the user does not want to wait five more hours for the new pod.
//! k6 cannot start in the middle of a script, so the runner starts from the script's beginning.

use std::future::pending;
use std::time::Duration;

use protocol::LatePolicy;
use tokio::time::sleep;
use tracing::warn;

use crate::runner::Runner;

impl Runner<'_> {
    /// Waits until the other runners' test should end. Waits forever if this runner started with the others. Call this
    /// when the test begins.
    pub async fn wait_for_end_of_joined_test(&self) {
        let Some(joined) = self.joined_load() else {
            return pending().await;
        };
        sleep(joined.time_left()).await;
        warn!(
            "stops with the other runners, although it started {:.0?} after them (--late join)",
            joined.missed
        );
    }

    /// The share of the test's time in which this runner takes part: 1, unless it started late.
    pub fn share_of_time(&self) -> f64 {
        match self.joined_load() {
            Some(joined) => joined.time_left().as_secs_f64() / joined.test_duration.as_secs_f64(),
            None => 1.0,
        }
    }

    /// How much of the test this runner missed by joining late. None if it did not join late, or if the test has no
    /// fixed duration.
    fn joined_load(&self) -> Option<JoinedLoad> {
        // A single runner has no others to join.
        if self.options.is_only_runner() {
            return None;
        }
        // `tminus` publishes the start time and the policy for late runners, which this runner's options can override.
        let published_plan = self.messages.borrow().plan.clone()?;
        let plan = self.options.own_plan(published_plan);
        if plan.late != LatePolicy::Join {
            return None;
        }
        // The clock has an error, so the time at which k6 was resumed is a range. Use the likeliest time in it.
        let resumed_at = self.reporter.resumed_at.get()?;
        let began_at = resumed_at.best_guess();
        // A runner that started slightly early missed nothing: the negative difference converts to None.
        let due_at = plan.start_at + self.reporter.offset();
        let missed = (began_at - due_at).to_std().ok()?;
        let test_duration = self.test.script.load.planned_duration()?;
        let is_late = missed > plan.late_tolerance;
        // Exclude a duration of zero, because `share_of_time` divides by it.
        if is_late && !test_duration.is_zero() {
            Some(JoinedLoad { test_duration, missed })
        } else {
            None
        }
    }
}

/// The test in a runner that started after the others.
struct JoinedLoad {
    /// How long the whole test takes.
    test_duration: Duration,
    /// How much of it was over when this runner started.
    missed: Duration,
}

impl JoinedLoad {
    /// How much of the test was left when this runner started.
    fn time_left(&self) -> Duration {
        self.test_duration.saturating_sub(self.missed)
    }
}
