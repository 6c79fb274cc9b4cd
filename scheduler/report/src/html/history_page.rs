//! The page of `--history`: how each test has changed over its last runs, and with which build.

use maud::{Markup, html};
use program::units::{counted, duration_text};
use results::Pipeline;
use results::history::{HistoryEvent, PastRun, TestHistory};

use super::{page, points};
use crate::wording::comparing::history_text::{
    change_text, event_text, long_unit, names, reading_text, run_time, run_verdict,
    runner_count_text, shortage_sentence, shortage_text, value_text,
};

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
            @if !test.series.is_empty() && !test.runs.iter().all(|run| run.file.has_finished()) {
                p.legend {
                    "A hollow dot is a run that ended with an error, or lacks a runner's numbers. "
                    "It does not count for the usual range."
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

/// The columns that the table has only if any run fills them.
#[derive(Clone, Copy)]
struct Columns {
    has_commit: bool,
    has_build: bool,
    has_runners: bool,
}

fn draw_runs(test: &TestHistory) -> Markup {
    let columns = Columns {
        has_commit: test.runs.iter().any(|run| pipeline(run).commit.is_some()),
        has_build: test.runs.iter().any(|run| pipeline(run).link().is_some()),
        has_runners: test.runs.iter().any(|run| run.runners.is_some()),
    };
    html! {
        section {
            h2 { "Runs" }
            table.runs {
                tr {
                    th { "time, UTC" }
                    @if columns.has_commit { th { "commit" } }
                    @if columns.has_build { th { "build" } }
                    th { "verdict" }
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
    let build = pipeline(run);
    let verdict = run_verdict(run);
    html! {
        tr {
            td { (run_time(run)) }
            @if columns.has_commit { td { (draw_commit(&build)) } }
            @if columns.has_build { td { @if let Some(link) = build.link() { a href=(link) { "build" } } } }
            td.verdict {
                span class=(verdict.class) { (verdict.text) }
                @if let Some(shortage) = shortage_text(run) { ", " b { (shortage) } }
                @if let Some(change) = change_text(run) { ", " b { (change) } }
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

fn pipeline(run: &PastRun) -> Pipeline {
    let tested = run.file.tminus.tested.as_ref();
    tested
        .map(|tested| tested.pipeline.clone())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::{Value, json};

    use super::*;

    /// Six searches. The last three found a lower limit.
    fn page_with(address: &str) -> String {
        let search = |day: u32| {
            PastRun::read(fixtures::file(json!({"tminus": {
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

    /// A run of two runners that completed 30% of its plan, with these further fields.
    fn night(p95: u32, more: &Value) -> PastRun {
        let mut fields = json!({
            "subject": "a.js", "stage": "main", "startAt": "2026-12-10T02:00:00Z", "exitCode": 0,
            "wanted": 2, "started": 2, "load": {"planned": 100, "made": 30},
        });
        fields
            .as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        let metrics = json!({"http_req_duration": {"p(95)": p95}});
        PastRun::read(fixtures::file(json!({"metrics": metrics, "tminus": fields}))).unwrap()
    }

    /// The text in the first element of this kind, with `|` after each cell, and `;` after each row.
    fn text_in(page: &str, element: &str) -> String {
        let (_, from_start) = page.split_once(&format!("<{element}")).unwrap();
        let (content, _) = from_start.split_once(&format!("</{element}>")).unwrap();
        let marked = content
            .replace("</td>", "|")
            .replace("</th>", "|")
            .replace("</tr>", ";");
        marked
            .split('<')
            .filter_map(|tag| Some(tag.split_once('>')?.1))
            .collect()
    }

    #[test]
    fn a_row_says_what_the_build_said() {
        let lost = |code: Option<u8>| json!([{"lateness": 1, "exitCode": 0}, {"lateness": 1, "exitCode": code}]);
        for (fields, cells, dot) in [
            (json!({}), "passed|2", "passed"),
            (json!({"amber": true}), "passed with warnings|2", "doubtful"),
            (json!({"exitCode": 99}), "failed|2", "failed"),
            (
                json!({"exitCode": 99, "baseline": [{"fails": true}]}),
                "failed the gate|2",
                "failed",
            ),
            (
                json!({"exitCode": 78, "runners": lost(None)}),
                "failed (incomplete)|2 (1 lost)",
                "failed hollow",
            ),
            (
                json!({"exitCode": 137, "runners": lost(Some(137))}),
                "failed with exit code 137|2 (1 lost)",
                "failed hollow",
            ),
            (
                json!({"exitCode": 76, "runners": lost(Some(76))}),
                "failed (aborted)|2",
                "failed hollow",
            ),
            (
                json!({"started": 1, "runners": [{"exitCode": 137}]}),
                "passed|1 of 2",
                "passed hollow",
            ),
            (json!({"shortOfCpu": true}), "passed, short of CPU|2", "passed"),
            (
                json!({"outOfPorts": true, "outOfOpenFiles": true}),
                "passed, short of ports and open files|2",
                "passed",
            ),
        ] {
            let page = render(&[night(9, &fields)]);
            let table = text_in(&page, "table");
            assert!(table.contains(&format!("02:00|{cells}|")), "{fields}: {table}");
            assert!(page.contains(&format!("<circle class=\"{dot}\"")), "{fields}");
            assert_eq!(page.contains("A hollow dot is"), dot.ends_with("hollow"), "{fields}");
        }
    }

    #[test]
    fn a_column_that_no_run_has_is_left_out() {
        for (fields, columns) in [
            (json!({"wanted": null}), "verdict"),
            (json!({"tested": {"commit": "c0ffee"}}), "commit|verdict|runners"),
            (json!({"tested": {"pipeline": "https://ci/7"}}), "build|verdict|runners"),
        ] {
            let page = render(&[night(9, &json!({"wanted": null})), night(9, &fields)]);
            let table = text_in(&page, "table");
            assert!(table.starts_with(&format!("time, UTC|{columns}|p(95)|")), "{table}");
        }
    }

    #[test]
    fn a_change_names_the_shortages_of_both_its_runs() {
        let fine = json!({});
        let cpu = json!({"shortOfCpu": true});
        let ports = json!({"outOfPorts": true});
        for (before, after, expected) in [
            (&fine, &fine, None),
            (&fine, &cpu, Some("short of CPU in this run")),
            (&cpu, &fine, Some("short of CPU in the run before")),
            (&cpu, &cpu, Some("short of CPU in this run and the one before")),
            (
                &cpu,
                &ports,
                Some("short of ports in this run, and short of CPU in the one before"),
            ),
        ] {
            let nights = [(9, &fine), (9, &fine), (9, &fine), (9, before), (90, after)];
            let page = render(&nights.map(|(p95, fields)| night(p95, fields)));
            let sentences = text_in(&page, "ul");
            let (_, after_change) = sentences.split_once("whether that lasts.").unwrap();
            let expected = expected
                .map(|what| format!(" A runner was {what}, so the cause may not be the target."));
            assert_eq!(after_change, expected.unwrap_or_default());
        }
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
