//! Shows a test while it runs. [`LiveTest`] follows the runners' reports, and returns a [`LiveView`] of each moment,
//! which is then laid out for a terminal or a log.

mod block;
mod cpu_news;
mod live_numbers;
mod news;
mod request_totals;
mod sentences;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::TimeDelta;
use model::{StageOutcome, Status};
use protocol::{Interval, Report};

pub use block::{block_lines, has_room_for_path};
pub use cpu_news::cpu_warnings_so_far;
use live_numbers::LiveNumbers;
pub use news::{News, ToldNews};
pub use request_totals::RequestTotals;
pub use sentences::{alerts, counted_status, log_line};

/// What the runners of a stage have done together in each of the last seconds.
#[derive(Default)]
pub struct LiveTest {
    numbers: LiveNumbers,
    /// Whether the test goes on if this program is stopped.
    is_for_onlooker: bool,
}

/// A running test at one moment.
pub struct LiveView<'a> {
    pub outcome: &'a StageOutcome,
    /// Such as `trial 3`. None outside a search.
    pub trial: Option<&'a str>,
    pub elapsed: Duration,
    /// False while the API server is unreachable.
    pub are_reports_current: bool,
    seconds: &'a BTreeMap<u32, Interval>,
    numbers: &'a LiveNumbers,
    is_for_onlooker: bool,
}

impl LiveTest {
    pub fn for_onlooker() -> Self {
        Self { is_for_onlooker: true, ..Self::default() }
    }

    pub fn update<'a>(
        &'a mut self,
        outcome: &'a StageOutcome,
        trial: Option<&'a str>,
        since_start: TimeDelta,
        are_reports_current: bool,
    ) -> LiveView<'a> {
        let elapsed = since_start.to_std().unwrap_or_default();
        self.numbers.update(outcome, elapsed);
        LiveView {
            outcome,
            trial,
            elapsed,
            are_reports_current,
            seconds: &self.numbers.seconds.by_second,
            numbers: &self.numbers,
            is_for_onlooker: self.is_for_onlooker,
        }
    }
}

impl LiveView<'_> {
    /// How long ago the newest second ended. None until there is one.
    fn age(&self) -> Option<Duration> {
        let (newest_second, _) = self.numbers.newest()?;
        let end = Duration::from_secs(u64::from(newest_second) + 1);
        Some(self.elapsed.saturating_sub(end))
    }

    fn reports(&self) -> impl Iterator<Item = &Report> {
        let runners = self.outcome.runners.iter();
        runners.filter_map(|runner| runner.report.as_deref())
    }

    fn count_running(&self) -> usize {
        let runners = self.outcome.runners.iter();
        runners
            .filter(|runner| matches!(runner.status, Status::Armed | Status::Running))
            .count()
    }

    /// For how long the longest script starts iterations. None if that is unknown of any script.
    fn planned_duration(&self) -> Option<Duration> {
        let durations = self.reports().map(|report| report.script.planned_duration);
        durations.reduce(|one, other| Some(one?.max(other?)))?
    }

    /// The share of the planned iterations that have finished. None unless all scripts plan a number of them.
    fn share_of_iterations(&self) -> Option<f64> {
        let mut planned: u64 = 0;
        for report in self.reports() {
            planned = planned.saturating_add(report.script.planned_iterations?);
        }
        let is_known = planned > 0 && self.numbers.covers_all_runners();
        is_known.then(|| (self.numbers.so_far.iterations as f64 / planned as f64).min(1.0))
    }

    /// The share of the script's load that a warm-up or a trial generates.
    fn share_of_load(&self) -> Option<f64> {
        let load = self
            .reports()
            .find_map(|report| report.script.scaled_load)?;
        let part = match load.most_vus {
            Some(vus) => load.part.in_whole_vus(vus),
            None => load.part,
        };
        Some(part.share())
    }
}
