//! Holds each value against the latest run too. The range of ten runs hides a loss that follows a gain, and makes a
//! gain of what only undoes one good night. The gate does not use this.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use record::{Meaning, RunRecord};
use results::{Difference, median};

use super::compared_runs::ComparedRuns;
use super::compared_value::ComparedValue;
use crate::runs::baseline::Baseline;
use crate::values::{Value, ValueName};

/// From this many earlier runs on, a change must be `USUAL_STEPS` times the median step from one run to the next.
const RUNS_FOR_STEP: usize = 4;
const USUAL_STEPS: f64 = 4.0;

/// Without the runs that do not say when they started, such as k6's own files.
pub fn newest_first(runs: &[Baseline]) -> Vec<&RunRecord> {
    let mut files: Vec<_> = runs.iter().map(|run| &*run.file).collect();
    files.retain(|file| file.tminus.start_at.is_some());
    files.sort_by_key(|file| Reverse(file.tminus.start_at));
    files
}

/// The less favourable meaning stands. `rows`: one for each of the `values`.
pub fn hold_against_latest(rows: &mut [Difference], values: &[ComparedValue], runs: &ComparedRuns) {
    let compared_with = |run: &&RunRecord| -> BTreeMap<_, _> {
        let compared = runs.values_against(&[run]).into_iter();
        compared.map(|it| (it.now.name.clone(), it)).collect()
    };
    let latest_with_cpu = runs.recent.iter().find(|run| !run.was_short_of_cpu());
    let references = [runs.recent.first(), latest_with_cpu].into_iter().flatten();
    let references: Vec<_> = references.map(compared_with).collect();
    let earlier: Vec<_> = runs
        .recent
        .iter()
        .map(|run| runs.values_by_name(run))
        .collect();
    for (row, value) in rows.iter_mut().zip(values) {
        let name = &value.now.name;
        let all: Vec<_> = references.iter().filter_map(|run| run.get(name)).collect();
        // A shortage of CPU overstates latencies, so a gain against such a run may be a loss against one with enough.
        let fair = all
            .iter()
            .find(|latest| latest.meaning() != Meaning::Better);
        let Some(latest) = fair.or(all.last()) else {
            continue;
        };
        let step = (latest.now.number - latest.before.median).abs();
        // The rule for parts knows their variation.
        let is_unusual = value.part.is_some() || step > USUAL_STEPS * usual_step(name, &earlier);
        let meaning = if is_unusual { latest.meaning() } else { Meaning::Usual };
        if meaning == Meaning::Worse && row.meaning != Meaning::Worse {
            row.meaning = Meaning::Worse;
            row.latest = Some(latest.before.median);
        } else if row.meaning == Meaning::Better && meaning != Meaning::Better {
            row.meaning = Meaning::Different;
        }
    }
}

/// 0 if too few runs have the value.
fn usual_step(name: &ValueName, runs: &[BTreeMap<ValueName, Value>]) -> f64 {
    let numbers: Vec<_> = runs
        .iter()
        .filter_map(|run| Some(run.get(name)?.number))
        .collect();
    if numbers.len() < RUNS_FOR_STEP {
        return 0.0;
    }
    let steps: Vec<_> = numbers
        .array_windows()
        .map(|[before, after]| (after - before).abs())
        .collect();
    median(&steps)
}
