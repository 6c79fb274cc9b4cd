//! The *steady time* is what this machine's clock would show if it had never been set since the agent started.
//!
//! A time daemon sets, or *steps*, a clock that is far off, which is common in the first minutes of a node. So the
//! agent keeps all times of a test in steady time.

use std::sync::LazyLock;

use chrono::{DateTime, TimeDelta, Utc};
use nix::time::{ClockId, clock_gettime};

/// Two clock readings count as simultaneous if they are at most this far apart. Usually they are 0.1 µs apart.
const SAME_MOMENT: TimeDelta = TimeDelta::microseconds(5);

/// How many times to try for simultaneous readings. An emulated processor is too slow to ever get them.
const MAX_ATTEMPTS: usize = 10;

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

pub fn read_clock(clock: ClockId) -> TimeDelta {
    let time = clock_gettime(clock).expect("Linux has this clock");
    TimeDelta::seconds(time.tv_sec()) + TimeDelta::nanoseconds(time.tv_nsec())
}

/// What `clock` and this machine's own clock show at the same moment.
pub fn read_with_machine_time(clock: ClockId) -> (TimeDelta, DateTime<Utc>) {
    let mut attempts = 1;
    loop {
        let reading = read_clock(clock);
        // Avoid `Utc::now`, because it panics if the clock is set to a time before 1970.
        let machine_time = DateTime::UNIX_EPOCH + read_clock(ClockId::CLOCK_REALTIME);
        // If the thread was interrupted between the two readings, they are not from the same moment.
        let was_interrupted = read_clock(clock) - reading > SAME_MOMENT;
        if !was_interrupted || attempts == MAX_ATTEMPTS {
            return (reading, machine_time);
        }
        attempts += 1;
    }
}
