//! The result of `tminus compare`, in each format.

#[cfg(test)]
mod law_tests;
#[cfg(test)]
mod start_only_tests;

use model::Error;
use program::Output;
use program::units::number_text;
use protocol::clean::clean_text;
use record::summary_file::{ComparedPaths, FileKind, OverallChange, SummaryFile, TminusFields};
use record::{DifferenceFields, Differences};
use report::document::compared_steps_table::compared_steps_table;
use report::document::table_builder::TableBuilder;
use report::document::tables::differences_table;
use report::document::{Document, MarkedLine, Part, Row, Table, VerdictKind};
use report::junit::junit_file::{Case, CaseStatus, Suite};
use report::junit::{by_name, difference_case, name_earlier_runs};
use report::text::{marked_lines, table_section};
use report::wording::common::last_line::{Clause, Joint, LastLine, Rank};
use report::wording::common::marks::{FAILED, NOTE, PASSED};
use report::wording::common::values::{date_text, quantity_text};
use report::wording::comparing::{
    comparison_line, comparison_warning, conclusion_line, failed_gate_text, reservations,
};
use report::{Deliverable, Pages, Printed, TestNames};
use results::{ComparisonFinding, Conclusion, GateExcuse, Severity, Topic, Verdict};
use screen::Need::{Spare, Usual};
use screen::{LongNames, Stream, Window};

use crate::output::overlay_charts::overlay_charts;
use crate::{Baseline, FinishedRuns};

const EARLIER_RUNS_IN_LOG: usize = 5;

impl Deliverable for FinishedRuns {
    type Error = Error;

    fn verdict(&self) -> Verdict {
        self.verdict()
    }

    fn last_line(&self) -> String {
        verdict(self)
    }

    fn document(&self) -> Document {
        let (first_charts, other_charts) = overlay_charts(self);
        let mut parts = vec![Part::Charts(first_charts)];
        parts.extend(tables(self).map(Part::Table));
        parts.push(Part::Charts(other_charts));
        Document {
            name: title(self),
            verdict: verdict(self),
            verdict_kind: verdict_kind(self),
            lines: lines_above_verdict(self),
            parts,
            ..Document::default()
        }
    }

    fn junit(&self) -> Vec<Suite> {
        vec![suite(self)]
    }

    fn json(&self) -> SummaryFile {
        self.summary_file()
    }

    fn log(&self, pages: &Pages, output: Output) -> Vec<Printed> {
        if output == Output::Json {
            let mut log = pages.paths();
            log.push(Printed::json(self.json()));
            return log;
        }
        let stream = Stream::Output;
        let mut log = vec![Printed::Lines(stream, table_lines(self, stream.window()))];
        log.extend(pages.paths());
        log.push(Printed::Lines(
            stream,
            marked_lines(&lines_above_verdict(self), stream.window()),
        ));
        log.push(Printed::verdict(stream, verdict_kind(self), &verdict(self)));
        log
    }

    /// Nothing is lost, because the user can compare again.
    fn fail_as_not_saved(&mut self, why: String) -> Result<(), Error> {
        Err(Error::Usage(why))
    }
}

impl FinishedRuns {
    /// What the user should know besides the verdict, such as why a run is left out.
    pub fn notes(&self) -> Vec<String> {
        lines(self, |severity| severity == Severity::Note)
    }

    pub fn summary_file(&self) -> SummaryFile {
        let before = self.before.iter().map(|run| run.name().to_owned());
        let rows = self
            .comparison
            .differences
            .iter()
            .map(DifferenceFields::from);
        let tminus = TminusFields {
            subject: Some(title(self)),
            exit_code: Some(self.verdict().exit_code()),
            verdict: verdict(self),
            amber: verdict_kind(self) == VerdictKind::Doubtful,
            problems: problems(self),
            notes: lines_above_verdict(self)
                .into_iter()
                .map(|line| line.text)
                .collect(),
            change: change(self),
            baseline: Some(Differences::OfRun(rows.collect())),
            baseline_runs: Some(self.comparison.earlier_runs.clone()),
            baseline_steps: self.comparison.steps.clone().map(Box::new),
            compared: Some(ComparedPaths {
                before: before.collect(),
                after: self.after.name().to_owned(),
            }),
            ..TminusFields::new(FileKind::Comparison)
        };
        SummaryFile { tminus, ..SummaryFile::default() }
    }
}

pub(super) fn table_lines(runs: &FinishedRuns, window: Window) -> Vec<screen::Line> {
    let mut lines = Vec::new();
    for table in tables(runs).iter().filter(|table| !table.rows.is_empty()) {
        lines.extend(table_section(table, window));
        lines.push(screen::Line::default());
    }
    lines
}

pub(super) fn tables(runs: &FinishedRuns) -> [Table; 3] {
    let differences = differences_table(
        &runs.comparison.differences,
        &runs.comparison.earlier_runs,
        quantity_text,
    );
    let mut rows = runs.comparison.differences.iter();
    let has_limits = rows.any(|row| row.topic == Topic::HighestLoad);
    let conclusion =
        has_limits.then(|| "An overload distorts the totals, so they are only shown.".to_owned());
    let has_repeated = runs
        .comparison
        .differences
        .iter()
        .any(|row| row.is_repeated);
    let minor_rows = if has_repeated {
        "that repeat another row, or have no clear change"
    } else {
        "without a clear change"
    };
    [
        runs_table(runs),
        compared_steps_table(runs.comparison.steps.as_ref()),
        Table { minor_rows, conclusion, ..differences },
    ]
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

fn problems(runs: &FinishedRuns) -> Vec<String> {
    lines(runs, |severity| matches!(severity, Severity::Failure(_)))
}

fn lines(runs: &FinishedRuns, is_wanted: fn(Severity) -> bool) -> Vec<String> {
    let findings = runs.comparison.findings.iter();
    let wanted = findings.filter(|finding| is_wanted(finding.severity()));
    let names = test_names(runs);
    wanted
        .filter_map(|finding| comparison_line(finding, &names))
        .collect()
}

fn test_names(runs: &FinishedRuns) -> TestNames {
    TestNames::new(runs.comparison.differences.iter().map(|row| &*row.metric))
}

/// What has no room in the verdict, and the notes.
pub(super) fn lines_above_verdict(runs: &FinishedRuns) -> Vec<MarkedLine> {
    let mut lines = whole_verdict(runs).fitted().above;
    lines.extend(
        runs.notes()
            .into_iter()
            .map(|text| MarkedLine { mark: NOTE, text }),
    );
    lines
}

/// A broken run is never green. Without a gate nothing fails, but a loss or a doubt is amber.
pub(super) fn verdict_kind(runs: &FinishedRuns) -> VerdictKind {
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

pub(super) fn change(runs: &FinishedRuns) -> Option<OverallChange> {
    Some(runs.comparison.conclusion.as_ref()?.change)
}

pub(super) fn verdict(runs: &FinishedRuns) -> String {
    whole_verdict(runs).fitted().text
}

/// The conclusion, after what `--baseline-fail` says.
fn whole_verdict(runs: &FinishedRuns) -> LastLine {
    let names = test_names(runs);
    let conclusion = runs.comparison.conclusion.as_ref();
    let in_words = conclusion.map(|found| conclusion_line(found, &names));
    let Some(allowed_change) = runs.allowed_change else {
        return in_words.unwrap_or_else(|| LastLine::new("nothing was compared"));
    };
    if !runs.verdict().has_failed() {
        let mut line = passed_gate(runs, allowed_change, &names);
        line.add(in_words.into_iter().flat_map(LastLine::into_clauses));
        return line;
    }
    let mut line = LastLine::new(format!("failed with exit code {}", runs.verdict().exit_code()));
    let of_gate = failed_gate_text(&runs.comparison.differences, &names);
    line.add_reasons(
        of_gate
            .into_iter()
            .chain(problems(runs))
            .map(Clause::failure),
    );
    line.add(
        conclusion
            .into_iter()
            .flat_map(|found| reservations(found, Joint::Warning)),
    );
    line
}

fn passed_gate(runs: &FinishedRuns, allowed_change: f64, names: &TestNames) -> LastLine {
    let findings = runs.comparison.findings.iter();
    let warnings: Vec<_> = findings
        .filter_map(|finding| warning_text(finding, names))
        .map(|text| Clause::new(Joint::But, Rank::High, text))
        .collect();
    if warnings.is_empty() {
        let percent = number_text(100.0 * allowed_change);
        return LastLine::new(format!("passed --baseline-fail {percent}%"));
    }
    let mut line = LastLine::new("passed");
    line.add_reasons(warnings);
    line
}

/// The conclusion names a loss anyway, so this says only why it passes.
fn warning_text(finding: &ComparisonFinding, names: &TestNames) -> Option<String> {
    match finding {
        ComparisonFinding::Loss(loss) => (loss.excuse == Some(GateExcuse::NotJudged))
            .then(|| "with a loss that --baseline-fail does not judge".to_owned()),
        _ => comparison_warning(finding, names),
    }
}

pub(super) fn suite(runs: &FinishedRuns) -> Suite {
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
