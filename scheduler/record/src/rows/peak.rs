//! A test's highest rate of requests.

use protocol::Timeline;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Over this time, k6's counters are within about 1% of what a target sees.
const PEAK_SECONDS: usize = 10;

/// The highest rate of finished requests, of all runners together, over 10 s or the nearest that the intervals allow.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Peak {
    pub requests_per_second: f64,
    /// The share of these requests that failed, from 0 to 1.
    // 0.17 has stored none.
    #[serde(default)]
    pub failed_share: f64,
    /// In seconds after the start time.
    pub from: usize,
    pub to: usize,
}

impl Peak {
    /// The first of several equal peaks. None if the test is too short, or has no requests.
    pub fn new(timeline: &Timeline) -> Option<Self> {
        let Timeline { step, intervals, .. } = timeline;
        let width = ((PEAK_SECONDS + step / 2) / step).max(1);
        // The time before the first counted request may have had load that was left out with setup().
        let idle = intervals
            .iter()
            .position(|interval| interval.requests > 0)?;
        let rates = intervals
            .windows(width)
            .map(|window| timeline.rate(window, |interval| interval.requests));
        let (first, rate) = rates
            .enumerate()
            .skip(idle)
            .rev()
            .max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        let failed = timeline.rate(&intervals[first..first + width], |interval| interval.failed);
        Some(Self {
            requests_per_second: rate,
            failed_share: (failed / rate).min(1.0),
            from: first * step,
            to: (first + width) * step,
        })
    }
}
