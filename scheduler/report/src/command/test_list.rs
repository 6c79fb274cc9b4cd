//! The list of a command's tests, and the links between its page and theirs.

use std::{fs, io};

use results::{OutputDirectory, RunMetadata};

use super::test_of_command::{NUMBER_COLUMNS, TestOfCommand};
use crate::document::facts::{Fact, facts};
use crate::document::{REMARK_COLUMN, Row, Table};
use crate::files::file_names::subdirectory;
use crate::wording::common::values::date_text;
use crate::{HTML_REPORT_FILE, html};

/// A terminal has no room for them, and prints them below.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verdicts {
    Shown,
    LeftOut,
}

pub fn list_of_tests(tests: &[TestOfCommand], verdicts: Verdicts) -> Table {
    let rows: Vec<_> = tests.iter().map(|test| test_row(test, verdicts)).collect();
    let columns = [&NUMBER_COLUMNS[..], &[REMARK_COLUMN]].concat();
    Table::new("Tests", &columns, rows)
        .with_rows_in_log(usize::MAX)
        .without_idle_columns()
}

fn test_row(test: &TestOfCommand, verdicts: Verdicts) -> Row {
    let verdict = if verdicts == Verdicts::Shown {
        test.sentence.clone()
    } else {
        String::new()
    };
    let mut row =
        Row::new(test.mark(), [&[test.heading()][..], &test.numbers, &[verdict]].concat());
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
    if let Some(tested) = tests.iter().find_map(TestOfCommand::tested) {
        all.extend(facts(&RunMetadata {
            pipeline: tested.pipeline.clone(),
            ..RunMetadata::default()
        }));
    }
    all
}

/// Adds a link to each test's page. When a test wrote that, nobody may have known that there would be a list.
pub fn link_back(tests: &[TestOfCommand], directory: &OutputDirectory) -> io::Result<()> {
    for test in tests {
        let of_test = directory.join(subdirectory(test.number));
        if let Ok(page) = fs::read_to_string(of_test.path().join(HTML_REPORT_FILE)) {
            of_test.write(HTML_REPORT_FILE, html::with_link_to_list(&page).as_bytes())?;
        }
    }
    Ok(())
}
