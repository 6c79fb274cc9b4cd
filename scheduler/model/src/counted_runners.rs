//! The runners whose numbers come from k6's own counters, with `--start-only`.

use protocol::{StartPlan, WorkOverTime};

use crate::RunnerState;

/// A single second of k6's counters is typically off by 5%, so each rate in the terminal covers about this many.
pub const SMOOTHED_SECONDS: u32 = 5;

pub struct CountedRunners<'a> {
    pub runners: Vec<(&'a RunnerState, &'a WorkOverTime)>,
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

impl<'a> CountedRunners<'a> {
    pub fn new(all: &'a [RunnerState], plan: Option<&StartPlan>) -> Self {
        let senders = all.iter().filter(|runner| runner.may_send_load(plan));
        let runners: Vec<_> = senders
            .clone()
            // The seconds of a runner with a wrong clock are not those of the others.
            .filter(|runner| runner.clock_ahead.is_none())
            .filter_map(|runner| Some((runner, runner.counters()?)))
            .collect();
        let coverage = Coverage { included: runners.len(), all: senders.count() };
        Self { runners, coverage }
    }

    /// How many seconds no further report can add to.
    pub fn complete_seconds(&self) -> u32 {
        let seconds = |(_runner, work): &(_, &WorkOverTime)| work.seconds();
        let in_load = self
            .runners
            .iter()
            .filter(|(runner, _work)| runner.is_in_load());
        let of_slowest = in_load.map(seconds).min();
        let of_longest = self.runners.iter().map(seconds).max();
        of_slowest.or(of_longest).unwrap_or(0)
    }
}
