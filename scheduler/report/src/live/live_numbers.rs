//! The numbers of a running test, from samples or from k6's counters.

use std::time::Duration;

use model::{
    CountedRunners, Coverage, ReportedMetrics, RunnerState, SMOOTHED_SECONDS, StageOutcome,
    SummedSeconds,
};
use protocol::{Interval, Work};

#[derive(Default)]
pub struct LiveNumbers {
    pub seconds: SummedSeconds,
    pub so_far: Work,
    pub source: Source,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Source {
    #[default]
    Samples,
    /// Only the [`Work`] of each second is known, and no latency, VUs or messages.
    Counters(Coverage),
}

impl LiveNumbers {
    /// `elapsed`: since the start time.
    pub fn update(&mut self, outcome: &StageOutcome, elapsed: Duration) {
        if outcome.is_start_only() {
            let counted = CountedRunners::new(&outcome.runners, outcome.plan.as_ref());
            self.add_counters(&outcome.runners, &counted, elapsed);
        } else {
            self.add(&outcome.runners, &outcome.reported, elapsed);
        }
    }

    pub fn add_counters(
        &mut self,
        runners: &[RunnerState],
        counted: &CountedRunners,
        elapsed: Duration,
    ) {
        self.source = Source::Counters(counted.coverage);
        self.add(runners, &ReportedMetrics::from_counters(counted), elapsed);
    }

    fn add(&mut self, runners: &[RunnerState], reported: &ReportedMetrics, elapsed: Duration) {
        self.seconds.update(runners, reported, elapsed);
        self.so_far = reported
            .all_runners()
            .map(|(_runner, metrics)| metrics.so_far())
            .sum();
    }

    /// The newest second that all runners have reported, with its number.
    pub fn newest(&self) -> Option<(u32, &Interval)> {
        let (second, interval) = self.seconds.by_second.last_key_value()?;
        Some((*second, interval))
    }

    pub fn covers_all_runners(&self) -> bool {
        match self.source {
            Source::Samples => true,
            Source::Counters(coverage) => coverage.is_whole(),
        }
    }

    /// Whether the rate is that of iterations, because the test has no requests. Counters cannot show that a request is
    /// under way, so they wait for a finished iteration.
    pub fn is_about_iterations(&self) -> bool {
        self.so_far.requests == 0 && (self.source == Source::Samples || self.so_far.iterations > 0)
    }

    /// The requests or iterations per second. None if this second is unknown.
    pub fn rate(&self, second: u32) -> Option<f64> {
        self.seconds.by_second.get(&second)?;
        let width = if self.source == Source::Samples { 1 } else { SMOOTHED_SECONDS };
        let known = self
            .seconds
            .by_second
            .range((second + 1).saturating_sub(width)..=second);
        let counts: Vec<_> = known
            .map(
                |(_second, sum)| {
                    if self.is_about_iterations() { sum.iterations } else { sum.requests }
                },
            )
            .collect();
        Some(counts.iter().map(|count| *count as f64).sum::<f64>() / counts.len() as f64)
    }
}
