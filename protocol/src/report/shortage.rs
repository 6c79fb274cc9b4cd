//! A resource that a runner was short of during the test. A shortage can inflate the latencies that it measures.

use std::{fmt, mem};

use clap::ValueEnum;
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
    /// Only a shortage of CPU has this, and none before 0.19.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CpuCause>,
    /// For the user, such as `was short of memory: raise its limit`. It follows the runner's name. tminus has its own
    /// words for a `cause` that it knows.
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
    /// One that only a newer agent knows.
    #[serde(other)]
    Unknown,
}

/// Removes the remarks of a result that are about a shortage, and returns them as such.
pub(crate) fn take_shortages(remarks: &mut Vec<String>) -> Vec<RunnerShortage> {
    let mut shortages = Vec::new();
    for remark in mem::take(remarks) {
        match RunnerShortage::from_sentence(&remark) {
            Some(shortage) => shortages.push(shortage),
            None => remarks.push(remark),
        }
    }
    shortages
}

impl RunnerShortage {
    /// One of something other than CPU.
    pub fn new(kind: Shortage, sentence: String) -> Self {
        Self { kind, percent_of_time: None, cause: None, sentence }
    }

    /// None if the sentence does not begin with the [`Display`](fmt::Display) text of a [`Shortage`]. Those texts must
    /// never change, because released programs tell a shortage by them alone.
    fn from_sentence(sentence: &str) -> Option<Self> {
        let mut kinds = Shortage::value_variants().iter().copied();
        let kind = kinds.find(|kind| sentence.starts_with(&kind.to_string()))?;
        Some(Self {
            kind,
            percent_of_time: first_percentage(sentence),
            cause: None,
            sentence: sentence.to_owned(),
        })
    }

    pub(super) fn clean(&mut self) {
        clean_texts([&mut self.sentence]);
    }
}

fn first_percentage(sentence: &str) -> Option<u32> {
    let (before, _after) = sentence.split_once('%')?;
    before.trim_end().rsplit(' ').next()?.parse().ok()
}

// clap's `ValueEnum` is derived to get `value_variants()`, the list of all variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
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
    /// One that only a newer agent knows. Its sentence says more.
    #[serde(other)]
    #[value(skip)]
    Unknown,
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
            Self::Unknown => "was short of a resource",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_released_agents_say_is_understood() {
        for (sentence, shortage) in [
            (
                "had no CPU left for about 95 % of the time, so it may be the bottleneck, and latencies may be too high. Use \
                 larger machines, or put less on each of them",
                Some(Shortage::NoCpuLeft),
            ),
            (
                "had to wait for a CPU for about 6 % of the time, so latencies may be too high. Run fewer others on its \
                 machine",
                Some(Shortage::WaitedForCpu),
            ),
            ("was short of memory: raise its limit", Some(Shortage::Memory)),
            (
                "ran out of ports, so requests failed that never reached the target. Use more pods or machines, or have k6 \
                 reuse its connections",
                Some(Shortage::Ports),
            ),
            ("its requests are not shown by URL, as k6 needs memory for each URL", None),
        ] {
            let read = RunnerShortage::from_sentence(sentence);
            assert_eq!(read.map(|read| read.kind), shortage, "{sentence}");
        }
    }
}
