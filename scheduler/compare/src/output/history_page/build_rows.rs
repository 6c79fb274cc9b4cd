//! The table with a row for each build, newest first.

use crate::history::{Build, BuildTable, Cell, Column};
use maud::{Markup, html};
use protocol::clean::clean_text;
use results::Meaning;

use super::{LabelledTest, draw_build, draw_commit};
use crate::output::history_text::{
    build_verdict, cell_text, comparison_text, heading_lines, last_line, runner_count_text,
    shortage_text, time_text, with_label,
};

pub fn draw(table: &BuildTable, tests: &[LabelledTest]) -> Markup {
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
                @for (test, label) in tests {
                    @for column in &test.columns {
                        th {
                            @if !label.is_empty() { b { (label) } " " }
                            @for line in heading_lines(&column.name) { span { (line) } " " }
                        }
                    }
                }
                @if has_runners { th { "runners" } }
                @if has_names { th { @if table.last_build().is_of_job() { "Job" } @else { "command" } } }
            }
            @for (position, build) in table.builds.iter().enumerate().rev() {
                @let verdict = build_verdict(build);
                @let remarks = remarks(build, position, tests);
                tr {
                    td.build {
                        (draw_build(build)) " "
                        time { (time_text(build.time())) } " "
                        (draw_commit(&build.pipeline()))
                    }
                    td.verdict.(verdict.class) { (verdict.text) }
                    @for column in tests.iter().flat_map(|(test, _label)| &test.columns) {
                        td { @if let Some(cell) = column.cells.get(&position) { (draw_cell(column, cell)) } }
                    }
                    @if has_runners { td { (runners_text(build).unwrap_or_default()) } }
                    @if has_names { td { (clean_text(build.replaced_name().unwrap_or_default())) } }
                    @if !remarks.is_empty() { td.remarks { span tabindex="0" { (remarks.join(" · ")) } } }
                }
            }
        }
    }
}

/// Those of its last run.
fn runners_text(build: &Build) -> Option<String> {
    build.runs.last()?.runners.map(runner_count_text)
}

/// A colour is never the only sign.
fn draw_cell(column: &Column, cell: &Cell) -> Markup {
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

/// What the line below a build's numbers says.
fn remarks(build: &Build, position: usize, tests: &[LabelledTest]) -> Vec<String> {
    let mut remarks = Vec::new();
    for (test, label) in tests {
        let Some(run) = test.runs.get(&position) else {
            continue;
        };
        let mut of_run: Vec<_> = shortage_text(run).into_iter().collect();
        if !run.is_warm_up() {
            let run_before = test
                .runs
                .range(..position)
                .next_back()
                .map(|(_build, run)| *run);
            of_run.extend(comparison_text(run, run_before));
            of_run.extend(
                test.has_other_plan(position)
                    .then(|| "plan changed".to_owned()),
            );
        }
        if !of_run.is_empty() {
            remarks.push(with_label(label, &of_run.join(", ")));
        }
    }
    remarks.extend(last_line(build));
    remarks
}
