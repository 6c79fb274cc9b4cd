//! What one runner's k6 has counted, with `--start-only`.

use model::RunnerState;
use protocol::{
    ExportedThreshold, LoadDetails, MissingTotals, RunnerTotals, TotalCounts, Work, WorkOverTime,
};

/// A runner that may have sent load.
#[derive(Debug)]
pub(crate) struct Sender {
    pub runner: RunnerState,
    pub totals: Result<RunnerTotals, MissingTotals>,
}

impl Sender {
    pub fn exceptions(&self) -> Option<u64> {
        self.details()?.exceptions
    }

    /// What k6's summary export has besides the totals. None unless the export is this runner's own.
    pub fn export(&self) -> Option<&LoadDetails> {
        self.details().filter(|_| self.totals.is_ok())
    }

    pub fn thresholds(&self) -> &[ExportedThreshold] {
        self.export().map_or(&[], |export| &export.thresholds)
    }

    /// Whether it has only a share of its script's load.
    pub fn is_split(&self) -> bool {
        self.runner
            .report
            .as_ref()
            .is_some_and(|report| report.script.is_split)
    }

    fn details(&self) -> Option<&LoadDetails> {
        self.runner.counted()?.load_details.as_ref()
    }

    pub fn exported(&self) -> TotalCounts {
        self.totals.as_ref().map_or_default(|totals| totals.counts)
    }

    /// Each count from the totals, or else from the counters.
    pub fn at_least(&self) -> Work {
        self.exported().or(counted(&self.runner))
    }

    pub fn has_exact_counts(&self) -> bool {
        self.totals.is_ok() && self.at_least() == self.exported().or(Work::default())
    }
}

/// What k6's counters had reached in the last whole second of the load.
pub fn counted(runner: &RunnerState) -> Work {
    runner.counters().map_or_default(WorkOverTime::total)
}

/// Whether a runner's reports or its readings ended well before its load did.
pub(super) fn is_cut_short(runner: &RunnerState, work: &WorkOverTime) -> bool {
    let have_reports_ended =
        !runner.status.is_ready_or_running() && !runner.has_reported_end_of_load();
    let have_readings_ended = work
        .unread()
        .last()
        .is_some_and(|time| time.end > work.seconds());
    have_reports_ended || have_readings_ended
}
