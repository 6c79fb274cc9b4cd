//! The findings about a command such as `make load`, in which each `k6 run` is a test.

use protocol::exit;
use serde::{Deserialize, Serialize};

use crate::{ExitReason, Severity, Verdict};

/// How the user's command ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandEnd {
    Exited(u8),
    /// tminus got the signal with this name, and passed it on.
    Stopped(String),
    /// `error` names the program.
    CannotRun {
        was_found: bool,
        error: String,
    },
}

/// What a command's verdict needs to know about one of its tests.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct JudgedTest {
    pub verdict: Verdict,
    /// Whether the options `--threshold`, `--min-load` and `--baseline-fail` were evaluated and passed, if given.
    pub has_passed_gates: bool,
}

/// Tests are identified by their index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandFinding {
    CannotRun {
        was_found: bool,
        error: String,
    },
    Stopped(String),
    /// It exited with 0, but a run without a test must not pass.
    NoTest,
    /// k6 refused to run, because it was started past tminus.
    K6OutOfReach,
    FailedBeforeTest(u8),
    Failed(u8),
    /// It exited with 0, although a test did not pass the gates that the user gave to tminus. The command can ignore
    /// only what plain k6 would have told it.
    IgnoredGate {
        test: usize,
        reason: ExitReason,
    },
    /// It exited with 0, although a test failed, as with `k6 run script.js || true`.
    IgnoredFailure {
        test: usize,
    },
    DoubtfulTest {
        test: usize,
    },
}

impl CommandFinding {
    pub fn severity(&self) -> Severity {
        let reason = match *self {
            Self::CannotRun { was_found: true, .. } => ExitReason::Runner(exit::CANNOT_RUN),
            Self::CannotRun { was_found: false, .. } => ExitReason::Runner(exit::NOT_FOUND),
            Self::Stopped(_) => ExitReason::Aborted,
            Self::NoTest => ExitReason::WrongUsage,
            Self::K6OutOfReach => ExitReason::Runner(exit::WRONG_CONFIGURATION),
            Self::FailedBeforeTest(code) | Self::Failed(code) => ExitReason::Runner(code),
            Self::IgnoredGate { reason, .. } => reason,
            Self::IgnoredFailure { .. } | Self::DoubtfulTest { .. } => return Severity::Warning,
        };
        Severity::Failure(reason)
    }
}

impl Verdict {
    pub fn of_command(findings: &[CommandFinding]) -> Self {
        Self::of_severities(findings.iter().map(CommandFinding::severity))
    }
}

pub fn judge_command(end: CommandEnd, tests: &[JudgedTest]) -> Vec<CommandFinding> {
    let failure = match end {
        CommandEnd::CannotRun { was_found, error } => {
            CommandFinding::CannotRun { was_found, error }
        }
        CommandEnd::Stopped(signal) => CommandFinding::Stopped(signal),
        CommandEnd::Exited(code) if tests.is_empty() => match code {
            0 => CommandFinding::NoTest,
            exit::WRONG_CONFIGURATION => CommandFinding::K6OutOfReach,
            _ => CommandFinding::FailedBeforeTest(code),
        },
        CommandEnd::Exited(0) => return hidden_by_success(tests),
        CommandEnd::Exited(code) => CommandFinding::Failed(code),
    };
    vec![failure]
}

/// What the exit code 0 of a command does not tell about its tests.
fn hidden_by_success(tests: &[JudgedTest]) -> Vec<CommandFinding> {
    let mut findings = Vec::new();
    for (test, judged) in tests.iter().enumerate() {
        match judged.verdict {
            Verdict::Passed => {}
            Verdict::Doubtful => findings.push(CommandFinding::DoubtfulTest { test }),
            Verdict::Failed(_) if judged.has_passed_gates => {
                findings.push(CommandFinding::IgnoredFailure { test });
            }
            Verdict::Failed(reason) => findings.push(CommandFinding::IgnoredGate { test, reason }),
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_can_ignore_a_failed_test_but_neither_a_gate_nor_a_warning() {
        use Verdict::{Doubtful, Failed, Passed};
        let test = |verdict| JudgedTest { verdict, has_passed_gates: true };
        let gated = |reason| JudgedTest { verdict: Failed(reason), has_passed_gates: false };
        let (threshold, crash) = (ExitReason::ThresholdFailed, ExitReason::Runner(107));
        for (code, tests, expected) in [
            (0, vec![test(Passed), test(Passed)], Passed),
            (0, vec![test(Passed), test(Doubtful)], Doubtful),
            (0, vec![test(Failed(threshold)), test(Passed)], Doubtful),
            (0, vec![gated(threshold), test(Passed)], Failed(threshold)),
            (0, vec![gated(threshold), gated(crash)], Failed(crash)),
            (2, vec![gated(threshold)], Failed(ExitReason::Runner(2))),
            (3, vec![test(Passed)], Failed(ExitReason::Runner(3))),
            (0, vec![], Failed(ExitReason::WrongUsage)),
            (1, vec![], Failed(ExitReason::Runner(1))),
        ] {
            let findings = judge_command(CommandEnd::Exited(code), &tests);
            assert_eq!(Verdict::of_command(&findings), expected, "{code} {tests:?}");
        }
    }
}
