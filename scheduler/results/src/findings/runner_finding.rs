//! What the user should know about a single runner.

use std::ops::Range;

use model::{AfterK6, RunnerEnd, Status};
use protocol::{Attempts, ClockSteps, ExitMeaning, Refusal, RunnerShortage};
use record::Threshold;

use crate::verdict::exit_reason::ExitReason;
use crate::verdict::{Severity, Verdict};

#[derive(Debug, Clone, PartialEq)]
pub enum RunnerFinding {
    /// The test has no runner of this name, so its report may be forged.
    Unexpected,
    /// `is_alone`: whether it is the test's only runner, whose exit code is then the run's.
    DidNotStart {
        status: Status,
        is_alone: bool,
        /// Whether its k6 may have sent its load anyway, without the agent.
        may_have_bypassed_agent: bool,
    },
    Lost(Loss),
    /// It was lost while others reported, and came back. The times are in seconds after the start.
    Absent {
        times: Vec<Range<i64>>,
    },
    /// A threshold with abortOnFail stopped k6. `seconds` and the thresholds' values are None if many runners ended so.
    EndedByThreshold {
        seconds: Option<f64>,
        thresholds: Vec<AbortingThreshold>,
    },
    Failed(RunnerEnd),
    /// Its k6 missed thresholds before the main test, in a command that ignores that, as with `|| true`.
    IgnoredThresholds(RunnerEnd),
    /// It was stopped because the script called `exec.test.abort()` in another runner.
    CutShort,
    /// k6 passed, but the user's command around it did not.
    CommandFailed(RunnerEnd),
    /// k6 has finished, but this container or command had not when tminus stopped waiting.
    StillRunning(String),
    /// The same, and it may have had another test to run.
    MayRunTest(String),
    /// Its whole result has arrived, but its pod was then taken away, for this reason.
    RemovedAfterTest(String),
    /// Its container started k6 again, and the agent refused to run that test.
    RefusedTest(Refusal),
    /// It ended in the middle of teardown().
    TeardownCutOff,
    /// A warm-up did without this runner, which was replaced, or spared by `--min-runners`. Contains what happened to it.
    MissedWarmUp(Box<RunnerFinding>),
    Late {
        seconds: f64,
    },
    /// It asked k6 to resume in time, but the answer came this late.
    ResumedLate {
        seconds: f64,
    },
    /// Contains the reason, as reported.
    NoResult(String),
    /// It ended without a result. Another finding says what that means for the run.
    Unfinished {
        has_partial_result: bool,
    },
    /// It could not read the script's thresholds, for this reason.
    ThresholdsUnknown(String),
    /// This metric has thresholds, and is missing from the result because JSON has no infinite numbers.
    InfiniteValues(String),
    TypeOfThresholdUnknown {
        metric: String,
        reason: String,
    },
    /// These metrics have no thresholds.
    TypesUnknown {
        metrics: Vec<String>,
        reason: String,
    },
    /// It was short of a resource, which may have inflated its latencies.
    Shortage(RunnerShortage),
    /// k6 fell this far behind with writing its samples, but the runner went on.
    Overloaded {
        lag_seconds: u64,
    },
    /// It is one of a few runners that have nearly all failed requests. `here` adds up those few.
    HasMostFailures {
        here: Attempts,
        elsewhere: Attempts,
    },
    /// Its k6 kept very many time series in memory.
    ManySeries,
    /// Its machine's clock was set while k6 ran.
    ClockSet(ClockSteps),
    /// It started by a clock that is this far ahead of the others'.
    WrongClock {
        seconds_ahead: f64,
    },
    /// Something that it reports in its own words.
    Remark(String),
}

/// A runner that was killed, or stopped reporting.
#[derive(Debug, Clone, PartialEq)]
pub struct Loss {
    pub status: Status,
    pub seconds_after_start: i64,
    /// None if all runners have the same script.
    pub script: Option<String>,
    /// Its part of that script's load.
    pub percent_of_load: f64,
    /// Whether it was to run teardown() for all runners.
    pub had_teardown: bool,
    pub has_result: bool,
}

/// A threshold with abortOnFail that failed for one runner's samples.
#[derive(Debug, Clone, PartialEq)]
pub struct AbortingThreshold {
    pub metric: String,
    pub expression: String,
    /// With its unit.
    pub value: Option<String>,
}

impl AbortingThreshold {
    pub(crate) fn is(&self, threshold: &Threshold) -> bool {
        self.metric == threshold.metric && self.expression == threshold.expression
    }
}

impl RunnerFinding {
    /// A failed `verdict` keeps its reason, which may also be why a later command has failed. None if there is no news.
    pub fn after_k6(after: &AfterK6, verdict: Verdict) -> Option<Self> {
        let has_missed_threshold = verdict.reason() == ExitReason::ThresholdFailed;
        Some(match after.clone() {
            AfterK6::Refused(refusal) => Self::RefusedTest(refusal),
            // `make` and `|| exit 1` turn k6's code into another, so this need not be a failure of its own.
            AfterK6::Failed(end) if has_missed_threshold && end.code != verdict.exit_code() => {
                Self::Remark(end.to_string())
            }
            _ if verdict.has_failed() => return None,
            AfterK6::Failed(end) => Self::CommandFailed(end),
            AfterK6::StillRunning(container) => Self::StillRunning(container),
            AfterK6::MayRunTest(container) => Self::MayRunTest(container),
            AfterK6::Removed(reason) => Self::RemovedAfterTest(reason),
        })
    }

    pub fn severity(&self) -> Severity {
        match self {
            Self::Unexpected => Severity::Failure(ExitReason::Invented),
            Self::DidNotStart { status, is_alone: true, .. } | Self::Lost(Loss { status, .. }) => {
                Severity::Failure(reason_of_missing_load(status))
            }
            Self::Failed(end) => Severity::Failure(ExitReason::for_runner(end.code)),
            Self::CommandFailed(end) => Severity::Failure(ExitReason::Runner(end.code)),
            Self::DidNotStart { is_alone: false, .. }
            | Self::Late { .. }
            | Self::WrongClock { .. }
            | Self::RefusedTest(_)
            | Self::MayRunTest(_)
            | Self::NoResult(_) => Severity::Failure(ExitReason::Incomplete),
            Self::EndedByThreshold { .. }
            | Self::ThresholdsUnknown(_)
            | Self::InfiniteValues(_)
            | Self::TypeOfThresholdUnknown { .. } => Severity::Failure(ExitReason::ThresholdFailed),
            Self::ClockSet(steps) if steps.largest_at_second < 0 => Severity::Note,
            Self::Absent { .. }
            | Self::ResumedLate { .. }
            | Self::StillRunning(_)
            | Self::RemovedAfterTest(_)
            | Self::TeardownCutOff
            | Self::IgnoredThresholds(_)
            | Self::MissedWarmUp(_)
            | Self::Shortage(_)
            | Self::Overloaded { .. }
            | Self::ClockSet(_) => Severity::Warning,
            Self::Unfinished { .. }
            | Self::TypesUnknown { .. }
            | Self::HasMostFailures { .. }
            | Self::ManySeries
            | Self::CutShort
            | Self::Remark(_) => Severity::Note,
        }
    }

    /// Whether the target is to blame, and not the runner: a threshold failed in k6, or the script itself marked the
    /// test as failed.
    pub fn blames_target(&self) -> bool {
        match self {
            Self::EndedByThreshold { .. } => true,
            Self::Failed(end) => {
                matches!(end.meaning(), ExitMeaning::FailedByScript | ExitMeaning::ThresholdFailed)
            }
            _ => false,
        }
    }
}

/// The runner's exit code, if it has one that says more than that its load is missing.
fn reason_of_missing_load(status: &Status) -> ExitReason {
    match status {
        Status::Ended(end) => ExitReason::Incomplete.or_worse(ExitReason::for_runner(end.code)),
        _ => ExitReason::Incomplete,
    }
}
