//! Why a threshold, or another demand on a run, could not be evaluated.

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// A `--threshold` without samples has checked nothing, so it fails. A script's own threshold is judged as in k6
    /// instead, and may pass.
    NoSamples,
    /// The metric has samples before the cut of `--skip-first`, and none after it except in teardown(). The threshold
    /// must not pass just because its failures were skipped.
    AllSamplesSkipped,
    /// It fails in this scenario or in setup(), which `--skip-first` left out entirely.
    FailedBeforeCut(String),
    NoSuchStatistic,
    /// The metric's type differs between the scripts, such as Counter and Trend, so there is no combined value. A
    /// threshold with the tag `script` still works.
    MixedTypes,
    NotMeasured,
    TagsNotMeasured,
    NotObserved,
    /// tminus did not watch the target for the whole test, so it may have missed a restart.
    NotObservedThroughout,
    NoSuchWorkload,
    ExceptionsNotCounted,
    NoPlan,
    CutNotApplied,
    /// After a step of its clock, a runner could not tell when some samples were measured.
    UnplacedSamples,
    NoLoadAfterCut,
}
