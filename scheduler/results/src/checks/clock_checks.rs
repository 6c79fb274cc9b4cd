//! What the user should know about the clocks by which the runners started.

use std::collections::HashSet;

use model::StageOutcome;
use record::RunnerRow;

use crate::findings::finding::{CorrectedClock, Finding};
use crate::merge::start_spread::have_one_reference;

/// Smaller corrections are everyday ones, which no administrator needs to hear about.
const MIN_NAMED_MILLISECONDS: f64 = 100.0;

pub fn findings_about_clocks(outcome: &StageOutcome, runners: &[RunnerRow]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let corrected = corrected_clocks(runners);
    if !corrected.is_empty() {
        findings.push(Finding::ClocksCorrected(corrected));
    }
    // Their kernels may know that the nodes' clocks are right.
    if runners.len() > 1 && !have_one_reference(runners) {
        findings.extend(uncompared_clocks(outcome));
    }
    findings.extend(outcome.clocks_apart.clone().map(Finding::ClocksApart));
    findings
}

fn uncompared_clocks(outcome: &StageOutcome) -> Option<Finding> {
    let reports = outcome.runners.iter().flat_map(|runner| &runner.report);
    let reasons: Vec<_> = reports
        .filter(|report| report.start.is_some())
        .filter_map(|report| report.clock.uncompared)
        .collect();
    let why = reasons.iter().max()?;
    Some(Finding::ClocksUncompared { runners: reasons.len(), why: *why })
}

/// Each machine once, the worst clock first.
fn corrected_clocks(runners: &[RunnerRow]) -> Vec<CorrectedClock> {
    let mut clocks: Vec<_> = runners.iter().filter_map(corrected_clock).collect();
    let size = |clock: &CorrectedClock| clock.milliseconds_ahead.abs();
    clocks.sort_by(|a, b| size(b).total_cmp(&size(a)));
    let mut machines = HashSet::new();
    clocks.retain(|clock| machines.insert(clock.machine.clone()));
    clocks
}

fn corrected_clock(runner: &RunnerRow) -> Option<CorrectedClock> {
    let correction = runner.clock_correction?;
    // An unchecked clock also differs from its machine's if that was set while the runner waited.
    let is_measured = runner.clock_reference.is_some();
    (is_measured && correction.abs() >= MIN_NAMED_MILLISECONDS)
        .then(|| CorrectedClock { machine: machine_name(runner), milliseconds_ahead: -correction })
}

fn machine_name(runner: &RunnerRow) -> String {
    match (&runner.node, &runner.cluster) {
        (Some(node), Some(cluster)) => format!("{node} in {cluster}"),
        (Some(node), None) => node.clone(),
        (None, _) => runner.runner.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use protocol::ClockReference::{ApiServer, Utc};

    use super::*;

    #[test]
    fn each_machine_with_a_large_measured_correction_is_named_once() {
        let runners = [
            ("a", Some("n1"), None, Some(ApiServer), -350.0),
            ("b", Some("n1"), None, Some(ApiServer), -351.0),
            ("c", Some("n2"), None, Some(ApiServer), 99.9),
            ("d", Some("n3"), None, None, 12_000.0),
            ("e", None, None, Some(Utc), 100.0),
            ("f", Some("n1"), Some("eu"), Some(Utc), 450.0),
        ]
        .map(|(name, node, cluster, clock_reference, correction)| RunnerRow {
            runner: name.into(),
            node: node.map(str::to_owned),
            cluster: cluster.map(str::to_owned),
            clock_reference,
            clock_correction: Some(correction),
            ..RunnerRow::default()
        });
        let clocks = corrected_clocks(&runners);
        let found: Vec<_> = clocks
            .iter()
            .map(|clock| (clock.machine.as_str(), clock.milliseconds_ahead))
            .collect();
        assert_eq!(found, [("n1 in eu", -450.0), ("n1", 351.0), ("e", -100.0)]);
    }
}
