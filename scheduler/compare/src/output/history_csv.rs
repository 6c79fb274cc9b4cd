//! `history.csv`: a row for each build of a history, with plain numbers.

use std::collections::BTreeMap;
use std::io;

use csv::Writer;
use protocol::clean::clean_text;
use record::ValueUnit;

use crate::history::{Build, BuildTable, Column, CsvPart, LoadOutcome, PastRun, StoredBuilds};
use crate::output::history_text::{build_verdict, test_labels, value_name, with_label};
use crate::values::ValueName;

const FIRST_HEADINGS: [&str; 11] = [
    "time (UTC)",
    "name",
    "Job or command",
    "build",
    "link",
    "commit",
    "verdict",
    "exit code",
    "last line",
    "mode",
    "runners",
];
/// Each test has one, after the values of all tests.
const OUTCOME_HEADING: &str = "load held";
/// It follows the values, because spreadsheets refer to those by position.
const LAST_HEADING: &str = "note";
/// A spreadsheet takes a cell that begins with one of these for a formula.
const SIGNS_OF_FORMULAS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// The headings of the values. Jobs and commands share the column of a value that both have.
#[derive(Default)]
struct Headings {
    texts: Vec<String>,
    positions: BTreeMap<(String, Option<ValueName>), usize>,
}

#[derive(Clone, Copy)]
enum Content {
    Number(f64),
    Outcome(LoadOutcome),
}

/// Oldest first, so that a spreadsheet's chart runs from left to right.
pub fn render(stored: &StoredBuilds) -> io::Result<Vec<u8>> {
    let by_owner = stored.by_owner();
    let tables: Vec<_> = by_owner
        .iter()
        .map(|builds| table_with_values_of_page(builds))
        .collect();
    let mut headings = Headings::default();
    for part in [CsvPart::MainValuesAndThresholds, CsvPart::FurtherValues, CsvPart::Medians] {
        for (label, column) in tables.iter().flat_map(labelled_columns) {
            if column.csv_part() == part {
                headings.position(&label, column);
            }
        }
    }
    let mut rows = Vec::new();
    for table in &tables {
        let mut contents = vec![Vec::new(); table.builds.len()];
        for (label, column) in labelled_columns(table) {
            let position = headings.position(&label, column);
            let factor = if column.unit == ValueUnit::Share { 100.0 } else { 1.0 };
            for (build, cell) in &column.cells {
                contents[*build].push((position, Content::Number(factor * cell.number)));
            }
        }
        for (test, label) in table.tests.iter().zip(test_labels(table)) {
            for (build, run) in &test.runs {
                if let Some(outcome) = outcome(run) {
                    let position = headings.position_of(&with_label(&label, OUTCOME_HEADING), None);
                    contents[*build].push((position, Content::Outcome(outcome)));
                }
            }
        }
        let name = table.last_build().name();
        rows.extend(
            table
                .builds
                .iter()
                .zip(contents)
                .map(|(build, contents)| (build, name.clone(), contents)),
        );
    }
    rows.sort_by_key(|(build, ..)| build.time());

    let mut writer = Writer::from_writer(Vec::new());
    writer.write_record(
        FIRST_HEADINGS
            .into_iter()
            .chain(headings.texts.iter().map(String::as_str))
            .chain([LAST_HEADING]),
    )?;
    for (build, name, contents) in rows {
        let mut cells = vec![String::new(); headings.texts.len()];
        for (position, content) in contents {
            cells[position] = content.text();
        }
        cells.push(as_text(build.note().unwrap_or_default()));
        writer.write_record(first_cells(build, &name).iter().chain(&cells))?;
    }
    writer.into_inner().map_err(|error| error.into_error())
}

fn table_with_values_of_page<'a>(builds: &'a [Build<'a>]) -> BuildTable<'a> {
    let page = BuildTable::for_page(builds);
    let changes = page.tests.iter().flat_map(|test| &test.changes);
    let shifts = changes.flat_map(|change| &change.shifts);
    BuildTable::new(builds, &shifts.map(|shift| &shift.value.name).collect())
}

/// None for a warm-up, and for a search, which has its own answer.
fn outcome(run: &PastRun) -> Option<LoadOutcome> {
    (!run.is_warm_up() && run.file.tminus.limit.is_none()).then(|| LoadOutcome::new(&run.file))
}

/// Each with the label of its test.
fn labelled_columns<'a>(table: &'a BuildTable) -> Vec<(String, &'a Column)> {
    let mut columns = Vec::new();
    for (test, label) in table.tests.iter().zip(test_labels(table)) {
        columns.extend(test.columns.iter().map(|column| (label.clone(), column)));
    }
    columns
}

/// Whether a file begins as those of [`render`] do.
pub fn is_rendered(content: &[u8]) -> bool {
    content.starts_with(FIRST_HEADINGS.join(",").as_bytes())
}

impl Headings {
    /// Adds the heading if it is new.
    fn position(&mut self, label: &str, column: &Column) -> usize {
        let unit = match column.unit {
            ValueUnit::Milliseconds => " (ms)",
            ValueUnit::Share => " (%)",
            ValueUnit::Bytes => " (bytes)",
            ValueUnit::BytesPerSecond => " (bytes/s)",
            ValueUnit::PerSecond => " (per second)",
            ValueUnit::Plain => "",
        };
        let heading = format!("{}{unit}", with_label(label, &value_name(&column.name)));
        self.position_of(&heading, Some(column.name.clone()))
    }

    fn position_of(&mut self, heading: &str, value: Option<ValueName>) -> usize {
        let text = as_text(heading);
        // Two names can look the same without their secrets.
        *self
            .positions
            .entry((text.clone(), value))
            .or_insert_with(|| {
                self.texts.push(text);
                self.texts.len() - 1
            })
    }
}

impl Content {
    fn text(self) -> String {
        match self {
            Self::Number(number) => plain_number(number),
            Self::Outcome(LoadOutcome::Held) => "yes".to_owned(),
            Self::Outcome(LoadOutcome::Sent) => "only sent".to_owned(),
            Self::Outcome(_) => "no".to_owned(),
        }
    }
}

fn first_cells(build: &Build, name: &str) -> [String; FIRST_HEADINGS.len()] {
    let pipeline = build.pipeline();
    let last_run = build.runs.last();
    let mode = last_run.map(|run| if run.file.is_start_only() { "start-only" } else { "default" });
    let runners = last_run.and_then(|run| Some(run.runners?.started.to_string()));
    [
        build.time().format("%Y-%m-%d %H:%M:%S").to_string(),
        as_text(name),
        as_text(build.replaced_name().unwrap_or_default()),
        pipeline
            .build_number()
            .map_or_default(|number| number.to_string()),
        as_text(pipeline.link().unwrap_or_default()),
        as_text(pipeline.commit.as_deref().unwrap_or_default()),
        build_verdict(build).text,
        build.exit_code().to_string(),
        as_text(build.last_line()),
        mode.unwrap_or_default().to_owned(),
        runners.unwrap_or_default(),
    ]
}

/// Puts `'` before a text that a spreadsheet would take for a formula or a number. In many languages, it also begins a
/// new cell at each `;`, in spite of any quotes.
fn as_text(text: &str) -> String {
    let guard = |part: &str| {
        let is_formula = part
            .trim_start_matches(|char: char| char.is_whitespace() || char == '"')
            .starts_with(SIGNS_OF_FORMULAS);
        if is_formula { format!("'{part}") } else { part.to_owned() }
    };
    let guarded: Vec<_> = clean_text(text).split(';').map(guard).collect();
    let whole = guarded.join(";");
    let is_number = whole.trim().parse::<f64>().is_ok();
    if is_number { format!("'{whole}") } else { whole }
}

/// With up to six decimals, and no exponent.
fn plain_number(number: f64) -> String {
    ((1e6 * number).round() / 1e6).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_becomes_a_formula_or_a_number() {
        for (text, cell) in [
            ("Job load in shop", "Job load in shop"),
            ("a-b=c; d", "a-b=c; d"),
            ("=1+1", "'=1+1"),
            ("\t\r +1+1", "'   +1+1"),
            ("@SUM(A1)", "'@SUM(A1)"),
            ("-2+3", "'-2+3"),
            ("a;=1+1;\"=2", "a;'=1+1;'\"=2"),
            ("12e45678", "'12e45678"),
            ("", ""),
        ] {
            assert_eq!(as_text(text), cell);
        }
    }
}
