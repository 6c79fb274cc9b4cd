//! What people read about a run, or a search for the highest load. It is built once, and each format shows all or the
//! most important parts.

use maud::Markup;

use super::facts::Fact;
use super::key_figures::Figure;
use super::marks::{FAILED, PASSED, UNDECIDED};

pub struct Document {
    /// The name of the test.
    pub name: String,
    /// The verdict on the run, or the answer of the search.
    pub verdict: String,
    pub mood: Mood,
    /// Problems come first, then notes, and then lines without a mark.
    pub lines: Vec<Line>,
    /// What the target did at the same time, with a line for each workload that stands out.
    pub target: Vec<String>,
    /// What was tested, with what.
    pub facts: Vec<Fact>,
    pub parts: Vec<Part>,
}

/// Whether a verdict is good.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mood {
    Passed,
    /// The test passed, but its numbers may be unreliable.
    Doubtful,
    Failed,
    /// The search ended before it had an answer.
    Unknown,
    /// A newer version will follow.
    Unfinished,
}

pub struct Line {
    /// Such as ✗ for a problem. Can be empty.
    pub mark: &'static str,
    pub text: String,
}

pub enum Part {
    Figures(Vec<Figure>),
    Table(Table),
    /// For the HTML report only.
    Charts(Markup),
}

pub struct Table {
    pub title: String,
    /// The column headings. The first column has none.
    pub columns: Vec<&'static str>,
    pub rows: Vec<Row>,
    /// How many rows the log and the Markdown show. The most important ones come first.
    pub short: usize,
}

pub struct Row {
    /// Such as ✗. Can be empty.
    pub mark: &'static str,
    /// The row's name, followed by a cell for each column.
    pub cells: Vec<String>,
    /// The page that the name links to.
    pub link: Option<String>,
}

impl Mood {
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Passed | Self::Doubtful => PASSED,
            Self::Failed => FAILED,
            Self::Unknown | Self::Unfinished => UNDECIDED,
        }
    }
}

impl Table {
    /// A table for the HTML report only.
    pub fn new(title: &str, columns: &[&'static str], rows: Vec<Row>) -> Self {
        Self { title: title.to_owned(), columns: columns.to_vec(), rows, short: 0 }
    }

    /// The log and the Markdown show the first rows, too.
    pub fn with_short(self, short: usize) -> Self {
        Self { short, ..self }
    }
}

impl Row {
    pub fn new(mark: &'static str, cells: Vec<String>) -> Self {
        Self { mark, cells, link: None }
    }
}
