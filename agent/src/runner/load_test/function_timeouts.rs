//! How long k6 lets the script's setup(), teardown() and handleSummary() take.

use std::time::Duration;

use super::LoadTest;

/// How much longer than its own timeouts k6 may take, for example on a machine without a free CPU.
pub const TOLERANCE: Duration = Duration::from_secs(30);

// k6's defaults for the script's options `setupTimeout`, `teardownTimeout` and `handleSummaryTimeout`.
const DEFAULT_SETUP_TIMEOUT: Duration = Duration::from_mins(1);
const DEFAULT_TEARDOWN_TIMEOUT: Duration = Duration::from_mins(1);
const DEFAULT_SUMMARY_TIMEOUT: Duration = Duration::from_mins(2);

impl LoadTest {
    /// The longest time that handleSummary() can take.
    pub fn longest_summary(&self) -> Duration {
        // k6 before 2.2 does not have this option, and always uses the default.
        self.timeout_of("handleSummaryTimeout", DEFAULT_SUMMARY_TIMEOUT)
    }

    pub fn longest_setup(&self) -> Duration {
        self.timeout_of("setupTimeout", DEFAULT_SETUP_TIMEOUT)
    }

    /// The longest time that teardown() can take, unless k6 hangs.
    pub fn longest_teardown(&self) -> Duration {
        self.timeout_of("teardownTimeout", DEFAULT_TEARDOWN_TIMEOUT) + TOLERANCE
    }

    fn timeout_of(&self, option: &str, default: Duration) -> Duration {
        let Some(value_in_script) = self.script.options[option].as_str() else {
            return default;
        };
        humantime::parse_duration(value_in_script).unwrap_or(default)
    }
}
