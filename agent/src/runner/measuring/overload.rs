//! Ends the test of an overloaded runner before its memory runs out.
//!
//! One goroutine writes all of k6's samples, and among busy VUs it gets too little CPU time. k6 keeps what it has not
//! written in memory, without a limit, and all of that is lost if the kernel kills it.

use std::future::pending;
use std::time::Duration;

use measure::health::free_memory;
use protocol::OVERLOADED_FROM_LAG;
use tokio::time::sleep;

use super::Measuring;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const SAMPLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// With a shorter lag, k6 keeps up, and whatever fills its memory is not unwritten samples.
const MIN_BACKLOG: Duration = Duration::from_secs(1);

impl Measuring<'_> {
    /// Waits until k6 is so far behind with its samples that the test must end. Call this when the test begins.
    pub(super) async fn wait_for_overload(&self) {
        let Some(usable_memory) = self.plan.usable_memory else {
            return pending().await;
        };
        loop {
            sleep(CHECK_INTERVAL).await;
            let lag = self.samples.times().lasting_lag();
            if lag >= MIN_BACKLOG
                && let Some(free) = free_memory()
                && must_end(lag, free as f64 / usable_memory as f64)
            {
                return;
            }
        }
    }

    /// Sleeps for `limit`, but does not count the time in which k6 is still delivering old samples. A k6 without spare
    /// CPU falls behind with them, and needs longer to exit, the longer its test was.
    pub async fn sleep_except_while_catching_up(&self, limit: Duration) {
        let mut left = limit;
        while !left.is_zero() {
            let step = left.min(SAMPLE_CHECK_INTERVAL);
            let latest_before = self.samples.times().latest();
            sleep(step).await;
            let times = self.samples.times();
            let has_delivered = times.latest() != latest_before;
            let is_catching_up = has_delivered && times.lag() >= OVERLOADED_FROM_LAG;
            if !is_catching_up {
                left -= step;
            }
        }
    }
}

/// Whether a runner whose k6 is this far behind has too little memory left to go on.
fn must_end(lag: Duration, free_share: f64) -> bool {
    if lag >= OVERLOADED_FROM_LAG {
        // This is before k6 reaches its `GOMEMLIMIT`, where collecting garbage would take half of its CPU time.
        free_share < 0.3
    } else {
        // A healthy k6 may fill its memory up to that limit, and be late for a moment. But a small container is full
        // before the lag can grow.
        free_share < 0.15
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_further_behind_k6_is_the_more_memory_must_be_left() {
        for (seconds, free_share, expected) in
            [(60, 0.5, false), (3, 0.25, true), (2, 0.25, false), (1, 0.1, true)]
        {
            let lag = Duration::from_secs(seconds);
            assert_eq!(must_end(lag, free_share), expected, "{seconds} s, {free_share}");
        }
    }
}
