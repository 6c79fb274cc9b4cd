//! Makes sure that `--skip-first` leaves out only the beginning of a load, and turns no other failure into a pass.

use std::collections::BTreeSet;
use std::time::Duration;

use model::is_named_as_warm_up;
use protocol::measurements::SETUP;
use protocol::{Kind, RunnerResult};
use record::{ScenarioRow, Threshold, ThresholdVerdict};

use super::DemandCheck;
use crate::findings::finding::{Demand, Finding};
use crate::findings::runner_finding::RunnerFinding;
use crate::merge::merge_metrics::metric_kind;
use crate::thresholds::obstacle::Obstacle;

impl DemandCheck<'_> {
    /// `wanted`: the user's `--skip-first`. The runners may have a cut without it.
    pub(super) fn check_cut(&mut self, results: &[&RunnerResult], wanted: Option<Duration>) {
        let skipped = wanted.unwrap_or(self.measured.merged.skipped());
        let mut left_out = self.measured.scenarios.clone();
        left_out.retain(|row| is_left_out(row, skipped) && !is_named_as_warm_up(&row.name));
        for position in 0..self.measured.thresholds.len() {
            let threshold = &self.measured.thresholds[position];
            if let Some(obstacle) = self.obstacle_of_threshold(threshold, results, &left_out) {
                let demand = if threshold.is_added {
                    Demand::AddedThreshold(threshold.name())
                } else {
                    Demand::Threshold(threshold.name())
                };
                self.findings.push(Finding::NotEvaluated(demand, obstacle));
                self.measured.thresholds[position].verdict = ThresholdVerdict::NotEvaluated;
            }
        }
        if !self.has_all_results {
            return;
        }
        if let Some(obstacle) = self.obstacle_of_test(results, skipped) {
            self.findings
                .push(Finding::NotEvaluated(Demand::SkipFirst, obstacle));
        } else if !left_out.is_empty() {
            let names = left_out.iter().map(ScenarioRow::full_name);
            self.findings
                .push(Finding::SkippedScenarios(names.collect()));
        }
    }

    /// Why a threshold that has not failed does not pass either. `left_out`: the scenarios that end before the cut.
    fn obstacle_of_threshold(
        &self,
        threshold: &Threshold,
        results: &[&RunnerResult],
        left_out: &[ScenarioRow],
    ) -> Option<Obstacle> {
        if threshold.has_failed() {
            return None;
        }
        let mut own_results = results.to_vec();
        own_results.retain(|result| {
            threshold.script.is_none() || self.script_of(result) == threshold.script.as_ref()
        });
        if are_all_samples_skipped(&threshold.metric, &own_results) {
            return Some(Obstacle::AllSamplesSkipped);
        }
        let name = format!("{} {}", threshold.metric, threshold.expression);
        let mut failing_parts = BTreeSet::new();
        for result in own_results {
            for (part, failures) in &result.skipped_failures {
                let is_part = |row: &ScenarioRow| {
                    row.name == *part && row.script.as_ref() == self.script_of(result)
                };
                if failures.contains(&name) && (part == SETUP || left_out.iter().any(is_part)) {
                    failing_parts.insert(part);
                }
            }
        }
        failing_parts
            .pop_first()
            .cloned()
            .map(Obstacle::FailedBeforeCut)
    }

    /// All runners must have made the same cut, and each script needs some load after it.
    fn obstacle_of_test(&self, results: &[&RunnerResult], skipped: Duration) -> Option<Obstacle> {
        if results.iter().any(|result| result.skipped() != skipped) {
            Some(Obstacle::CutNotApplied)
        } else if !skipped.is_zero() && self.has_unplaced_samples() {
            Some(Obstacle::UnplacedSamples)
        } else if !skipped.is_zero() && self.has_script_without_load() {
            Some(Obstacle::NoLoadAfterCut)
        } else {
            None
        }
    }

    fn script_of(&self, result: &RunnerResult) -> Option<&String> {
        let row = self
            .runners
            .iter()
            .find(|row| row.runner == result.runner)?;
        row.script.as_ref()
    }

    fn has_unplaced_samples(&self) -> bool {
        self.known.iter().any(|finding| {
            matches!(finding, Finding::Runner(_, RunnerFinding::ClockSet(steps)) if steps.unplaced_samples > 0)
        })
    }

    fn has_script_without_load(&self) -> bool {
        let has_load = |script: &Option<String>| {
            let mut rows = self
                .measured
                .scenarios
                .iter()
                .filter(|row| row.script == *script);
            rows.any(|row| row.load.completed > 0 || row.load.requests > 0)
        };
        self.measured
            .scenarios
            .iter()
            .any(|row| !has_load(&row.script))
    }
}

/// Whether a scenario ran, but none of its iterations is judged.
fn is_left_out(row: &ScenarioRow, skipped: Duration) -> bool {
    let load = &row.load;
    let has_ended_before_cut = load.has_run() && load.end < skipped.as_secs_f64();
    load.completed == 0 && (load.skipped > 0 || has_ended_before_cut)
}

/// Whether a metric has samples before the cut, and none of the load after it. A Counter is then simply 0.
fn are_all_samples_skipped(name: &String, results: &[&RunnerResult]) -> bool {
    let has_load_after_cut = |result: &&RunnerResult| {
        let has_samples = result
            .metrics
            .get(name)
            .is_some_and(|metric| metric.has_samples());
        has_samples && !result.teardown_metrics.contains(name)
    };
    results
        .iter()
        .any(|result| result.skipped_metrics.contains(name))
        && !results.iter().any(has_load_after_cut)
        && metric_kind(results, name) != Some(Kind::Counter)
}
