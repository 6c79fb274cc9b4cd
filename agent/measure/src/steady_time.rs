//! An instant in [steady time](program::steady_clock) that is cheap enough to calculate with for each of k6's samples.

use chrono::{DateTime, Utc};

use program::steady_clock::steady_now;

/// A length of time, which may be negative.
pub type Nanoseconds = i64;

pub const MILLISECOND: Nanoseconds = 1_000_000;
pub const TENTH_OF_SECOND: Nanoseconds = 100_000_000;
pub const SECOND: Nanoseconds = 1_000_000_000;

/// An instant in steady time. All arithmetic saturates, because a damaged sample can have any time and any duration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SteadyTime {
    since_1970: Nanoseconds,
}

impl SteadyTime {
    pub const MIN: Self = Self::after_1970(Nanoseconds::MIN);
    /// The beginning of 1970, which is the default.
    pub const EPOCH: Self = Self::after_1970(0);
    pub const MAX: Self = Self::after_1970(Nanoseconds::MAX);

    pub const fn after_1970(since_1970: Nanoseconds) -> Self {
        Self { since_1970 }
    }

    pub fn now() -> Self {
        Self::from_date_time(steady_now())
    }

    /// `time` must be in steady time. [`EPOCH`](Self::EPOCH) if it is out of range.
    pub fn from_date_time(time: DateTime<Utc>) -> Self {
        Self::after_1970(time.timestamp_nanos_opt().unwrap_or_default())
    }

    pub fn to_date_time(self) -> DateTime<Utc> {
        DateTime::from_timestamp_nanos(self.since_1970)
    }

    /// Keeps only whole milliseconds.
    pub fn from_seconds_since_1970(seconds: f64) -> Self {
        let milliseconds = (1e3 * seconds) as i64;
        Self::after_1970(milliseconds.saturating_mul(MILLISECOND))
    }

    /// Keeps only whole milliseconds.
    pub fn to_seconds_since_1970(self) -> f64 {
        (self.since_1970 / MILLISECOND) as f64 / 1e3
    }

    pub fn plus(self, length: Nanoseconds) -> Self {
        Self::after_1970(self.since_1970.saturating_add(length))
    }

    pub fn minus(self, length: Nanoseconds) -> Self {
        Self::after_1970(self.since_1970.saturating_sub(length))
    }

    pub fn plus_milliseconds(self, milliseconds: f64) -> Self {
        self.plus((1e6 * milliseconds) as Nanoseconds)
    }

    pub fn minus_milliseconds(self, milliseconds: f64) -> Self {
        self.minus((1e6 * milliseconds) as Nanoseconds)
    }

    /// Negative if `other` is later.
    pub fn nanoseconds_since(self, other: Self) -> Nanoseconds {
        self.since_1970.saturating_sub(other.since_1970)
    }

    /// Negative if `other` is later.
    pub fn seconds_since(self, other: Self) -> f64 {
        self.nanoseconds_since(other) as f64 / 1e9
    }

    /// Like [`nanoseconds_since`](Self::nanoseconds_since), but both times are first truncated to milliseconds.
    pub fn whole_milliseconds_since(self, other: Self) -> i64 {
        self.since_1970 / MILLISECOND - other.since_1970 / MILLISECOND
    }

    /// How far apart the two times are, whichever is later.
    pub fn nanoseconds_apart(self, other: Self) -> u64 {
        self.since_1970.abs_diff(other.since_1970)
    }

    /// Without what is finer than `unit`, such as a second.
    pub fn truncated_to(self, unit: Nanoseconds) -> Self {
        Self::after_1970(self.since_1970 / unit * unit)
    }
}
