//! Finds the time in UTC, or else reads this machine's clock as it is.
//!
//! The clock is measured regularly, by asking NTP servers or the kernel, which also report their possible error. All
//! measurements are combined: the true time is in the range where they overlap. If the NTP servers have no majority
//! before the start, the range that spans their answers replaces all earlier measurements.
//!
//! If chronyd or a PTP daemon sets this machine's own clock, that clock is more exact than any NTP server's answer.
//! Runners then use it unless the servers contradict it, so all pods on a node use the same clock.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chrono::TimeDelta;
use program::steady_clock::sum_of_steps;
use program::{lock, warn_once};
use protocol::store::jitter::with_jitter_from;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::host::Host;
use super::measurement::{Bounds, ClockError, Measurement};
use super::ntp::{self, Effort};
use super::pacing::{self, Occasion};
use super::source::Source;
use super::{DEFAULT_MAX_ERROR, ResumedAt, kernel};
use crate::agent_options::{ClockSource, TimeSource};

const SERVER_TIMEOUT: Duration = Duration::from_secs(1);
/// A cloud's server answers within milliseconds. Elsewhere there is silence, and k6 should not wait for that.
const FIRST_CLOUD_TIMEOUT: Duration = Duration::from_millis(50);
/// All runners get their settings at the same moment, and must not ask in step.
const MAX_FIRST_REQUEST_DELAY: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long to wait for the clock to be accurate enough. A node that has just booted needs a few seconds to set it.
const PATIENCE: Duration = Duration::from_secs(30);
/// Forty runners behind one address need up to three minutes to get an answer each from NTPsec.
const PATIENCE_WITH_BUSY_SERVER: Duration = Duration::from_mins(4);
/// Resuming k6 takes about as long.
const USEFUL_GAIN_AT_START: Duration = Duration::from_micros(100);
/// The scheduler does not notice a smaller difference between two runners' clocks.
const MIN_STEP: TimeDelta = TimeDelta::milliseconds(500);
const STEP_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long after the last runner is ready the start plan usually arrives, at the latest.
const MAX_PLAN_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct UtcSource<H> {
    host: H,
    ntp: ntp::Client<H>,
    source: TimeSource,
    /// The largest error with which a runner may start.
    pub max_error: Duration,
    /// Whether a runner may start with an unknown clock error.
    error_bound: ErrorBound,
    /// Whether the runners can compare their clocks through the API server instead.
    has_substitute: bool,
    has_cloud_server: AtomicBool,
    resumed_at: ResumedAt,
    /// The measurement in use, or why there is none.
    measurement: Mutex<Result<Measurement, ClockError>>,
    /// Set while the NTP servers have no majority, and are too far apart. No runner starts meanwhile.
    tie: Mutex<Option<ClockError>>,
    /// See [`UtcSource::follow_steps`].
    followed_steps: Mutex<TimeDelta>,
}

/// Whether a runner needs an upper bound for its clock's error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ErrorBound {
    /// No runner may start unless its clock's error is known.
    Required,
    /// If there is no measurement with a known and small error, use this machine's clock, whatever its error.
    Preferred,
    /// The user chose this machine's clock, whatever its error.
    NotNeeded,
}

impl<H: Host + Clone> Source for UtcSource<H> {
    async fn keep_measuring(&self) -> ! {
        let mut is_fresh = self.measurement().is_ok();
        loop {
            let pause = if self.resumed_at.get().is_some() {
                self.with_jitter(pacing::MAX_INTERVAL)
            } else if !is_fresh && self.error_bound == ErrorBound::Required {
                // A busy server is not asked until its own pause is over.
                self.with_jitter(RETRY_DELAY)
            } else {
                let headroom = self
                    .max_error
                    .saturating_sub(self.possible_error(&self.measurement()));
                pacing::time_until_stale(headroom, &mut self.host.random())
            };
            sleep(pause).await;
            let latest = self.ask_source(self.rough_effort()).await;
            let is_tie = matches!(latest, Err(ClockError::NoMajority { .. }));
            if is_tie && self.resumed_at.get().is_some() {
                // It must not move the time of a running test.
                continue;
            }
            is_fresh = self.take_in(latest).is_ok();
        }
    }

    async fn wait_until_ready(&self, explain: impl Fn(&str)) -> Result<(), ClockError> {
        let began = Instant::now();
        let mut patience = PATIENCE;
        let mut explained = None;
        while let Err(error) = self.make_accurate().await {
            if matches!(
                error,
                ClockError::Busy(_) | ClockError::TooFewAnswers { may_be_busy: true, .. }
            ) {
                patience = PATIENCE_WITH_BUSY_SERVER;
            }
            if began.elapsed() > patience {
                return Err(error);
            }
            if explained.as_ref() != Some(&error) {
                explain(&format!("clock: {error}"));
            }
            explained = Some(error);
            sleep(self.with_jitter(RETRY_DELAY)).await;
        }
        Ok(())
    }

    async fn measure_before_start(&self, time_left: Duration) {
        if !time_left.is_zero() {
            self.measure_exactly(time_left).await;
        }
    }

    /// There is none while the NTP servers are too far apart.
    fn measurement(&self) -> Result<Measurement, ClockError> {
        if let Some(tie) = lock(&self.tie).clone() {
            return Err(tie);
        }
        self.measurement_in_use()
    }
}

impl<H: Host + Clone> UtcSource<H> {
    pub fn new(options: &ClockSource, host: H, resumed_at: ResumedAt) -> Self {
        let error_bound = if options.require_ntp {
            ErrorBound::Required
        } else if options.ntp == TimeSource::None {
            ErrorBound::NotNeeded
        } else if matches!(options.ntp, TimeSource::Auto | TimeSource::ApiServer)
            && options.max_clock_error.is_none()
        {
            ErrorBound::Preferred
        } else {
            // The user set NTP servers or `--max-clock-error`, and so expects the clock to be checked.
            ErrorBound::Required
        };
        Self {
            ntp: ntp::Client::new(host.clone()),
            host,
            source: options.ntp.clone(),
            max_error: options.max_clock_error.unwrap_or(DEFAULT_MAX_ERROR),
            error_bound,
            has_substitute: options
                .api_server
                .as_ref()
                .is_some_and(|server| server.runners > 1),
            has_cloud_server: AtomicBool::new(false),
            resumed_at,
            measurement: Mutex::new(Err(ClockError::NotReadYet)),
            tie: Mutex::default(),
            followed_steps: Mutex::new(sum_of_steps()),
        }
    }

    /// Call this before k6 starts. A reply that has to wait for the CPU has a large error.
    pub async fn measure_for_first_time(&self) {
        let mut effort = self.rough_effort();
        if matches!(self.source, TimeSource::Servers(_)) {
            sleep(self.with_jitter(MAX_FIRST_REQUEST_DELAY)).await;
        } else if self.error_bound == ErrorBound::Preferred {
            effort.timeout = FIRST_CLOUD_TIMEOUT;
        }
        self.take_in(self.ask_source(effort).await).ok();
    }

    /// Whether the user has left the source of time open, and no cloud's server has answered.
    pub fn needs_substitute(&self) -> bool {
        self.error_bound == ErrorBound::Preferred && !self.has_cloud_server.load(Ordering::Relaxed)
    }

    /// Replaces a measurement whose error is too large.
    async fn make_accurate(&self) -> Result<Bounds, ClockError> {
        if matches!(self.check(), Err(ClockError::TooUncertain { .. })) {
            self.measure_roughly().await?;
        }
        self.check()
    }

    /// Measures the clock as exactly as the start needs it. That takes at most a second, and at most `time_left`.
    async fn measure_exactly(&self, time_left: Duration) {
        let effort = Effort {
            occasion: Occasion::LastBeforeStart,
            useful_gain: USEFUL_GAIN_AT_START,
            timeout: SERVER_TIMEOUT.min(time_left),
        };
        self.take_in(self.ask_source(effort).await).ok();
    }

    /// Measures the clock for a caller that will not keep measuring, and so would never get past a silent address.
    pub async fn measure_once(&self) {
        self.measure_exactly(Duration::MAX).await;
        if self.measurement().is_err() && self.ntp.has_another_address_to_try() {
            self.measure_exactly(Duration::MAX).await;
        }
    }

    async fn measure_roughly(&self) -> Result<(), ClockError> {
        self.take_in(self.ask_source(self.rough_effort()).await)
    }

    fn rough_effort(&self) -> Effort {
        Effort {
            occasion: Occasion::Regular,
            useful_gain: self.max_error / 2,
            timeout: SERVER_TIMEOUT,
        }
    }

    /// Fails if the source has not given the time. An earlier measurement then stays in use.
    fn take_in(&self, latest: Result<Measurement, ClockError>) -> Result<(), ClockError> {
        debug!(?latest, "clock");
        if let Err(ClockError::NoMajority { span, .. }) = &latest
            && self.now_by(span).within(self.max_error).is_ok()
        {
            *lock(&self.tie) = None;
            // An earlier measurement may be from a wrong server alone, so it must not narrow the span.
            *lock(&self.measurement) = Ok(Measurement::clone(span));
            return Ok(());
        }
        match &latest {
            Ok(_) => *lock(&self.tie) = None,
            Err(tie @ ClockError::NoMajority { .. }) => *lock(&self.tie) = Some(tie.clone()),
            Err(_) => {}
        }
        let mut measurement = lock(&self.measurement);
        let outcome = latest.clone().map(drop);
        *measurement = self.choose(latest, &measurement);
        outcome
    }

    async fn ask_source(&self, effort: Effort) -> Result<Measurement, ClockError> {
        match &self.source {
            TimeSource::Servers(servers) => self.ntp.measure(servers, effort).await,
            // Ask the cloud provider's NTP server. Without one, ask the kernel how exact this machine's clock is.
            TimeSource::Auto => match self.ntp.measure_by_cloud(effort).await {
                Some(measurement) => {
                    self.has_cloud_server.store(true, Ordering::Relaxed);
                    Ok(measurement)
                }
                None => kernel::measure(),
            },
            TimeSource::ApiServer => kernel::measure(),
            TimeSource::None => {
                let measurement = self.unchecked_clock()?;
                if self.error_bound == ErrorBound::Required {
                    // The user combined `--ntp none` with `--require-ntp`, but this reading's error is unknown.
                    return Err(ClockError::NotMeasured);
                }
                Ok(measurement)
            }
        }
    }

    /// Returns the measurement to use from now on, given the `latest` one and the `previous` one that was in use.
    fn choose(
        &self,
        latest: Result<Measurement, ClockError>,
        previous: &Result<Measurement, ClockError>,
    ) -> Result<Measurement, ClockError> {
        if self.error_bound == ErrorBound::NotNeeded {
            // This is only a reading of this machine's clock, so there is nothing to combine.
            return latest;
        }
        let combined = match (latest, previous) {
            (Ok(latest), Ok(previous)) => Ok(latest.combined_with(previous)),
            // Keep the previous measurement if no server answers this time.
            (Err(_), Ok(previous)) if previous.reference.is_some() => Ok(previous.clone()),
            // There is no previous measurement, or its error is unknown, so it is not worth keeping.
            (latest, _) => latest,
        };
        // A runner refuses to start if its error exceeds `max_error`, and the error keeps growing after a measurement.
        // So fall back to this machine's unchecked clock a little earlier, at 90% of `max_error`.
        let may_fall_back = self.error_bound == ErrorBound::Preferred;
        if may_fall_back && self.possible_error(&combined) > self.max_error * 9 / 10 {
            let reason = match combined {
                Ok(measurement) => {
                    // Leave out the numbers, or the warning would be a new one each time.
                    let cause = self.now_by(&measurement).largest_error_part().cause;
                    format!("its error is too large, mostly from {cause}")
                }
                Err(error) => error.to_string(),
            };
            if !(self.needs_substitute() && self.has_substitute) {
                warn_once(format!("this machine's clock is not measured: {reason}"));
            }
            return self.unchecked_clock();
        }
        combined
    }

    /// This machine's clock, without the steps since the last call of [`follow_steps`](Self::follow_steps).
    fn unchecked_clock(&self) -> Result<Measurement, ClockError> {
        let followed_steps = *lock(&self.followed_steps);
        kernel::clock_as_it_is(sum_of_steps() - followed_steps)
    }

    /// Makes an unchecked clock show what this machine's clock shows now, even if that has been set.
    ///
    /// Call this only when the scheduler is told the time. It compares the runners' clocks, and chooses the start time
    /// by them, so a runner that followed a step in secret would start apart from the others.
    pub fn follow_steps(&self) {
        *lock(&self.followed_steps) = sum_of_steps();
        let mut measurement = lock(&self.measurement);
        let is_unchecked = measurement
            .as_ref()
            .is_ok_and(|used| used.reference.is_none());
        if is_unchecked {
            *measurement = self.unchecked_clock();
        }
    }

    /// Waits until this machine's clock has been set since the last call of [`follow_steps`](Self::follow_steps), and
    /// then for a start time that the scheduler may just have chosen by the old clock.
    pub async fn wait_for_step(&self) {
        while (sum_of_steps() - *lock(&self.followed_steps)).abs() < MIN_STEP {
            sleep(STEP_CHECK_INTERVAL).await;
        }
        sleep(MAX_PLAN_DELAY).await;
    }

    /// NTP servers that are too far apart do not affect it, because they may have a majority again before the start.
    pub fn measurement_in_use(&self) -> Result<Measurement, ClockError> {
        lock(&self.measurement).clone()
    }

    /// Reads the clock, and fails if it is not accurate enough to start the test.
    pub fn check(&self) -> Result<Bounds, ClockError> {
        self.now_by(&self.measurement()?).within(self.max_error)
    }

    pub fn now_by(&self, measurement: &Measurement) -> Bounds {
        let (raw, machine_time) = self.host.read_both_clocks();
        measurement.at(raw, machine_time)
    }

    /// How far off the current time can be according to this measurement. [`Duration::MAX`] if that is unknown, or if
    /// there is no measurement.
    fn possible_error(&self, measurement: &Result<Measurement, ClockError>) -> Duration {
        match measurement {
            Ok(measurement) => self.now_by(measurement).error().unwrap_or(Duration::MAX),
            Err(_) => Duration::MAX,
        }
    }

    fn with_jitter(&self, longest: Duration) -> Duration {
        with_jitter_from(longest, &mut self.host.random())
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;
    use protocol::ClockReference;

    use super::*;
    use crate::clock::error_parts::ErrorParts;
    use crate::clock::host::RealHost;

    #[test]
    fn a_measurement_without_an_answer_changes_nothing() {
        let options = ClockSource {
            ntp: TimeSource::Servers(Vec::new()),
            max_clock_error: Some(Duration::from_millis(50)),
            require_ntp: false,
            api_server: None,
        };
        let clock = UtcSource::new(&options, RealHost, ResumedAt::default());
        let zero_time = DateTime::UNIX_EPOCH;
        let previous = Ok(Measurement {
            made_at: TimeDelta::zero(),
            zero_time: zero_time..=zero_time,
            reference: Some(ClockReference::Utc),
            is_machine_exact: false,
            error_parts: ErrorParts::default(),
        });
        assert_eq!(clock.choose(Err(ClockError::Outvoted), &previous), previous);
    }
}
