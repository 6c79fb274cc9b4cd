//! A measurement of the time, and how exact it is at any later moment.
//!
//! Linux has a raw clock, `CLOCK_MONOTONIC_RAW`, which is never set or corrected. A measurement finds out what time it
//! was in UTC when the raw clock was at zero. For instance, an NTP server says 12:00, and the raw clock shows 3 hours.
//! So it was at zero at 9:00, and when it shows 4 hours, it is 13:00.
//!
//! The same works with another reference than UTC, such as the API server's clock.

use std::ops::RangeInclusive;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use nix::time::ClockId;
use program::steady_clock::{read_clock, read_with_machine_time, steady_now};
use protocol::ClockReference;

use super::error_parts::{ErrorPart, ErrorParts};

/// How much too fast or too slow the raw clock can run, in parts per million. This is the largest drift that Linux is
/// designed to correct (`MAXFREQ`).
pub(super) const DRIFT_PPM: i32 = 500;

/// What time it was in UTC when the raw clock was at zero: the earliest and the latest possible time.
pub type ZeroTime = RangeInclusive<DateTime<Utc>>;

/// What the raw clock and this machine's own clock show at the same moment.
pub type BothClocks = (TimeDelta, DateTime<Utc>);

/// Why the clock is not accurate enough to start the test. These texts are shown after `clock: `.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ClockError {
    #[error("the time is not known yet")]
    NotReadYet,
    #[error("its error is unknown: set NTP servers with --ntp")]
    NotMeasured,
    #[error("no NTP server responds: {0}")]
    NoAnswer(String),
    /// A server says that it gets too many requests, or drops them.
    #[error("no NTP server responds with the time yet: {0}")]
    Busy(String),
    #[error(
        "fewer than half of the NTP servers respond: {errors}. Name only servers that the runners can reach"
    )]
    TooFewAnswers { errors: String, may_be_busy: bool },
    #[error(
        "there is no majority among the NTP servers: {servers} are {:.1?} apart, which is too much for \
         --max-clock-error",
        span.error_parts.server_distance.to_std().unwrap_or_default()
    )]
    NoMajority {
        servers: String,
        /// The range that spans their last answers.
        span: Box<Measurement>,
    },
    /// The servers' last answers have a majority, but the new ones give no time that it supports.
    #[error("the NTP servers that still respond contradict the others")]
    Outvoted,
    #[error("it is not synchronised, according to the kernel: set NTP servers with --ntp")]
    KernelUnsynchronised,
    #[error("the kernel does not know how far off it may be: set NTP servers with --ntp")]
    UnknownToKernel,
    #[error("this machine's clock says {0}: correct it, or set NTP servers with --ntp")]
    InThePast(DateTime<Utc>),
    #[error(
        "it may be off by {error:.1?}, but only {max_error:?} is allowed (--max-clock-error). The largest part is \
         {largest_part}"
    )]
    TooUncertain { error: Duration, max_error: Duration, largest_part: ErrorPart },
    #[error("it disagrees with the other runners' clocks: compare them with `tminus-agent clock`")]
    Contradicted,
}

/// The current time: the earliest and the latest that it can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    pub earliest: DateTime<Utc>,
    pub latest: DateTime<Utc>,
    /// Which time lies between `earliest` and `latest`. If None, they are only what a clock shows that may be off by
    /// any amount.
    pub reference: Option<ClockReference>,
    /// What this machine's own clock shows.
    pub machine_time: DateTime<Utc>,
    /// The same without the clock's steps, as in the times of k6's samples.
    pub steady_time: DateTime<Utc>,
    /// Whether this machine's clock is more exact than the midpoint of `earliest` and `latest`, for example because
    /// chronyd sets it.
    pub is_machine_exact: bool,
    /// Why `earliest` and `latest` are so far apart.
    pub error_parts: ErrorParts,
}

impl Bounds {
    /// The time that this runner uses for its start.
    pub fn best_guess(&self) -> DateTime<Utc> {
        let is_machine_within_bounds = (self.earliest..=self.latest).contains(&self.machine_time);
        if self.is_machine_exact && is_machine_within_bounds {
            return self.machine_time;
        }
        self.midpoint()
    }

    pub fn midpoint(&self) -> DateTime<Utc> {
        self.earliest + (self.latest - self.earliest) / 2
    }

    /// What adds the most to [`error`](Self::error).
    pub fn largest_error_part(&self) -> ErrorPart {
        let machine_offset = (self.best_guess() - self.midpoint()).abs();
        ErrorParts { machine_offset, ..self.error_parts }.largest()
    }

    /// The largest possible error of the best guess. None if that is unknown.
    pub fn error(&self) -> Option<Duration> {
        self.reference?;
        let best_guess = self.best_guess();
        let error = (best_guess - self.earliest).max(self.latest - best_guess);
        Some(error.to_std().expect("`latest` is not before `earliest`"))
    }

    /// Fails if the error is known and larger than `max_error`. An unknown error passes, because it only occurs if the
    /// user's options allow an unchecked clock. So does any error by the API server, which only improves such a clock.
    pub fn within(self, max_error: Duration) -> Result<Self, ClockError> {
        if self.reference == Some(ClockReference::Utc)
            && let Some(error) = self.error()
            && error > max_error
        {
            let largest_part = self.largest_error_part();
            return Err(ClockError::TooUncertain { error, max_error, largest_part });
        }
        Ok(self)
    }
}

/// What time it was when the raw clock was at zero. With the raw clock, this gives the time at any later moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Measurement {
    /// What the raw clock showed at the time of the measurement.
    pub made_at: TimeDelta,
    pub zero_time: ZeroTime,
    /// See [`Bounds::reference`].
    pub reference: Option<ClockReference>,
    /// See [`Bounds::is_machine_exact`].
    pub is_machine_exact: bool,
    /// What the error was made of at `made_at`. If measurements were combined, these are the parts of the latest one.
    pub error_parts: ErrorParts,
}

impl Measurement {
    /// The current time according to this measurement.
    pub fn now(&self) -> Bounds {
        let (raw, machine_time) = read_both_clocks();
        self.at(raw, machine_time)
    }

    /// The time at the moment when the raw clock and this machine's own clock show these values.
    pub(super) fn at(&self, raw: TimeDelta, machine_time: DateTime<Utc>) -> Bounds {
        let zero_time = self.zero_time_at(raw);
        Bounds {
            earliest: *zero_time.start() + raw,
            latest: *zero_time.end() + raw,
            reference: self.reference,
            machine_time,
            steady_time: steady_now(),
            is_machine_exact: self.is_machine_exact,
            error_parts: ErrorParts {
                drift: largest_drift(raw - self.made_at),
                ..self.error_parts
            },
        }
    }

    /// `zero_time`, widened by how far the raw clock can have drifted between the measurement and the moment when it
    /// shows `raw`.
    pub(super) fn zero_time_at(&self, raw: TimeDelta) -> ZeroTime {
        widened_by_drift(&self.zero_time, raw - self.made_at)
    }

    /// Combines this measurement with an earlier one. The result is at least as exact as either of them.
    pub fn combined_with(self, earlier: &Self) -> Self {
        if self.reference.is_none() || self.reference != earlier.reference {
            return self;
        }
        // They may contradict each other, for example because the raw clock stopped while this virtual machine was
        // suspended. Only the new one can then be right.
        self.overlap_with(earlier).unwrap_or(self)
    }

    /// The times that both measurements allow. None if they contradict each other.
    pub(super) fn overlap_with(&self, earlier: &Self) -> Option<Self> {
        // Compare both ranges as of the more recent measurement. Despite its name, that can be `earlier`, because
        // measurements can run concurrently.
        let made_at = self.made_at.max(earlier.made_at);
        let this = self.zero_time_at(made_at);
        let other = earlier.zero_time_at(made_at);
        let start = *this.start().max(other.start());
        let end = *this.end().min(other.end());
        (start <= end).then_some(Self { made_at, zero_time: start..=end, ..*self })
    }
}

/// What is still known of `zero_time` once this much time has passed.
pub fn widened_by_drift(zero_time: &ZeroTime, passed: TimeDelta) -> ZeroTime {
    let drift = largest_drift(passed);
    let earliest = *zero_time.start() - drift;
    let latest = *zero_time.end() + drift;
    earliest..=latest
}

/// How much a Linux clock can drift in this time.
pub fn largest_drift(passed: TimeDelta) -> TimeDelta {
    passed * DRIFT_PPM / 1_000_000
}

/// What the raw clock shows: how long ago it was at zero.
pub fn raw_now() -> TimeDelta {
    read_clock(ClockId::CLOCK_MONOTONIC_RAW)
}

pub fn read_both_clocks() -> BothClocks {
    read_with_machine_time(ClockId::CLOCK_MONOTONIC_RAW)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::error_parts::Cause;

    /// A measurement that was made `seconds_ago`. It puts the raw clock's zero at `middle` ms after 1970, with an error
    /// of `error` ms.
    fn measurement(seconds_ago: i64, middle: i64, error: i64) -> Measurement {
        let time = |milliseconds| DateTime::UNIX_EPOCH + TimeDelta::milliseconds(milliseconds);
        Measurement {
            made_at: TimeDelta::seconds(1000 - seconds_ago),
            zero_time: time(middle - error)..=time(middle + error),
            reference: Some(ClockReference::Utc),
            is_machine_exact: false,
            error_parts: ErrorParts::default(),
        }
    }

    #[test]
    fn the_bounds_drift_apart_by_half_a_millisecond_a_second() {
        let mut measurement = measurement(0, 0, 0);
        measurement.made_at = raw_now() - TimeDelta::seconds(60);
        let error = measurement.now().error().unwrap();
        assert!(error >= Duration::from_millis(30), "{error:?}");
        assert!(measurement.now().within(Duration::from_millis(29)).is_err());
        assert_eq!(measurement.now().largest_error_part().cause, Cause::Drift);
    }

    #[test]
    fn a_measurement_never_makes_the_time_less_exact() {
        let previous = measurement(20, 0, 10);
        // The error of the previous measurement has grown by 20 s × 500 ppm = 10 ms, to 20 ms.
        for (latest, expected) in [
            (measurement(0, 0, 45), measurement(0, 0, 20)),
            (measurement(0, 0, 5), measurement(0, 0, 5)),
            (measurement(0, 30, 20), measurement(0, 15, 5)),
            // These two contradict each other.
            (measurement(0, 50, 20), measurement(0, 50, 20)),
        ] {
            assert_eq!(latest.combined_with(&previous), expected);
        }
    }

    #[test]
    fn a_machine_whose_clock_is_kept_well_starts_by_it_unless_the_servers_contradict_it() {
        let time = |milliseconds| DateTime::UNIX_EPOCH + TimeDelta::milliseconds(milliseconds);
        // In ms: what this machine's clock shows, the best guess and its error. The servers say 10 to 20 ms.
        for (machine, is_machine_exact, best_guess, error) in
            [(12, true, 12, 8), (12, false, 15, 5), (21, true, 15, 5)]
        {
            let bounds = Bounds {
                earliest: time(10),
                latest: time(20),
                reference: Some(ClockReference::Utc),
                machine_time: time(machine),
                steady_time: time(machine),
                is_machine_exact,
                error_parts: ErrorParts::default(),
            };
            assert_eq!(bounds.best_guess(), time(best_guess));
            assert_eq!(bounds.error(), Some(Duration::from_millis(error)));
        }
    }
}
