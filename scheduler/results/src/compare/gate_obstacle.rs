//! Why `--baseline-fail` cannot be evaluated.

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GateObstacle {
    NoUsableBaseline,
    /// The test has no counterpart. But tminus has not written the file with this path, so it may be of any test.
    ForeignBaseline(String),
    /// The test has no counterpart. But the run with this path has failed, and may have ended before it.
    NewestBaselineFailed(String),
    NoCommonMetric,
    /// The earlier runs have no percentile, median or average of these times that this run has too.
    NoCommonStatistic(Vec<String>),
    /// All earlier runs have these metrics, and this one has no samples of them.
    LostMetrics(Vec<String>),
}
