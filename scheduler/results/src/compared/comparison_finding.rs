//! What the user should know about a comparison with earlier runs.

use record::ScenarioRow;
use serde::{Deserialize, Serialize};

use super::difference::Difference;
use crate::verdict::Severity;
use crate::verdict::exit_reason::ExitReason;

/// `has_gate` says whether `--baseline-fail` is given.
#[derive(Debug, Clone)]
pub enum ComparisonFinding {
    /// A number is worse than `--baseline-fail` allows.
    Regression(Difference),
    /// A number lost more than `--baseline-fail` allows, but is not clearly worse. Its `excuse` says why.
    UnclearLoss(Difference),
    /// `--accept` has excused these findings, each of which would fail the gate.
    Accepted {
        failures: Vec<Self>,
        allowed_change: f64,
        /// The test then still fails, and becomes a baseline only if its command ignores that.
        has_missed_thresholds: bool,
    },
    /// `--accept` has excused nothing, because this flaw keeps the run from being a baseline.
    NotAccepted(&'static str),
    /// A value got worse, and `--baseline-fail`, if given, lets it pass.
    Loss(Difference),
    /// `--baseline-fail` could not be evaluated.
    NotEvaluated(GateObstacle),
    /// The comparison has a gap that would keep `--baseline-fail` from being evaluated, but that option is not given.
    Incomplete(GateObstacle),
    /// `--baseline-fail` did not judge these times, because no earlier run has them.
    NewTimes(Vec<String>),
    /// `--baseline-fail` did not judge these Trends, because no file says whether they are times.
    UnknownUnits(Vec<String>),
    /// All chosen runs planned another load, so rates say nothing about the target.
    OtherLoad {
        before: Vec<ScenarioRow>,
        now: Vec<ScenarioRow>,
        /// The VUs before and now, if a file says no more about its plan.
        vus: Option<[f64; 2]>,
        has_gate: bool,
    },
    /// In all earlier runs, this share of requests or checks failed, so `--baseline-fail` judged no times or rates.
    Outage(f64),
    /// The new run's target was down from this second on, and the conclusion is not "worse".
    EndedDown {
        second: i64,
        has_gate: bool,
    },
    /// Both sides failed a threshold, with different throughputs, and k6's own file does not show at what load.
    NoSteps {
        has_gate: bool,
    },
    /// The only earlier run is the new one.
    OnlyItself {
        has_gate: bool,
    },
    /// None of the history's runs can be used.
    NothingCompared {
        mismatches: Vec<Mismatch>,
        has_gate: bool,
    },
    /// The history has only runs that failed, or would set the bar too low. They are compared, but no gate judges.
    OnlyPoorRuns {
        mismatches: Vec<Mismatch>,
        has_gate: bool,
    },
    LeftOut(LeftOut),
    OtherInterleaving,
    ShortHistory(ShortHistory),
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

/// A history that has too few runs to show `--baseline-fail` how much the target varies.
#[derive(Debug, Clone, Copy)]
pub struct ShortHistory {
    pub runs: usize,
    /// The user's percentage, as a share.
    pub asked_change: f64,
    /// What applies in its place.
    pub allowed_change: f64,
}

/// Why `--baseline-fail` cannot be evaluated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GateObstacle {
    NoUsableBaseline,
    /// The test has no counterpart. But tminus did not write the file with this path, so that file may be from any
    /// test.
    ForeignBaseline(String),
    /// The test has no counterpart. But the run with this path failed, and may have ended before it reached the test.
    NewestBaselineFailed(String),
    /// With `--start-only`, the new run lacks the totals of a runner.
    NoTotals,
    NoCommonMetric,
    /// The earlier runs and the new run have no percentile, median or average of these times in common.
    NoCommonStatistic(Vec<String>),
    /// All earlier runs have these metrics, and the new run has no samples of them.
    LostMetrics(Vec<String>),
}

/// Why the runs of a history cannot be compared with a new one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Mismatch {
    NoRuns,
    /// The new run is a test of a suite, and the runs of `--baseline` lack that test.
    NewTest,
    /// An earlier `k6 run` of its script never started, so the new run may be any of several tests.
    UncertainTest,
    /// The history has runs of another test, which has this name or these scripts.
    OtherTest(String),
    /// The history has a run of the test with this name, and one `--history-name` would make both the same test.
    OtherName(String),
    /// Only one side has `--start-only`.
    OtherMode,
    OtherLoad,
    OtherCut,
    OtherInterleaving,
    /// The earlier search has no maximum load in the new search's unit.
    OtherUnit,
    Failed,
    MoreFailedRequests,
    FewerIterations,
    Exceptions,
}

/// Runs that the user chose, or files in the history, that cannot be used for one reason.
#[derive(Debug, Clone)]
pub struct LeftOut {
    /// The name of the first of these runs.
    pub path: String,
    pub others: usize,
    pub why: String,
}

impl LeftOut {
    /// `it has no metrics (the same for 2 more)`
    pub fn reason_and_count(&self) -> String {
        match self.others {
            0 => self.why.clone(),
            others => format!("{} (the same for {others} more)", self.why),
        }
    }
}

impl ComparisonFinding {
    /// Whether it is a failure that `--accept` can excuse. A script that no longer has a metric would fail the gate for
    /// good too. A run that lacks its own numbers is no baseline.
    pub fn is_acceptable(&self) -> bool {
        use GateObstacle::{LostMetrics, NoCommonStatistic};
        matches!(
            self,
            Self::Regression(_) | Self::NotEvaluated(LostMetrics(_) | NoCommonStatistic(_))
        )
    }

    pub fn severity(&self) -> Severity {
        let is_warning = match self {
            Self::Regression(_) | Self::NotEvaluated(_) => {
                return Severity::Failure(ExitReason::ThresholdFailed);
            }
            Self::Accepted { .. }
            | Self::UnclearLoss(_)
            | Self::Loss(_)
            | Self::Outage(_)
            | Self::NewTimes(_)
            | Self::UnknownUnits(_)
            | Self::FailedItself { .. } => true,
            // A gate must pass without earlier runs, or a history could never begin.
            Self::NothingCompared { mismatches, has_gate } => {
                *has_gate || mismatches.contains(&Mismatch::UncertainTest)
            }
            Self::OnlyItself { has_gate } => *has_gate,
            Self::OtherLoad { has_gate, .. } | Self::OnlyPoorRuns { has_gate, .. } => *has_gate,
            Self::EndedDown { has_gate, .. } | Self::NoSteps { has_gate } => *has_gate,
            Self::Noisy { may_hide_regression, .. } => *may_hide_regression,
            Self::Incomplete(_)
            | Self::NotAccepted(_)
            | Self::LeftOut(_)
            | Self::OtherInterleaving
            | Self::ShortHistory(_) => false,
        };
        if is_warning { Severity::Warning } else { Severity::Note }
    }
}
