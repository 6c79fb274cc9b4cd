//! What the user should know about a comparison with earlier runs.

use super::baseline::Mismatch;
use super::difference::Difference;
use crate::{ExitReason, Severity};

/// `has_gate` says whether `--baseline-fail` is given.
#[derive(Debug, Clone)]
pub enum ComparisonFinding {
    /// A number is worse than `--baseline-fail` allows.
    Regression(Difference),
    /// The same, but there are too few earlier runs to fail the test.
    PossibleRegression(Difference),
    /// The same, but the earlier runs vary as much.
    WithinNoise(Difference),
    /// `--baseline-fail` could not be evaluated.
    NotEvaluated(GateObstacle),
    /// The same obstacle without a gate.
    Incomplete(GateObstacle),
    /// `--baseline-fail` did not judge these times, because no earlier run has them.
    NewTimes(Vec<String>),
    /// It did not judge these Trends, because no file says whether they are times.
    UnknownUnits(Vec<String>),
    /// All chosen runs planned another load, so rates say nothing about the target.
    OtherLoad {
        has_gate: bool,
    },
    /// None of the history's runs can be used.
    NothingCompared {
        mismatches: Vec<Mismatch>,
        has_gate: bool,
    },
    /// A run that the user chose cannot be used.
    LeftOut {
        path: String,
        why: String,
    },
    OtherInterleaving,
    TooFewRuns {
        runs: usize,
        has_gate: bool,
    },
    /// This latency varies so much between the earlier runs that even a large change is within noise.
    Noisy {
        latency: Difference,
        may_hide_regression: bool,
    },
    /// The last run of `tminus compare` has failed by itself, whatever `--baseline-fail` says.
    FailedItself {
        path: String,
        exit_code: u8,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GateObstacle {
    NoUsableBaseline,
    NoCommonMetric,
    /// The earlier runs have no percentile, median or average of these times that this run has too.
    NoCommonStatistic(Vec<String>),
    /// All earlier runs have these metrics, and this one has no samples of them.
    LostMetrics(Vec<String>),
}

impl ComparisonFinding {
    pub fn severity(&self) -> Severity {
        let is_warning = match self {
            Self::Regression(_) | Self::NotEvaluated(_) => {
                return Severity::Failure(ExitReason::ThresholdFailed);
            }
            Self::PossibleRegression(_)
            | Self::WithinNoise(_)
            | Self::NewTimes(_)
            | Self::UnknownUnits(_)
            | Self::FailedItself { .. } => true,
            // A gate must pass without earlier runs, or a history could never begin.
            Self::OtherLoad { has_gate } | Self::NothingCompared { has_gate, .. } => *has_gate,
            Self::Noisy { may_hide_regression, .. } => *may_hide_regression,
            Self::Incomplete(_)
            | Self::LeftOut { .. }
            | Self::OtherInterleaving
            | Self::TooFewRuns { .. } => false,
        };
        if is_warning { Severity::Warning } else { Severity::Note }
    }
}
