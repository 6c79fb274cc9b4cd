//! What a history says in words: which values of a test have shifted together, and when its plan changed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use results::Topic;

use super::columns::Column;
use super::plans::Plan;
use super::shifts::{LASTING_RUNS, Shift, shifts};
use crate::values::same_times::{is_time_of_iterations, is_time_of_requests};
use crate::values::{Role, Value, ValueName};

/// The shifts that began in one build.
#[derive(Debug)]
pub struct Change {
    /// The position of that build.
    pub build: usize,
    /// That of the last build before it that had the first of these values.
    pub previous_build: usize,
    pub has_lasted: bool,
    /// Losses come first. Empty if the plan has changed.
    pub shifts: Vec<Shift>,
}

/// Newest first. `columns`: those that the test has anyway.
pub fn changes(plans: &[Plan], columns: &[Column]) -> Vec<Change> {
    let mut by_build: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for shift in plans.iter().flat_map(shifts_of_plan) {
        by_build
            .entry((shift.build, shift.has_lasted))
            .or_default()
            .push(shift);
    }
    let mut changes = new_plans(plans);
    for ((build, has_lasted), all) in by_build {
        let shifts = worth_naming(all, columns);
        changes.push(Change {
            build,
            previous_build: shifts[0].previous_build,
            has_lasted,
            shifts,
        });
    }
    changes.sort_by_key(|change| Reverse(change.build));
    changes
}

pub(super) fn shifts_of_plan(plan: &Plan) -> Vec<Shift> {
    let mut by_name: BTreeMap<ValueName, Vec<_>> = BTreeMap::new();
    for (build, run, values) in plan
        .values()
        .filter(|(_build, run, _values)| run.file.has_finished())
    {
        let is_outage = run.file.is_outage();
        // These only repeat what other values say, or say how quickly everything failed.
        let is_telling = |value: &Value| {
            let is_repeated =
                matches!(value.name.topic, Topic::Threshold | Topic::Answers | Topic::Outage);
            !is_repeated && (value.role != Role::Time || !is_outage)
        };
        for value in values.into_iter().filter(is_telling) {
            by_name
                .entry(value.name.clone())
                .or_default()
                .push((build, value));
        }
    }
    shifts(&by_name.into_values().collect::<Vec<_>>())
}

/// One slow scenario moves many values. This keeps one for each metric that has a column, and the largest loss in any
/// case. `all` is not empty.
fn worth_naming(mut all: Vec<Shift>, columns: &[Column]) -> Vec<Shift> {
    let found = all.clone();
    let is_repeated = |shift: &Shift| {
        found
            .iter()
            .any(|other| other.is_loss == shift.is_loss && shift.value.repeats(&other.value))
    };
    all.retain(|shift| !shift.is_flattered(&found) && !is_repeated(shift));
    let has_requests = all
        .iter()
        .any(|shift| is_time_of_requests(&shift.value.name.metric));
    let has_column = |shift: &Shift| columns.iter().any(|column| column.name == shift.value.name);
    let has_related_column = |shift: &Shift| {
        columns
            .iter()
            .any(|column| column.name.metric == shift.value.name.metric)
    };
    all.sort_by(|one, other| other.size().total_cmp(&one.size()));
    all.sort_by_key(|shift| {
        // A part says where to look, and the total only follows it.
        let is_part = shift.value.name.metric.contains('{');
        (
            !shift.is_loss,
            has_requests && is_time_of_iterations(&shift.value.name.metric),
            !has_related_column(shift),
            shift.value.role != Role::Failures,
            !is_part,
            !has_column(shift),
        )
    });
    let mut metrics = BTreeSet::new();
    all.retain(|shift| {
        (metrics.is_empty() || has_related_column(shift))
            && metrics.insert(shift.value.name.metric.clone())
    });
    all
}

/// A plan that was only tried in between is no news.
fn new_plans(plans: &[Plan]) -> Vec<Change> {
    let mut runs = Vec::new();
    for (number, plan) in plans.iter().enumerate() {
        runs.extend(plan.runs.iter().map(|(build, _run)| (*build, number)));
    }
    runs.sort_unstable();
    let mut changes = Vec::new();
    let mut previous = runs[0];
    for period in runs.chunk_by(|(_, one), (_, next)| one == next) {
        let (build, plan) = period[0];
        let (previous_build, previous_plan) = previous;
        let is_news =
            plan != previous_plan && (period.len() >= LASTING_RUNS || period.last() == runs.last());
        if is_news {
            changes.push(Change { build, previous_build, has_lasted: true, shifts: Vec::new() });
        }
        if is_news || plan == previous_plan {
            previous = period[period.len() - 1];
        }
    }
    changes
}
