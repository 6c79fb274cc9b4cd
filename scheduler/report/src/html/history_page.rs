//! The page of `--history`: how each test has changed over its last runs, and with which build.

mod run_table;
#[cfg(test)]
mod tests;

use compare::history::{HistoryEvent, PastRun, TestHistory};
use maud::{Markup, html};
use program::units::{counted, duration_text};
use protocol::clean::clean_text;
use results::Pipeline;

use super::{page, points};
use crate::wording::comparing::history_text::{
    build_text, event_text, long_unit, names, run_time, run_verdict, shortage_sentence, value_text,
};

/// Renders the page from the runs of all tests, which must be sorted oldest first.
pub fn render(runs: &[PastRun]) -> String {
    let body = html! {
        @for test in TestHistory::for_all_tests(runs) {
            @if test.last_run().is_warm_up() { (draw_warm_up(&test)) } @else { (draw_test(&test)) }
        }
    };
    let is_unfinished = false;
    page("Load tests over time", is_unfinished, &body)
}

/// A warm-up is folded, but its last verdict stays in view: if it fails, the main test has no row for that build.
fn draw_warm_up(test: &TestHistory) -> Markup {
    let last = test.last_run();
    let verdict = run_verdict(last);
    html! {
        details.warm-up {
            summary {
                "Warm-up of " (clean_text(&last.name_with_scripts())) ": "
                b class=(verdict.class) { "last run " (verdict.text) }
            }
            div { (draw_test(test)) }
        }
    }
}

fn draw_test(test: &TestHistory) -> Markup {
    let events = test.events();
    html! {
        (draw_header(test, &events))
        (draw_last_values(test))
        section.charts {
            @for series in &test.series {
                figure {
                    h2 {
                        (names(&series.measure).title)
                        @if let Some(unit) = long_unit(&series.measure) {
                            ", in " (unit) " " small { "a line ends at the load that did not hold" }
                        }
                    }
                    (points::draw(&test.runs, series, &events))
                }
            }
            @if !test.series.is_empty() && !test.runs.iter().all(|run| run.file.has_finished()) {
                p.legend {
                    "A hollow dot is a run that ended with an error, or lacks a runner's numbers. "
                    "It does not count for the usual range."
                }
            }
        }
        (run_table::draw(test))
    }
}

fn draw_header(test: &TestHistory, events: &[HistoryEvent]) -> Markup {
    let last = test.last_run();
    let verdict = run_verdict(last);
    let skipped = last.file.skipped();
    html! {
        header {
            h1 { (clean_text(&last.name_with_scripts())) " " b class=(verdict.class) { "last run " (verdict.text) } }
            p {
                "Stage " (last.stage) @if last.file.is_interleaved() { ", arrivals interleaved" }
                @if last.file.is_start_only() { ", with --start-only" }
                @if !skipped.is_zero() { ", without the first " (duration_text(1e3 * skipped.as_secs_f64())) }
                ": " (counted(test.runs.len(), "run")) " since " (run_time(test.runs[0])) " UTC. "
                @if !test.is_judged() {
                    "There are too few runs to tell what is usual."
                } @else if events.is_empty() {
                    "There is no lasting change. A band shows the usual range."
                } @else {
                    "A band shows the usual range, and a dashed line one of these changes:"
                }
            }
            @if !events.is_empty() {
                ul { @for event in events { (draw_event(test, event)) } }
            }
        }
    }
}

fn draw_event(test: &TestHistory, event: &HistoryEvent) -> Markup {
    let before = test.runs[event.previous_run].pipeline();
    let after = test.runs[event.run].pipeline();
    html! {
        li {
            b { (run_time(test.runs[event.run])) } ": " (event_text(event))
            @if after.commit.is_some() {
                @if before.commit == after.commit {
                    "; the commit stayed "
                } @else if before.commit.is_some() {
                    "; commit " (draw_commit(&before)) " → "
                } @else {
                    "; commit "
                }
                (draw_commit(&after))
            }
            @if after.link().is_some() { " (" (draw_build(&after)) ")" }
            "."
            @if let Some(sentence) = shortage_sentence(test.runs[event.previous_run], test.runs[event.run]) {
                " " b { (sentence) }
            }
        }
    }
}

fn draw_last_values(test: &TestHistory) -> Markup {
    html! {
        section.tiles {
            @for series in &test.series {
                @if let Some(reading) = series.readings.get(&(test.runs.len() - 1)) {
                    div { "Last run: " (names(&series.measure).column) strong { (value_text(&series.measure, reading.value)) } }
                }
            }
        }
    }
}

fn draw_commit(pipeline: &Pipeline) -> Markup {
    html! {
        @if let Some(commit) = &pipeline.commit {
            code title=(commit) { (pipeline.short_commit().unwrap_or_default()) }
        }
    }
}

fn draw_build(pipeline: &Pipeline) -> Markup {
    html! {
        @if let Some(link) = pipeline.link() { a href=(link) { (build_text(pipeline)) } }
    }
}
