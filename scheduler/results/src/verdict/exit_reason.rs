//! Why a run ends with its exit code. If there are several reasons, the worst one decides.

use std::io::ErrorKind;

use model::{Error, RunnerState, Status};
use protocol::{ExitMeaning, exit};
use serde::{Deserialize, Serialize};

/// Why a run ends with its exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitReason {
    Passed,
    WrongUsage,
    /// The binary tminus-agent, which `local` starts on this machine, was not found.
    AgentNotFound,
    /// The binary was found, but cannot be run.
    AgentCannotRun,
    /// The cluster is unreachable, or denies what tminus needs.
    NoAccess,
    /// Not enough runners were ready for the start.
    NoQuorum,
    /// Runners are missing, were lost, or started late.
    Incomplete,
    ThresholdFailed,
    /// A status report names a runner that the test does not have. It may be forged, so the result cannot be trusted.
    Invented,
    /// A result that the user has asked for could not be written.
    NotSaved,
    Aborted,
    /// A runner ended with this code, and so does the run.
    Runner(u8),
}

impl ExitReason {
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::WrongUsage => exit::USAGE,
            Self::AgentNotFound => exit::NOT_FOUND,
            Self::AgentCannotRun => exit::CANNOT_RUN,
            Self::NoAccess => exit::NO_ACCESS,
            // Without enough runners, no start time is published. `NO_PLAN` is the exit code for a missing start time.
            Self::NoQuorum => exit::NO_PLAN,
            Self::Incomplete | Self::Invented | Self::NotSaved => exit::INCOMPLETE,
            Self::ThresholdFailed => exit::THRESHOLDS,
            Self::Aborted => exit::ABORTED,
            Self::Runner(code) => code,
        }
    }

    /// Returns the worse of two reasons. If they are equally bad, it is `self`.
    #[must_use]
    pub fn or_worse(self, other: Self) -> Self {
        if other.rank() > self.rank() { other } else { self }
    }

    /// How bad a reason is: 0 for the best.
    fn rank(self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Incomplete => 1,
            Self::ThresholdFailed => 2,
            Self::WrongUsage
            | Self::AgentNotFound
            | Self::AgentCannotRun
            | Self::NoAccess
            | Self::Invented
            | Self::NotSaved
            | Self::NoQuorum => 3,
            Self::Aborted => 4,
            Self::Runner(code) => {
                let was_killed = ExitMeaning::from_code(code) == ExitMeaning::Killed;
                // If the runner was not killed, its k6 failed, which ranks with errors such as `WrongUsage`.
                if was_killed { 5 } else { 3 }
            }
        }
    }

    /// What the exit code of one runner means for the run.
    pub fn for_runner(code: u8) -> Self {
        match ExitMeaning::from_code(code) {
            ExitMeaning::Passed => Self::Passed,
            ExitMeaning::ThresholdFailed => Self::ThresholdFailed,
            ExitMeaning::Aborted => Self::Aborted,
            // The runner's container was restarted during the test, and did not run the test a second time.
            ExitMeaning::AlreadyStarted => Self::Incomplete,
            // This runner's load is missing, at least in part.
            ExitMeaning::NoLoad | ExitMeaning::Interrupted => Self::Incomplete,
            ExitMeaning::Killed | ExitMeaning::FailedByScript | ExitMeaning::K6Failed => {
                Self::Runner(code)
            }
        }
    }

    pub fn from_error(error: &Error) -> Self {
        match error {
            // This only wraps another error, to name the cluster in which it happened.
            Error::InCluster { error, .. } => Self::from_error(error),
            Error::Usage(_) | Error::InvalidObject(_) => Self::WrongUsage,
            Error::Agent { error: spawn_error, .. } => {
                let was_found = spawn_error.kind() != ErrorKind::NotFound;
                if was_found { Self::AgentCannotRun } else { Self::AgentNotFound }
            }
            // The cluster is unreachable, or lacks or denies what is needed.
            Error::Cluster(_)
            | Error::NoCluster(_)
            | Error::UnknownKind { .. }
            | Error::Refused(_)
            | Error::MissingRbac { .. } => Self::NoAccess,
            // Messages to or from the runners could not be written or read.
            Error::Store(_) => Self::NoAccess,
            // No status reports arrived for a long time.
            Error::Silent(_) | Error::LoginExpired => Self::NoAccess,
            // Too many runners ended before the start.
            Error::Impossible => Self::NoQuorum,
            // Too many runners cannot become ready.
            Error::Stuck => Self::NoQuorum,
            // Any other reason why the test did not start gets the same exit code.
            Error::TimedOut(_)
            | Error::DifferentClocks(_)
            | Error::DifferentScripts(_)
            | Error::JobDeleted(_)
            | Error::TooSoon(..) => Self::NoQuorum,
            Error::TestsAtSameTime => Self::Incomplete,
            // `NotStopped` means that some runners did not confirm an abort.
            Error::Aborted(_) | Error::NotStopped => Self::Aborted,
        }
    }

    /// The exit reason for an error that prevented the start of a test stage, or ended it early.
    ///
    /// `had_start_time`: whether the runners already knew when to start.
    pub fn for_stage(error: &Error, had_start_time: bool, runners: &[RunnerState]) -> Self {
        // With several clusters, an error is wrapped in one that names the cluster.
        let unwrapped_error = error.in_any_cluster();
        match unwrapped_error {
            // The runners were deleted with their Job, perhaps during the test.
            Error::JobDeleted(_) if had_start_time => Self::Incomplete,
            Error::Impossible | Error::Stuck => Self::for_missing_quorum(runners),
            _ => Self::from_error(unwrapped_error),
        }
    }

    /// The exit reason for a stage that cannot start, because too many runners ended or cannot become ready.
    ///
    /// If a runner failed by itself, the run ends with that runner's exit code. For instance, if k6 finds an error in
    /// the script, all runners end with the same code, which says more than [`NoQuorum`](Self::NoQuorum).
    fn for_missing_quorum(runners: &[RunnerState]) -> Self {
        for runner in runners {
            if let Status::Ended(end) = &runner.status {
                let meaning = end.meaning();
                let was_stopped_from_outside = meaning.was_stopped();
                let has_failed_by_itself = meaning.is_failure() && !was_stopped_from_outside;
                if has_failed_by_itself {
                    return Self::Runner(end.code);
                }
            }
        }
        // A threshold with abortOnFail can fail during setup(). To repeat the run would not help.
        if runners.iter().any(RunnerState::ended_by_threshold) {
            return Self::ThresholdFailed;
        }
        Self::NoQuorum
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn the_worst_reason_decides() {
        let from_good_to_bad =
            [0, exit::LATE, 99, 107, exit::ABORTED, 137].map(ExitReason::for_runner);
        for &[better, worse] in from_good_to_bad.array_windows() {
            assert_eq!(better.or_worse(worse), worse);
            assert_eq!(worse.or_worse(better), worse);
        }
    }

    #[test]
    fn of_two_reasons_that_are_equally_bad_the_first_stays() {
        assert_eq!(ExitReason::Runner(107).or_worse(ExitReason::NoQuorum), ExitReason::Runner(107));
    }

    #[test]
    fn a_threshold_that_ends_a_runner_before_the_start_hides_no_other_failure() {
        let mut by_threshold = model::fixtures::not_started("a", exit::THRESHOLDS, "abortOnFail");
        let report = Arc::make_mut(by_threshold.report.as_mut().unwrap());
        report.end.ended_by_threshold = true;
        for (code_of_other, expected) in [(exit::ABORTED, 99), (107, 107)] {
            let runners =
                [by_threshold.clone(), model::fixtures::not_started("b", code_of_other, "")];
            let reason = ExitReason::for_stage(&Error::Impossible, false, &runners);
            assert_eq!(reason.exit_code(), expected);
        }
    }

    #[test]
    fn a_stage_that_fails_has_the_code_of_its_cause() {
        use ExitReason::{AgentCannotRun, AgentNotFound, Incomplete, NoQuorum};
        let deleted = || Error::JobDeleted("load".to_owned());
        let agent = |kind: ErrorKind| Error::Agent { program: "agent".into(), error: kind.into() };
        for (error, had_start_time, code_of_runner, expected) in [
            (deleted(), false, 0, NoQuorum),
            (deleted(), true, 0, Incomplete),
            (agent(ErrorKind::NotFound), false, 0, AgentNotFound),
            (agent(ErrorKind::PermissionDenied), false, 0, AgentCannotRun),
            (Error::Impossible, false, 107, ExitReason::Runner(107)),
            (Error::Stuck, false, 107, ExitReason::Runner(107)),
            (Error::Impossible, false, 0, NoQuorum),
            (Error::Impossible, false, exit::ABORTED, NoQuorum),
        ] {
            let end = model::RunnerEnd { code: code_of_runner, reason: None, at: None };
            let runner = model::fixtures::with_status("a", Status::Ended(end));
            let reason = ExitReason::for_stage(&error, had_start_time, &[runner]);
            assert_eq!(reason, expected, "{error:?} {code_of_runner}");
        }
    }
}
