//! The result of `tminus compare` for a suite: the comparison of each test, and one verdict.

use model::{Error, test_label};
use program::Output;
use program::units::counted;
use protocol::clean::clean_text;
use record::summary_file::{ComparedPaths, FileKind, OverallChange, SummaryFile, TminusFields};
use report::document::{Document, MarkedLine, Part, Table, VerdictKind};
use report::junit::junit_file::{Case, CaseStatus, Suite};
use report::marks::NOTE;
use report::text::marked_lines;
use report::wording::common::last_line::LastLine;
use report::{Deliverable, Pages, Printed, subdirectory};
use results::Verdict;
use screen::Stream;

use super::runs_result;
use crate::{FinishedRuns, FinishedSuites};

const ENDED_EARLY: &str = "the new suite has failed, and lacks an earlier test";

impl Deliverable for FinishedSuites {
    type Error = Error;

    fn verdict(&self) -> Verdict {
        self.verdict()
    }

    fn last_line(&self) -> String {
        verdict(self)
    }

    fn document(&self) -> Document {
        let mut parts = Vec::new();
        for (number, test) in (1..).zip(&self.tests) {
            for table in runs_result::tables(test) {
                let title = format!("{}: {}", label(number, test), table.title);
                parts.push(Part::Table(Table { title, ..table }));
            }
        }
        Document {
            name: self.name.clone(),
            verdict: verdict(self),
            verdict_kind: verdict_kind(self),
            lines: lines(self),
            parts,
            ..Document::default()
        }
    }

    fn junit(&self) -> Vec<Suite> {
        let mut suites = Vec::new();
        for (number, test) in (1..).zip(&self.tests) {
            let mut suite = runs_result::suite(test);
            suite.name = format!("{}.{}", subdirectory(number), suite.name);
            suites.push(suite);
        }
        if self.has_ended_early {
            let case =
                Case::new("all earlier tests ran", CaseStatus::Failed, ENDED_EARLY.to_owned());
            suites.push(Suite::new("command", vec![case]));
        }
        suites
    }

    fn json(&self) -> SummaryFile {
        summary_file(self)
    }

    fn log(&self, pages: &Pages, output: Output) -> Vec<Printed> {
        let stream = Stream::Output;
        let of_test = |test: &FinishedRuns| match output {
            Output::Json => Printed::json(test.json()),
            Output::Text => Printed::Lines(stream, runs_result::table_lines(test, stream.window())),
        };
        let mut log: Vec<_> = self.tests.iter().map(of_test).collect();
        log.extend(pages.paths());
        if output == Output::Json {
            log.push(Printed::json(self.json()));
            return log;
        }
        log.push(Printed::Lines(stream, marked_lines(&lines(self), stream.window())));
        log.push(Printed::verdict(stream, verdict_kind(self), &verdict(self)));
        log
    }

    fn fail_as_not_saved(&mut self, why: String) -> Result<(), Error> {
        Err(Error::Usage(why))
    }
}

fn label(number: usize, test: &FinishedRuns) -> String {
    let script = test.after.file.scripts().pop_first();
    test_label(number, &clean_text(script.as_deref().unwrap_or(test.after.name())))
}

/// The verdict of each test, with its notes.
fn lines(suites: &FinishedSuites) -> Vec<MarkedLine> {
    let mut lines = Vec::new();
    for (number, test) in (1..).zip(&suites.tests) {
        let mut add = |mark, text: &str| {
            lines.push(MarkedLine { mark, text: format!("{}: {text}", label(number, test)) })
        };
        if runs_result::change(test).is_some() || test.verdict().has_failed() {
            add(runs_result::verdict_kind(test).symbol(), &runs_result::verdict(test));
        } else {
            add(
                NOTE,
                test.after
                    .flaw
                    .as_deref()
                    .unwrap_or("no earlier run can be compared with it"),
            );
        }
        for line in runs_result::lines_above_verdict(test) {
            add(line.mark, &line.text);
        }
    }
    for run in &suites.missing {
        let why = run
            .flaw
            .clone()
            .unwrap_or(format!("{} has no such test", suites.name));
        lines.push(MarkedLine { mark: NOTE, text: format!("{} is left out: {why}", run.name()) });
    }
    lines
}

fn count(suites: &FinishedSuites, change: Option<OverallChange>) -> usize {
    suites
        .tests
        .iter()
        .filter(|test| runs_result::change(test) == change)
        .count()
}

/// `3 tests: 1 worse, 2 without a clear change`
fn verdict(suites: &FinishedSuites) -> String {
    let kinds = [
        (Some(OverallChange::Worse), "worse"),
        (Some(OverallChange::Mixed), "mixed"),
        (Some(OverallChange::Better), "better"),
        (Some(OverallChange::Same), "without a clear change"),
        (None, "not compared"),
    ];
    let parts: Vec<_> = kinds
        .into_iter()
        .map(|(change, words)| (count(suites, change), words))
        .filter(|(count, _words)| *count > 0)
        .map(|(count, words)| format!("{count} {words}"))
        .collect();
    let changes = format!("{}: {}", counted(suites.tests.len(), "test"), parts.join(", "));
    let text = match suites.verdict().exit_code() {
        0 => changes,
        code => format!("failed with exit code {code}: {changes}; {}", cause_of_failure(suites)),
    };
    // Only a script's name can make it too long, and that test's own line has the whole name.
    LastLine::new(text).fitted().text
}

fn cause_of_failure(suites: &FinishedSuites) -> String {
    match (1..)
        .zip(&suites.tests)
        .find(|(_number, test)| test.verdict().has_failed())
    {
        Some((number, test)) => format!("see {}", label(number, test)),
        None => ENDED_EARLY.to_owned(),
    }
}

fn verdict_kind(suites: &FinishedSuites) -> VerdictKind {
    let is_doubtful = |test| runs_result::verdict_kind(test) != VerdictKind::Passed;
    if !suites.verdict().has_failed() && suites.tests.iter().any(is_doubtful) {
        VerdictKind::Doubtful
    } else {
        suites.verdict().into()
    }
}

fn summary_file(suites: &FinishedSuites) -> SummaryFile {
    let before = suites.tests.iter().flat_map(|test| &test.before);
    let worst_first = [
        OverallChange::Worse,
        OverallChange::Mixed,
        OverallChange::Better,
        OverallChange::Same,
    ];
    let tminus = TminusFields {
        subject: Some(suites.name.clone()),
        exit_code: Some(suites.verdict().exit_code()),
        verdict: verdict(suites),
        amber: verdict_kind(suites) == VerdictKind::Doubtful,
        notes: lines(suites).into_iter().map(|line| line.text).collect(),
        change: worst_first
            .into_iter()
            .find(|change| count(suites, Some(*change)) > 0),
        compared: Some(ComparedPaths {
            before: before.map(|run| run.name().to_owned()).collect(),
            after: suites.name.clone(),
        }),
        ..TminusFields::new(FileKind::Comparison)
    };
    SummaryFile { tminus, ..SummaryFile::default() }
}
