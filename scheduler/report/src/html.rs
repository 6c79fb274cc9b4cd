//! The HTML report. It uses no JavaScript and loads only its stylesheet, so that build servers can display it.

pub mod axes;
pub mod chart_labels;
pub(crate) mod charts;
mod frame;
pub mod line_chart;
mod spikes;

use maud::{Html, html};

pub use frame::{PAGE_RELOAD_INTERVAL, STYLES, STYLES_FILE, page};

use crate::document::facts::Fact;
use crate::document::key_metrics::KeyMetric;
use crate::document::{
    Document, EVENTS_TITLE, MarkedLine, Part, Row, TARGET_TITLE, Table, VerdictKind,
};
use crate::wording::common::marks::FAILED;

pub const HTML_REPORT_FILE: &str = "report.html";

/// A longer cell is a text, which may take several lines.
const MAX_VALUE_LEN: usize = 24;

pub fn render(document: &Document) -> String {
    let Document { name, verdict, verdict_kind, events, lines, target, facts, parts } = document;
    // The first screen has the verdict, what happened, the key numbers and a chart, however much else there is to say.
    let (key_numbers, later_parts): (Vec<&Part>, Vec<&Part>) = parts
        .iter()
        .partition(|part| matches!(part, Part::Metrics(metrics) if !metrics.is_empty()));
    let begins_with_chart = matches!(later_parts.first(), Some(Part::Charts(_)));
    let (first_chart, other_parts) = later_parts.split_at(usize::from(begins_with_chart));
    let (problems, other_lines): (Vec<&MarkedLine>, Vec<&MarkedLine>) =
        lines.iter().partition(|line| line.mark == FAILED);
    let remarks = html! { (draw_lines(other_lines)) (draw_facts(facts)) };
    let has_findings_first = !key_numbers.is_empty() || !events.is_empty();
    let body = html! {
        header {
            h1 { (name) " " b class=(verdict_class(*verdict_kind)) { (verdict) } }
            @for part in parts {
                @if let Part::Lead(Some(sentence)) = part { p.lead { (sentence) } }
            }
            (draw_lines(problems))
            @if !has_findings_first { (remarks) }
        }
        @if !events.is_empty() {
            section.events { h2 { (EVENTS_TITLE) } (draw_lines(events)) }
        }
        @for part in key_numbers { (draw_part(part)) }
        @if has_findings_first { aside { (remarks) } }
        @for part in first_chart { (draw_part(part)) }
        @if let Some(target) = target {
            section {
                h2 { (TARGET_TITLE) }
                ul { @for line in &target.lines { li { (line) } } }
                @if !target.workloads.rows.is_empty() { (scrolling(TARGET_TITLE, draw_rows(&target.workloads))) }
            }
        }
        @for part in other_parts { (draw_part(part)) }
    };
    let reloads_itself = *verdict_kind == VerdictKind::Unfinished;
    page(&format!("{name}: {verdict}"), reloads_itself, &body)
}

fn draw_lines<'a>(lines: impl IntoIterator<Item = &'a MarkedLine>) -> Html {
    // report.css chooses the colour by `data-mark`.
    html! { @for line in lines { p data-mark=(line.mark) { (line.text) } } }
}

fn draw_part(part: &Part) -> Html {
    match part {
        Part::Metrics(key_metrics) => draw_metrics(key_metrics),
        Part::Table(table) => draw_table(table),
        Part::WideTable { whole, .. } => draw_wide_table(whole),
        Part::Charts(charts) => charts.clone(),
        // The header has it.
        Part::Lead(_) => Html::default(),
    }
}

/// The class in report.css that sets the verdict's colour.
fn verdict_class(verdict_kind: VerdictKind) -> &'static str {
    match verdict_kind {
        VerdictKind::Passed => "passed",
        VerdictKind::Doubtful => "doubtful",
        VerdictKind::Failed => "failed",
        VerdictKind::Unknown | VerdictKind::Unfinished => "unfinished",
    }
}

/// Links a test's page to the list of all tests, which is one directory further up.
pub fn with_link_to_list(page: &str) -> String {
    let link = html! { nav { a href={ "../" (HTML_REPORT_FILE) } { "← All tests" } } };
    page.replacen("<header><h1>", &format!("<header>{}<h1>", link.into_string()), 1)
}

/// Draws details such as the tested hosts and the k6 version on one line.
fn draw_facts(facts: &[Fact]) -> Html {
    html! {
        @if !facts.is_empty() {
            p {
                @for (number, Fact { name, text, is_link }) in facts.iter().enumerate() {
                    @if number > 0 { "; " }
                    (name) ": "
                    @if *is_link { a href=(text) { (text) } } @else { (text) }
                }
            }
        }
    }
}

/// Draws the key numbers in large type, red if their threshold failed.
fn draw_metrics(key_metrics: &[KeyMetric]) -> Html {
    html! {
        @if !key_metrics.is_empty() {
            section.tiles {
                @for KeyMetric { name, text, has_failed, .. } in key_metrics {
                    // `.failed[…]` adds the class `failed` only if the condition is true.
                    div { (name) strong.failed[*has_failed] { (text) } }
                }
            }
        }
    }
}

/// Draws nothing if the table has no rows.
fn draw_table(table: &Table) -> Html {
    html! {
        @if !table.rows.is_empty() {
            section {
                h2 { (table.title) }
                (scrolling(&table.title, draw_rows(table)))
                @for sentence in table.sentences() { p { (sentence) } }
            }
        }
    }
}

/// It has a column for each step.
fn draw_wide_table(table: &Table) -> Html {
    html! {
        section.wide {
            h2 { (table.title) }
            (scrolling(&table.title, draw_rows(table)))
            @for sentence in table.sentences() { p { (sentence) } }
        }
    }
}

/// Lets a table scroll if it does not fit, also by keyboard. Its headings and the names of its rows stay in view.
pub fn scrolling(title: &str, table: Html) -> Html {
    html! { div.scroll tabindex="0" role="region" aria-label=(title) { (table) } }
}

fn draw_rows(table: &Table) -> Html {
    html! {
        table {
            // The first two columns are for the marks and the names.
            tr {
                th colspan="2" {}
                @for column in &table.columns { th { (column.heading) } }
            }
            @for row in table.rows.iter().chain(table.total.as_deref()) { (draw_row(row)) }
        }
    }
}

fn draw_row(row: &Row) -> Html {
    html! {
        tr data-mark=(row.mark) {
            td { (row.mark) }
            @for (column, cell) in row.cells.iter().enumerate() {
                td class=[(column > 0 && cell.len() > MAX_VALUE_LEN).then_some("text")] {
                    // The first cell contains the row's name, which may link to another page.
                    @if column == 0 && let Some(link) = &row.link {
                        a href=(link) { (cell) }
                    } @else if row.is_highlighted(column) {
                        mark { (cell) }
                    } @else { (cell) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{StageOutcome, Status};
    use protocol::exit;
    use results::{fixtures, summarize_so_far};
    use serde_json::json;

    use super::*;
    use crate::document::run_document::document;

    /// The top of a page, with a line for each element.
    fn header(page: &str) -> String {
        let (_, from_header) = page.split_once("<header>").unwrap();
        let (header, _) = from_header.split_once("</header>").unwrap();
        header.replace("><", ">\n<")
    }

    #[test]
    fn the_page_of_a_stage_that_is_not_over_tells_how_old_it_is() {
        let started = fixtures::finished("a", 0, json!({}));
        let waiting = fixtures::with_status("a", Status::Armed);
        for (runner, plan, name) in [
            (started, Some(fixtures::plan()), "running"),
            (waiting.clone(), Some(fixtures::plan()), "about_to_start"),
            (waiting, None, "waiting"),
        ] {
            let outcome = StageOutcome { plan, ..fixtures::outcome(vec![runner]) };
            let mut summary = summarize_so_far(&outcome, &[]);
            summary
                .findings
                .push(results::Finding::Progress("9 s, 1 running".to_owned()));
            summary.made_at = fixtures::start_at();
            insta::assert_snapshot!(
                name,
                header(&render(&document(&summary, &crate::TargetParts::default())))
            );
        }
        let page = render(&document(
            &fixtures::summary(&fixtures::outcome(Vec::new())),
            &crate::TargetParts::default(),
        ));
        assert!(!page.contains("This page was written at "), "{page}");
    }

    #[test]
    fn a_runner_with_a_problem_is_there_however_many_there_are() {
        let mut runners = Vec::new();
        for latency in 10..40 {
            let metrics = json!({"http_req_duration": {
                "count": 9, "avg": latency, "min": latency, "max": latency, "distribution": vec![latency; 10],
            }});
            runners.push(fixtures::finished(&format!("fine-{latency}"), 0, metrics));
        }
        runners.push(fixtures::not_started("late", exit::LATE, "too late"));
        let page = render(&document(
            &fixtures::summary(&fixtures::outcome(runners)),
            &crate::TargetParts::default(),
        ));

        let (_, table_with_title) = page.split_once("<h2>Runners").unwrap();
        let (title, table) = table_with_title.split_once("</h2>").unwrap();
        assert_eq!(title, ", those with problems first, then the slowest (20 of 31)");
        // The runner with a problem, the slowest one, and the last of the 20.
        let positions = ["late", "fine-39", "fine-21"].map(|name| table.find(name));
        assert!(positions.is_sorted() && positions[0].is_some(), "{table}");
        assert!(!table.contains("fine-20"), "{table}");
    }
}
