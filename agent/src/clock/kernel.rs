//! This machine's own clock. A time daemon such as chronyd may set it, and report its largest error to the kernel.

use chrono::{DateTime, TimeDelta, Utc};
use protocol::ClockReference;

use super::error_parts::ErrorParts;
use super::measurement::{ClockError, Measurement, read_both_clocks};

/// This day is in the past, so a clock that shows an earlier time was never set.
const MIN_PLAUSIBLE_TIME: DateTime<Utc> =
    DateTime::from_timestamp_secs(1_767_225_600).expect("this is 2026-01-01");
/// This is added to the error that the kernel knows. chronyd corrects the clock gradually by changing its speed, and
/// the kernel does not know how much of the last correction is still to come.
const MARGIN: TimeDelta = TimeDelta::milliseconds(10);

/// Uses this machine's clock as it is, with an unknown error. Fails if it was never set.
///
/// `ignored_steps`: how far the clock was set forward by steps that do not count.
pub fn clock_as_it_is(ignored_steps: TimeDelta) -> Result<Measurement, ClockError> {
    // The raw clock counts from about when the machine booted. `zero_time` is the UTC time at which it showed zero.
    let (raw_clock, machine_time) = read_both_clocks();
    let now = machine_time - ignored_steps;
    if now < MIN_PLAUSIBLE_TIME {
        return Err(ClockError::InThePast(now));
    }
    let zero_time = now - raw_clock;
    Ok(Measurement {
        made_at: raw_clock,
        // The width of this range normally shows the clock's error.
        zero_time: zero_time..=zero_time,
        reference: None,
        // This means "prefer this machine's clock": no better one is known, and all runners here share it.
        is_machine_exact: true,
        error_parts: ErrorParts::default(),
    })
}

/// Whether chronyd or a PTP daemon sets this machine's clock, so that its error is only microseconds.
pub fn is_clock_exact() -> bool {
    read_state().is_some_and(|timex| !is_corrected_by_kernel(&timex))
}

/// Whether the time daemon leaves it to the kernel to correct the clock, as systemd-timesyncd and ntpd do. The more
/// exact chronyd and PTP daemons change the clock's speed themselves.
fn is_corrected_by_kernel(timex: &libc::timex) -> bool {
    timex.status & libc::STA_PLL != 0
}

/// The clock's largest possible error according to the kernel. None if that is unknown.
fn largest_error(timex: &libc::timex) -> Option<TimeDelta> {
    // A daemon that measures the clock's error sets both fields, in microseconds. The kernel then increases `maxerror`
    // as time passes.
    let estimated_error = timex.esterror;
    let max_error = timex.maxerror;
    // systemd-timesyncd does not measure the error, and sets both fields to 0. chronyd can also report an estimate of
    // 0, for an error below a microsecond, but it does not let the kernel correct the clock.
    let is_timesyncd = estimated_error == 0 && is_corrected_by_kernel(timex);
    // ptp4l does not measure the error either. It resets `maxerror`, but leaves `esterror` at its initial 16 s.
    let is_ptp4l = estimated_error > max_error;
    if is_timesyncd || is_ptp4l {
        return None;
    }
    let parts = error_parts(timex);
    Some(parts.kernel_max_error + parts.pending_correction + MARGIN)
}

fn error_parts(timex: &libc::timex) -> ErrorParts {
    // The kernel corrects the clock gradually. `offset` is how much of the correction is still to come.
    let is_in_nanoseconds = timex.status & libc::STA_NANO != 0;
    let pending_correction = if is_in_nanoseconds {
        TimeDelta::nanoseconds(timex.offset)
    } else {
        TimeDelta::microseconds(timex.offset)
    };
    ErrorParts {
        kernel_max_error: TimeDelta::microseconds(timex.maxerror),
        pending_correction: pending_correction.abs(),
        ..ErrorParts::default()
    }
}

/// What the kernel knows about this machine's clock. None if no daemon sets it.
fn read_state() -> Option<libc::timex> {
    // SAFETY: all zeroes is a valid timex.
    let mut timex: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: a whole timex is passed, and adjtimex(2) only reads the clock's state, because `modes` is 0.
    let state = unsafe { libc::adjtimex(&raw mut timex) };
    let has_succeeded = state >= 0;
    let is_synchronised = has_succeeded && state != libc::TIME_ERROR;
    is_synchronised.then_some(timex)
}

/// Uses this machine's clock with the error that the kernel knows. Fails if the kernel knows none.
pub fn measure() -> Result<Measurement, ClockError> {
    let timex = read_state().ok_or(ClockError::KernelUnsynchronised)?;
    let error = largest_error(&timex).ok_or(ClockError::UnknownToKernel)?;
    let mut measurement = clock_as_it_is(TimeDelta::zero())?;
    // So far, the range `zero_time` is a single instant. Widen it by the error on both sides.
    let zero_time = *measurement.zero_time.start();
    measurement.zero_time = (zero_time - error)..=(zero_time + error);
    measurement.reference = Some(ClockReference::Utc);
    measurement.error_parts = error_parts(&timex);
    Ok(measurement)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::error_parts::Cause;

    #[test]
    fn the_largest_part_of_the_error_is_named() {
        for (daemon, largest, offset, cause) in [
            ("chronyd, 1000 s after its last update", 502_000, 0, Cause::KernelMaxError),
            ("ntpd, which has just started", 500, -200_000, Cause::PendingCorrection),
        ] {
            // SAFETY: all zeroes is a valid timex.
            let mut timex: libc::timex = unsafe { std::mem::zeroed() };
            timex.maxerror = largest;
            timex.offset = offset;
            assert_eq!(error_parts(&timex).largest().cause, cause, "{daemon}");
        }
    }

    #[test]
    fn only_a_daemon_that_measures_the_error_is_believed() {
        for (daemon, estimated, largest, offset, status, milliseconds) in [
            ("chronyd", 20, 2_000, 0, libc::STA_NANO, Some(12)),
            ("chronyd beside an exact server", 0, 40, 0, libc::STA_NANO, Some(10)),
            ("ntpd", 500, 500, 200_000, libc::STA_PLL, Some(210)),
            ("ntpd", 500, 500, -200_000_000, libc::STA_PLL | libc::STA_NANO, Some(210)),
            ("timesyncd", 0, 0, 200_000_000, libc::STA_PLL | libc::STA_NANO, None),
            ("timesyncd, 30 s later", 0, 15_000, 100, libc::STA_PLL | libc::STA_NANO, None),
            ("ptp4l, 1 s later", 16_000_000, 500, 0, libc::STA_NANO, None),
        ] {
            // SAFETY: all zeroes is a valid timex.
            let mut timex: libc::timex = unsafe { std::mem::zeroed() };
            timex.esterror = estimated;
            timex.maxerror = largest;
            timex.offset = offset;
            timex.status = status;
            let error = largest_error(&timex).map(|error| error.num_milliseconds());
            assert_eq!(error, milliseconds, "{daemon}");
        }
    }
}
