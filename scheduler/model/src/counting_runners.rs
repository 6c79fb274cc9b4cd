//! Adds up the counters that runners report with `--start-only`.

use std::ops::Range;

use protocol::{Phase, Timeline, Work, WorkOverTime};

use crate::{RunnerState, Status};

/// A single second of k6's counters is typically off by 5%, so each rate that is shown covers about this many.
pub const SMOOTHED_SECONDS: u32 = 5;

/// The runners of a stage that send load, are about to, or have done so.
pub struct CountingRunners<'a> {
    pub with_counters: Vec<(&'a RunnerState, &'a WorkOverTime)>,
    pub coverage: Coverage,
}

/// How many runners are in a sum, and how many should be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Coverage {
    pub included: usize,
    pub all: usize,
}

impl Coverage {
    pub fn is_whole(self) -> bool {
        self.included == self.all
    }
}

impl<'a> CountingRunners<'a> {
    /// None if no runner reports counters.
    pub fn new(runners: &'a [RunnerState]) -> Option<Self> {
        let senders: Vec<_> = runners
            .iter()
            .filter(|runner| may_send_load(runner))
            .collect();
        let with_counters: Vec<_> = senders
            .iter()
            // The seconds of a runner with a wrong clock are not those of the others.
            .filter(|runner| runner.clock_ahead.is_none())
            .filter_map(|runner| Some((*runner, runner.counters()?)))
            .collect();
        let coverage = Coverage { included: with_counters.len(), all: senders.len() };
        (coverage.included > 0).then_some(Self { with_counters, coverage })
    }

    /// How many seconds no further report can add to.
    pub fn complete_seconds(&self) -> u32 {
        let in_load = self
            .with_counters
            .iter()
            .filter(|(runner, _)| is_in_load(runner));
        let of_slowest = in_load.map(|(_, counters)| counters.seconds()).min();
        let of_longest = self.counters().map(WorkOverTime::seconds).max();
        of_slowest.or(of_longest).unwrap_or(0)
    }

    pub fn is_any_in_load(&self) -> bool {
        self.with_counters
            .iter()
            .any(|(runner, _)| is_in_load(runner))
    }

    /// None if one of these seconds is no longer in a runner's report.
    pub fn sum_of(&self, seconds: Range<u32>) -> Option<Work> {
        seconds
            .flat_map(|second| self.counters().map(move |counters| counters.second(second)))
            .sum()
    }

    pub fn total(&self) -> Work {
        self.counters().map(WorkOverTime::total).sum()
    }

    /// Only the complete intervals, because a partial one would look like less load.
    pub fn timeline(&self) -> Timeline {
        let timelines: Vec<_> = self.counters().map(WorkOverTime::timeline).collect();
        let borrowed: Vec<_> = timelines.iter().collect();
        let mut sum = Timeline::from_runners(&borrowed);
        sum.intervals
            .truncate(self.complete_seconds() as usize / sum.step);
        sum
    }

    fn counters(&self) -> impl Iterator<Item = &WorkOverTime> {
        self.with_counters
            .iter()
            .map(|(_runner, counters)| *counters)
    }
}

fn may_send_load(runner: &RunnerState) -> bool {
    let report = runner.report.as_ref();
    let has_start =
        report.is_some_and(|report| report.start.is_some() || report.phase == Phase::Armed);
    has_start && runner.status != Status::Unexpected
}

fn is_in_load(runner: &RunnerState) -> bool {
    matches!(runner.status, Status::Armed | Status::Running) && !runner.has_reported_end_of_load()
}
