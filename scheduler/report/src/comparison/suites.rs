//! The result of `tminus compare` for a suite: the comparison of each test, and one verdict.

use std::path::PathBuf;

use anyhow::Result;
use compare::{FinishedRuns, FinishedSuites};
use model::test_label;
use program::Output;
use program::terminal::print_json;
use program::units::counted;
use protocol::clean::clean_text;
use results::OutputDirectory;
use results::summary_file::{Change, ComparedPaths, FileKind, SummaryFile, TminusFields, to_json};
use screen::Stream;
use serde_json::Value;

use crate::document::{Document, MarkedLine, Part, Table, VerdictKind};
use crate::files::file_names::subdirectory;
use crate::files::result_files::write_files;
use crate::junit::junit_file::{self, Case, CaseStatus, Suite};
use crate::text::{marked_sentence, verdict_lines};
use crate::wording::common::marks::NOTE;
use crate::{HTML_REPORT_FILE, Pages};

const ENDED_EARLY: &str = "the new suite has failed, and lacks an earlier test";

/// Returns the HTML report's path.
pub fn write(suites: &FinishedSuites, directory: &OutputDirectory) -> Result<PathBuf> {
    let mut junit_suites = Vec::new();
    let mut parts = Vec::new();
    for (number, test) in (1..).zip(&suites.tests) {
        let mut suite = super::suite(test);
        suite.name = format!("{}.{}", subdirectory(number), suite.name);
        junit_suites.push(suite);
        for table in super::tables(test) {
            parts.push(Part::Table(Table {
                title: format!("{}: {}", label(number, test), table.title),
                ..table
            }));
        }
    }
    if suites.has_ended_early {
        let case = Case::new("all earlier tests ran", CaseStatus::Failed, ENDED_EARLY.to_owned());
        junit_suites.push(Suite::new("command", vec![case]));
    }
    let document = Document {
        name: suites.name.clone(),
        verdict: verdict(suites),
        verdict_kind: verdict_kind(suites),
        events: Vec::new(),
        lines: lines(suites),
        target: None,
        facts: Vec::new(),
        parts,
    };
    write_files(
        directory,
        &document,
        junit_file::render(&suites.name, &junit_suites)?,
        &json(suites),
    )?;
    Ok(directory.path().join(HTML_REPORT_FILE))
}

pub fn print(suites: &FinishedSuites, pages: &Pages, output: Output) {
    if output == Output::Json {
        for test in &suites.tests {
            print_json(&to_json(&super::summary_file(test)));
        }
        pages.print();
        print_json(&json(suites));
        return;
    }
    let window = Stream::Output.window();
    for test in &suites.tests {
        Stream::Output.print(&super::table_lines(test, window));
    }
    pages.print();
    for line in lines(suites) {
        Stream::Output.print(&marked_sentence(line.mark, &line.text, window));
    }
    Stream::Output.print(&verdict_lines(verdict_kind(suites), &verdict(suites), window));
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
        if super::change(test).is_some() || test.verdict().has_failed() {
            add(super::verdict_kind(test).symbol(), &super::verdict(test));
        } else {
            add(
                NOTE,
                test.after
                    .flaw
                    .as_deref()
                    .unwrap_or("no earlier run can be compared with it"),
            );
        }
        for note in super::notes(test) {
            add(NOTE, &note);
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

fn count(suites: &FinishedSuites, change: Option<Change>) -> usize {
    suites
        .tests
        .iter()
        .filter(|test| super::change(test) == change)
        .count()
}

/// `3 tests: 1 worse, 2 without a clear change`
fn verdict(suites: &FinishedSuites) -> String {
    let kinds = [
        (Some(Change::Worse), "worse"),
        (Some(Change::Mixed), "mixed"),
        (Some(Change::Better), "better"),
        (Some(Change::Same), "without a clear change"),
        (None, "not compared"),
    ];
    let parts: Vec<_> = kinds
        .into_iter()
        .map(|(change, words)| (count(suites, change), words))
        .filter(|(count, _words)| *count > 0)
        .map(|(count, words)| format!("{count} {words}"))
        .collect();
    let changes = format!("{}: {}", counted(suites.tests.len(), "test"), parts.join(", "));
    match suites.verdict().exit_code() {
        0 => changes,
        code => format!("failed with exit code {code}: {changes}; {}", cause_of_failure(suites)),
    }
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
    let is_doubtful = |test| super::verdict_kind(test) != VerdictKind::Passed;
    if !suites.verdict().has_failed() && suites.tests.iter().any(is_doubtful) {
        VerdictKind::Doubtful
    } else {
        suites.verdict().into()
    }
}

fn json(suites: &FinishedSuites) -> Value {
    let before = suites.tests.iter().flat_map(|test| &test.before);
    let worst_first = [Change::Worse, Change::Mixed, Change::Better, Change::Same];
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
    to_json(&SummaryFile { tminus, ..SummaryFile::default() })
}
