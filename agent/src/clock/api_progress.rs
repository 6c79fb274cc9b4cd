//! How far a runner has come with the API server's time, and how much more it may ask and wait.

use std::time::Duration;

use protocol::{NodeOffset, Uncompared};
use tokio::time::Instant;

use super::api_request::NoSample;
use super::common_time::CommonTime;

/// Until the runner is ready.
const FIRST_SAMPLES: usize = 100;
const SAMPLES_OF_RENEWAL: usize = 12;
const MAX_RECONNECTS: usize = 20;
/// How long a runner that is otherwise ready waits for this measurement. A clock in doubt usually takes 5 s.
const MAX_DELAY: Duration = Duration::from_secs(15);
const MAX_DELAY_WITHOUT_SAMPLE: Duration = Duration::from_millis(3700);

#[derive(Debug, Default)]
pub struct State {
    pub time: CommonTime,
    pub progress: Progress,
    pub samples_left: usize,
    pub reconnects_left: usize,
    pub refusals_in_row: usize,
    pub last_failure: Option<NoSample>,
    /// When this runner may next ask: for its turn, or after the server was away.
    pub turn: Option<Instant>,
    pub is_latecomer: bool,
    /// Whether this runner had a sample when it became ready. A later one may not reach the scheduler before the plan.
    pub has_voted: bool,
    /// Why this runner has given up, or has not even begun.
    pub uncompared: Option<Uncompared>,
    /// [`CommonTime::corrected_offset`] at the last measurement before the start.
    pub offset_at_start: Option<NodeOffset>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Progress {
    #[default]
    Confirming,
    InDoubt,
    Renewals,
    /// No further requests are sent.
    Stopped,
}

impl State {
    pub fn new() -> Self {
        Self {
            samples_left: FIRST_SAMPLES,
            reconnects_left: MAX_RECONNECTS,
            ..Self::default()
        }
    }

    pub fn stopped(uncompared: Option<Uncompared>) -> Self {
        Self { progress: Progress::Stopped, uncompared, ..Self::default() }
    }

    /// Each step may connect anew, unless the named server has never answered.
    pub fn begin_step(&mut self, progress: Progress) {
        self.progress = self.progress.max(progress);
        if self.time.server_time().is_some() {
            self.reconnects_left = MAX_RECONNECTS;
        }
    }

    pub fn begin_renewal(&mut self) {
        self.samples_left = SAMPLES_OF_RENEWAL;
        self.reconnects_left = MAX_RECONNECTS;
    }

    /// When a runner stops waiting for the measurement. The delay begins anew with its turn.
    pub fn end_of_delay(&self, waiting_since: Instant) -> Instant {
        let since = self
            .turn
            .map_or(waiting_since, |turn| turn.max(waiting_since));
        let has_sample = self.time.server_time().is_some();
        since + if has_sample { MAX_DELAY } else { MAX_DELAY_WITHOUT_SAMPLE }
    }

    pub fn is_past_first_measurement(&self) -> bool {
        self.progress >= Progress::Renewals
    }

    pub fn has_first_answer(&self) -> bool {
        let has_failed = self
            .last_failure
            .as_ref()
            .is_some_and(|why| *why != NoSample::OtherServer);
        self.time.server_time().is_some() || has_failed || self.is_past_first_measurement()
    }

    pub fn may_ask(&self, requests: usize) -> bool {
        self.samples_left >= requests
            && self.progress != Progress::Stopped
            && !self.time.is_contradicted()
    }

    /// None if this runner's clock has been compared, or still can be.
    pub fn why_uncompared(&self) -> Option<Uncompared> {
        if self.uncompared.is_some() || self.time.run_time().is_some() {
            self.uncompared
        } else if self.time.is_contradicted() {
            Some(Uncompared::Contradictory)
        } else if self.time.server_time().is_none() {
            self.last_failure.as_ref().map(Uncompared::from)
        } else {
            None
        }
    }
}
