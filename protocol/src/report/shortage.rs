//! A resource that a runner was short of during the test. A shortage can inflate the latencies that it measures.

use std::fmt;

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
    /// For the user, such as `was short of memory: raise its limit`. It follows the runner's name.
    pub sentence: String,
}

impl RunnerShortage {
    pub(super) fn clean(&mut self) {
        clean_texts([&mut self.sentence]);
    }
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
}

impl Shortage {
    pub fn is_of_cpu(self) -> bool {
        matches!(self, Self::NoCpuLeft | Self::WaitedForCpu)
    }

    /// Recognizes the shortage in a runner's sentence. None if the sentence is about something else.
    ///
    /// The sentence begins with the shortage's [`Display`](fmt::Display) text. That text must never change, because
    /// runners of older versions use it too, and report a shortage in no other way.
    pub fn from_sentence(sentence: &str) -> Option<Self> {
        let mut all_shortages = Self::value_variants().iter().copied();
        all_shortages.find(|shortage| sentence.starts_with(&shortage.to_string()))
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
            assert_eq!(Shortage::from_sentence(sentence), shortage, "{sentence}");
        }
    }
}
