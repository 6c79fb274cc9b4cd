//! What could not be observed of the target during a test.

use std::ops::Range;

/// Something that could not be observed. `pods` names an `--observe`, and times are in seconds after the start.
#[derive(Debug, Clone)]
pub enum TargetNote {
    /// `start --wait` attached to a test that was already running.
    BeganLate {
        second: i64,
    },
    NotListed {
        pods: String,
    },
    MetricsGap {
        pods: String,
        time: Range<i64>,
    },
    NoMetrics {
        pods: String,
    },
    /// A problem that the observer has met, and worded.
    Problem(String),
}
