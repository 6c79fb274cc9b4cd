//! Adds up what the runners of a stage report of each second, while it runs.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::Interval;

use crate::{MetricsOfRunner, ReportedMetrics, RunnerState, Status};

/// How many of the last seconds are kept. No chart is wider.
const KEPT_SECONDS: u32 = 200;
/// A runner's next report can correct this many of its last seconds.
const CORRECTED_SECONDS: u32 = 3;

/// What all runners have done together in each of the last seconds.
#[derive(Default)]
pub struct SummedSeconds {
    /// The first second after the start time is 0. A second is missing if a runner's report of it never arrived.
    pub by_second: BTreeMap<u32, Interval>,
}

impl SummedSeconds {
    /// Adds the seconds that all runners have reported by now. `elapsed`: since the start time.
    pub fn update(
        &mut self,
        runners: &[RunnerState],
        reported: &ReportedMetrics,
        elapsed: Duration,
    ) {
        let Some(complete) = seconds_reported_by_all(runners, reported) else {
            return;
        };
        // A forged report must not move the seconds into the future.
        let end = complete.min((elapsed.as_secs() as u32).saturating_add(2));
        let known = self.end();
        if end <= known {
            return;
        }
        let oldest_kept = end.saturating_sub(KEPT_SECONDS);
        for second in known.saturating_sub(CORRECTED_SECONDS).max(oldest_kept)..end {
            if let Some(sum) = sum_of_second(second, runners, reported) {
                self.by_second.insert(second, sum);
            }
        }
        self.by_second.retain(|second, _| *second >= oldest_kept);
    }

    /// The second after the newest one.
    pub fn end(&self) -> u32 {
        self.by_second
            .keys()
            .next_back()
            .map_or_default(|last| last + 1)
    }
}

/// The runners that generate load, or are about to, and report their numbers of each second.
pub fn reporting_runners<'a>(
    runners: &'a [RunnerState],
    reported: &'a ReportedMetrics,
) -> impl Iterator<Item = (&'a RunnerState, &'a MetricsOfRunner)> {
    runners.iter().filter_map(|runner| {
        let is_active = matches!(runner.status, Status::Armed | Status::Running);
        let metrics = reported.for_runner(&runner.name)?;
        // The seconds of a runner with a wrong clock are not those of the others.
        (is_active && runner.clock_ahead.is_none()).then_some((runner, metrics))
    })
}

/// Later seconds would show only a part of the load. None if there is no runner to wait for.
pub fn seconds_reported_by_all(runners: &[RunnerState], reported: &ReportedMetrics) -> Option<u32> {
    let reporting = reporting_runners(runners, reported);
    reporting.map(|(_runner, metrics)| metrics.seconds).min()
}

/// None if the second is missing in the reports of a running runner.
fn sum_of_second(
    second: u32,
    runners: &[RunnerState],
    reported: &ReportedMetrics,
) -> Option<Interval> {
    let mut reporting = reporting_runners(runners, reported);
    if reporting.any(|(_runner, metrics)| !metrics.recent.contains_key(&second)) {
        return None;
    }
    let mut sum = Interval::default();
    // A runner that has ended counts for the seconds before that.
    for (_runner, metrics) in reported.all_runners() {
        if let Some(interval) = metrics.recent.get(&second) {
            sum.add_other_runner(interval);
        }
    }
    Some(sum)
}
