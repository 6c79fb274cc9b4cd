//! How many pods a workload had during a test, and whether it was redeployed.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::observed::recording::PodRecord;

/// Kubernetes cuts its times to whole seconds, so two things that happen together can seem this far apart.
pub const SAME_MOMENT_SECONDS: i64 = 2;

/// Times are in seconds after the start of the test.
#[derive(Debug, Default)]
pub struct PodHistory {
    /// The number at the start, and after each change. A pod that is replaced at once is no change.
    pub counts: Vec<PodCount>,
    /// From the first to the last change of the revisions that were running.
    pub redeployed: Option<Range<i64>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PodCount {
    pub second: i64,
    pub pods: usize,
}

impl PodHistory {
    /// `test`: its start and its end, in Unix time.
    pub fn new(pods: &[&PodRecord], test: &Range<i64>) -> Self {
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
        Self { counts, redeployed }
    }

    /// Whether the workload was redeployed, or lost all its pods.
    pub fn was_disrupted(&self) -> bool {
        self.redeployed.is_some() || self.counts.iter().skip(1).any(|count| count.pods == 0)
    }

    /// Drops the changes up to this second. A pod that was gone before the watch began is unknown, so its replacement
    /// would look like scaling.
    pub fn forget_until(&mut self, second: i64) {
        let unwatched = self.counts.partition_point(|count| count.second <= second);
        self.counts.drain(..unwatched.saturating_sub(1));
    }
}
