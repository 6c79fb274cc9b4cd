//! The questions that each kind of result answers, so that one function in the crate `delivery` can deliver them all.

use std::path::PathBuf;

use program::Output;
use record::summary_file::SummaryFile;
use results::Verdict;
use screen::{Line, Stream};

use crate::document::{Document, VerdictKind};
use crate::junit::junit_file::Suite;
use crate::{markdown, text};

pub trait Deliverable {
    /// What ends the command instead of the result, if that cannot be saved.
    type Error;

    fn verdict(&self) -> Verdict;

    /// The verdict in words.
    fn last_line(&self) -> String;

    /// The content of the HTML report.
    fn document(&self) -> Document;

    /// `document`: its own.
    fn markdown(&self, document: &Document) -> String {
        markdown::render(document)
    }

    fn junit(&self) -> Vec<Suite>;

    fn json(&self) -> SummaryFile;

    /// What the terminal shows, in that order.
    fn log(&self, pages: &Pages, output: Output) -> Vec<Printed>;

    /// `why`: a sentence for the verdict.
    fn fail_as_not_saved(&mut self, why: String) -> Result<(), Self::Error>;
}

/// The pages that were written for a result.
#[derive(Default)]
pub struct Pages {
    pub report: Option<PathBuf>,
    pub history: Option<HistoryPage>,
}

#[derive(Clone)]
pub struct HistoryPage {
    pub path: PathBuf,
    /// A sentence for each test of this build that has run with several loads.
    pub how_far: Vec<String>,
}

pub enum Printed {
    Lines(Stream, Vec<Line>),
    /// A plain line on standard error.
    Remark(String),
    /// A line on standard output.
    Json(Box<SummaryFile>),
}

impl Pages {
    /// Programs search for these lines.
    pub fn paths(&self) -> Vec<Printed> {
        let mut lines = Vec::new();
        if let Some(path) = &self.report {
            lines.push(format!("report: {}", path.display()));
        }
        if let Some(HistoryPage { path, how_far }) = &self.history {
            lines.push(format!("history: {}", path.display()));
            lines.extend(how_far.iter().map(|sentence| format!("  {sentence}")));
        }
        lines.into_iter().map(Printed::Remark).collect()
    }
}

impl Printed {
    pub fn json(file: SummaryFile) -> Self {
        Self::Json(Box::new(file))
    }

    pub fn verdict(stream: Stream, kind: impl Into<VerdictKind>, text: &str) -> Self {
        Self::Lines(stream, text::verdict_lines(kind.into(), text, stream.window()))
    }
}
