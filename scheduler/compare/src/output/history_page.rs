//! The page of `--history`: the last builds of each Job or command, what has changed, and since which build.

mod build_rows;
mod change_list;
mod load_chart;
mod load_rows;
#[cfg(test)]
mod tests;
mod value_chart;

use maud::{Html, html};
use program::units::counted;
use protocol::clean::clean_text;
use record::{Pipeline, RunId};
use report::html::{page, scrolling};

use crate::history::{Build, BuildTable, Column, Loads, StoredBuilds, TestHistory};
use crate::output::history_text::{
    build_text, build_verdict, column_name, last_line, names_in_columns, test_labels,
    unchanged_text, with_label,
};
use crate::output::load_text::{first_sentence, plain_text, rise_text};
use value_chart::ValueChart;

/// A test of a table, with what tells it from the others. That is empty for the only main test.
type LabelledTest<'a> = (&'a TestHistory<'a>, &'a str);

pub fn render(stored: &StoredBuilds) -> String {
    let body = html! {
        @for all in stored.by_owner() {
            (draw_table(&BuildTable::for_page(&all), &all))
        }
    };
    let is_unfinished = false;
    page("Load tests over time", is_unfinished, &body)
}

/// The sentence that the page begins with, and what a raised load has cost, for each test of the build with these runs.
pub fn how_far(stored: &StoredBuilds, runs: &[RunId]) -> Vec<String> {
    let is_own = |build: &Build| {
        let mut ids = build.runs.iter().filter_map(|run| run.file.tminus.run_id());
        ids.any(|id| runs.contains(&id))
    };
    let mut sentences = Vec::new();
    for all in stored.by_owner() {
        let Some(position) = all.iter().rposition(is_own) else {
            continue;
        };
        let table = BuildTable::new(&all[position..=position], &Default::default());
        for (label, loads) in labelled_loads(&table, &all[..=position]) {
            sentences.push(with_label(&label, &plain_text(&first_sentence(&loads))));
            if let Some(rise) = all[position].runs.iter().find_map(|run| loads.rise_in(run)) {
                sentences.push(with_label(&label, &format!("{}.", rise_text(&rise))));
            }
        }
    }
    sentences
}

/// Of those tests of the table that have several loads. `all`: its builds, and all before them.
fn labelled_loads<'a>(table: &BuildTable, all: &'a [Build<'a>]) -> Vec<(String, Loads<'a>)> {
    let mut of_all_tests = Loads::for_all_tests(all);
    let tests = table.tests.iter().zip(test_labels(table));
    tests
        .filter_map(|(test, label)| {
            let position = of_all_tests
                .iter()
                .position(|loads| loads.ends_with(test.last_run()))?;
            Some((label, of_all_tests.swap_remove(position)))
        })
        .collect()
}

/// `all`: the builds that the history has of this Job or command.
fn draw_table<'a>(table: &BuildTable, all: &'a [Build<'a>]) -> Html {
    let stored_builds = all.len();
    let loads = labelled_loads(table, all);
    let labels = test_labels(table);
    let tests: Vec<LabelledTest> = table
        .tests
        .iter()
        .zip(labels.iter().map(String::as_str))
        .collect();
    let (warm_ups, main_tests): (Vec<_>, Vec<_>) = tests
        .iter()
        .copied()
        .partition(|(test, _label)| test.last_run().is_warm_up());
    html! {
        (draw_header(table, &main_tests, &loads))
        @for (label, of_test) in &loads {
            @if loads.len() == 1 {
                (load_rows::draw(of_test))
            } @else {
                details.folded { summary { (with_label(label, "each load")) } (load_rows::draw(of_test)) }
            }
        }
        section.builds {
            (scrolling("Builds", build_rows::draw(table, &tests, &loads)))
            p.legend {
                @if stored_builds > table.builds.len() { "The last " (table.builds.len()) " of " }
                (counted(stored_builds, "build")) ". "
                "A value was " mark.worse { "worse" } " or " mark.better { "better" } " in its build's comparison, or "
                mark.missed { "✗ missed" } " its threshold. "
                @if table.builds.iter().flat_map(|build| &build.runs).any(|run| run.file.is_start_only()) {
                    "With --start-only, each time is the slowest runner's. "
                }
                "history.csv has the numbers of all builds."
            }
        }
        (draw_values(table, &main_tests))
        @if !warm_ups.is_empty() {
            details.warm-up { summary { "The warm-up over time" } (draw_values(table, &warm_ups)) }
        }
    }
}

fn draw_header(table: &BuildTable, tests: &[LabelledTest], loads: &[(String, Loads)]) -> Html {
    let last = table.last_build();
    let verdict = build_verdict(last);
    let name = match tests {
        [(only, _label)] => only.last_run().name_with_scripts(),
        _ => last.name(),
    };
    html! {
        header {
            h1 { (clean_text(&name)) " " b class=(verdict.class) { "last build " (verdict.text) } }
            @for (label, loads) in loads { (load_rows::draw_answer(label, loads)) }
            @if let Some(line) = last_line(last) { p { (line) } }
            (change_list::draw(table, tests))
        }
    }
}

/// A chart for each value, or a line of text if it never changed.
fn draw_values(table: &BuildTable, tests: &[LabelledTest]) -> Html {
    let mut charts = Vec::new();
    for (test, label) in tests {
        let names = names_in_columns(&test.columns);
        for columns in test.charts() {
            let title = with_label(label, &column_name(columns[0], &names));
            charts.push(ValueChart { title, test, columns });
        }
    }
    let (unchanged, changed): (Vec<_>, Vec<_>) = charts
        .into_iter()
        .partition(|chart| chart.columns.iter().copied().all(Column::has_never_changed));
    html! {
        section.values {
            (value_chart::draw_legend(&changed))
            @for chart in &changed { (value_chart::draw(chart, table.builds)) }
            @for chart in &unchanged {
                div.unchanged { h2 { (chart.title) } ": " (unchanged_text(&chart.columns)) }
            }
        }
    }
}

fn draw_commit(pipeline: &Pipeline) -> Html {
    html! {
        @if let Some(commit) = &pipeline.commit {
            code title=(clean_text(commit)) { (clean_text(&pipeline.short_commit().unwrap_or_default())) }
        }
    }
}

fn draw_build(build: &Build) -> Html {
    let pipeline = build.pipeline();
    html! {
        @if let Some(link) = pipeline.link() { a href=(link) { (build_text(&pipeline)) } }
    }
}
