//! Finds the runners that have been short of CPU so far, while their test is running.

use chrono::TimeDelta;
use model::RunnerState;
use protocol::Report;

use crate::wording::runners::cpu_warnings::{CpuWarning, ShortRunner, cpu_warnings};

/// All VUs connect at once at the start, so a runner's first seconds are not typical.
const MIN_EVIDENCE: TimeDelta = TimeDelta::seconds(5);

/// `is_local`: whether all runners are on this machine.
pub fn cpu_warnings_so_far(runners: &[RunnerState], is_local: bool) -> Vec<CpuWarning> {
    let mut short = Vec::new();
    for runner in runners.iter().filter(|runner| runner.is_in_load()) {
        if let Some(report) = runner.report.as_deref()
            && let Some(health) = &report.process.health
            && has_evidence(report)
        {
            let of_cpu = health
                .shortages
                .iter()
                .find(|shortage| shortage.kind.is_of_cpu());
            let node = runner.node.as_deref();
            short.extend(of_cpu.map(|shortage| ShortRunner { name: &runner.name, node, shortage }));
        }
    }
    cpu_warnings(short, is_local)
}

fn has_evidence(report: &Report) -> bool {
    let times = report.start.zip(report.clock.written_at);
    times.is_some_and(|(start, written_at)| written_at - start.at >= MIN_EVIDENCE)
}
