//! The list of a command's tests.

use record::RunMetadata;
use screen::Need::{Essential, Usual};

use super::test_of_command::TestOfCommand;
use crate::document::facts::{Fact, facts};
use crate::document::table_builder::TableBuilder;
use crate::document::{REMARK_COLUMN, Row, Table};
use crate::wording::common::values::date_text;
use crate::{HTML_REPORT_FILE, subdirectory};

/// A terminal has no room for them, and prints them below.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verdicts {
    Shown,
    LeftOut,
}

pub fn list_of_tests(tests: &[TestOfCommand], verdicts: Verdicts) -> Table {
    let mut table = TableBuilder::new("Tests", tests, test_row);
    table.column("load", Usual, |test| test.numbers.load.clone());
    table.column("requests", Usual, |test| test.numbers.requests.clone());
    table.column("p(95)", Essential, |test| test.numbers.p95.clone());
    if verdicts == Verdicts::Shown {
        table.column(REMARK_COLUMN, Usual, |test| test.sentence.clone());
    }
    table
        .build()
        .with_rows_in_log(usize::MAX)
        .without_idle_columns()
}

fn test_row(test: &TestOfCommand) -> Row {
    let mut row = Row::named(test.mark(), test.heading());
    if test.json.is_some() {
        row.link = Some(format!("{}/{HTML_REPORT_FILE}", subdirectory(test.number)));
    }
    row
}

pub fn date_and_build(tests: &[TestOfCommand]) -> Vec<Fact> {
    let start_at = tests
        .iter()
        .find_map(|test| test.json.as_ref()?.tminus.start_at);
    let mut all: Vec<_> = start_at
        .map(|at| Fact { name: "started", text: date_text(at), is_link: false })
        .into_iter()
        .collect();
    all.extend(build_of(tests).as_ref().map_or_default(facts));
    all
}

/// What the tests have in common: their pipeline and its note. None if no test has a result.
pub fn build_of(tests: &[TestOfCommand]) -> Option<RunMetadata> {
    let tested = tests.iter().find_map(TestOfCommand::tested)?;
    Some(RunMetadata {
        pipeline: tested.pipeline.clone(),
        note: tested.note.clone(),
        ..RunMetadata::default()
    })
}
