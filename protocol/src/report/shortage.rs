//! A resource that a runner was short of during the test. A shortage can inflate the latencies that it measures.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::report::clean::clean_texts;

/// A shortage that a runner has noticed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunnerShortage {
    pub kind: Shortage,
    /// For how much of the load it lasted. Only a shortage of CPU has this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent_of_time: Option<u32>,
    /// Only a shortage of CPU has this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CpuCause>,
    /// For the user, such as `was short of memory: raise its limit`. It follows the runner's name. Empty for a
    /// shortage of CPU, which tminus tells by its `cause`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub sentence: String,
}

/// What held back a runner that was short of CPU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum CpuCause {
    /// Its container's limit, in thousandths of a CPU.
    Limit { millicores: u64 },
    /// Its machine had no free CPU, whether k6 or other programs used them.
    Machine,
}

impl RunnerShortage {
    /// One of something other than CPU.
    pub fn new(kind: Shortage, sentence: String) -> Self {
        Self { kind, percent_of_time: None, cause: None, sentence }
    }

    pub(super) fn clean(&mut self) {
        clean_texts([&mut self.sentence]);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Shortage {
    /// The runner used all the CPU time that it could get.
    NoCpuLeft,
    /// The runner had to wait for a CPU, because other programs used it, or because the runner had reached its limit.
    WaitedForCpu,
    Memory,
    /// The runner ran out of local ports for its connections to the target.
    Ports,
    /// The runner could not open more connections, because each needs an open file.
    OpenFiles,
}

impl Shortage {
    pub fn is_of_cpu(self) -> bool {
        matches!(self, Self::NoCpuLeft | Self::WaitedForCpu)
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoCpuLeft => "had no CPU left",
            Self::WaitedForCpu => "had to wait for a CPU",
            Self::Memory => "was short of memory",
            Self::Ports => "ran out of ports",
            Self::OpenFiles => "reached its limit of open files",
        })
    }
}
