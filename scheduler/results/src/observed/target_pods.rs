//! How many pods a workload had during a test, and whether it was redeployed.

use std::ops::Range;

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
    /// Whether the workload was redeployed, or lost all its pods.
    pub fn was_disrupted(&self) -> bool {
        self.redeployed.is_some() || self.counts.iter().skip(1).any(|count| count.pods == 0)
    }
}
