//! How much CPU and memory a runner has needed so far, and what it was short of.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::RunnerShortage;
use crate::report::clean::clean_count;

/// The length of a [`CpuSpike`]. A single second is often that busy in a healthy test.
pub const SPIKE_DURATION: Duration = Duration::from_secs(3);

/// A real runner reports at most one each of CPU, memory and connections.
const MAX_SHORTAGES: usize = 5;
/// The smallest limit that Kubernetes allows.
const MIN_CPUS: f64 = 0.001;
const MAX_CPUS: f64 = 100_000.0;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Health {
    /// None in the load's first second, or if the kernel does not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<CpuUse>,
    /// Its time counts from this runner's resume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spike: Option<CpuSpike>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<MemoryUse>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shortages: Vec<RunnerShortage>,
}

/// The CPU time of a runner's container in the busiest 10 s of its load. With `local`, that of the whole machine.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CpuUse {
    /// Of `cpus`, from 0 to 1.
    pub share: f64,
    /// How many CPUs it may use, such as 0.5.
    pub cpus: f64,
    /// Whether that is its limit, and not what its node has.
    pub is_limit: bool,
}

/// The same in the busiest 3 s.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CpuSpike {
    #[serde(flatten)]
    pub used: CpuUse,
    /// When they began, in seconds.
    pub from: u32,
}

/// The most memory that a runner's container needed, without cached files. With `local`, that of the whole machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemoryUse {
    pub bytes: u64,
    /// In bytes: the container's limit, or what the machine has. None for a container without a limit.
    pub limit: Option<u64>,
}

impl Health {
    pub(super) fn clean(&mut self) {
        let of_spike = self.spike.as_mut().map(|spike| &mut spike.used);
        for cpu in self.cpu.iter_mut().chain(of_spike) {
            cpu.share = cpu.share.clamp(0.0, 1.0);
            cpu.cpus = cpu.cpus.clamp(MIN_CPUS, MAX_CPUS);
        }
        if let Some(memory) = &mut self.memory {
            memory.bytes = clean_count(memory.bytes);
            memory.limit = memory.limit.filter(|limit| *limit > 0).map(clean_count);
        }
        self.shortages.truncate(MAX_SHORTAGES);
        self.shortages.iter_mut().for_each(RunnerShortage::clean);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::{Report, StageName};

    #[test]
    fn forged_health_is_cleaned_when_it_is_read() {
        let shortage = json!({"kind": "memory", "sentence": "a\n\u{1b}[2Jb"});
        let mut report = json!(Report::new(&StageName::main(), &"a".into()));
        report["health"] = json!({
            "cpu": {"share": 1e300, "cpus": -1, "isLimit": true},
            "memory": {"bytes": u64::MAX, "limit": 0},
            "shortages": vec![shortage; 100],
        });
        let read = Report::read(&report.to_string(), "").unwrap().unwrap();
        let expected = json!({
            "cpu": {"share": 1.0, "cpus": 0.001, "isLimit": true},
            "memory": {"bytes": 1_u64 << 50, "limit": null},
            "shortages": vec![json!({"kind": "memory", "sentence": "a [2Jb"}); 5],
        });
        assert_eq!(json!(read.process.health), expected);
    }
}
