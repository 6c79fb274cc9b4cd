//! The result of `tminus compare`, in each format.

use std::path::PathBuf;

use anyhow::Result;
use program::Output;
use program::terminal::print_json;
use program::units::number_text;
use protocol::clean::clean_text;
use results::summary_file::{ComparedPaths, SummaryFile, TminusFields, to_json};
use results::{
    Baseline, ComparisonFinding, FinishedRuns, Meaning, OutputDirectory, Severity, Verdict,
};
use screen::{LongNames, Stream, Window};

use crate::Pages;
use crate::document::compared_steps_table::compared_steps_table;
use crate::document::tables::differences_table;
use crate::document::{Document, Line, Part, Row, Table, VerdictKind};
use crate::files::result_files::{HTML_REPORT_FILE, JSON, JUNIT, MARKDOWN, write_files};
use crate::html::STYLES_FILE;
use crate::html::overlay_charts::overlay_charts;
use crate::junit::difference_case;
use crate::junit::junit_file::{self, Case, CaseStatus, Suite};
use crate::text::{marked_sentence, table_section, verdict_lines};
use crate::wording::comparison_lines::{changes_text, comparison_line, comparison_warning};
use crate::wording::marks::{FAILED, NOTE, PASSED};
use crate::wording::values::{date_text, quantity_text};

/// The files that [`write()`] replaces.
pub const FILES: [&str; 5] = [JSON, JUNIT, MARKDOWN, HTML_REPORT_FILE, STYLES_FILE];
const RUNS_IN_LOG: usize = 6;

/// Returns the HTML report's path.
pub fn write(runs: &FinishedRuns, directory: &OutputDirectory) -> Result<PathBuf> {
    let junit = junit_file::render(&title(runs), &[suite(runs)])?;
    write_files(directory, &document(runs), junit, &to_json(&summary_file(runs)))?;
    Ok(directory.path().join(HTML_REPORT_FILE))
}

pub fn print(runs: &FinishedRuns, pages: &Pages, output: Output) {
    if output == Output::Json {
        pages.print();
        print_json(&to_json(&summary_file(runs)));
        return;
    }
    let window = Stream::Output.window();
    Stream::Output.print(&table_lines(runs, window));
    pages.print();
    for text in notes(runs) {
        Stream::Output.print(&marked_sentence(NOTE, &text, window));
    }
    Stream::Output.print(&verdict_lines(verdict_kind(runs), &verdict(runs), window));
}

fn table_lines(runs: &FinishedRuns, window: Window) -> Vec<screen::Line> {
    let mut lines = Vec::new();
    for table in tables(runs).iter().filter(|table| !table.rows.is_empty()) {
        lines.extend(table_section(table, window));
        lines.push(screen::Line::default());
    }
    lines
}

fn tables(runs: &FinishedRuns) -> [Table; 3] {
    let differences = differences_table(&runs.comparison.differences, quantity_text);
    [
        runs_table(runs),
        compared_steps_table(runs.comparison.steps.as_ref()),
        Table { minor_rows: "without a clear change", ..differences },
    ]
}

fn document(runs: &FinishedRuns) -> Document {
    let (first_charts, other_charts) = overlay_charts(runs);
    let mut parts = vec![Part::Charts(first_charts)];
    parts.extend(tables(runs).map(Part::Table));
    parts.push(Part::Charts(other_charts));
    Document {
        name: title(runs),
        verdict: verdict(runs),
        verdict_kind: verdict_kind(runs),
        events: Vec::new(),
        lines: notes(runs)
            .into_iter()
            .map(|text| Line { mark: NOTE, text })
            .collect(),
        target: None,
        facts: Vec::new(),
        parts,
    }
}

fn title(runs: &FinishedRuns) -> String {
    let after = runs.after.name();
    match &runs.comparison.runs[..] {
        [only] => format!("{after} compared with {}", only.name()),
        several => format!("{after} compared with {} runs", several.len()),
    }
}

fn runs_table(runs: &FinishedRuns) -> Table {
    let mut rows = vec![run_row("now", &runs.after)];
    rows.extend(
        runs.comparison
            .runs
            .iter()
            .map(|run| run_row("before", run)),
    );
    Table {
        rows_in_log: RUNS_IN_LOG,
        spare_columns: &["test", "started"],
        long_names: LongNames::Wrap,
        ..Table::new("Runs", &["test", "started", "exit code"], rows).without_idle_columns()
    }
}

fn run_row(side: &str, run: &Baseline) -> Row {
    let fields = &run.file.tminus;
    let mark = match fields.exit_code {
        None => "",
        Some(0) if fields.amber => NOTE,
        Some(0) => PASSED,
        Some(_) => FAILED,
    };
    let cells = vec![
        format!("{side}: {}", run.name()),
        fields
            .subject
            .as_deref()
            .map(clean_text)
            .unwrap_or_default(),
        fields.start_at.map(date_text).unwrap_or_default(),
        fields
            .exit_code
            .map(|code| code.to_string())
            .unwrap_or_default(),
    ];
    Row::new(mark, cells)
}

/// What the user should know besides the verdict, such as why a run is left out.
pub fn notes(runs: &FinishedRuns) -> Vec<String> {
    lines(runs, |severity| severity == Severity::Note)
}

fn problems(runs: &FinishedRuns) -> Vec<String> {
    lines(runs, |severity| matches!(severity, Severity::Failure(_)))
}

fn lines(runs: &FinishedRuns, is_wanted: fn(Severity) -> bool) -> Vec<String> {
    let findings = runs.comparison.findings.iter();
    let wanted = findings.filter(|finding| is_wanted(finding.severity()));
    wanted.filter_map(comparison_line).collect()
}

/// Without a gate nothing fails, but a change for the worse or a lost metric is not green.
fn verdict_kind(runs: &FinishedRuns) -> VerdictKind {
    let mut findings = runs.comparison.findings.iter();
    let is_incomplete = findings.any(|finding| matches!(finding, ComparisonFinding::Incomplete(_)));
    let is_worse = changes(runs, Meaning::Worse, "worse").is_some();
    if runs.allowed_change.is_none() && (is_worse || is_incomplete) {
        VerdictKind::Doubtful
    } else {
        runs.verdict().into()
    }
}

fn verdict(runs: &FinishedRuns) -> String {
    let Some(allowed_change) = runs.allowed_change else {
        return all_changes(runs);
    };
    match runs.verdict() {
        Verdict::Passed => {
            format!("passed --baseline-fail {}%", number_text(100.0 * allowed_change))
        }
        Verdict::Doubtful => {
            let warnings = runs
                .comparison
                .findings
                .iter()
                .filter_map(comparison_warning);
            format!("passed, but {}", Vec::from_iter(warnings).join(", and "))
        }
        Verdict::Failed(reason) => {
            let failed = runs
                .comparison
                .differences
                .iter()
                .filter(|value| value.fails);
            let mut reasons = Vec::from_iter(changes_text(&Vec::from_iter(failed), "worse"));
            reasons.extend(problems(runs));
            format!("failed with exit code {}: {}", reason.exit_code(), reasons.join("; "))
        }
    }
}

fn all_changes(runs: &FinishedRuns) -> String {
    match (changes(runs, Meaning::Worse, "worse"), changes(runs, Meaning::Better, "better")) {
        (Some(worse), Some(better)) => format!("{worse}; {better}"),
        (Some(only), None) | (None, Some(only)) => only,
        (None, None) => "no total is clearly better or worse than before".to_owned(),
    }
}

/// Sums up the totals with this meaning. A p(99) or a single request varies too much to make a verdict.
fn changes(runs: &FinishedRuns, meaning: Meaning, direction: &str) -> Option<String> {
    let mut changed = Vec::from_iter(&runs.comparison.differences);
    changed.retain(|value| value.meaning == meaning && !value.is_detail());
    changes_text(&changed, direction)
}

fn suite(runs: &FinishedRuns) -> Suite {
    let problems = problems(runs);
    let status = if problems.is_empty() {
        CaseStatus::Passed
    } else {
        CaseStatus::Failed
    };
    let mut cases = vec![Case::new("the runs could be compared", status, problems.join("\n"))];
    for difference in &runs.comparison.differences {
        cases.push(difference_case(difference, |value| quantity_text(difference, value)));
    }
    Suite::new("compared with earlier runs", cases)
}

fn summary_file(runs: &FinishedRuns) -> SummaryFile {
    let before = runs.comparison.runs.iter().map(|run| run.name().to_owned());
    let tminus = TminusFields {
        subject: Some(title(runs)),
        exit_code: Some(runs.verdict().exit_code()),
        verdict: verdict(runs),
        amber: verdict_kind(runs) == VerdictKind::Doubtful,
        problems: problems(runs),
        notes: notes(runs),
        baseline: to_json(&runs.comparison.differences),
        baseline_steps: to_json(&runs.comparison.steps),
        compared: Some(ComparedPaths {
            before: before.collect(),
            after: runs.after.name().to_owned(),
        }),
        ..TminusFields::default()
    };
    SummaryFile { tminus, ..SummaryFile::default() }
}
