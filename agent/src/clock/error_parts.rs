//! What a clock's possible error is made of, so that a user knows what to improve if it is too large.
//!
//! The parts only explain the error. The bounds of the time are never calculated from them.

use std::fmt::{self, Display};
use std::time::Duration;

use chrono::TimeDelta;

/// The causes of a measurement's error, and how much each one adds to it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ErrorParts {
    /// Half of the time that the NTP request and its reply were on their way.
    pub round_trip: TimeDelta,
    /// Half of the server's root delay.
    pub root_delay: TimeDelta,
    pub root_dispersion: TimeDelta,
    pub server_precision: TimeDelta,
    pub kernel_max_error: TimeDelta,
    pub pending_correction: TimeDelta,
    pub drift: TimeDelta,
    /// How far this machine's clock is from the middle of the measured range, if the runner starts by that clock.
    pub machine_offset: TimeDelta,
    /// How far apart the NTP servers are, if they have no majority. Half of it counts.
    pub server_distance: TimeDelta,
}

/// One of the [`ErrorParts`], as it is shown to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorPart {
    pub size: Duration,
    pub cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    RoundTrip,
    RootDelay,
    RootDispersion,
    ServerPrecision,
    KernelMaxError,
    PendingCorrection,
    Drift,
    MachineOffset,
    ServerDistance,
}

impl ErrorParts {
    pub fn largest(&self) -> ErrorPart {
        let mut largest = ErrorPart { size: Duration::ZERO, cause: Cause::RoundTrip };
        for (signed_size, cause) in [
            (self.round_trip, Cause::RoundTrip),
            (self.root_delay, Cause::RootDelay),
            (self.root_dispersion, Cause::RootDispersion),
            (self.server_precision, Cause::ServerPrecision),
            (self.kernel_max_error, Cause::KernelMaxError),
            (self.pending_correction, Cause::PendingCorrection),
            (self.drift, Cause::Drift),
            (self.machine_offset, Cause::MachineOffset),
            (self.server_distance / 2, Cause::ServerDistance),
        ] {
            let size = signed_size.to_std().unwrap_or_default();
            if size > largest.size {
                largest = ErrorPart { size, cause };
            }
        }
        largest
    }
}

impl Display for ErrorPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1?} from {}", self.size, self.cause)
    }
}

/// The cause, and what to do about it.
impl Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::RoundTrip => "the round trip to the NTP server: set closer servers with --ntp",
            Self::RootDelay => {
                "the NTP server's root delay: set servers that are closer to their reference clock with --ntp"
            }
            Self::RootDispersion => {
                "the NTP server's root dispersion, which is the error that it reports itself (often seconds on \
                 Windows): set other servers with --ntp"
            }
            Self::ServerPrecision => {
                "the precision of the NTP server's clock: set other servers with --ntp"
            }
            Self::KernelMaxError => {
                "the kernel's maxerror, which grows by 0.5ms a second between the time daemon's updates: set NTP \
                 servers with --ntp, or make the daemon poll more often"
            }
            Self::PendingCorrection => {
                "a correction that the time daemon has not finished: wait, or set NTP servers with --ntp"
            }
            Self::Drift => {
                "possible drift since the last measurement: check that the NTP servers still respond, with \
                 `tminus-agent clock`"
            }
            Self::MachineOffset => {
                "the difference between this machine's clock and the NTP servers: set the servers that its time \
                 daemon uses with --ntp"
            }
            Self::ServerDistance => {
                "NTP servers that are twice as far apart, and have no majority: set others, or more, with --ntp"
            }
        })
    }
}
