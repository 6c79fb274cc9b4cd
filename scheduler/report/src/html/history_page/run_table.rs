//! The table with a row for each run of a test, newest first.

use compare::history::TestHistory;
use maud::{Markup, html};
use protocol::clean::clean_text;

use super::{draw_build, draw_commit};
use crate::wording::comparing::history_text::{
    baseline_text, change_text, last_line, names, reading_text, run_time, run_verdict,
    runner_count_text, shortage_text,
};

/// The columns that the table has only if any run fills them.
#[derive(Clone, Copy)]
struct Columns {
    has_commit: bool,
    has_build: bool,
    has_name: bool,
    has_runners: bool,
}

pub fn draw(test: &TestHistory) -> Markup {
    let columns = Columns {
        has_commit: test.runs.iter().any(|run| run.pipeline().commit.is_some()),
        has_build: test.runs.iter().any(|run| run.pipeline().link().is_some()),
        has_name: test.runs.iter().any(|run| run.replaced_name().is_some()),
        has_runners: test.runs.iter().any(|run| run.runners.is_some()),
    };
    let owner_kind = if test.runs[0].test.is_of_job() { "Job" } else { "command" };
    html! {
        section {
            h2 { "Runs" }
            table.runs {
                tr {
                    th { "time, UTC" }
                    @if columns.has_commit { th { "commit" } }
                    @if columns.has_build { th { "build" } }
                    @if columns.has_name { th { (owner_kind) } }
                    th.verdict { "verdict" }
                    @if columns.has_runners { th.value { "runners" } }
                    @for series in &test.series { th.value { (names(&series.measure).column) } }
                }
                @for position in (0..test.runs.len()).rev() { (draw_run(test, position, columns)) }
            }
        }
    }
}

fn draw_run(test: &TestHistory, position: usize, columns: Columns) -> Markup {
    let run = test.runs[position];
    let run_before = test.runs[..position].last().copied();
    let build = run.pipeline();
    let verdict = run_verdict(run);
    html! {
        tr {
            td { (run_time(run)) }
            @if columns.has_commit { td { (draw_commit(&build)) } }
            @if columns.has_build { td { (draw_build(&build)) } }
            @if columns.has_name { td.name { (clean_text(run.replaced_name().unwrap_or_default())) } }
            td.verdict {
                span class=(verdict.class) { (verdict.text) }
                @if let Some(shortage) = shortage_text(run) { ", " b { (shortage) } }
                @if let Some(change) = change_text(run) {
                    ", " span.comparison { b { (change) } " than " (baseline_text(run, run_before)) }
                }
                @if test.has_other_plan(position) { ", " b { "plan changed" } }
                @if test.is_unusual(position) { ", " b { "unusual" } }
            }
            @if columns.has_runners {
                td.value { (run.runners.map_or("–".to_owned(), runner_count_text)) }
            }
            @let is_gain = !test.series.iter().any(|series| series.is_unusually_bad(position));
            @for series in &test.series {
                td.value {
                    @match series.readings.get(&position).map(|reading| reading_text(&series.measure, *reading)) {
                        Some(text) if series.is_unusual(position) => mark class=[is_gain.then_some("gain")] { (text) },
                        Some(text) => (text),
                        None => "–",
                    }
                }
            }
            @if let Some(line) = last_line(run) { td.last-line { (line) } }
        }
    }
}
