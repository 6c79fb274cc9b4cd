//! What a result has if the runners' samples were measured.

use record::{CompletedIterations, ScenarioRow, Step, Threshold, UnfinishedRunner};

use crate::merge::group::RunnerGroup;
use crate::merge::merged_result::MergedResult;
use crate::merge::test_load::TestLoad;

#[derive(Debug, Default)]
pub struct MeasuredStage {
    /// What all runners measured together.
    pub merged: MergedResult,
    /// What the runners of each cluster measured. Empty if there is only one cluster, or the stage is still running.
    pub clusters: Vec<RunnerGroup>,
    /// What the runners of each script measured. Empty if all have the same one.
    pub scripts: Vec<RunnerGroup>,
    /// The runners that started, but ended without reporting a result, for instance when killed.
    pub unfinished: Vec<UnfinishedRunner>,
    pub thresholds: Vec<Threshold>,
    pub scenarios: Vec<ScenarioRow>,
    /// The planned load over time. None if it is unknown.
    pub load: Option<TestLoad>,
    /// The result at each load. Empty unless the load varies.
    pub steps: Vec<Step>,
    /// The longer steps that an aborted ramp has in common with a run that got further.
    pub coarser_steps: Vec<Step>,
    /// How many iterations the scenarios plan, and how many completed. None if they plan no fixed number.
    pub completed_iterations: Option<CompletedIterations>,
    /// How many iterations ended with an exception. None if no runner counted them.
    pub iterations_that_threw: Option<u64>,
    /// Whether a threshold ended the load early, by `abortOnFail` or `--stop-if-missed`.
    pub was_aborted: bool,
}

impl MeasuredStage {
    /// Whether any runner has a result, which may be partial.
    pub fn has_results(&self) -> bool {
        self.merged.runners > 0
    }

    /// How many runners reported all that they measured.
    pub fn complete_results(&self) -> usize {
        let partial = self
            .unfinished
            .iter()
            .filter(|runner| runner.has_partial_result);
        self.merged.runners - partial.count()
    }

    /// Whether thresholds limit this metric in all runners that measure it.
    pub fn has_threshold_on(&self, metric: &str) -> bool {
        let is_in = |script: Option<&str>| {
            self.thresholds_of(script)
                .iter()
                .any(|threshold| threshold.metric == metric)
        };
        let is_covered = |script: &RunnerGroup| {
            is_in(Some(script.name.as_str())) || script.merged.kind(metric).is_none()
        };
        is_in(None) || (!self.scripts.is_empty() && self.scripts.iter().all(is_covered))
    }

    /// The metrics that a threshold applies to: those of its own script if it has one, otherwise those of all runners.
    pub fn merged_for(&self, threshold: &Threshold) -> &MergedResult {
        let mut scripts = self.scripts.iter();
        match scripts.find(|script| Some(&script.name) == threshold.script.as_ref()) {
            Some(own_script) => &own_script.merged,
            None => &self.merged,
        }
    }

    /// The thresholds of one of several scripts. If `script` is `None`, the thresholds that apply to all runners.
    pub fn thresholds_of(&self, script: Option<&str>) -> Vec<&Threshold> {
        self.thresholds
            .iter()
            .filter(|threshold| threshold.script.as_deref() == script)
            .collect()
    }
}
