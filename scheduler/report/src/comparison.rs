//! The result of `tminus compare`, in each format.

#[cfg(test)]
mod law_tests;
#[cfg(test)]
mod start_only_tests;
pub mod suites;

use std::path::{Path, PathBuf};

use anyhow::Result;
use compare::{Baseline, FinishedRuns, result_in};
use program::Output;
use program::terminal::print_json;
use program::units::number_text;
use protocol::clean::clean_text;
use results::summary_file::{Change, ComparedPaths, FileKind, SummaryFile, TminusFields, to_json};
use results::{
    Comparison, ComparisonFinding, Conclusion, OutputDirectory, Severity, Topic, Verdict,
};
use screen::Need::{Spare, Usual};
use screen::{LongNames, Stream, Window};

use crate::Pages;
use crate::document::compared_steps_table::compared_steps_table;
use crate::document::table_builder::TableBuilder;
use crate::document::tables::differences_table;
use crate::document::{Document, MarkedLine, Part, Row, Table, VerdictKind};
use crate::files::earlier_results::remove_result;
pub use crate::files::file_names::RESULT_FILES as FILES;
use crate::files::file_names::{HTML_REPORT_FILE, JSON, shows_tminus};
use crate::files::part_marker::marked_parts;
use crate::files::result_files::write_files;
use crate::html::overlay_charts::overlay_charts;
use crate::junit::junit_file::{self, Case, CaseStatus, Suite};
use crate::junit::{by_name, difference_case, name_earlier_runs};
use crate::text::{marked_sentence, table_section, verdict_lines};
use crate::wording::common::marks::{FAILED, NOTE, PASSED};
use crate::wording::common::values::{date_text, quantity_text};
use crate::wording::comparing::comparison_lines::{
    comparison_line, comparison_warning, conclusion_text, failed_gate_text, reservations_text,
};

const EARLIER_RUNS_IN_LOG: usize = 5;

/// Removes an earlier comparison, which would pass for the new one if that is refused. A run's result stays.
pub fn remove_earlier(directory: &Path) {
    if has_comparison(directory) {
        // Whatever keeps a file from being removed is reported when the new one is written.
        let _ = remove_result(&OutputDirectory::named_by_user(directory.to_owned()), &[]);
    }
}

/// Whether a run has written to this directory, even if it has not ended, or only to that of one of its stages.
pub fn has_files_of_run(directory: &Path) -> bool {
    let has_result = result_in(directory).is_some() || shows_tminus(directory, HTML_REPORT_FILE);
    let parts = marked_parts(&OutputDirectory::named_by_user(directory.to_owned()));
    !parts.is_empty() || (has_result && !has_comparison(directory))
}

fn has_comparison(directory: &Path) -> bool {
    SummaryFile::is_comparison(&directory.join(JSON))
}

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
    let differences = differences_table(
        &runs.comparison.differences,
        &runs.comparison.earlier_runs,
        quantity_text,
    );
    let mut rows = runs.comparison.differences.iter();
    let has_limits = rows.any(|row| row.topic == Topic::HighestLoad);
    let conclusion =
        has_limits.then(|| "An overload distorts the totals, so they are only shown.".to_owned());
    [
        runs_table(runs),
        compared_steps_table(runs.comparison.steps.as_ref()),
        Table { minor_rows: "without a clear change", conclusion, ..differences },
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
            .map(|text| MarkedLine { mark: NOTE, text })
            .collect(),
        target: None,
        facts: Vec::new(),
        parts,
    }
}

fn title(runs: &FinishedRuns) -> String {
    let after = runs.after.name();
    match &runs.before[..] {
        [] => after.to_owned(),
        [only] => format!("{after} compared with {}", only.name()),
        several => format!("{after} compared with {} runs", several.len()),
    }
}

fn runs_table(runs: &FinishedRuns) -> Table {
    let earlier = &runs.before;
    let mut all: Vec<_> = earlier.iter().map(|run| ("before", run)).collect();
    all.push(("now", &runs.after));
    let mut columns = TableBuilder::new("Runs", &all, |(side, run)| run_row(side, run));
    columns.column("test", Spare, |(_, run)| run.file.tminus.subject.as_deref().map(clean_text));
    columns.column("started", Spare, |(_, run)| run.file.tminus.start_at.map(date_text));
    columns.column("exit code", Usual, |(_, run)| Some(run.file.tminus.exit_code?.to_string()));
    let mut table = columns.build().without_idle_columns();
    for row in table.rows[..earlier.len()]
        .iter_mut()
        .skip(EARLIER_RUNS_IN_LOG)
    {
        row.is_minor = true;
    }
    Table {
        rows_in_log: EARLIER_RUNS_IN_LOG + 1,
        minor_rows: "more before",
        long_names: LongNames::Wrap,
        ..table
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
    Row::named(mark, format!("{side}: {}", run.name()))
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

/// A broken run is never green. Without a gate nothing fails, but a loss or a doubt is amber.
fn verdict_kind(runs: &FinishedRuns) -> VerdictKind {
    if runs.verdict() != Verdict::Passed {
        return runs.verdict().into();
    }
    let conclusion = runs.comparison.conclusion.as_ref();
    let has_doubt = runs.comparison.findings.iter().any(|finding| {
        use ComparisonFinding::{EndedDown, Incomplete, NoSteps};
        matches!(finding, Incomplete(_) | EndedDown { .. } | NoSteps { .. })
    });
    let is_good = conclusion.is_some_and(Conclusion::is_reassuring);
    if is_good && !has_doubt && !runs.after.file.is_outage() {
        VerdictKind::Passed
    } else {
        VerdictKind::Doubtful
    }
}

fn change(runs: &FinishedRuns) -> Option<Change> {
    Some(runs.comparison.conclusion.as_ref()?.change)
}

/// The conclusion, after what `--baseline-fail` says.
fn verdict(runs: &FinishedRuns) -> String {
    let conclusion = runs.comparison.conclusion.as_ref();
    let Some(allowed_change) = runs.allowed_change else {
        return conclusion.map_or_else(|| "nothing was compared".to_owned(), conclusion_text);
    };
    let mut parts = vec![gate_text(runs, allowed_change)];
    if runs.verdict().has_failed() {
        parts.extend(conclusion.and_then(reservations_text));
    } else {
        parts.extend(conclusion.map(conclusion_text));
    }
    parts.join("; ")
}

fn gate_text(runs: &FinishedRuns, allowed_change: f64) -> String {
    let Comparison { differences, findings, .. } = &runs.comparison;
    let warnings: Vec<_> = findings.iter().filter_map(warning_text).collect();
    match runs.verdict() {
        Verdict::Passed | Verdict::Doubtful if warnings.is_empty() => {
            format!("passed --baseline-fail {}%", number_text(100.0 * allowed_change))
        }
        Verdict::Passed | Verdict::Doubtful => format!("passed, but {}", warnings.join(", and ")),
        Verdict::Failed(reason) => {
            let failed: Vec<_> = differences.iter().filter(|value| value.fails).collect();
            let mut reasons: Vec<_> = failed_gate_text(&failed).into_iter().collect();
            reasons.extend(problems(runs));
            format!("failed with exit code {}: {}", reason.exit_code(), reasons.join("; "))
        }
    }
}

/// The conclusion names a loss anyway, so this says only why it passes.
fn warning_text(finding: &ComparisonFinding) -> Option<String> {
    match finding {
        ComparisonFinding::Loss { is_over_limit, .. } => {
            is_over_limit.then(|| "with a loss that --baseline-fail does not judge".to_owned())
        }
        _ => comparison_warning(finding),
    }
}

fn suite(runs: &FinishedRuns) -> Suite {
    let problems = problems(runs);
    let status = if problems.is_empty() {
        CaseStatus::Passed
    } else {
        CaseStatus::Failed
    };
    let mut cases = vec![Case::new("the runs could be compared", status, problems.join("\n"))];
    for difference in by_name(&runs.comparison.differences) {
        cases.push(difference_case(difference, |value| quantity_text(difference, value)));
    }
    let mut suite = Suite::new("compared with earlier runs", cases);
    name_earlier_runs(&mut suite, &runs.comparison.earlier_runs);
    suite
}

pub(crate) fn summary_file(runs: &FinishedRuns) -> SummaryFile {
    let before = runs.before.iter().map(|run| run.name().to_owned());
    let tminus = TminusFields {
        subject: Some(title(runs)),
        exit_code: Some(runs.verdict().exit_code()),
        verdict: verdict(runs),
        amber: verdict_kind(runs) == VerdictKind::Doubtful,
        problems: problems(runs),
        notes: notes(runs),
        change: change(runs),
        baseline: to_json(&runs.comparison.differences),
        baseline_runs: to_json(&runs.comparison.earlier_runs),
        baseline_steps: to_json(&runs.comparison.steps),
        compared: Some(ComparedPaths {
            before: before.collect(),
            after: runs.after.name().to_owned(),
        }),
        ..TminusFields::new(FileKind::Comparison)
    };
    SummaryFile { tminus, ..SummaryFile::default() }
}
