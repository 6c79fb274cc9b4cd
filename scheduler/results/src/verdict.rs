//! The verdict: whether a stage, a run or a command passed. It is a function of the findings' severities, and
//! is never stored.

pub mod exit_reason;

use serde::{Deserialize, Serialize};

use exit_reason::ExitReason;

/// What a finding means for the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// It changes nothing.
    Note,
    /// The test can pass, but its numbers may be unreliable, or hide something.
    Warning,
    Failure(ExitReason),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Passed,
    /// It passed, with warnings. Reports show this in amber.
    Doubtful,
    Failed(ExitReason),
}

impl Verdict {
    /// The worst severity decides. Of equally bad failures, it is the first.
    pub fn from_severities(severities: impl IntoIterator<Item = Severity>) -> Self {
        let mut reason = ExitReason::Passed;
        let mut has_warning = false;
        for severity in severities {
            match severity {
                Severity::Note => {}
                Severity::Warning => has_warning = true,
                Severity::Failure(failure) => reason = reason.or_worse(failure),
            }
        }
        if reason != ExitReason::Passed {
            Self::Failed(reason)
        } else if has_warning {
            Self::Doubtful
        } else {
            Self::Passed
        }
    }

    pub fn reason(self) -> ExitReason {
        match self {
            Self::Passed | Self::Doubtful => ExitReason::Passed,
            Self::Failed(reason) => reason,
        }
    }

    pub fn exit_code(self) -> u8 {
        self.reason().exit_code()
    }

    pub fn has_failed(self) -> bool {
        matches!(self, Self::Failed(_))
    }
}
