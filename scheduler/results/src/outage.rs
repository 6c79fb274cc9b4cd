//! Finds the times of a test at which something was wrong, which its totals do not show.

use std::ops::Range;

use protocol::{Interval, Timeline};

/// An outage lasts at least this long, and at least this many requests fail in it.
const SHORTEST_OUTAGE_SECONDS: i64 = 3;
const FEWEST_FAILURES_OF_OUTAGE: u64 = 5;

/// The times at which all or most requests failed.
#[derive(Debug, Clone)]
pub struct Outage {
    pub have_all_failed: bool,
    /// In seconds after the start.
    pub times: Vec<Range<i64>>,
}

impl Outage {
    /// None if there was no such time, or if the totals show it.
    pub fn find(timeline: &Timeline) -> Option<Self> {
        let whole_test = timeline.total();
        for (have_all_failed, least_share) in [(true, 1.0), (false, 0.6)] {
            if whole_test.failed_share() >= least_share / 2.0 {
                continue;
            }
            let mut times = stretches(timeline, |interval| {
                (interval.requests > 0).then(|| interval.failed_share() >= least_share)
            });
            times.retain(|time| is_large_enough(time, timeline));
            if !times.is_empty() {
                return Some(Self { have_all_failed, times });
            }
        }
        None
    }
}

fn is_large_enough(outage: &Range<i64>, timeline: &Timeline) -> bool {
    let indexes = outage.start as usize / timeline.step..outage.end as usize / timeline.step;
    let failures = timeline.intervals[indexes]
        .iter()
        .map(|interval| interval.failed);
    outage.end - outage.start >= SHORTEST_OUTAGE_SECONDS
        && failures.fold(0, u64::saturating_add) >= FEWEST_FAILURES_OF_OUTAGE
}

/// The uninterrupted times for which a condition held, in seconds after the start.
///
/// `condition`: returns `None` for an interval without requests, which does not interrupt a time.
pub fn stretches(
    timeline: &Timeline,
    condition: impl Fn(&Interval) -> Option<bool>,
) -> Vec<Range<i64>> {
    let mut stretches = Vec::new();
    let mut current: Option<Range<i64>> = None;
    for (index, interval) in timeline.intervals.iter().enumerate() {
        let start = (index * timeline.step) as i64;
        let end = start + timeline.step as i64;
        match condition(interval) {
            Some(true) => current.get_or_insert(start..end).end = end,
            Some(false) => stretches.extend(current.take()),
            None => {}
        }
    }
    stretches.extend(current);
    stretches
}
