//! One number over the runs of a test: what is usual, when that changed, and which runs stand out.

use std::collections::BTreeMap;

use results::median;

use super::level::{Level, levels};
use super::{Measure, Reading};

/// Fewer runs of one plan do not show what is usual.
const MIN_RUNS_TO_JUDGE: usize = 5;

/// A run is known by its position among the test's runs.
pub struct Series {
    pub measure: Measure,
    pub readings: BTreeMap<usize, Reading>,
    pub levels: Vec<Level>,
    /// From each level to the next of the same plan, by the first run of the new one.
    pub(super) changes: BTreeMap<usize, Shift>,
    /// From a level to each run that lies far from it.
    pub(super) outliers: BTreeMap<usize, Shift>,
}

#[derive(Debug, Clone)]
pub struct Shift {
    pub measure: Measure,
    pub before: f64,
    pub after: f64,
    /// The last run before it that measured this number with the same plan.
    pub(super) previous_run: usize,
    /// Whether it is large enough to be told by itself.
    pub(super) is_clear: bool,
}

impl Shift {
    pub fn is_gain(&self) -> bool {
        match self.measure {
            Measure::Limit(_)
            | Measure::Capacity
            | Measure::HeldLoad(_)
            | Measure::RequestRate
            | Measure::PeakRate
            | Measure::IterationRate
            | Measure::CompletedShare => self.after > self.before,
            Measure::MedianAtLightLoad
            | Measure::FailedShare
            | Measure::FailedChecks
            | Measure::Median
            | Measure::P95
            | Measure::SlowestP95
            | Measure::P95OfIterations => self.after < self.before,
        }
    }
}

impl Series {
    /// `plans`: for each plan, the runs that can be judged.
    pub(super) fn new(
        measure: Measure,
        readings: BTreeMap<usize, Reading>,
        plans: &[Vec<usize>],
    ) -> Self {
        let mut series = Self {
            measure,
            readings,
            levels: Vec::new(),
            changes: BTreeMap::new(),
            outliers: BTreeMap::new(),
        };
        for plan in plans {
            let mut runs = plan.clone();
            runs.retain(|run| series.readings.contains_key(run));
            if runs.len() >= MIN_RUNS_TO_JUDGE {
                series.add_levels(&runs);
            }
        }
        series
    }

    pub fn is_unusual(&self, run: usize) -> bool {
        self.outliers.get(&run).is_some_and(|shift| shift.is_clear)
    }

    pub fn is_unusually_bad(&self, run: usize) -> bool {
        self.outliers
            .get(&run)
            .is_some_and(|shift| shift.is_clear && !shift.is_gain())
    }

    fn add_levels(&mut self, runs: &[usize]) {
        let readings: Vec<_> = runs.iter().map(|run| self.readings[run]).collect();
        let values: Vec<_> = readings.iter().map(|reading| reading.value).collect();
        let shift = |index: usize, before: Reading, after: Reading, is_clear| Shift {
            measure: self.measure.clone(),
            before: before.value,
            after: after.value,
            previous_run: runs[index.saturating_sub(1)],
            is_clear,
        };
        let mut previous_level = None;
        for mut level in levels(&values) {
            let first = level.runs.start;
            let usual = Reading {
                value: level.median,
                up_to: usual_upper_end(&readings[level.runs.clone()]),
            };
            if let Some(before) = previous_level {
                let is_clear = self.measure.separates(before, usual);
                self.changes
                    .insert(runs[first], shift(first, before, usual, is_clear));
            }
            for index in level.runs.clone() {
                if level.is_unusual(values[index]) {
                    let is_clear = self.measure.separates_one_run(usual, readings[index]);
                    self.outliers
                        .insert(runs[index], shift(index, usual, readings[index], is_clear));
                }
            }
            previous_level = Some(usual);
            level.runs = runs[first]..runs[level.runs.end - 1] + 1;
            self.levels.push(level);
        }
    }
}

fn usual_upper_end(readings: &[Reading]) -> Option<f64> {
    let ends: Vec<_> = readings
        .iter()
        .filter_map(|reading| reading.up_to)
        .collect();
    (!ends.is_empty()).then(|| median(&ends))
}
