//! Determines whether the target has recovered from a load that was too much for it. Some of that load may still be in
//! its queues, or the target may reject all requests for a while. Both would make the next trial of `--find-limit`
//! fail.

use model::RunnerState;
use protocol::{Interval, Phase};

use crate::Measurements;
use crate::failures::SMALL_SHARE;

/// The target has recovered if its median latency under a light load is at most this many times what it was before.
const MAX_SLOWDOWN: f64 = 1.5;
/// The median may be this many ms higher still, because very short latencies vary by more than `MAX_SLOWDOWN`.
const NOISE_MS: f64 = 5.0;
/// `is_reached_now` evaluates the requests of this many seconds.
const RECENT_SECONDS: usize = 2;

/// How a recovered target responds to a light load.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RecoveryGoal {
    /// The highest median latency in ms.
    max_median: f64,
    max_failed_share: f64,
}

impl RecoveryGoal {
    /// `light`: what was measured under a light load before the overload. Returns `None` if that includes no latency.
    pub fn from_light_load(light: &Measurements) -> Option<Self> {
        let median_before = light.median?;
        let failed_share_before = light.failed.requests;
        Some(Self {
            max_median: MAX_SLOWDOWN * median_before + NOISE_MS,
            // The search tolerates the same rise in failures when it evaluates a trial.
            max_failed_share: failed_share_before + SMALL_SHARE,
        })
    }

    /// `median`: the median latency in ms. `None` if the target answered nothing.
    pub fn is_reached(&self, median: Option<f64>, failed_share: f64) -> bool {
        let is_quick = median.is_some_and(|median| median <= self.max_median);
        is_quick && failed_share <= self.max_failed_share
    }

    /// Whether the target responded well in the last seconds that all runners have reported.
    pub fn is_reached_now(&self, runners: &[RunnerState]) -> bool {
        let mut sum = Interval::default();
        for runner in runners {
            let (Some(report), Some(measured)) = (&runner.report, runner.measured()) else {
                return false;
            };
            // `recent` contains one `Interval` of metrics for each of the last few seconds.
            let has_enough_seconds = measured.recent.len() >= RECENT_SECONDS;
            if report.phase != Phase::Running || !has_enough_seconds {
                return false;
            }
            let newest_first = measured.recent.values().rev();
            for interval in newest_first.take(RECENT_SECONDS) {
                // This also adds up the VUs of one runner's seconds, which is harmless because they are not used here.
                sum.add_other_runner(interval);
            }
        }
        self.is_reached(sum.latency.percentile(50.0), sum.failed_share())
    }
}
