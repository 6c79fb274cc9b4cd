//! The table with the result at each load.

use std::collections::BTreeSet;

use program::units::{percent_text, short_duration_text};
use record::Step;
use results::{MeasuredStage, TurningPoints};
use screen::LongNames;
use screen::Need::{Essential, Spare, Usual};

use crate::document::requests_by_load::{RequestsByLoad, missing_names_text};
use crate::document::table_builder::TableBuilder;
use crate::document::{Row, Table};
use crate::wording::common::marks::{FAILED, PASSED};
use crate::wording::common::test_names::TestNames;
use crate::wording::load::step_text::{step_load_text, step_time_text, steps_sentence};

const STEPS_IN_LOG: usize = 12;

pub fn steps_table(measured: &MeasuredStage, names: &TestNames) -> Table {
    let steps = &measured.steps;
    let mut columns = TableBuilder::new("Steps", steps, step_row);
    columns.column("time", Usual, step_time_text);
    // A script may measure only metrics of its own.
    if steps.iter().any(|step| step.requests > 0) {
        columns.column("good/s", Usual, |step| format!("{:.1}", step.good_per_second));
    }
    columns.column("failed", Essential, |step| step.failed_share().map(percent_text));
    columns.column("dropped", Usual, |step| step.dropped.to_string());
    columns.column("median", Spare, |step| step.median.map(short_duration_text));
    columns.column("p(95)", Essential, |step| step.p95.map(short_duration_text));
    let mut table = columns.build().without_idle_columns();
    let in_log = positions_in_log(steps);
    for (position, row) in table.rows.iter_mut().enumerate() {
        row.is_minor = !in_log.contains(&position);
    }
    Table {
        rows_in_log: STEPS_IN_LOG,
        is_sequence: true,
        long_names: LongNames::Wrap,
        conclusion: conclusion(measured, names),
        ..table
    }
}

fn conclusion(measured: &MeasuredStage, names: &TestNames) -> Option<String> {
    let mut sentences: Vec<_> = steps_sentence(&measured.steps, &measured.thresholds, names)
        .into_iter()
        .collect();
    // Otherwise, the lack of that table would say that no request changed.
    if RequestsByLoad::new(measured).is_none() {
        sentences.extend(missing_names_text(measured));
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

pub(super) fn step_row(step: &Step) -> Row {
    let mark = match step.holds {
        Some(true) => PASSED,
        Some(false) => FAILED,
        None => "",
    };
    Row::named(mark, step_load_text(step))
}

/// Of too many steps, the log keeps the first, the last, the peak, and those on both sides of a change of the mark.
fn positions_in_log(steps: &[Step]) -> BTreeSet<usize> {
    let Some(points) = TurningPoints::from_steps(steps).filter(|_| steps.len() > STEPS_IN_LOG)
    else {
        return (0..steps.len()).collect();
    };
    let mut kept = BTreeSet::from([0, points.peak, steps.len() - 1]);
    // The steps that the sentence names stay, however often the mark changes.
    kept.extend(
        [
            points.highest_held,
            points.missed,
            points.doubted,
            points.held_again,
            points.still_missed,
        ]
        .into_iter()
        .flatten(),
    );
    if let Some((held, given_way)) = points.first_flip {
        kept.extend([held, given_way]);
    }
    for next in 1..steps.len() {
        if steps[next - 1].holds != steps[next].holds && kept.len() + 2 <= STEPS_IN_LOG {
            kept.extend([next - 1, next]);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use results::fixtures::steps;

    use super::*;

    #[test]
    fn the_log_marks_where_it_leaves_steps_out() {
        let measured = MeasuredStage {
            steps: steps("✓1 ✓2 ✓3 ✓4 ✗5 ✗6 ✗7 ✗6 ✗5 ✗4 ✓3 ✓2 ✓1"),
            ..MeasuredStage::default()
        };
        let (rows, rest) = steps_table(&measured, &TestNames::default()).shortened(STEPS_IN_LOG);
        let names: Vec<_> = rows
            .iter()
            .map(|row| row.cells[0].replace(" iter./s", ""))
            .collect();
        assert_eq!(names.join(", "), "1, … 2 more, 4, 5, 6, 7, … 2 more, 4, 3, 2, 1");
        assert_eq!(rest, None);
    }

    #[test]
    fn a_long_table_keeps_the_steps_at_which_something_changed() {
        for (marks, expected) in [
            ("✓1 ✓2 ✓3 ✓4", &[0, 1, 2, 3][..]),
            ("✓1 ✓2 ✓3 ✓4 ✗5 ✗6 ✗7 ✗6 ✗5 ✗4 ✓3 ✓2 ✓1", &[0, 3, 4, 6, 9, 10, 12]),
            (
                "✓1 ✗1 ✓1 ✗1 ✓1 ✗1 ✓1 ✗1 ✓1 ✗1 ✓1 ✗1 ✓2 ✗3 ✗4",
                &[0, 1, 2, 3, 4, 5, 6, 7, 12, 13, 14],
            ),
        ] {
            let positions: Vec<_> = positions_in_log(&steps(marks)).into_iter().collect();
            assert_eq!(positions, expected, "{marks}");
        }
    }
}
