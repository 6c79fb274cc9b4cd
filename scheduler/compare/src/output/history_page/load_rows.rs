//! How far a test has come: the answer, and the table with a row for each load.

use maud::{Html, html};
use report::html::scrolling;

use super::build_rows::draw_headings;
use super::{draw_build, load_chart};
use crate::history::{Column, LoadOutcome, Loads};
use crate::output::history_text::{
    cell_text, runner_count_text, shortage_text, time_text, with_label,
};
use crate::output::load_text::{
    Phrase, count_text, first_sentence, miss_text, peak_text, plan_text, second_sentence,
};

pub fn draw_answer(label: &str, loads: &Loads) -> Html {
    html! {
        p.lead {
            (with_label(label, ""))
            @for phrase in first_sentence(loads) { (draw_phrase(&phrase)) }
            " "
            @for phrase in second_sentence(loads) { (draw_phrase(&phrase)) }
        }
    }
}

fn draw_phrase(phrase: &Phrase) -> Html {
    html! {
        @match phrase {
            Phrase::Plain(text) => { (text) }
            Phrase::Answer(text) => { b { (text) } }
            Phrase::Build(build) => {
                @if build.pipeline().build_number().is_some() { (draw_build(build)) } @else { (time_text(build.time())) }
            }
        }
    }
}

pub fn draw(loads: &Loads) -> Html {
    html! {
        section.builds.loads {
            (scrolling("Loads", draw_table(loads)))
            p.legend { "The numbers are those of the build beside each load." }
        }
        (load_chart::draw(loads))
    }
}

fn draw_table(loads: &Loads) -> Html {
    let limited = loads.columns.iter().filter(|column| column.has_threshold);
    let peaks = loads.columns.iter().filter(|column| column.is_peak());
    let columns: Vec<&Column> = limited.chain(peaks).collect();
    html! {
        table {
            thead {
                tr {
                    th.build { "load, build" }
                    th.verdict { "builds" }
                    (draw_headings("", &columns))
                    th { "runners" }
                }
            }
            tbody {
                @for (position, row) in loads.rows.iter().enumerate() {
                    @let shown = loads.shown_run(position);
                    @let remarks = Vec::from_iter(miss_text(shown).into_iter().chain(shortage_text(shown.run)));
                    tr {
                        td.build {
                            b { (peak_text(row.peak, "/s")) } " " (plan_text(loads, row)) " "
                            span.last { (draw_phrase(&Phrase::Build(shown.build))) }
                        }
                        td.verdict.(class_of_outcome(shown.outcome)) { (count_text(row)) }
                        @for column in &columns {
                            td {
                                @if let Some(cell) = column.cells.get(&position) {
                                    @let text = cell_text(column, cell);
                                    @if cell.is_missed { mark.missed title="missed its threshold" { "✗ " (text) } } @else { (text) }
                                }
                            }
                        }
                        td { (shown.run.runners.map_or_default(runner_count_text)) }
                        @if !remarks.is_empty() { td.remarks { span { (remarks.join(" · ")) } } }
                    }
                }
            }
        }
    }
}

fn class_of_outcome(outcome: LoadOutcome) -> &'static str {
    match outcome {
        LoadOutcome::Held => "passed",
        LoadOutcome::Missed(_) | LoadOutcome::GaveWay => "failed",
        LoadOutcome::Sent | LoadOutcome::Unfinished => "unfinished",
    }
}
