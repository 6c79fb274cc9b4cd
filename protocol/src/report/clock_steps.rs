//! What a runner tells about its machine's clock, if that was set while k6 ran.

use serde::{Deserialize, Serialize};

/// The runner has removed the steps from the times of its samples.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClockSteps {
    /// How often the clock was set.
    pub count: u64,
    /// The largest step during the test, or else the largest before it. Negative if the clock was set back.
    pub largest_milliseconds: i64,
    /// When the runner noticed that step, in seconds after the start time. Negative if that was before it.
    pub largest_at_second: i64,
    /// How many samples may be from before a step as well as from after it.
    pub unplaced_samples: u64,
}
