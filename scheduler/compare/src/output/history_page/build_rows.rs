//! The table with a row for each build, newest first.

use maud::{Html, html};
use protocol::clean::clean_text;
use record::Meaning;

use super::{LabelledTest, draw_build, draw_commit};
use crate::history::{Build, BuildTable, Cell, Column, TestHistory};
use crate::output::history_text::{
    build_verdict, cell_text, comparison_text, last_line, other_plan_text, runner_count_text,
    short_value_name, shortage_text, time_text, value_name, with_label,
};

/// A remark with more characters than a line has is folded.
const MAX_UNFOLDED_REMARK: usize = 150;

pub fn draw(table: &BuildTable, tests: &[LabelledTest]) -> Html {
    let has_runners = table
        .builds
        .iter()
        .any(|build| runners_text(build).is_some());
    let has_names = table
        .builds
        .iter()
        .any(|build| build.replaced_name().is_some());
    html! {
        table {
            tr {
                th.build { "build, UTC" }
                th.verdict { "verdict" }
                @for (test, label) in tests { (draw_headings(label, &test.columns_in_table())) }
                @if has_runners { th { "runners" } }
                @if has_names { th { @if table.last_build().is_of_job() { "Job" } @else { "command" } } }
            }
            @for (position, build) in table.builds.iter().enumerate().rev() {
                @let verdict = build_verdict(build);
                @let remarks = remarks(build, position, tests).join(" · ");
                tr {
                    td.build {
                        (draw_build(build)) " "
                        (draw_commit(&build.pipeline())) " "
                        time { (time_text(build.time())) }
                    }
                    td.verdict.(verdict.class) { (verdict.text) }
                    @for column in tests.iter().flat_map(|(test, _label)| test.columns_in_table()) {
                        td { @if let Some(cell) = column.cells.get(&position) { (draw_cell(column, cell)) } }
                    }
                    @if has_runners { td { (runners_text(build).unwrap_or_default()) } }
                    @if has_names { td { (clean_text(build.replaced_name().unwrap_or_default())) } }
                    @if build.note().is_some() || !remarks.is_empty() {
                        td.remarks {
                            @if let Some(note) = build.note() { (draw_note(note)) }
                            @if !remarks.is_empty() { (draw_remarks(&remarks)) }
                        }
                    }
                }
            }
        }
    }
}

/// Each is short, unless that would make two of them alike.
pub fn draw_headings(label: &str, columns: &[&Column]) -> Html {
    let short_names: Vec<_> = columns
        .iter()
        .map(|column| short_value_name(&column.name))
        .collect();
    html! {
        @for (column, short) in columns.iter().zip(&short_names) {
            @let whole = value_name(&column.name);
            @let is_unique = short_names.iter().filter(|other| *other == short).count() == 1;
            th title=(whole) {
                @if !label.is_empty() { b { (label) } " " }
                span { @if is_unique { (short) } @else { (whole) } }
            }
        }
    }
}

/// A note that is written from right to left must not reorder the text around it.
pub fn draw_note(note: &str) -> Html {
    html! { q { bdi { (clean_text(note)) } } }
}

fn draw_remarks(text: &str) -> Html {
    html! {
        @if text.chars().count() > MAX_UNFOLDED_REMARK { details { summary { (text) } } } @else { span { (text) } }
    }
}

/// Those of its last run.
fn runners_text(build: &Build) -> Option<String> {
    build.runs.last()?.runners.map(runner_count_text)
}

/// A colour is never the only sign.
fn draw_cell(column: &Column, cell: &Cell) -> Html {
    let text = cell_text(column, cell);
    let meaning = match cell.meaning {
        Some(Meaning::Better) => Some("better"),
        Some(Meaning::Worse) => Some("worse"),
        _ => None,
    };
    html! {
        @if cell.is_missed {
            mark.missed.(meaning.unwrap_or_default()) title="missed its threshold" { "✗ " (text) }
        } @else if let Some(meaning) = meaning {
            mark class=(meaning) title=(meaning) { (text) }
        } @else {
            (text)
        }
    }
}

/// What the line below a build's numbers says. It says each thing once, with the tests of which that is true.
fn remarks(build: &Build, position: usize, tests: &[LabelledTest]) -> Vec<String> {
    let last_line = last_line(build);
    let mut labels_by_remark: Vec<(String, Vec<&str>)> = Vec::new();
    for (test, label) in tests {
        for remark in remarks_on_run(test, position) {
            if last_line
                .as_ref()
                .is_some_and(|line| line.contains(&remark))
            {
                continue;
            }
            match labels_by_remark
                .iter_mut()
                .find(|(known, _labels)| *known == remark)
            {
                Some((_remark, labels)) => labels.push(label),
                None => labels_by_remark.push((remark, vec![label])),
            }
        }
    }
    labels_by_remark
        .iter()
        .map(|(remark, labels)| {
            // The only main test has no label, and a remark on it stands for the build.
            let is_about_build = labels.contains(&"");
            with_label(&if is_about_build { String::new() } else { labels.join(" and ") }, remark)
        })
        .chain(last_line)
        .collect()
}

fn remarks_on_run(test: &TestHistory, position: usize) -> Vec<String> {
    let Some(run) = test.runs.get(&position) else {
        return Vec::new();
    };
    let mut remarks = Vec::from_iter(shortage_text(run));
    if !run.is_warm_up() {
        remarks.extend(comparison_text(test, position));
        if let Some(before) = test.run_before_other_plan(position) {
            remarks.push(format!("plan changed ({})", other_plan_text(before, run)));
        }
    }
    remarks
}
