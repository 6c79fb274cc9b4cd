//! The page of `--history`: how each test has changed over its last runs, and with which build.

use maud::{Markup, html};
use program::units::{counted, duration_text};
use results::Pipeline;
use results::history::{HistoryEvent, PastRun, TestHistory};

use super::{page, points};
use crate::wording::comparing::history_text::{
    change_text, event_text, long_unit, names, reading_text, run_time, run_verdict, value_text,
};

const COMMIT_DIGITS: usize = 8;

/// Renders the page from the runs of all tests, which must be sorted oldest first.
pub fn render(runs: &[PastRun]) -> String {
    let body = html! {
        @for test in TestHistory::for_all_tests(runs) { (draw_test(&test)) }
    };
    let is_unfinished = false;
    page("Load tests over time", is_unfinished, &body)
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
        }
        (draw_runs(test))
    }
}

fn draw_header(test: &TestHistory, events: &[HistoryEvent]) -> Markup {
    let last = test.runs[test.runs.len() - 1];
    let verdict = run_verdict(last);
    let skipped = last.file.skipped();
    html! {
        header {
            h1 { (last.test_name) " " b class=(verdict.class) { "last run " (verdict.text) } }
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
    let before = pipeline(test.runs[event.previous_run]);
    let after = pipeline(test.runs[event.run]);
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
            @if let Some(link) = after.link() { " (" a href=(link) { "build" } ")" }
            "."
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

fn draw_runs(test: &TestHistory) -> Markup {
    let has_builds = test
        .runs
        .iter()
        .any(|run| pipeline(run) != Pipeline::default());
    html! {
        section {
            h2 { "Runs" }
            table.runs {
                tr {
                    th { "time, UTC" } @if has_builds { th { "commit" } } th { "verdict" }
                    @for series in &test.series { th.value { (names(&series.measure).column) } }
                }
                @for position in (0..test.runs.len()).rev() { (draw_run(test, position, has_builds)) }
            }
        }
    }
}

fn draw_run(test: &TestHistory, position: usize, has_builds: bool) -> Markup {
    let run = test.runs[position];
    let build = pipeline(run);
    let verdict = run_verdict(run);
    html! {
        tr {
            td { (run_time(run)) }
            @if has_builds {
                td { (draw_commit(&build)) @if let Some(link) = build.link() { " " a href=(link) { "build" } } }
            }
            td {
                span class=(verdict.class) { (verdict.text) }
                @if let Some(change) = change_text(run) { ", " b { (change) } }
                @if test.has_other_plan(position) { ", " b { "plan changed" } }
                @if test.is_unusual(position) { ", " b { "unusual" } }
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
        }
    }
}

fn draw_commit(pipeline: &Pipeline) -> Markup {
    html! {
        @if let Some(commit) = &pipeline.commit {
            @let digits: String = commit.chars().take(COMMIT_DIGITS).collect();
            code title=(commit) { (digits) }
        }
    }
}

fn pipeline(run: &PastRun) -> Pipeline {
    let tested = run.file.tminus.tested.as_ref();
    tested
        .map(|tested| tested.pipeline.clone())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use results::samples;
    use serde_json::json;

    use super::*;

    /// Six searches. The last three found a lower limit.
    fn page_with(address: &str) -> String {
        let search = |day: u32| {
            PastRun::read(samples::file(json!({"tminus": {
                "subject": "a.js", "stage": "find-limit", "startAt": format!("2026-12-{day}T02:00:00Z"), "exitCode": 0,
                "limit": {"unit": "requests/s", "holds": if day < 13 { 40 } else { 32 }},
                "tested": {"commit": format!("<i>{day}"), "pipeline": address},
            }})))
        };
        let runs: Vec<_> = (10..16).filter_map(search).collect();
        render(&runs)
    }

    #[test]
    fn a_change_has_one_sentence_with_its_commits() {
        let page = page_with("https://ci/7");
        let (_, list) = page.split_once("<ul>").unwrap();
        let (sentences, _) = list.split_once("</ul>").unwrap();
        insta::assert_snapshot!(sentences);
    }

    #[test]
    fn only_web_addresses_are_links() {
        for (address, links) in [
            ("https://ci/\"><i>", 7),
            ("http://ci/7", 7),
            ("javascript:a()//https://", 0),
            ("//ci", 0),
        ] {
            let page = page_with(address);
            assert_eq!(page.matches("<a ").count(), links, "{address}");
            assert!(!page.contains("<i>"), "{page}");
        }
    }
}
