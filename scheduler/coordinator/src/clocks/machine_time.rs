//! The time on this machine's clock.

use std::sync::LazyLock;
use std::time::Instant;

use chrono::{DateTime, Utc};

/// The current time. Unlike `Utc::now()`, it does not jump if the system clock is set while this program runs. After a
/// jump forward, the runners' last reports would look so old that all runners would count as lost.
pub fn machine_now() -> DateTime<Utc> {
    // Read the system clock only once, and measure the time since then with the monotonic clock.
    static FIRST_CALL: LazyLock<(DateTime<Utc>, Instant)> =
        LazyLock::new(|| (Utc::now(), Instant::now()));
    let (time_of_first_call, instant_of_first_call) = *FIRST_CALL;
    // Tests can simulate tokio's clock. Otherwise it is the same monotonic clock.
    let now = tokio::time::Instant::now().into_std();
    time_of_first_call + now.duration_since(instant_of_first_call)
}
