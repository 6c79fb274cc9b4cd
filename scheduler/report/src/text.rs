//! The result as text, in one layout for terminals and logs. People read its end first, so the verdict comes last.

mod like_k6;
mod metric_names;
pub(crate) mod over_time;
pub(crate) mod table_lines;
#[cfg(test)]
mod tests;
mod totals;
mod trends;

use program::units::{counted, duration_text, short_duration_text};
use results::{CountedStage, StageNumbers, Summary};
use screen::{Line, Tone, Window, sentence};

use crate::document::run_document::without_sections;
use crate::document::sections::{LogForm, sections};
use crate::document::{
    Document, EVENTS_TITLE, MarkedLine, TARGET_TITLE, Table, Target, TargetParts, VerdictKind,
};
use crate::wording::common::marks::{mark_prefix, tone_of_mark};
use crate::wording::common::phrases::shown_count;
use crate::wording::judging::verdict::fitted_verdict;
use crate::wording::load::counted_text::counted_sentences;
use crate::wording::runners::health_text::health_lines;
use crate::wording::runners::runners_line::{runners_line, runners_line_with_stage};
use table_lines::table_lines;

/// The log shows at most this many problems, and at most this many notes.
const MAX_LINES_PER_MARK: usize = 10;

/// How the metrics are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum MetricForm {
    Table,
    /// As in the output of a `k6 run`, which programs search for texts such as `p(95)=`.
    LikeK6,
}

pub struct ResultText {
    pub measurements: Vec<Line>,
    /// What happened.
    pub outcome: Vec<Line>,
    pub verdict: Vec<Line>,
}

impl ResultText {
    pub fn lines(self) -> Vec<Line> {
        [self.measurements, self.outcome, self.verdict].concat()
    }
}

pub fn render(
    summary: &Summary,
    target: &TargetParts,
    form: MetricForm,
    window: Window,
) -> ResultText {
    // The document is the content that the log shares with the Markdown summary and the HTML report.
    let document = without_sections(summary, target);
    let log = log_form(summary);
    let mut sections = match log {
        LogForm::Whole => vec![
            heading(summary, window),
            load_and_health(summary, window),
            totals::lines(summary, form, window),
        ],
        LogForm::BesideK6 => vec![load_and_health(summary, window)],
        LogForm::WarmUp => vec![warm_up_heading(summary, window)],
        LogForm::WithoutResults => vec![heading(summary, window)],
    };
    sections.extend(table_sections(summary, log, window));
    if let Some(target) = &document.target {
        sections.push(target_section(target, window));
    }
    let mut measurements = Vec::new();
    for section in sections.into_iter().filter(|lines| !lines.is_empty()) {
        measurements.push(Line::default());
        measurements.extend(section);
    }
    measurements.push(Line::default());
    ResultText {
        measurements,
        outcome: outcome(&document, window),
        verdict: verdict_lines(document.verdict_kind, &fitted_verdict(summary).with_label, window),
    }
}

fn log_form(summary: &Summary) -> LogForm {
    // Without measurements, only the whole log shows why a warm-up has failed.
    let needs_details = summary.counted().is_some() && summary.verdict().has_failed();
    if summary.shows_k6 {
        LogForm::BesideK6
    } else if summary.measured().is_some() && !summary.has_results() {
        LogForm::WithoutResults
    } else if summary.kind.is_warm_up() && !needs_details {
        LogForm::WarmUp
    } else {
        LogForm::Whole
    }
}

fn table_sections(summary: &Summary, log: LogForm, window: Window) -> Vec<Vec<Line>> {
    let mut all = sections(summary, &TargetParts::default(), window.columns);
    all.sort_by_key(|section| section.place_in_log);
    let tables = all.iter().filter_map(|section| section.table_in_log(log));
    if log == LogForm::WarmUp {
        tables
            .map(|table| table_lines(table, window.columns))
            .collect()
    } else {
        tables.map(|table| table_section(table, window)).collect()
    }
}

fn load_and_health(summary: &Summary, window: Window) -> Vec<Line> {
    let load = match &summary.numbers {
        StageNumbers::Measured(_) if summary.shows_k6 => Vec::new(),
        StageNumbers::Measured(measured) => {
            over_time::measured_lines(&measured.merged, summary.state, window.columns)
        }
        StageNumbers::Counted(counted) => load_section(summary, counted, window),
    };
    [load, health_section(summary, window)].concat()
}

fn load_section(summary: &Summary, counted: &CountedStage, window: Window) -> Vec<Line> {
    let chart = counted
        .load
        .as_ref()
        .map(|load| over_time::counted_lines(load, window.columns));
    let mut lines = chart.unwrap_or_default();
    for text in counted_sentences(summary) {
        lines.extend(sentence(&Line::default(), Tone::Plain, &text, window.sentence_columns()));
    }
    lines
}

fn health_section(summary: &Summary, window: Window) -> Vec<Line> {
    let wrapped =
        |text: &String| sentence(&Line::default(), Tone::Plain, text, window.sentence_columns());
    health_lines(&summary.runners)
        .iter()
        .flat_map(wrapped)
        .collect()
}

pub fn table_section(table: &Table, window: Window) -> Vec<Line> {
    let mut lines = table_lines(table, window.columns);
    for text in table.sentences() {
        lines.extend(marked_sentence("", text, window));
    }
    if let Some(command) = &table.command {
        lines.push(Line::new(Tone::Plain, format!("  {command}")));
    }
    lines
}

/// Has its numbers too, if they were measured.
fn warm_up_heading(summary: &Summary, window: Window) -> Vec<Line> {
    let Some(measured) = summary.measured() else {
        return heading(summary, window);
    };
    let all = &measured.merged.all_requests;
    let mut text = format!(
        "{} of {} for {}, {}",
        summary.started,
        counted(summary.wanted, "runner"),
        duration_text(1e3 * measured.merged.load_seconds),
        counted(all.requests as usize, "request")
    );
    if let Some(p95) = all.p95() {
        text += &format!(", {} failed, p(95) {}", all.failed, short_duration_text(p95));
    }
    let label = Line::new(Tone::Strong, format!("{}: ", summary.stage));
    sentence(&label, Tone::Plain, &text, window.sentence_columns())
}

/// What was tested, and how the runners started. Empty if none did.
fn heading(summary: &Summary, window: Window) -> Vec<Line> {
    if summary.started == 0 {
        return Vec::new();
    }
    let tested = &summary.run_metadata;
    let mut title = summary.test_name.clone();
    if !tested.hosts.is_empty() {
        title += &format!(" against {}", tested.hosts.join(", "));
    }
    if !tested.k6_versions.is_empty() {
        let versions: Vec<_> = tested.k6_versions.iter().map(String::as_str).collect();
        title += &format!(", with k6 {}", versions.join(", "));
    }
    let runners = if summary.shows_stage {
        runners_line_with_stage(summary)
    } else {
        runners_line(summary)
    };
    let mut lines = sentence(&Line::default(), Tone::Strong, &title, window.sentence_columns());
    lines.extend(sentence(&Line::default(), Tone::Plain, &runners, window.sentence_columns()));
    lines
}

/// What was observed of the system under test.
fn target_section(target: &Target, window: Window) -> Vec<Line> {
    let mut lines = vec![Line::new(Tone::Strong, TARGET_TITLE.to_uppercase())];
    for text in &target.lines {
        lines.extend(sentence(&mark_prefix(""), Tone::Plain, text, window.sentence_columns()));
    }
    lines.extend(table_lines(&target.workloads, window.columns));
    lines
}

fn outcome(document: &Document, window: Window) -> Vec<Line> {
    let mut lines = Vec::new();
    // Lines with the same mark are adjacent, so each chunk contains all problems or all notes.
    for same_mark in document.lines.chunk_by(|one, other| one.mark == other.mark) {
        let mark = same_mark[0].mark;
        // The sections above have the lines without a mark.
        if mark.is_empty() {
            continue;
        }
        let shown = shown_count(same_mark.len(), MAX_LINES_PER_MARK);
        for line in &same_mark[..shown] {
            lines.extend(marked_sentence(mark, &line.text, window));
        }
        if same_mark.len() > shown {
            let more = format!("and {} more (--output json shows all)", same_mark.len() - shown);
            lines.extend(marked_sentence(mark, &more, window));
        }
    }
    if !document.events.is_empty() {
        if !lines.is_empty() {
            lines.push(Line::default());
        }
        lines.push(Line::new(Tone::Strong, EVENTS_TITLE.to_uppercase()));
        for event in &document.events {
            lines.extend(marked_sentence(event.mark, &event.text, window));
        }
        lines.push(Line::default());
    }
    lines
}

pub fn marked_lines(lines: &[MarkedLine], window: Window) -> Vec<Line> {
    let wrapped = |line: &MarkedLine| marked_sentence(line.mark, &line.text, window);
    lines.iter().flat_map(wrapped).collect()
}

pub fn marked_sentence(mark: &str, text: &str, window: Window) -> Vec<Line> {
    sentence(&mark_prefix(mark), Tone::Plain, text, window.sentence_columns())
}

pub fn verdict_lines(kind: VerdictKind, text: &str, window: Window) -> Vec<Line> {
    let mark = kind.symbol();
    sentence(&mark_prefix(mark), tone_of_mark(mark), text, window.sentence_columns())
}
