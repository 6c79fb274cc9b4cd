//! Counts the pods of a workload during a test, and finds whether it was redeployed.

use std::collections::BTreeSet;
use std::ops::Range;

use results::{PodCount, PodHistory, SAME_MOMENT_SECONDS};

use crate::recording::PodRecord;

/// `test`: its start and its end, in Unix time.
pub fn pod_history(pods: &[&PodRecord], test: &Range<i64>) -> PodHistory {
    let mut times = BTreeSet::from([test.start]);
    for lifetime in pods.iter().map(|pod| pod.lifetime()) {
        times.extend(
            [lifetime.start, lifetime.end]
                .iter()
                .filter(|time| test.contains(time)),
        );
    }
    let mut counts = Vec::new();
    let mut revisions_over_time = Vec::new();
    for &time in &times {
        let running: Vec<_> = pods
            .iter()
            .filter(|pod| pod.lifetime().contains(&time))
            .collect();
        let second = time - test.start;
        let changes_again = times.range(time + 1..=time + SAME_MOMENT_SECONDS).count() > 0;
        if second == 0 || !changes_again {
            counts.push(PodCount { second, pods: running.len() });
        }
        let revisions: BTreeSet<_> = running.iter().map(|pod| &pod.revision).collect();
        if !revisions.is_empty() {
            revisions_over_time.push((second, revisions));
        }
    }
    counts.dedup_by_key(|count| count.pods);
    revisions_over_time.dedup_by(|(_, later), (_, earlier)| later == earlier);
    let redeployed = match &revisions_over_time[..] {
        [_at_start, (only, _)] => Some(*only..*only),
        [_at_start, (first, _), .., (last, _)] => Some(*first..*last),
        _ => None,
    };
    PodHistory { counts, redeployed }
}

/// Drops the changes up to this second. A pod that was gone before the watch began is unknown, so its replacement
/// would look like scaling.
pub fn forget_until(history: &mut PodHistory, second: i64) {
    let unwatched = history
        .counts
        .partition_point(|count| count.second <= second);
    history.counts.drain(..unwatched.saturating_sub(1));
}
