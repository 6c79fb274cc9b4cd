//! Adds up what the runners of a stage report of each second, while it runs.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::{Feature, Interval};

use crate::{MetricsOfRunner, Outcome, RunnerState, Status};

/// How many of the last seconds are kept. No chart is wider.
pub const KEPT_SECONDS: u32 = 200;
/// A runner's next report can correct this many of its last seconds.
const CORRECTED_SECONDS: u32 = 3;

/// What all runners have measured together in each of the last seconds.
#[derive(Default)]
pub struct SummedSeconds {
    /// The first second after the start time is 0. A second is missing if a runner's report of it never arrived.
    pub by_second: BTreeMap<u32, Interval>,
}

impl SummedSeconds {
    /// Adds the seconds that all runners have reported by now. `elapsed`: since the start time.
    pub fn update(&mut self, outcome: &Outcome, elapsed: Duration) {
        let Some(reported) = seconds_reported_by_all(outcome) else {
            return;
        };
        // A forged report must not move the seconds into the future.
        let end = reported.min(elapsed.as_secs() as u32 + 2);
        let known = self.end();
        if end <= known {
            return;
        }
        let oldest_kept = end.saturating_sub(KEPT_SECONDS);
        for second in known.saturating_sub(CORRECTED_SECONDS).max(oldest_kept)..end {
            if let Some(sum) = sum_of_second(second, outcome) {
                self.by_second.insert(second, sum);
            }
        }
        self.by_second.retain(|second, _| *second >= oldest_kept);
    }

    /// The second after the newest one.
    pub fn end(&self) -> u32 {
        self.by_second.keys().next_back().map_or(0, |last| last + 1)
    }
}

/// The runners that generate load, or are about to, and report what they measure in each second.
pub fn reporting_runners(
    outcome: &Outcome,
) -> impl Iterator<Item = (&RunnerState, &MetricsOfRunner)> {
    outcome.runners.iter().filter_map(|runner| {
        let is_active = matches!(runner.status, Status::Armed | Status::Running);
        let reports_seconds = !runner.report.as_ref()?.lacks(Feature::LiveMetrics);
        let metrics = outcome.reported.for_runner(&runner.name)?;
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
    for (_runner, metrics) in outcome.reported.all_runners() {
        if let Some(interval) = metrics.recent.get(&second) {
            sum.add_other_runner(interval);
        }
    }
    Some(sum)
}
