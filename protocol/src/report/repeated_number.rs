//! The numbers of k6 that are unique in one k6, but repeat in each runner.

use serde::{Deserialize, Serialize};

/// A number that a script reads, typically to pick an account or a row of test data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RepeatedNumber {
    /// `__VU`
    Vu,
    /// `exec.vu.idInInstance`
    IdInInstance,
    /// `exec.scenario.iterationInInstance`
    IterationInInstance,
    /// `exec.vu.idInTest`
    IdInTest,
    /// `exec.scenario.iterationInTest`
    IterationInTest,
}

impl RepeatedNumber {
    pub const ALL: [Self; 5] = [
        Self::Vu,
        Self::IdInInstance,
        Self::IterationInInstance,
        Self::IdInTest,
        Self::IterationInTest,
    ];

    /// As scripts write it, with its object only where another has a number of the same name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Vu => "__VU",
            Self::IdInInstance => "idInInstance",
            Self::IterationInInstance => "scenario.iterationInInstance",
            Self::IdInTest => "idInTest",
            Self::IterationInTest => "iterationInTest",
        }
    }

    /// Whether it counts iterations, and not VUs.
    pub fn is_of_iterations(self) -> bool {
        matches!(self, Self::IterationInInstance | Self::IterationInTest)
    }

    /// Whether k6 counts it over all runners that split the load.
    pub fn is_unique_with_split(self) -> bool {
        matches!(self, Self::IdInTest | Self::IterationInTest)
    }
}
