//! How often a runner's arrival rates start an iteration.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::MAX_OFFSET;

/// Only this many of a script's arrival rates count, the highest first. Each makes the search for offsets slower.
const MAX_RATES: usize = 16;
/// An offset delays all of a runner's scenarios, and those without a rate must start together within this time.
pub const MAX_OFFSET_BESIDE_OTHER_SCENARIOS: Duration = Duration::from_millis(10);

/// The beat of a runner's arrival rates. Runners with equal `Arrivals` start their iterations at the same moments,
/// unless each has its own offset from the start time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Arrivals {
    /// The time between two iterations, for each arrival rate that offsets are to spread, shortest first. A ramp counts
    /// with its peak.
    pub intervals: Vec<Duration>,
    pub has_ramp: bool,
    /// Whether `intervals` lacks a rate, because its offsets would spread the start of a scenario without a rate.
    pub has_bursts: bool,
    /// Whether iterations do not begin at whole intervals after the offset, for another reason than a ramp.
    pub is_off_beat: bool,
    /// The earliest `startTime` of these scenarios. A script may give each runner another one.
    #[serde(skip_serializing_if = "Duration::is_zero")]
    pub start_time: Duration,
    /// The execution segment that the user set. k6 itself interleaves runners whose segments differ.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub segment: Option<String>,
}

impl Arrivals {
    /// Offsets are shorter than this: the longest interval, or [`MAX_OFFSET`]. None without an arrival rate.
    pub fn offset_range(&self) -> Option<Duration> {
        Some(MAX_OFFSET.min(*self.intervals.last()?))
    }

    /// Whether offsets can spread these arrivals for the whole test. They suit only a ramp's peak, and cannot fill an
    /// interval that is longer than [`MAX_OFFSET`].
    pub fn can_be_even(&self) -> bool {
        !self.has_ramp
            && self
                .intervals
                .iter()
                .all(|interval| *interval <= MAX_OFFSET)
    }

    /// Sorts the intervals, and makes them safe to divide by.
    pub fn clean(&mut self) {
        self.intervals.retain(|interval| !interval.is_zero());
        self.intervals.sort();
        self.intervals.dedup();
        self.intervals.truncate(MAX_RATES);
    }
}
