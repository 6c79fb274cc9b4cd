//! The table with a row for each build, newest first.

use std::ptr;

use maud::{Html, html};
use protocol::clean::clean_text;
use record::Meaning;

use super::{LabelledTest, draw_build, draw_commit};
use crate::history::{Build, BuildTable, Cell, Column, LoadRise, Loads, TestHistory};
use crate::output::history_text::{
    build_verdict, cell_text, comparison_text, headings, last_line, other_plan_text,
    runner_count_text, shortage_text, time_text, value_name, with_label,
};
use crate::output::load_text::rise_text;

/// A remark with more characters than a line has is folded.
const MAX_UNFOLDED_REMARK: usize = 150;

pub fn draw(table: &BuildTable, tests: &[LabelledTest], loads: &[(String, Loads)]) -> Html {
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
            thead {
                tr {
                    th.build { "build, UTC" }
                    th.verdict { "verdict" }
                    @for (test, label) in tests { (draw_headings(label, &test.columns_in_table())) }
                    @if has_runners { th { "runners" } }
                    @if has_names { th { @if table.last_build().is_of_job() { "Job" } @else { "command" } } }
                }
            }
            tbody {
                @for (position, build) in table.builds.iter().enumerate().rev() {
                    @let verdict = build_verdict(build);
                    @let remarks = remarks(build, position, tests, loads).join(" · ");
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
}

pub fn draw_headings(label: &str, columns: &[&Column]) -> Html {
    html! {
        @for (column, heading) in columns.iter().zip(headings(columns)) {
            th title=(value_name(&column.name)) {
                @if !label.is_empty() { b { (label) } " " }
                span { (heading) }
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
fn remarks(
    build: &Build,
    position: usize,
    tests: &[LabelledTest],
    loads: &[(String, Loads)],
) -> Vec<String> {
    let last_line = last_line(build);
    let mut labels_by_remark: Vec<(String, Vec<&str>)> = Vec::new();
    for (test, label) in tests {
        for remark in remarks_on_run(test, position, loads) {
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

fn remarks_on_run(test: &TestHistory, position: usize, loads: &[(String, Loads)]) -> Vec<String> {
    let Some(run) = test.runs.get(&position) else {
        return Vec::new();
    };
    let rise = loads.iter().find_map(|(_label, loads)| loads.rise_in(run));
    let mut remarks: Vec<_> = rise
        .iter()
        .map(rise_text)
        .chain(shortage_text(run))
        .collect();
    if !run.is_warm_up() {
        remarks.extend(comparison_text(test, position));
        if let Some(before) = test.run_before_other_plan(position) {
            let tells_change = |rise: LoadRise| {
                ptr::eq(rise.before, before) && before.file.skipped() == run.file.skipped()
            };
            if !rise.is_some_and(tells_change) {
                remarks.push(format!("plan changed ({})", other_plan_text(before, run)));
            }
        }
    }
    remarks
}
