//! The sentences above the table: what has changed, and since which build.

use std::cmp::Reverse;

use maud::{Html, html};
use program::units::counted;

use super::build_rows::draw_note;
use super::{LabelledTest, draw_build, draw_commit};
use crate::history::{Build, BuildChange, BuildTable};
use crate::output::history_text::{
    change_text, cpu_sentence, no_change_sentence, shortage_sentence, time_text,
};

/// Older ones are folded, so that the table stays on the first screen. A loss that still lasts is never folded.
const OPEN_CHANGES: usize = 3;

type Entry<'a> = (LabelledTest<'a>, &'a BuildChange);

pub fn draw(table: &BuildTable, tests: &[LabelledTest]) -> Html {
    let mut open = Vec::new();
    let mut folded = Vec::new();
    for (position, (test, change)) in entries(tests).into_iter().enumerate() {
        if position < OPEN_CHANGES || change.has_loss_that_still_lasts() {
            open.push((test, change));
        } else {
            folded.push((test, change));
        }
    }
    let histories: Vec<_> = tests.iter().map(|(test, _label)| *test).collect();
    html! {
        @if let Some(sentence) = cpu_sentence(table.builds) { p data-mark="!" { (sentence) } }
        @if let Some(sentence) = no_change_sentence(&histories) { p { (sentence) } }
        @if !open.is_empty() { (draw_list(table, &open)) }
        @if !folded.is_empty() {
            details { summary { (counted(folded.len(), "more change")) } (draw_list(table, &folded)) }
        }
    }
}

/// Newest first. Within a build, losses come first, and the test that has moved most.
fn entries<'a>(tests: &[LabelledTest<'a>]) -> Vec<Entry<'a>> {
    let mut entries = Vec::new();
    for test in tests {
        entries.extend(test.0.changes.iter().map(|change| (*test, change)));
    }
    entries.sort_by(|(_, one), (_, other)| other.size().total_cmp(&one.size()));
    entries.sort_by_key(|(_test, change)| (Reverse(change.build), !change.has_loss()));
    entries
}

fn draw_list(table: &BuildTable, entries: &[Entry]) -> Html {
    html! { ul { @for (test, change) in entries { (draw_change(table, *test, change)) } } }
}

fn draw_change(table: &BuildTable, (test, label): LabelledTest, change: &BuildChange) -> Html {
    let build = &table.builds[change.build];
    let run = test.runs[&change.build];
    html! {
        li {
            b { "Since " (draw_build_and_time(build)) }
            @if !label.is_empty() { ", in " (label) }
            ": " (change_text(change, test, table.builds))
            (draw_commits(&table.builds[change.previous_build], build))
            "."
            @if let Some(note) = run.file.note().or(build.note()) { " Note: " (draw_note(note)) "." }
            @if let Some(accepting) = change.accepted_in {
                " The loss was accepted"
                @if accepting != change.build { " in " (draw_later_build(&table.builds[accepting])) }
                "."
            }
            @if let Some(sentence) = shortage_sentence(test.runs[&change.previous_build], run) {
                " " b { (sentence) }
            }
        }
    }
}

/// `build 4 of 5 Dec 02:00`, or only the time.
fn draw_build_and_time(build: &Build) -> Html {
    html! {
        @if build.pipeline().build_number().is_some() { (draw_build(build)) " of " }
        (time_text(build.time()))
    }
}

/// `build 4`, or else `the build of 5 Dec 02:00`
fn draw_later_build(build: &Build) -> Html {
    html! {
        @if build.pipeline().build_number().is_some() {
            (draw_build(build))
        } @else {
            "the build of " (time_text(build.time()))
        }
    }
}

fn draw_commits(previous: &Build, build: &Build) -> Html {
    let before = previous.pipeline();
    let after = build.pipeline();
    html! {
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
    }
}
