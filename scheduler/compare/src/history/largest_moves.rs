//! What each build's own comparison called better or worse, as far as a page needs to show it.

use std::collections::BTreeMap;

use protocol::without_tags;
use record::Meaning;
use results::Topic;

use super::PastRun;
use super::columns::stored_row;
use super::plans::Plan;
use crate::values::same_times::{is_time_of_iterations, is_time_of_requests};
use crate::values::{Value, ValueName};

/// This many gains of one build, and as many losses. A slow target moves each of a test's requests.
const MAX_MOVES: usize = 3;

pub struct Move {
    pub name: ValueName,
    pub meaning: Meaning,
    /// The median of the runs that the build was compared with.
    pub before: f64,
    pub now: f64,
}

/// By build, the largest first.
pub fn largest_moves(plans: &[Plan]) -> BTreeMap<usize, Vec<Move>> {
    let runs = plans.iter().flat_map(Plan::values);
    runs.map(|(build, run, values)| (build, moves_of_run(run, &values)))
        .collect()
}

fn moves_of_run(run: &PastRun, values: &[Value]) -> Vec<Move> {
    let mut moved: Vec<_> = values
        .iter()
        .filter_map(|value| Some((stored_row(value, run)?, value)))
        .collect();
    // A comparison stores its largest change first.
    moved.sort_by_key(|(row, _value)| run.changed_rows.element_offset(row));
    let mut moves: Vec<Move> = Vec::new();
    for (row, value) in &moved {
        let larger = moves.iter().filter(|other| other.meaning == row.meaning);
        let mut alike = moved
            .iter()
            .filter(|(other, _value)| other.meaning == row.meaning);
        if larger.count() < MAX_MOVES && !alike.any(|(_row, other)| follows(value, other)) {
            moves.push(Move {
                name: value.name.clone(),
                meaning: row.meaning,
                before: row.before.median,
                now: value.number,
            });
        }
    }
    moves
}

/// Whether the `other` tells the same news, and says better where to look.
fn follows(value: &Value, other: &Value) -> bool {
    let [own, others] = [value, other].map(|value| value.name.metric.as_str());
    let is_its_total = own != others && own == without_tags(others);
    value.repeats(other)
        || is_its_total
        || (is_time_of_iterations(own) && is_time_of_requests(others))
        || (is_echo(value) && !is_echo(other))
}

/// Whether it only repeats what other values say.
pub(super) fn is_echo(value: &Value) -> bool {
    matches!(value.name.topic, Topic::Threshold | Topic::Answers | Topic::Outage)
}
