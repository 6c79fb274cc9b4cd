//! What a test contributes to the result of its command. Each test is a process of its own, and hands this over.

use std::path::Path;

use model::Error;
use protocol::{Stop, exit};
use results::command::JudgedTest;
use results::search::Search;
use results::summary_file::SummaryFile;
use results::{ExitReason, Summary, Verdict};
use serde::{Deserialize, Serialize};

use crate::document::{Document, VerdictKind, run_document, search_document};
use crate::junit::junit_file::Suite;
use crate::limit::{answer_text, search_json, search_junit};
use crate::verdict;
use crate::wording::obstacle_text::ruled_out_text;
use crate::wording::warnings::warnings_text;
use crate::{json, junit, markdown};

#[derive(Serialize, Deserialize)]
pub struct TestOfCommand {
    /// Starts at 1.
    pub(crate) number: usize,
    pub(crate) script: String,
    pub(crate) judged: JudgedTest,
    /// The verdict in words.
    pub(crate) sentence: String,
    pub(crate) warnings: Option<String>,
    /// Its part of `summary.md`.
    pub(crate) markdown: String,
    pub(crate) suites: Vec<Suite>,
    /// Its `summary.json`. None if it has no result.
    pub(crate) json: Option<SummaryFile>,
}

/// How a test ended.
pub enum TestEnd<'a> {
    Run(&'a Summary),
    Search(&'a Search),
    Error(&'a Error),
    /// Its process was killed.
    Killed,
}

impl TestOfCommand {
    /// `has_gates`: whether the user gave `--threshold`, `--min-load` or `--baseline-fail`.
    pub fn new(number: usize, script: String, has_gates: bool, end: TestEnd) -> Self {
        let verdict_of_end = match end {
            TestEnd::Run(summary) => summary.verdict(),
            TestEnd::Search(search) => Verdict::of_search(search),
            TestEnd::Error(error) => Verdict::Failed(ExitReason::of_error(error)),
            TestEnd::Killed => Verdict::Failed(ExitReason::Runner(exit::SIGKILLED)),
        };
        let has_passed_gates = match end {
            TestEnd::Run(summary) => summary.has_passed_gates(),
            _ => !verdict_of_end.has_failed(),
        };
        let mut test = Self {
            number,
            script,
            judged: JudgedTest {
                verdict: verdict_of_end,
                has_passed_gates: !has_gates || has_passed_gates,
            },
            sentence: String::new(),
            warnings: None,
            markdown: String::new(),
            suites: Vec::new(),
            json: None,
        };
        match end {
            TestEnd::Run(summary) => {
                test.sentence = verdict(summary);
                test.judged.has_passed_gates &= summary.stop().is_none();
                test.warnings = warnings_text(summary);
                test.markdown = test.section(run_document::document(summary));
                test.suites = junit::suites(summary);
                test.json = Some(json::summary_file(summary));
            }
            TestEnd::Search(search) => {
                test.sentence = answer_text(search);
                let mismatches = &search.history_ruled_out;
                test.warnings = (!mismatches.is_empty()).then(|| ruled_out_text(mismatches));
                // Markdown has no links to the trials, so their directory does not matter.
                test.markdown = test.section(search_document::document(search, Path::new("")));
                test.suites = vec![search_junit::suite(search)];
                test.json = Some(search_json::summary_file(search));
            }
            TestEnd::Error(error) => {
                let code = verdict_of_end.exit_code();
                test.sentence = format!("failed with exit code {code}: {error}");
            }
            TestEnd::Killed => test.sentence = "was killed, and has no result".to_owned(),
        }
        test
    }

    /// `test 2, load.js`
    pub(crate) fn heading(&self) -> String {
        format!("test {}, {}", self.number, self.script)
    }

    pub(crate) fn stop(&self) -> Option<&Stop> {
        self.json.as_ref()?.tminus.stop.as_ref()
    }

    pub(crate) fn mark(&self) -> &'static str {
        VerdictKind::from(self.judged.verdict).symbol()
    }

    fn section(&self, document: Document) -> String {
        markdown::render(&Document { name: self.heading(), ..document })
    }
}
