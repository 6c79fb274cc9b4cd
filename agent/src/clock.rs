//! Finds the time of the run, and its possible error: the earliest and the latest time that it can be now.
//!
//! There are two [sources](Source) of that time. [One](utc_source) has UTC from NTP servers or the kernel, or else this
//! machine's unchecked clock. If no NTP server is named or found, the runners of a cluster also agree on a time through
//! its [API server](api_server). That time takes the place of the first once the start plan is there. The two are never
//! combined.

mod addresses;
mod api_progress;
mod api_request;
mod api_sampling;
mod api_server;
mod common_time;
mod error_parts;
mod host;
mod kernel;
mod majority;
mod measurement;
mod ntp;
mod ntp_answer;
mod pacing;
#[cfg(test)]
mod simulated_nodes;
#[cfg(test)]
mod simulated_starts;
mod source;
mod ticks;
mod utc_source;

use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join;
use program::lock;
use protocol::{Phase, ReportedClock, StartPlan};

use crate::agent_options::ClockSource;
use host::RealHost;
pub use measurement::{Bounds, ClockError, Measurement, largest_drift};
use source::Source;
use utc_source::UtcSource;

/// The largest clock error with which a runner may start, unless the user sets another one.
const DEFAULT_MAX_ERROR: Duration = Duration::from_millis(50);

/// What the clock showed when this runner resumed its paused k6. Empty before that.
#[derive(Debug, Clone, Default)]
pub struct ResumedAt(Arc<Mutex<Option<Bounds>>>);

impl ResumedAt {
    pub fn get(&self) -> Option<Bounds> {
        *self.lock()
    }

    /// Hold this while resuming k6. On a busy machine, a short test can be over before the resuming thread runs again,
    /// and [`get`](Self::get) must not say then that it never started.
    pub fn lock(&self) -> MutexGuard<'_, Option<Bounds>> {
        lock(&self.0)
    }
}

/// A clock that is measured regularly. Clones share their measurements.
#[derive(Debug, Clone)]
pub struct Clock {
    utc: Arc<UtcSource<RealHost>>,
    api_server: Arc<api_server::Client<RealHost>>,
    pub resumed_at: ResumedAt,
}

impl Clock {
    pub fn new(options: &ClockSource) -> Self {
        let resumed_at = ResumedAt::default();
        Self {
            utc: Arc::new(UtcSource::new(options, RealHost, resumed_at.clone())),
            api_server: Arc::new(api_server::Client::new(RealHost, options.api_server.clone())),
            resumed_at,
        }
    }

    /// The largest error with which a runner may start.
    pub fn max_error(&self) -> Duration {
        self.utc.max_error
    }

    /// Call this before k6 starts.
    pub async fn measure_for_first_time(&self) {
        self.utc.measure_for_first_time().await;
        self.choose_source();
    }

    /// Leaves the API server alone, unless the time is to come from there.
    fn choose_source(&self) {
        if !self.utc.needs_substitute() {
            self.api_server.abandon();
        }
    }

    /// See [`Source::keep_measuring`].
    pub async fn keep_measuring(&self) -> ! {
        tokio::select! {
            never = self.utc.keep_measuring() => never,
            never = self.api_server.keep_measuring() => never,
        }
    }

    /// See [`Source::wait_until_ready`]. Once `plan_arrival` is complete, this runner is a latecomer, and hurries.
    pub async fn wait_until_ready(
        &self,
        plan_arrival: impl Future<Output = ()>,
        explain: impl Fn(&str),
    ) -> Result<(), ClockError> {
        self.utc.wait_until_ready(&explain).await?;
        let coming_late = async {
            plan_arrival.await;
            self.api_server.hurry();
            pending().await
        };
        tokio::select! {
            ready = self.api_server.wait_until_ready(&explain) => ready,
            never = coming_late => never,
        }
    }

    /// Makes this clock show the time that the start plan is meant by.
    pub fn adopt(&self, plan: &StartPlan) {
        self.api_server.adopt(plan.common_offset);
    }

    /// See [`Source::measure_before_start`].
    pub async fn measure_before_start(&self, time_left: Duration) {
        let by_utc = self.utc.measure_before_start(time_left);
        join(by_utc, self.api_server.measure_before_start(time_left)).await;
        self.choose_source();
    }

    /// Measures the clock for a caller that will not keep measuring, and fails if it is not accurate enough for a start.
    pub async fn measure_once(&self) -> Result<Bounds, ClockError> {
        self.utc.measure_once().await;
        self.utc.check()
    }

    /// See [`Source::measurement`].
    pub fn measurement(&self) -> Result<Measurement, ClockError> {
        self.api_server
            .measurement()
            .or_else(|_| self.utc.measurement())
    }

    /// The earliest and the latest time that it can be now, for reports and waits.
    pub fn now(&self) -> Result<Bounds, ClockError> {
        let in_use = self
            .api_server
            .measurement()
            .or_else(|_| self.utc.measurement_in_use());
        Ok(in_use?.now())
    }

    /// What the report of a runner in this `phase` says about its clock. Call this only for a report that is then sent.
    pub fn read_for_report(&self, phase: Phase) -> ReportedClock {
        let waits_for_start_time = phase <= Phase::Ready;
        if waits_for_start_time {
            self.choose_source();
            self.utc.follow_steps();
        }
        let mut reported = self.api_server.findings();
        // Without the API server's answer, the scheduler would take a clock for wrong that is about to be corrected.
        let is_time_premature = phase == Phase::Starting && !self.api_server.has_first_answer();
        if !is_time_premature && let Ok(now) = self.now() {
            let time = now.best_guess();
            reported.written_at = Some(time);
            reported.moved_milliseconds = Some((time - now.steady_time).num_milliseconds());
            reported.correction_milliseconds = Some((time - now.machine_time).num_milliseconds());
        }
        reported
    }

    /// See [`UtcSource::wait_for_step`].
    pub async fn wait_for_step(&self) {
        self.utc.wait_for_step().await;
    }
}
