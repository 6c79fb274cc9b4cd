//! Shows the result of `--find-limit`: the highest load that the target sustains.
//!
//! In: a [`Search`]. Out: its table, its answer, and the content of its files. Each output format has its own module.

mod answer_text;
mod chart;
mod search_document;
pub mod search_json;
mod search_junit;
pub mod search_table;

use program::Output;
use record::summary_file::SummaryFile;
use report::document::Document;
use report::junit::junit_file::Suite;
use report::wording::common::last_line::{Clause, Joint, Rank};
use report::{Deliverable, Pages, Printed, TestOfCommand, ruled_out_text};
use results::{Mismatch, Verdict};
use screen::{Line, Stream};

use crate::Search;
use answer_text::{answer_text, whole_answer};

/// During the search, its files contain what is known so far.
impl Deliverable for Search {
    type Error = !;

    fn verdict(&self) -> Verdict {
        self.verdict()
    }

    fn last_line(&self) -> String {
        answer_text(self)
    }

    fn document(&self) -> Document {
        search_document::document(self)
    }

    fn junit(&self) -> Vec<Suite> {
        vec![search_junit::suite(self)]
    }

    fn json(&self) -> SummaryFile {
        search_json::summary_file(self)
    }

    fn log(&self, pages: &Pages, output: Output) -> Vec<Printed> {
        let stream = stream_for_people(output);
        let mut log = vec![Printed::Lines(stream, vec![Line::default()])];
        log.extend(pages.paths());
        log.push(if output == Output::Json {
            Printed::json(self.json())
        } else if self.trials.is_empty() {
            // The first trial was interrupted or failed to run, so there is no table to finish.
            Printed::Remark(format!("error: {}", whole_answer(self).whole_text()))
        } else {
            Printed::Lines(stream, search_table::last_lines(self, stream.window()))
        });
        log
    }

    fn fail_as_not_saved(&mut self, why: String) -> Result<(), !> {
        self.not_saved = Some(why);
        Ok(())
    }
}

/// With `--output json`, a program reads standard output.
pub fn stream_for_people(output: Output) -> Stream {
    match output {
        Output::Text => Stream::Output,
        Output::Json => Stream::Error,
    }
}

/// What a search contributes to the result of a command with several tests.
pub fn for_command(
    number: usize,
    script: String,
    has_gates: bool,
    search: &Search,
) -> TestOfCommand {
    let mismatches = &search.history_ruled_out;
    let mut test = TestOfCommand::from_result(number, script, has_gates, search);
    test.judged.has_run = search.metadata().is_some();
    test.judged.lacks_baseline = mismatches.contains(&Mismatch::NewTest);
    if !mismatches.is_empty() {
        test.warnings = vec![Clause::new(Joint::But, Rank::High, ruled_out_text(mismatches))];
    }
    test
}
