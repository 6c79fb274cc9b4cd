//! A finding is a fact about a test stage that the user should know. The [`Verdict`] follows from the
//! findings alone, and the crate `report` puts them into words.

use chrono::{DateTime, Utc};
use model::{ClocksApart, LostFiles, StageKind};
use protocol::{MissingTotals, RunnerName, StageName, Stop, Uncompared, Work};
use record::Threshold;

use crate::compared::comparison_finding::{ComparisonFinding, Mismatch};
use crate::events::TestEvent;
use crate::findings::failure_counts::Failures;
use crate::findings::runner_finding::RunnerFinding;
use crate::merge::scenario_rows::PartOfLoad;
use crate::merge::silence::Silence;
use crate::observed::target_notes::TargetNote;
use crate::thresholds::obstacle::Obstacle;
use crate::verdict::exit_reason::ExitReason;
use crate::verdict::{Severity, Verdict};

#[derive(Debug, Clone)]
pub enum Finding {
    // The run.
    /// The result of a stage before this one. Only a run's last stage has these, so its verdict is the run's.
    EarlierStage(EarlierStage),
    NotStarted {
        failed_stage: StageName,
    },
    StageFailed(StageProblem),
    /// The test, which began at this time, had ended before this command.
    OldResult(DateTime<Utc>),
    /// Another command had already shown this result when this one began.
    AlreadyDelivered,
    /// The progress line of a stage that is still running.
    Progress(String),
    /// This error has kept a part of the result from being written.
    NotSaved(String),
    LostFiles(LostFiles),

    // The runners.
    Runner(RunnerName, RunnerFinding),
    NeverAppeared {
        runners: usize,
    },
    /// This many runners sent load, which is more than the test should have.
    TooManyRunners(usize),
    /// setup() failed in this many runners, but not in the others.
    SetupFailedInSome {
        runners: usize,
    },
    /// Each k6 ran setup() itself, between the start time and its load.
    SetupAfterStart,
    /// A threshold with abortOnFail ended a k6 that was still paused.
    AbortedBeforeLoad,
    /// One runner's end aborted the others. Contains its name, and what happened to it.
    AbortedFor(String),
    /// These machines' clocks are wrong, and their runners have made up for that.
    ClocksCorrected(Vec<CorrectedClock>),
    /// This many runners were to compare their clocks through the API server, and have started without that.
    ClocksUncompared {
        runners: usize,
        why: Uncompared,
    },
    /// The runners did not start together, because each started by its own clock.
    ClocksApart(ClocksApart),

    // What the script and the user demand.
    ThresholdFailed(Threshold),
    /// It failed in a stage before the main test whose command ignores k6's exit code, as with `|| true`.
    IgnoredThreshold(Threshold),
    /// `--stop-if-missed` ended the load.
    Stopped(Stop),
    /// `--pass-at-limit` has excused this failure, because a lighter load held.
    AtLimit(Box<Finding>),
    /// It has excused the thresholds with these names, although they held until the end of the peak.
    MissedAfterPeak(Vec<String>),
    /// It has not excused the threshold with this name.
    NotAtLimit {
        threshold: String,
        why: Unexcused,
    },
    /// This threshold holds over all runners, but its abortOnFail stopped the test for the samples of one.
    AbortedByOneRunner(Threshold),
    /// Each runner has the whole load, and alone would judge this threshold on a Counter otherwise than their sum does.
    DecidedBySum(Threshold),
    /// With `--split --start-only`, the runners together exceed the limit of the threshold with this name.
    MissedBySum {
        threshold: String,
        /// As for an [`IgnoredThreshold`](Self::IgnoredThreshold).
        is_ignored: bool,
    },
    /// These thresholds passed without any samples, as in k6.
    NoSamples(Vec<EmptyThreshold>),
    /// Fewer iterations completed than `--min-load` requires.
    LoadTooSmall(PartOfLoad),
    /// `--min-load` covers only the other scripts, because this one plans no iterations.
    ScriptWithoutPlan(String),
    NotEvaluated(Demand, Obstacle),
    /// `tminus start` has this option, but does not wait for the result.
    NeedsWait(&'static str),
    /// These options judge only the main test.
    OptionsNotApplied {
        options: Vec<&'static str>,
        kind: StageKind,
    },

    /// About the comparison with earlier runs.
    Comparison(ComparisonFinding),

    // The load.
    LoadIncomplete(PartOfLoad),
    /// This many iterations hung until k6 cut them off.
    Stuck(u64),
    Exceptions {
        count: u64,
        are_all_counted: bool,
    },
    /// This many runners could not see the exceptions in k6's log.
    UnreadableLogs {
        runners: usize,
    },
    ManyFailed(Failures),
    /// Most failed requests have a status of 4xx, which the script could list as expected. This is the most frequent.
    UnlistedStatus(u16),
    Event(TestEvent),
    /// This many rows of requests and groups may lack samples, which are in the row `others`.
    PartialRows(usize),
    /// All requests to this address failed, which in a cluster is the runner's own pod.
    UnreachableLocalhost(String),
    /// These scenarios did not run in a warm-up.
    IdleScenarios(Vec<String>),
    /// `--skip-first` has left out all iterations of these scenarios.
    SkippedScenarios(Vec<String>),
    /// The scripts have metrics of different types with this name.
    MixedTypes(String),

    // The totals of `--start-only`.
    /// `weakest` has dropped a clearly larger share of its iterations than another runner.
    ManyDropped {
        work: Work,
        /// None unless all dropped iterations belong to a known plan.
        planned: Option<u64>,
        /// False if totals are missing, so that the true counts may be higher.
        is_exact: bool,
        weakest: Option<RunnerName>,
    },
    /// Under 1% of each script's iterations threw an exception.
    FewExceptions {
        count: u64,
        are_all_counted: bool,
    },
    /// No iteration and no request has finished.
    NothingFinished,
    /// Nothing succeeded from the start of this silence on.
    Stalled(Silence),
    /// These runners may have sent load, but have not reported how much.
    NoTotals(Vec<RunnerName>, MissingTotals),

    // The target.
    /// The target was restarted or redeployed, or lost a pod.
    TargetDisrupted,
    TargetNotObserved(TargetNote),
}

/// A machine's clock that was far off at the start.
#[derive(Debug, Clone)]
pub struct CorrectedClock {
    /// The node's name, or else the runner's.
    pub machine: String,
    /// Negative if it was behind.
    pub milliseconds_ahead: f64,
}

/// A threshold whose metric has no samples.
#[derive(Debug, Clone)]
pub struct EmptyThreshold {
    /// None if all runners have the same script.
    pub script: Option<String>,
    pub metric: String,
}

/// An error that prevented the start of a stage, or ended it early.
#[derive(Debug, Clone)]
pub struct StageProblem {
    pub error: String,
    pub reason: ExitReason,
    /// Whether the runners already knew when to start.
    pub had_start_time: bool,
    /// Whether the findings about runners say the same in more detail. Reports for people then omit the error.
    pub is_explained_by_runners: bool,
}

/// Why `--pass-at-limit` does not apply. The first two come first, because they keep all steps from holding.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unexcused {
    Counter,
    UnknownLoad,
    NoLimit,
    /// The request with this name breaks the threshold at any load.
    NeverWorked(String),
    NoSamplesInOverload,
    MissedElsewhere,
    /// By `--stop-if-missed`.
    StoppedElsewhere,
}

/// Something that a test must satisfy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Demand {
    /// A script's own threshold with this name.
    Threshold(String),
    /// A `--threshold` with this name.
    AddedThreshold(String),
    MinLoad,
    SkipFirst,
}

impl Finding {
    pub(crate) fn is_shortage_of_cpu(&self) -> bool {
        matches!(self, Self::Runner(_, RunnerFinding::Shortage(shortage)) if shortage.kind.is_of_cpu())
    }

    pub fn event(&self) -> Option<&TestEvent> {
        match self {
            Self::Event(event) => Some(event),
            _ => None,
        }
    }

    /// The threshold that this finding lets fail.
    pub fn excused_threshold(&self) -> Option<&Threshold> {
        match self {
            Self::IgnoredThreshold(threshold) => Some(threshold),
            Self::AtLimit(excused) if let Self::ThresholdFailed(threshold) = &**excused => {
                Some(threshold)
            }
            _ => None,
        }
    }

    pub fn severity(&self) -> Severity {
        match self {
            Self::EarlierStage(stage) => severity_of_earlier_stage(stage),
            Self::Runner(_, finding) => finding.severity(),
            Self::Comparison(finding) => finding.severity(),
            Self::StageFailed(problem) => Severity::Failure(problem.reason),
            Self::NotSaved(_) => Severity::Failure(ExitReason::NotSaved),

            Self::NotStarted { .. }
            | Self::AlreadyDelivered
            | Self::NeverAppeared { .. }
            | Self::AbortedFor(_) => Severity::Failure(ExitReason::Incomplete),

            Self::ThresholdFailed(_)
            | Self::MissedBySum { is_ignored: false, .. }
            | Self::Stopped(_)
            | Self::LoadTooSmall(_)
            | Self::NotEvaluated(..) => Severity::Failure(ExitReason::ThresholdFailed),

            Self::Event(event) if event.is_warning() => Severity::Warning,
            Self::Event(_) => Severity::Note,
            Self::DecidedBySum(threshold) if threshold.has_failed() => Severity::Note,

            Self::OptionsNotApplied { kind, .. } if kind.is_warm_up() => Severity::Note,

            Self::OptionsNotApplied { .. }
            | Self::OldResult(_)
            | Self::LostFiles(_)
            | Self::DecidedBySum(_)
            | Self::TooManyRunners(_)
            | Self::ClocksApart(_)
            | Self::IgnoredThreshold(_)
            | Self::MissedBySum { is_ignored: true, .. }
            | Self::MissedAfterPeak(_)
            | Self::NoSamples(_)
            | Self::LoadIncomplete(_)
            | Self::Stuck(_)
            | Self::Exceptions { .. }
            | Self::UnreadableLogs { .. }
            | Self::SkippedScenarios(_)
            | Self::ManyDropped { .. }
            | Self::ManyFailed(_)
            | Self::NothingFinished
            | Self::Stalled(_)
            | Self::TargetDisrupted => Severity::Warning,

            Self::Progress(_)
            | Self::AtLimit(_)
            | Self::NotAtLimit { .. }
            | Self::AbortedByOneRunner(_)
            | Self::ScriptWithoutPlan(_)
            | Self::NeedsWait(_)
            | Self::SetupFailedInSome { .. }
            | Self::SetupAfterStart
            | Self::ClocksCorrected(_)
            | Self::ClocksUncompared { .. }
            | Self::AbortedBeforeLoad
            | Self::UnlistedStatus(_)
            | Self::PartialRows(_)
            | Self::UnreachableLocalhost(_)
            | Self::IdleScenarios(_)
            | Self::MixedTypes(_)
            | Self::FewExceptions { .. }
            | Self::NoTotals(..)
            | Self::TargetNotObserved(_) => Severity::Note,
        }
    }

    pub fn is_failure(&self) -> bool {
        matches!(self.severity(), Severity::Failure(_))
    }

    /// What follows when a target gives way. The tables and lines above the verdict have each of these.
    pub fn is_symptom(&self) -> bool {
        matches!(
            self,
            Self::Event(_)
                | Self::Stuck(_)
                | Self::ManyFailed(_)
                | Self::Exceptions { .. }
                | Self::LoadIncomplete(_)
        )
    }

    /// Whether `--baseline-fail` has let a test pass, because `--baseline` lacks it.
    pub fn is_gate_on_new_test(&self) -> bool {
        let Self::Comparison(ComparisonFinding::NothingCompared { mismatches, has_gate }) = self
        else {
            return false;
        };
        *has_gate && mismatches.contains(&Mismatch::NewTest)
    }

    /// Whether this is a failure of `--threshold`, `--min-load` or `--baseline-fail`, or another that k6 does not return.
    pub fn fails_gate(&self) -> bool {
        match self {
            Self::ThresholdFailed(threshold) => threshold.is_added,
            Self::LoadTooSmall(_) => true,
            Self::Comparison(_) | Self::MissedBySum { .. } => self.is_failure(),
            Self::NotEvaluated(demand, _) => !matches!(demand, Demand::Threshold(_)),
            _ => false,
        }
    }
}

/// What the verdict of a run needs of a stage before its last one.
#[derive(Debug, Clone)]
pub struct EarlierStage {
    /// 0 for the run's first stage.
    pub position: usize,
    pub kind: StageKind,
    pub findings: Vec<Finding>,
}

fn severity_of_earlier_stage(stage: &EarlierStage) -> Severity {
    match Verdict::from_findings(&stage.findings) {
        Verdict::Failed(reason) => Severity::Failure(reason),
        Verdict::Doubtful if !stage.kind.is_warm_up() => Severity::Warning,
        Verdict::Doubtful | Verdict::Passed => Severity::Note,
    }
}

#[cfg(test)]
mod tests {
    use crate::fixtures;

    #[test]
    fn each_finding_has_its_severity() {
        for (finding, severity) in fixtures::findings() {
            assert_eq!(finding.severity(), severity, "{finding:?}");
        }
    }

    #[test]
    fn a_failure_of_a_runner_is_no_failed_gate() {
        let missing = super::Finding::NeverAppeared { runners: 1 };
        assert!(missing.is_failure() && !missing.fails_gate());
        assert!(!super::Finding::PartialRows(1).is_failure());
    }
}
