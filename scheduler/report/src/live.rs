//! Shows a test while it runs. [`LiveTest`] follows the runners' reports, and returns a [`LiveView`] of each moment,
//! which is then laid out for a terminal or a log.

mod block;
mod news;
mod request_totals;
mod sentences;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::TimeDelta;
use model::{MetricsOfRunner, Outcome, Runner, Status};
use protocol::{Attempts, Feature, Interval, Report};

pub use block::{block_lines, has_room_for_path};
pub use news::{News, NewsDesk};
pub use request_totals::RequestTotals;
pub use sentences::{alerts, log_line};

/// How many of the last seconds are kept. No chart is wider.
const KEPT_SECONDS: u32 = 200;
/// A runner's next report can correct this many of its last seconds.
const CORRECTED_SECONDS: u32 = 3;

/// What the runners of a stage have measured together in each of the last seconds.
#[derive(Default)]
pub struct LiveTest {
    /// The first second after the start time is 0. A second is missing if a runner's report of it never arrived.
    seconds: BTreeMap<u32, Interval>,
    /// Whether the test goes on if this program is stopped.
    is_for_onlooker: bool,
}

/// A running test at one moment.
pub struct LiveView<'a> {
    pub outcome: &'a Outcome,
    /// Such as `trial 3`. None outside a search.
    pub trial: Option<&'a str>,
    pub elapsed: Duration,
    /// False while the API server is unreachable.
    pub are_reports_current: bool,
    seconds: &'a BTreeMap<u32, Interval>,
    is_for_onlooker: bool,
}

impl LiveTest {
    pub fn for_onlooker() -> Self {
        Self { is_for_onlooker: true, ..Self::default() }
    }

    pub fn update<'a>(
        &'a mut self,
        outcome: &'a Outcome,
        trial: Option<&'a str>,
        since_start: TimeDelta,
        are_reports_current: bool,
    ) -> LiveView<'a> {
        let elapsed = since_start.to_std().unwrap_or_default();
        if let Some(reported) = seconds_reported_by_all(outcome) {
            // A forged report must not move the charts into the future.
            self.add_seconds_before(reported.min(elapsed.as_secs() as u32 + 2), outcome);
        }
        LiveView {
            outcome,
            trial,
            elapsed,
            are_reports_current,
            seconds: &self.seconds,
            is_for_onlooker: self.is_for_onlooker,
        }
    }

    fn add_seconds_before(&mut self, end: u32, outcome: &Outcome) {
        let known = self.seconds.keys().next_back().map_or(0, |last| last + 1);
        if end <= known {
            return;
        }
        let oldest_kept = end.saturating_sub(KEPT_SECONDS);
        for second in known.saturating_sub(CORRECTED_SECONDS).max(oldest_kept)..end {
            if let Some(sum) = sum_of_second(second, outcome) {
                self.seconds.insert(second, sum);
            }
        }
        self.seconds.retain(|second, _| *second >= oldest_kept);
    }
}

/// The runners that generate load, or are about to, and report what they measure in each second.
fn reporting_runners(outcome: &Outcome) -> impl Iterator<Item = (&Runner, &MetricsOfRunner)> {
    outcome.runners.iter().filter_map(|runner| {
        let is_active = matches!(runner.status, Status::Armed | Status::Running);
        let reports_seconds = !runner.report.as_ref()?.lacks(Feature::LiveMetrics);
        let metrics = outcome.reported.of_runner(&runner.name)?;
        // The seconds of a runner with a wrong clock are not those of the others.
        (is_active && reports_seconds && runner.clock_ahead.is_none()).then_some((runner, metrics))
    })
}

/// Later seconds would show only a part of the load. None if there is no runner to wait for.
pub fn seconds_reported_by_all(outcome: &Outcome) -> Option<u32> {
    let runners = reporting_runners(outcome);
    runners.map(|(_runner, metrics)| metrics.seconds).min()
}

/// None if the second is missing in the reports of a running runner.
fn sum_of_second(second: u32, outcome: &Outcome) -> Option<Interval> {
    if reporting_runners(outcome).any(|(_runner, metrics)| !metrics.recent.contains_key(&second)) {
        return None;
    }
    let mut sum = Interval::default();
    // A runner that has ended counts for the seconds before that.
    for (_runner, metrics) in outcome.reported.of_all() {
        if let Some(interval) = metrics.recent.get(&second) {
            sum.add_other_runner(interval);
        }
    }
    Some(sum)
}

impl LiveView<'_> {
    /// The newest second that all runners have reported, with its number.
    fn newest(&self) -> Option<(u32, &Interval)> {
        let (second, interval) = self.seconds.last_key_value()?;
        Some((*second, interval))
    }

    /// How long ago the newest second ended.
    fn age(&self) -> Duration {
        let end = self.newest().map_or(0, |(second, _)| second + 1);
        self.elapsed.saturating_sub(Duration::from_secs(end.into()))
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

    fn requests_so_far(&self) -> Attempts {
        let mut sum = Attempts::default();
        for (_runner, metrics) in self.outcome.reported.of_all() {
            sum.add(Attempts { requests: metrics.requests, failed: metrics.failed_requests });
        }
        sum
    }

    fn iterations_so_far(&self) -> u64 {
        let runners = self.outcome.reported.of_all();
        let counts = runners.filter_map(|(_runner, metrics)| metrics.iterations);
        counts.fold(0, u64::saturating_add)
    }

    /// For how long the longest script starts iterations. None if that is unknown of any script.
    fn planned_duration(&self) -> Option<Duration> {
        let durations = self.reports().map(|report| report.planned_duration);
        durations.reduce(|one, other| Some(one?.max(other?)))?
    }

    /// The share of the planned iterations that have finished. None unless all scripts plan a number of them.
    fn share_of_iterations(&self) -> Option<f64> {
        let mut planned: u64 = 0;
        for report in self.reports() {
            planned = planned.saturating_add(report.planned_iterations?);
        }
        (planned > 0).then(|| (self.iterations_so_far() as f64 / planned as f64).min(1.0))
    }

    /// The share of the script's load that a warm-up or a trial generates.
    fn share_of_load(&self) -> Option<f64> {
        let load = self.reports().find_map(|report| report.scaled_load)?;
        let part = match load.most_vus {
            Some(vus) => load.part.in_whole_vus(vus),
            None => load.part,
        };
        Some(part.share())
    }
}
