//! The *steady time* is what this machine's clock would show if it had never been set since the agent started.
//!
//! A time daemon sets, or *steps*, a clock that is far off, which is common in the first minutes of a node. So the
//! agent keeps all times of a test in steady time.

use std::sync::LazyLock;

use chrono::{DateTime, TimeDelta, Utc};
use nix::time::ClockId;

use super::measurement::{read_clock, read_with_machine_time};

/// What the machine's clock showed when the monotonic clock was at zero. A time daemon changes the speed of both clocks
/// alike, so only a step moves this time.
fn zero_time() -> DateTime<Utc> {
    let (monotonic, machine_time) = read_with_machine_time(ClockId::CLOCK_MONOTONIC);
    machine_time - monotonic
}

static FIRST_ZERO_TIME: LazyLock<DateTime<Utc>> = LazyLock::new(zero_time);

pub fn steady_now() -> DateTime<Utc> {
    *FIRST_ZERO_TIME + read_clock(ClockId::CLOCK_MONOTONIC)
}

/// How far the machine's clock is ahead of the steady time.
pub fn sum_of_steps() -> TimeDelta {
    let first_zero_time = *FIRST_ZERO_TIME;
    zero_time() - first_zero_time
}
