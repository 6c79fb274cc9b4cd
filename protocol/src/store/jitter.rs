//! Spreads the runners' retries over time.

use std::time::Duration;

/// A random pause between half of `longest` and all of it. An outage hits all runners at the same moment, and with
/// equal pauses, they would all come back at the same moment too.
pub fn with_jitter(longest: Duration) -> Duration {
    rand::random_range(longest / 2..=longest)
}
