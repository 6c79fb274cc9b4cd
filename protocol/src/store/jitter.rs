//! Spreads the runners' retries over time.

use std::time::Duration;

use rand::RngExt;

/// A random pause between half of `longest` and all of it. An outage hits all runners at the same moment, and with
/// equal pauses, they would all come back at the same moment too.
pub fn with_jitter(longest: Duration) -> Duration {
    with_jitter_from(longest, &mut rand::rng())
}

/// [`with_jitter`], with the caller's random numbers.
pub fn with_jitter_from(longest: Duration, random: &mut impl RngExt) -> Duration {
    random.random_range(longest / 2..=longest)
}
