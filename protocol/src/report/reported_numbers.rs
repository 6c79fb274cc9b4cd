//! The part of a report that depends on where the runner's numbers come from.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::clean::{clean_count, first_clean_line};
use super::{IMPOSSIBLE_SECOND, is_false};
use crate::{
    ClockSteps, FailureThreshold, Highlights, Interval, LoadDetails, LoggedErrors, MAX_THRESHOLDS,
    MissingTotals, RunnerTotals, WorkOverTime,
};

/// How many seconds of live metrics are kept when a report is read. A real agent sends at most the last 12.
const MAX_RECENT_SECONDS: usize = 60;

#[derive(Debug, Clone, Default, PartialEq)]
pub enum ReportedNumbers {
    /// A report does not name its mode, so this can be a runner of either.
    #[default]
    NoneYet,
    Measured(Box<MeasuredNumbers>),
    /// With `--start-only`.
    Counted(Box<CountedNumbers>),
}

/// What a runner knows from each of k6's samples.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MeasuredNumbers {
    /// Why `k6 archive` failed, if k6 has thresholds, which the agent then does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thresholds_unknown: Option<String>,
    /// Whether the samples that k6 keeps for a summary of its own may outgrow the runner's memory.
    #[serde(default, skip_serializing_if = "is_false")]
    pub samples_may_not_fit: bool,
    /// Whether k6 keeps no samples, and so writes no summary of its own.
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_no_summary: bool,
    /// Whether k6 has [`MANY_TIME_SERIES`](crate::MANY_TIME_SERIES), typically because each request has another URL.
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_many_series: bool,
    /// None if the machine's clock has not been set since k6 started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_steps: Option<ClockSteps>,
    /// The number of requests so far.
    pub requests: u64,
    pub failed_requests: u64,
    /// The number of iterations so far. None before the test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub iterations: Option<u64>,
    /// How far k6 is behind with writing its samples, and so how old this report's metrics are. Zero unless the test is
    /// running. The moment after a pause does not count.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub lag: Duration,
    /// The longest such lag since the start time.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub longest_lag: Duration,
    /// What k6 measured in each of the last seconds. The key 0 is the first second after the start time.
    #[serde(skip)] // `SentReport` has this field and the next.
    pub recent: BTreeMap<u32, Interval>,
    /// None unless the test is running.
    #[serde(skip)]
    pub highlights: Option<Highlights>,
    /// The [`RunnerResult`](crate::RunnerResult), packed into a text. Only a runner's last report contains it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
}

/// What k6 has counted by itself. All but `counters` are only in a runner's last report.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CountedNumbers {
    /// None if k6 counts nothing.
    pub counters: Option<WorkOverTime>,
    pub totals: Option<Result<RunnerTotals, MissingTotals>>,
    pub failure_thresholds: Vec<FailureThreshold>,
    pub load_details: Option<LoadDetails>,
    pub logged_errors: LoggedErrors,
}

impl ReportedNumbers {
    pub fn measured(&self) -> Option<&MeasuredNumbers> {
        if let Self::Measured(numbers) = self { Some(numbers) } else { None }
    }

    pub fn counted(&self) -> Option<&CountedNumbers> {
        if let Self::Counted(numbers) = self { Some(numbers) } else { None }
    }

    /// See [`MeasuredNumbers::result`].
    pub fn result(&self) -> Option<&str> {
        self.measured()?.result.as_deref()
    }

    pub fn drop_result(&mut self) {
        if let Self::Measured(numbers) = self {
            numbers.result = None;
        }
    }

    pub(super) fn clean(&mut self) {
        match self {
            Self::NoneYet => {}
            Self::Measured(numbers) => numbers.clean(),
            Self::Counted(numbers) => numbers.clean(),
        }
    }
}

impl MeasuredNumbers {
    fn clean(&mut self) {
        self.thresholds_unknown = self.thresholds_unknown.as_deref().map(first_clean_line);
        self.requests = clean_count(self.requests);
        self.failed_requests = clean_count(self.failed_requests);
        self.iterations = self.iterations.map(clean_count);
        self.highlights.iter_mut().for_each(Highlights::clean);
        self.recent.retain(|second, _| *second < IMPOSSIBLE_SECOND);
        // Drop the oldest seconds.
        while self.recent.len() > MAX_RECENT_SECONDS {
            self.recent.pop_first();
        }
        self.recent.values_mut().for_each(Interval::clean);
    }
}

impl CountedNumbers {
    fn clean(&mut self) {
        self.counters = self.counters.take().filter(WorkOverTime::is_sound);
        if let Some(Ok(totals)) = &mut self.totals {
            totals.clean();
        }
        self.failure_thresholds.truncate(MAX_THRESHOLDS);
        self.load_details.iter_mut().for_each(LoadDetails::clean);
        self.logged_errors.clean();
    }
}
