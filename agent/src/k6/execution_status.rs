//! How far k6 has come with its test.

/// The statuses of k6's `lib.ExecutionStatus`, which its API reports as numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExecutionStatus {
    Created,
    InitVus,
    InitExecutors,
    InitDone,
    /// k6 has created its VUs, and waits to be resumed.
    PausedBeforeRun,
    Started,
    Setup,
    Running,
    /// k6 runs teardown() by itself, also after the test was stopped.
    Teardown,
    Ended,
    /// A threshold, `exec.test.abort()` or the agent has stopped the test.
    Interrupted,
    /// The script has called `exec.test.fail()`.
    MarkedAsFailed,
    /// A status of a newer k6. k6 lists its failures last, so this counts as one.
    Unknown,
}

impl From<u64> for ExecutionStatus {
    fn from(number: u64) -> Self {
        match number {
            0 => Self::Created,
            1 => Self::InitVus,
            2 => Self::InitExecutors,
            3 => Self::InitDone,
            4 => Self::PausedBeforeRun,
            5 => Self::Started,
            6 => Self::Setup,
            7 => Self::Running,
            8 => Self::Teardown,
            9 => Self::Ended,
            10 => Self::Interrupted,
            11 => Self::MarkedAsFailed,
            _ => Self::Unknown,
        }
    }
}

impl ExecutionStatus {
    pub fn has_started(self) -> bool {
        matches!(self, Self::Started | Self::Setup) || self.is_past_setup()
    }

    pub fn is_past_setup(self) -> bool {
        self == Self::Running || self.is_past_load()
    }

    pub fn is_past_load(self) -> bool {
        self == Self::Teardown || self.has_ended()
    }

    /// Whether the test and teardown() are over.
    pub fn has_ended(self) -> bool {
        self == Self::Ended || self.has_failed()
    }

    pub fn has_failed(self) -> bool {
        matches!(self, Self::Interrupted | Self::MarkedAsFailed | Self::Unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_higher_number_is_further_in_the_test() {
        for number in 0..=12 {
            let status = ExecutionStatus::from(number);
            assert_eq!(status.has_started(), number >= 5, "{status:?}");
            assert_eq!(status.is_past_setup(), number >= 7, "{status:?}");
            assert_eq!(status.is_past_load(), number >= 8, "{status:?}");
            assert_eq!(status.has_ended(), number >= 9, "{status:?}");
            assert_eq!(status.has_failed(), number >= 10, "{status:?}");
        }
    }
}
