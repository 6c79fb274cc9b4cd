//! What a history says in words: which values of a test have shifted together.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use protocol::clean::clean_text;
use record::Meaning;

use super::PastRun;
use super::columns::Column;
use super::largest_moves::is_echo;
use super::plans::Plan;
use super::shifts::{Shift, shifts};
use crate::values::same_times::{is_time_of_iterations, is_time_of_requests};
use crate::values::{Role, Value, ValueName};

/// The statistic that has a column speaks for its metric, unless another one has moved this many times as far.
pub(super) const WEIGHT_OF_COLUMN: f64 = 1.5;

/// The shifts that began in one build.
#[derive(Debug)]
pub struct BuildChange {
    /// The position of that build.
    pub build: usize,
    /// That of the last build before it that had the first of these values.
    pub previous_build: usize,
    pub has_lasted: bool,
    /// The position of the build in which `--accept` has let one of its losses pass.
    pub accepted_in: Option<usize>,
    /// Whether later builds have made up for each of its losses. Also true if it has none.
    is_undone: bool,
    /// Losses come first. It is not empty.
    pub shifts: Vec<Shift>,
}

impl BuildChange {
    /// Whether it has lasted, or the user has said that it will.
    pub fn is_for_good(&self) -> bool {
        self.has_lasted || self.accepted_in.is_some()
    }

    pub fn has_loss_that_still_lasts(&self) -> bool {
        self.is_for_good() && !self.is_undone
    }

    pub fn has_loss(&self) -> bool {
        self.shifts[0].is_loss
    }

    /// How far its first value has moved, as a factor.
    pub fn size(&self) -> f64 {
        self.shifts[0].size()
    }
}

/// Newest first. `columns`: those that the test has anyway.
pub fn changes(plans: &[Plan], columns: &[Column]) -> Vec<BuildChange> {
    let mut changes: Vec<_> = plans
        .iter()
        .flat_map(|plan| changes_of_plan(plan, columns))
        .collect();
    changes.sort_by_key(|change| Reverse(change.build));
    changes
}

fn changes_of_plan(plan: &Plan, columns: &[Column]) -> Vec<BuildChange> {
    let all = shifts_of_plan(plan);
    let mut by_build: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for shift in &all {
        by_build
            .entry((shift.build, shift.has_lasted))
            .or_default()
            .push(shift.clone());
    }
    let mut changes = Vec::new();
    for ((build, has_lasted), together) in by_build {
        let shifts = worth_naming(&together, columns);
        let losses = || shifts.iter().filter(|shift| shift.is_loss);
        let is_undone =
            losses().all(|loss| later_shifts(loss, &all).any(|later| loss.is_undone_by(later)));
        changes.push(BuildChange {
            build,
            previous_build: shifts[0].previous_build,
            has_lasted,
            accepted_in: losses()
                .filter_map(|loss| accepted_in(loss, &all, plan))
                .min(),
            is_undone,
            shifts,
        });
    }
    changes
}

/// Those of the same value, oldest first.
fn later_shifts<'a>(shift: &'a Shift, all: &'a [Shift]) -> impl Iterator<Item = &'a Shift> {
    all.iter()
        .filter(|other| other.build > shift.build && other.value.name == shift.value.name)
}

/// A loss is often accepted only after some builds have failed the gate. After the value's next shift, it is another loss.
fn accepted_in(loss: &Shift, all: &[Shift], plan: &Plan) -> Option<usize> {
    let end = later_shifts(loss, all)
        .next()
        .map_or(usize::MAX, |next| next.build);
    let (build, _run) = plan.runs.iter().find(|(build, run)| {
        (loss.build..end).contains(build) && has_accepted(run, &loss.value.name.metric)
    })?;
    Some(*build)
}

fn has_accepted(run: &PastRun, metric: &str) -> bool {
    let mut rows = run.changed_rows.iter();
    run.accepted_change().is_some()
        && rows.any(|row| {
            row.meaning == Meaning::Worse && clean_text(&row.metric) == clean_text(metric)
        })
}

pub(super) fn shifts_of_plan(plan: &Plan) -> Vec<Shift> {
    let mut by_name: BTreeMap<ValueName, Vec<_>> = BTreeMap::new();
    for (build, run, values) in plan
        .values()
        .filter(|(_build, run, _values)| run.file.has_finished())
    {
        let is_outage = run.file.is_outage();
        // The times of an outage say how quickly everything failed.
        let is_telling =
            |value: &Value| !is_echo(value) && (value.role != Role::Time || !is_outage);
        for value in values.into_iter().filter(is_telling) {
            by_name
                .entry(value.name.clone())
                .or_default()
                .push((build, value));
        }
    }
    shifts(&by_name.into_values().collect::<Vec<_>>())
}

/// One slow scenario moves many values. This keeps one for each metric that has a column, and in any case the failures and
/// the other value that have moved most. `all` is not empty.
fn worth_naming(all: &[Shift], columns: &[Column]) -> Vec<Shift> {
    let is_repeated = |shift: &Shift| {
        all.iter()
            .any(|other| other.is_loss == shift.is_loss && shift.value.repeats(&other.value))
    };
    let mut shifts = all.to_vec();
    shifts.retain(|shift| !shift.is_flattered(all) && !is_repeated(shift));
    keep_one_for_each_metric(&mut shifts, columns);
    let has_requests = shifts
        .iter()
        .any(|shift| is_time_of_requests(&shift.value.name.metric));
    shifts.sort_by(|one, other| other.size().total_cmp(&one.size()));
    shifts.sort_by_key(|shift| {
        // A part says where to look, and the total only follows it.
        let is_part = shift.value.name.metric.contains('{');
        (
            !shift.is_loss,
            has_requests && is_time_of_iterations(&shift.value.name.metric),
            shift.value.role != Role::Failures,
            !is_part,
        )
    });
    let mut named_kinds = BTreeSet::new();
    shifts.retain(|shift| {
        let is_first_of_its_kind = named_kinds.insert(shift.value.role == Role::Failures);
        let metric = &shift.value.name.metric;
        is_first_of_its_kind || columns.iter().any(|column| column.name.metric == *metric)
    });
    shifts
}

/// A loss comes before a gain.
fn keep_one_for_each_metric(shifts: &mut Vec<Shift>, columns: &[Column]) {
    let weight = |shift: &Shift| {
        let has_column = columns
            .iter()
            .any(|column| column.name == shift.value.name && !column.is_added_as_median());
        if has_column {
            WEIGHT_OF_COLUMN * shift.size()
        } else {
            shift.size()
        }
    };
    shifts.sort_by(|one, other| weight(other).total_cmp(&weight(one)));
    shifts.sort_by_key(|shift| !shift.is_loss);
    let mut metrics = BTreeSet::new();
    shifts.retain(|shift| metrics.insert(shift.value.name.metric.clone()));
}
