//! Detects a hung k6, which would keep the other runners and the result waiting forever. k6 has its own timeouts for
//! the test and for the script's functions, so it counts as hung if it runs much longer than they allow.

use std::future::pending;
use std::time::Duration;

use protocol::Setup;

use crate::end::EndReason;
use crate::runner::Runner;
use crate::runner::load_test::TOLERANCE;

/// How long the other runners are assumed to go on if the test has no known end.
const TIME_LEFT_IF_UNKNOWN: Duration = Duration::from_mins(10);

impl Runner<'_> {
    /// A timer that expires when the test and teardown() are overdue, which means that k6 is hung. Start it when the
    /// test begins, and drop it when the test ends.
    pub async fn wait_for_hung_load(&self) -> EndReason {
        let Some(longest_load) = self.max_duration() else {
            // The test may take any amount of time.
            return pending().await;
        };
        // `longest_teardown` includes `TOLERANCE`.
        let mut limit = longest_load + self.test.longest_teardown();
        // With `--setup k6`, setup() runs only now. Otherwise it ran before the start time.
        if self.test.setup == Setup::K6 {
            limit += self.test.longest_setup();
        }
        self.numbers.wait_out(limit).await;
        EndReason::Hung(limit)
    }

    /// A timer that expires when k6's summary is overdue, which means that k6 is hung. Start it after the test.
    pub async fn wait_for_hung_summary(&self) -> EndReason {
        if self.options.is_only_runner() {
            // No timeout: no other runner is waiting, and a k6 with a web dashboard runs until the user closes it.
            return pending().await;
        }
        let limit = self.test.longest_summary() + TOLERANCE;
        self.numbers.wait_out(limit).await;
        EndReason::HungAfterTest(limit)
    }

    /// The longest time that this runner's test can take. None if that is unknown, or if the test never ends by itself.
    pub fn max_duration(&self) -> Option<Duration> {
        self.test.script.load.longest_duration()
    }

    /// How much longer the load of any runner can last. All started at the same time: if the test takes at most 10
    /// minutes, and 6 have passed here, the others finish within 4 minutes.
    pub fn longest_time_left(&self) -> Duration {
        // Other runners may have a longer script.
        let of_all = self
            .messages
            .borrow()
            .plan
            .as_ref()
            .and_then(|plan| plan.longest_load);
        let Some(longest) = of_all.max(self.max_duration()) else {
            return TIME_LEFT_IF_UNKNOWN;
        };
        longest.saturating_sub(self.reporter.time_since_start().unwrap_or_default())
    }
}
