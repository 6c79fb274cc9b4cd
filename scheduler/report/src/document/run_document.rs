//! Builds the content of a run's report, which is then rendered as HTML, Markdown or terminal text.

use results::{State, Summary};

use crate::PAGE_RELOAD_INTERVAL;
use crate::document::events::event_lines;
use crate::document::facts::{Fact, facts};
use crate::document::sections::sections;
use crate::document::{Document, MarkedLine, Target, TargetParts, VerdictKind};
use crate::wording::common::marks::{FAILED, NOTE};
use crate::wording::common::values::date_text;
use crate::wording::judging::finding_lists::{notes, problems};
use crate::wording::judging::verdict::{fitted_verdict, problem_in_verdict};
use crate::wording::load::counted_text::counted_sentences;
use crate::wording::runners::health_text::health_lines;
use crate::wording::runners::runners_line::{runners_line, runners_line_with_stage};

/// How many characters of a table a comment on a merge request shows without scrolling.
const MARKDOWN_WIDTH: usize = 100;

const NO_TIMES_OF_REQUESTS: &str = "--start-only has no times for single requests: leave it out, or give a request a \
    threshold, as on http_req_duration{name:pay}.";

pub fn document(summary: &Summary, target: &TargetParts) -> Document {
    let sections = sections(summary, target, MARKDOWN_WIDTH);
    let parts = sections.into_iter().map(|section| section.part).collect();
    let mut document = Document { parts, ..without_sections(summary, target) };
    if summary
        .counted()
        .is_some_and(|counted| counted.totals.is_some())
    {
        document
            .lines
            .push(MarkedLine { mark: "", text: NO_TIMES_OF_REQUESTS.to_owned() });
    }
    document
}

pub(crate) fn without_sections(summary: &Summary, target: &TargetParts) -> Document {
    let events = event_lines(summary, &target.changes);
    let verdict = fitted_verdict(summary);
    Document {
        name: summary.test_name.clone(),
        verdict: verdict.text,
        verdict_kind: verdict_kind(summary),
        lines: lines(summary, verdict.above),
        target: target_section(target, &events),
        events,
        facts: facts_with_start(summary),
        parts: Vec::new(),
    }
}

fn target_section(target: &TargetParts, events: &[MarkedLine]) -> Option<Target> {
    let Target { mut lines, workloads } = target.section.clone()?;
    lines.retain(|line| {
        !events
            .iter()
            .any(|event| event.text.starts_with(&format!("{line}.")))
    });
    let is_empty = lines.is_empty() && workloads.rows.is_empty();
    (!is_empty).then_some(Target { lines, workloads })
}

/// The kind of verdict, which determines its colour and its symbol.
fn verdict_kind(summary: &Summary) -> VerdictKind {
    if summary.state == State::Ended {
        summary.verdict().into()
    } else {
        VerdictKind::Unfinished
    }
}

/// The lines that go with the verdict: problems, notes, and how many runners took part.
///
/// `rest_of_verdict`: what had no room in it. That comes first, because a log may only count later lines.
fn lines(summary: &Summary, rest_of_verdict: Vec<MarkedLine>) -> Vec<MarkedLine> {
    let (mut lines, warnings): (Vec<_>, Vec<_>) = rest_of_verdict
        .into_iter()
        .partition(|line| line.mark == FAILED);
    let in_verdict = problem_in_verdict(summary);
    for text in problems(summary) {
        if in_verdict.as_ref() != Some(&text) {
            lines.push(MarkedLine { mark: FAILED, text });
        }
    }
    lines.extend(warnings);
    for text in notes(summary) {
        lines.push(MarkedLine { mark: NOTE, text });
    }
    let has_any_runner_started = summary.started > 0;
    if has_any_runner_started {
        // `tminus local` has no warm-ups, so it does not name the stage.
        let text = if summary.shows_stage {
            runners_line_with_stage(summary)
        } else {
            runners_line(summary)
        };
        lines.push(MarkedLine { mark: "", text });
    }
    let sentences = counted_sentences(summary).into_iter();
    lines.extend(sentences.map(|text| MarkedLine { mark: "", text }));
    let about_health = health_lines(&summary.runners).into_iter();
    lines.extend(about_health.map(|text| MarkedLine { mark: "", text }));
    if summary.state != State::Ended {
        // If tminus is killed, this time shows that the page is out of date.
        let written_at = date_text(summary.made_at);
        let seconds = PAGE_RELOAD_INTERVAL.as_secs();
        let text = format!(
            "This page was written at {written_at}, and is refreshed every {seconds} s. If that time is more than a \
             minute ago, tminus was stopped, and this is not the final result."
        );
        lines.push(MarkedLine { mark: "", text });
    }
    lines
}

/// The start time, followed by details such as the tested hosts and the k6 version.
fn facts_with_start(summary: &Summary) -> Vec<Fact> {
    let mut all = Vec::new();
    if let Some(at) = summary.start_at {
        let text = date_text(at);
        all.push(Fact { name: "started", text, is_link: false });
    }
    all.extend(facts(&summary.run_metadata));
    if let Some(command) = summary
        .counted()
        .and_then(|counted| counted.command_for_log.as_ref())
    {
        all.push(Fact { name: "log", text: command.to_owned(), is_link: false });
    }
    all
}
