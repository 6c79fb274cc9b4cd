//! The content of a report on a run or a `--find-limit` search, independent of its format. The HTML report shows all
//! of it. The log (the text on the terminal) and the Markdown summary show the most important parts.

pub mod compared_steps_table;
pub mod errors;
pub mod events;
pub mod facts;
pub mod key_metrics;
pub mod requests_by_load;
pub mod run_document;
pub mod sections;
pub mod shown_metrics;
pub mod steps_table;
pub mod table_builder;
pub mod tables;
#[cfg(test)]
mod totals_tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use maud::Html;
use record::summary_file::TargetFields;
use results::{RequestRow, Verdict};
use screen::{Column, LongNames, Need};

use crate::document::facts::Fact;
use crate::document::key_metrics::KeyMetric;
use crate::html::line_chart::{Chart, Mark};
use crate::wording::common::marks::{FAILED, NOTE, PASSED, UNDECIDED};
use crate::wording::common::phrases::shown_count;

#[derive(Default)]
pub struct Document {
    /// The name of the test.
    pub name: String,
    /// A sentence that says whether the run passed, or which maximum load the search found.
    pub verdict: String,
    pub verdict_kind: VerdictKind,
    /// What happened during the test: at most five sentences, in the order of time. Those that make the verdict amber
    /// have a mark.
    pub events: Vec<MarkedLine>,
    /// Remarks on the result. Problems come first, then notes, and then lines without a symbol such as ✗.
    pub lines: Vec<MarkedLine>,
    /// `None` without `--observe` and `--query`, or if they found nothing.
    pub target: Option<Target>,
    /// Details such as the tested hosts and the k6 version.
    pub facts: Vec<Fact>,
    /// The body of the report, in order.
    pub parts: Vec<Part>,
}

/// What was observed of the system under test.
#[derive(Clone)]
pub struct Target {
    /// What changed during the test, except what [`Document::events`] says.
    pub lines: Vec<String>,
    pub workloads: Table,
}

/// What the crate `observe` adds to the result of a stage. It is empty without `--observe` and `--query`.
#[derive(Default)]
pub struct TargetParts {
    /// Those that have a time within the test.
    pub changes: Vec<TimedChange>,
    /// With the lines of all changes.
    pub section: Option<Target>,
    pub charts: Vec<Chart>,
    /// For the charts of the latency and the requests.
    pub marks: Vec<Mark>,
    pub fields: Option<TargetFields>,
}

/// Something that happened during a test.
#[derive(Clone)]
pub struct TimedChange {
    pub second: i64,
    pub text: String,
    /// Whether the verdict mentions it.
    pub is_warning: bool,
}

pub const EVENTS_TITLE: &str = "What happened";
pub const TARGET_TITLE: &str = "At the same time in the target";

/// The kind of verdict, which determines its colour and its symbol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum VerdictKind {
    Passed,
    /// The test passed, but its numbers may be unreliable.
    Doubtful,
    Failed,
    /// The search ended before it had an answer.
    Unknown,
    /// The run or the search is still in progress.
    #[default]
    Unfinished,
}

pub struct MarkedLine {
    /// Such as ✗ for a problem. Can be empty.
    pub mark: &'static str,
    pub text: String,
}

pub enum Part {
    /// Key numbers, such as the request rate.
    Metrics(Vec<KeyMetric>),
    Table(Table),
    /// A table with a column for each step, which only the HTML report has the room to show whole.
    WideTable {
        whole: Box<Table>,
        short: Box<Table>,
    },
    /// The conclusion of a table, which the HTML report repeats below the verdict.
    Lead(Option<String>),
    /// Charts as ready-made HTML, which only the HTML report shows.
    Charts(Html),
}

/// The heading of a table's last column if it contains remarks. The log puts them below the rows' names.
pub const REMARK_COLUMN: &str = "";
/// A shortened table keeps this many of its slowest rows, however many others have failures.
const SLOWEST_ROWS: usize = 3;

#[derive(Clone)]
pub struct Table {
    pub title: String,
    /// Those after the first, which contains the rows' names.
    pub columns: Vec<Column>,
    pub rows: Vec<Row>,
    /// Follows the rows, and adds up all of them.
    pub total: Option<Box<Row>>,
    /// A line right below the rows that says what a column means.
    pub caption: Option<String>,
    /// A sentence below the table that says what its rows show.
    pub conclusion: Option<String>,
    /// Follows the conclusion in the log. People copy it, so it is never wrapped.
    pub command: Option<String>,
    /// How many rows the log and the Markdown summary show. The HTML report shows all.
    pub rows_in_log: usize,
    /// What the minor rows have in common, as in `and 4 that passed`.
    pub minor_rows: &'static str,
    /// Counts what a table has left out by itself, as in `and 4 without a clear change`.
    pub left_out: Option<String>,
    /// Whether the rows follow each other in time. The log then shows all but the minor ones, and marks each gap.
    pub is_sequence: bool,
    pub long_names: LongNames,
}

#[derive(Clone)]
pub struct Row {
    /// Such as ✗. Can be empty.
    pub mark: &'static str,
    /// The row's name, followed by a cell for each column.
    pub cells: Vec<String>,
    /// The positions of the columns whose cells stand out.
    pub highlighted: Vec<usize>,
    /// The page that the name links to.
    pub link: Option<String>,
    /// Replaces the name in the Markdown summary, which people post to chats, if the name may contain secrets.
    pub public_name: Option<String>,
    /// How many of its requests failed. This and `slowness` keep a row in a shortened table.
    pub failures: u64,
    /// In ms.
    pub slowness: Option<f64>,
    /// Whether the log and the Markdown summary only count it.
    pub is_minor: bool,
}

impl From<Verdict> for VerdictKind {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Passed => Self::Passed,
            Verdict::Doubtful => Self::Doubtful,
            Verdict::Failed(_) => Self::Failed,
        }
    }
}

impl VerdictKind {
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Passed => PASSED,
            Self::Doubtful => NOTE,
            Self::Failed => FAILED,
            Self::Unknown | Self::Unfinished => UNDECIDED,
        }
    }
}

impl Table {
    /// What follows the rows.
    pub fn sentences(&self) -> impl Iterator<Item = &String> {
        self.caption.iter().chain(&self.conclusion)
    }

    /// Creates a table that only the HTML report shows, unless [`Self::with_rows_in_log`] is called. For columns that
    /// differ in importance or have totals, use [`table_builder::TableBuilder`].
    pub fn new(title: &str, headings: &[&str], rows: Vec<Row>) -> Self {
        let column = |heading: &&str| Column { heading: (*heading).to_owned(), need: Need::Usual };
        Self {
            title: title.to_owned(),
            columns: headings.iter().map(column).collect(),
            rows,
            total: None,
            caption: None,
            conclusion: None,
            command: None,
            rows_in_log: 0,
            minor_rows: "",
            left_out: None,
            is_sequence: false,
            long_names: LongNames::Shorten,
        }
    }

    /// Makes the log and the Markdown summary show this many rows too.
    pub fn with_rows_in_log(self, rows_in_log: usize) -> Self {
        Self { rows_in_log, ..self }
    }

    /// The rows for a log that has room for about `most`, and a text that counts any others.
    pub fn shortened(&self, most: usize) -> (Vec<Row>, Option<String>) {
        if self.is_sequence {
            return (self.rows_with_gaps(), None);
        }
        let rows = self.most_important_rows(most);
        let rest = self.rest_text(&rows);
        (rows.into_iter().cloned().collect(), rest)
    }

    /// Replaces minor rows that follow each other with one that counts them: `… 3 more`.
    fn rows_with_gaps(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for group in self
            .rows
            .chunk_by(|one, next| one.is_minor && next.is_minor)
        {
            if let [only] = group {
                rows.push(only.clone());
            } else {
                let mut cells = vec![format!("… {} more", group.len())];
                cells.resize(1 + self.columns.len(), String::new());
                rows.push(Row::new("", cells));
            }
        }
        rows
    }

    /// Chooses about this many rows: those with the most failures, the slowest, and then the first. They keep their order.
    fn most_important_rows(&self, most: usize) -> Vec<&Row> {
        let candidates: Vec<_> = self
            .rows
            .iter()
            .enumerate()
            .filter(|(_position, row)| !row.is_minor)
            .collect();
        let count = shown_count(candidates.len(), most);

        let mut failing = candidates.clone();
        failing.retain(|(_position, row)| row.failures > 0);
        failing.sort_by_key(|(_position, row)| Reverse(row.failures));
        let mut slowest = candidates.clone();
        slowest.retain(|(_position, row)| row.slowness.is_some());
        slowest.sort_by_key(|(_position, row)| Reverse(row.slowness.map(|ms| (1e3 * ms) as u64)));
        slowest.truncate(SLOWEST_ROWS.min(count / 2));

        let mut chosen = BTreeMap::new();
        for (position, row) in slowest.into_iter().chain(failing).chain(candidates) {
            if chosen.len() < count {
                chosen.insert(position, row);
            }
        }
        chosen.into_values().collect()
    }

    /// Counts the rows other than these: `and 2 more (1 with failures), and 4 that passed`. None if there are none.
    fn rest_text(&self, shown: &[&Row]) -> Option<String> {
        let has_failures = |row: &&Row| row.failures > 0;
        let minor = self.rows.iter().filter(|row| row.is_minor).count();
        let more = self.rows.len() - minor - shown.len();
        let failing = self.rows.iter().filter(has_failures).count()
            - shown.iter().copied().filter(has_failures).count();
        let mut parts = Vec::new();
        if failing > 0 {
            parts.push(format!("and {more} more ({failing} with failures)"));
        } else if more > 0 {
            parts.push(format!("and {more} more"));
        }
        if minor > 0 {
            parts.push(format!("and {minor} {}", self.minor_rows));
        }
        parts.extend(self.left_out.clone());
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    /// Leaves out the columns with nothing but zeros and empty cells.
    pub fn without_idle_columns(self) -> Self {
        self.without_columns_of(&["", "0"])
    }

    /// Leaves out the columns with nothing but these cells.
    pub fn without_columns_of(mut self, idle_cells: &[&str]) -> Self {
        for column in (0..self.columns.len()).rev() {
            let cell = column + 1;
            let is_idle = |row: &Row| idle_cells.contains(&row.cells[cell].as_str());
            if self.rows.iter().all(is_idle) {
                self.columns.remove(column);
                for row in self.rows.iter_mut().chain(self.total.as_deref_mut()) {
                    row.cells.remove(cell);
                }
            }
        }
        self
    }
}

impl Row {
    pub fn new(mark: &'static str, cells: Vec<String>) -> Self {
        Self {
            mark,
            cells,
            highlighted: Vec::new(),
            link: None,
            public_name: None,
            failures: 0,
            slowness: None,
            is_minor: false,
        }
    }

    pub fn named(mark: &'static str, name: String) -> Self {
        Self::new(mark, vec![name])
    }

    /// Adds the cell of the next column.
    pub fn push(&mut self, cell: String, is_highlighted: bool) {
        if is_highlighted {
            self.highlighted.push(self.cells.len() - 1);
        }
        self.cells.push(cell);
    }

    /// `cell`: a position in `cells`, which begin with the name.
    pub fn is_highlighted(&self, cell: usize) -> bool {
        cell > 0 && self.highlighted.contains(&(cell - 1))
    }

    /// A row about these requests. It has a mark if any of them failed.
    pub fn for_requests(requests: Option<&RequestRow>, name: String) -> Self {
        let failures = requests.map_or_default(|requests| requests.failed);
        let mark = if failures > 0 { FAILED } else { "" };
        Self {
            failures,
            slowness: requests.and_then(RequestRow::p95),
            ..Self::named(mark, name)
        }
    }
}
