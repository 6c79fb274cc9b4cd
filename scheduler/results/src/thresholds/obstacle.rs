//! Why a threshold, or another demand on a run, could not be evaluated.

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    NoSamples,
    AllSamplesSkipped,
    /// It fails in this scenario or in setup(), which `--skip-first` left out entirely.
    FailedBeforeCut(String),
    NoSuchStatistic,
    MixedTypes,
    NotMeasured,
    TagsNotMeasured,
    NotObserved,
    NotObservedThroughout,
    NoSuchWorkload,
    ExceptionsNotCounted,
    AgentCountsNoPlan,
    NoPlan,
    CutNotApplied,
    /// After a step of its clock, a runner could not tell when some samples were measured.
    UnplacedSamples,
    NoLoadAfterCut,
}
