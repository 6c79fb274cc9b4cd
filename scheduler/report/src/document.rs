//! The content of a report on a run or a `--find-limit` search, independent of its format. The HTML report shows all
//! of it. The log (the text on the terminal) and the Markdown summary show the most important parts.

use maud::Markup;
use results::Verdict;

use crate::facts::Fact;
use crate::key_metrics::KeyMetric;
use crate::marks::{FAILED, PASSED, UNDECIDED};

pub struct Document {
    /// The name of the test.
    pub name: String,
    /// A sentence that says whether the run passed, or which maximum load the search found.
    pub verdict: String,
    pub verdict_kind: VerdictKind,
    /// Remarks on the result. Problems come first, then notes, and then lines without a symbol such as ✗.
    pub lines: Vec<Line>,
    /// `None` without `--observe` and `--query`, or if they found nothing.
    pub target: Option<Target>,
    /// Details such as the tested hosts and the k6 version.
    pub facts: Vec<Fact>,
    /// The body of the report, in order.
    pub parts: Vec<Part>,
}

/// What was observed of the system under test.
pub struct Target {
    /// What changed during the test.
    pub lines: Vec<String>,
    pub workloads: Table,
}

pub const TARGET_TITLE: &str = "At the same time in the target";

/// The kind of verdict, which determines its colour and its symbol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VerdictKind {
    Passed,
    /// The test passed, but its numbers may be unreliable.
    Doubtful,
    Failed,
    /// The search ended before it had an answer.
    Unknown,
    /// The run or the search is still in progress.
    Unfinished,
}

pub struct Line {
    /// Such as ✗ for a problem. Can be empty.
    pub mark: &'static str,
    pub text: String,
}

pub enum Part {
    /// Key numbers, such as the request rate.
    Metrics(Vec<KeyMetric>),
    Table(Table),
    /// Charts as ready-made HTML, which only the HTML report shows.
    Charts(Markup),
}

pub struct Table {
    pub title: String,
    /// The headings of the columns after the first, which contains the rows' names.
    pub columns: Vec<&'static str>,
    pub rows: Vec<Row>,
    /// How many of the first rows the log and the Markdown summary show. The HTML report shows all.
    pub rows_in_log: usize,
}

pub struct Row {
    /// Such as ✗. Can be empty.
    pub mark: &'static str,
    /// The row's name, followed by a cell for each column.
    pub cells: Vec<String>,
    /// The page that the name links to.
    pub link: Option<String>,
    /// Replaces the name in the Markdown summary, which people post to chats, if the name may contain secrets.
    pub public_name: Option<String>,
}

/// How many of `all` rows or lines to show if there is room for `most`. "And 1 more" would take as much room as that one.
pub fn shown_count(all: usize, most: usize) -> usize {
    if most > 0 && all.saturating_sub(most) == 1 {
        all
    } else {
        all.min(most)
    }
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
            Self::Passed | Self::Doubtful => PASSED,
            Self::Failed => FAILED,
            Self::Unknown | Self::Unfinished => UNDECIDED,
        }
    }
}

impl Table {
    /// Creates a table that only the HTML report shows, unless [`Self::with_rows_in_log`] is called.
    pub fn new(title: &str, columns: &[&'static str], rows: Vec<Row>) -> Self {
        Self {
            title: title.to_owned(),
            columns: columns.to_vec(),
            rows,
            rows_in_log: 0,
        }
    }

    /// Makes the log and the Markdown summary show this many rows too.
    pub fn with_rows_in_log(self, rows_in_log: usize) -> Self {
        Self { rows_in_log, ..self }
    }
}

impl Row {
    pub fn new(mark: &'static str, cells: Vec<String>) -> Self {
        Self { mark, cells, link: None, public_name: None }
    }
}
