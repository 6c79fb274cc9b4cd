//! What goes in and out of [`NumberSource::finish`](super::numbers::NumberSource::finish), after k6 has exited.

use std::time::Duration;

use chrono::{DateTime, Utc};
use protocol::{ReportedNumbers, RunnerShortage};
use tokio::time::Instant;

use crate::k6::K6Exit;

/// What the result needs to know about the load, besides its samples.
pub struct EndedLoad<'a> {
    pub k6_exit: &'a K6Exit,
    /// The earliest that k6 can have resumed, in the steady time.
    pub resumed_at: DateTime<Utc>,
    /// When the agent saw that it was over. None if k6 exited before that.
    pub ended_at: Option<Instant>,
    /// The share of the test's time in which this runner took part.
    pub share_of_time: f64,
    /// Each is zero unless the agent ran that function.
    pub setup_took: Duration,
    pub teardown_took: Duration,
}

/// The default is for a runner that has no numbers.
#[derive(Default)]
pub struct FinalNumbers {
    /// For the last report.
    pub reported: ReportedNumbers,
    /// Why they lack the result.
    pub packing_error: Option<String>,
    pub shortage_of_connections: Option<RunnerShortage>,
    /// The thresholds with abortOnFail that fail for this runner's samples, such as `checks rate>0.9`.
    pub failed_aborting_thresholds: Vec<String>,
    /// Whether the agent evaluates the thresholds instead of k6, and one failed or cannot be evaluated.
    pub agent_finds_failed_threshold: bool,
    /// Whether k6 has missed the wrong thresholds, because its rates lack the time of setup() and teardown().
    pub has_k6_missed_wrongly: bool,
    /// Whether k6 began an iteration. None unless it was resumed, and measured.
    pub has_iterations: Option<bool>,
    /// Whether this runner should call handleSummary() for the whole test.
    pub is_chosen_for_summary: bool,
}
