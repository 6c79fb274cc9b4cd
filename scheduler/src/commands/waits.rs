//! How long a command waits in a cluster.

use std::time::Duration;

use coordinator::CONTAINER_EXIT_TIMEOUT;

use crate::cli::TestOptions;

/// How long to wait for a missing Job by default. A pipeline may create the Job and start `tminus` at the same time.
const MISSING_JOB_TIMEOUT: Duration = Duration::from_secs(30);
/// The search for a Job ends this long before `--max-wait` does, so that the error names the Job.
const TIME_TO_GIVE_UP: Duration = Duration::from_secs(1);

/// The waits that `--max-wait` sets in a cluster. Its help names them all.
pub struct Waits {
    /// For the runners before each test, which includes reaching their Jobs, and for commands that may run another test.
    pub for_runners: Duration,
    pub for_missing_job: Duration,
    /// For the containers to end after the last test.
    pub after_last_test: Duration,
}

impl Waits {
    pub fn new(options: &TestOptions) -> Self {
        let for_runners = options.stage.max_wait;
        // With the default, a mistyped name or a container that never ends would cost too much time.
        let asked_for = if options.given.has("max-wait") {
            for_runners
        } else {
            Duration::ZERO
        };
        let for_missing_job = if asked_for > MISSING_JOB_TIMEOUT {
            asked_for - TIME_TO_GIVE_UP
        } else {
            MISSING_JOB_TIMEOUT
        };
        Self {
            for_runners,
            for_missing_job,
            after_last_test: CONTAINER_EXIT_TIMEOUT.max(asked_for),
        }
    }
}
