//! The part of a timeline that charts draw, in the terminal and on the page.

use protocol::Timeline;
use results::{MergedResult, State, Summary};

/// The last interval still counts as complete if the test ended at most this share of an interval too early.
const INTERVAL_TOLERANCE: f64 = 0.1;

/// The timeline of `merged`, without its last interval if the test ended partway through it. That interval has fewer
/// requests, and only the slowest, which would look as if the target had broken down.
pub fn complete_intervals(summary: &Summary, merged: &MergedResult) -> Timeline {
    let mut timeline = merged.live_metrics.timeline.clone();
    if summary.state == State::Ended && summary.has_results() {
        let seconds_per_interval = timeline.step as f64;
        let intervals = merged.load_seconds / seconds_per_interval;
        let complete = (intervals + INTERVAL_TOLERANCE).floor() as usize;
        // Keep one interval even if the test was shorter, so that there is something to draw.
        timeline.intervals.truncate(complete.max(1));
    }
    timeline
}
