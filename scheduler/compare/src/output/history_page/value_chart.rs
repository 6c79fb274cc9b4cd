//! Draws one value over the builds: a point for each, its thresholds, and where a change began.

use maud::{Html, html};
use protocol::Condition;
use protocol::clean::clean_text;
use record::Meaning;
use report::html::axes::{Axes, LABEL_ROW_HEIGHT, percent, ticks};
use report::html::chart_labels::{Label, draw_labels, stack};

use crate::history::{Build, Cell, Column, TestHistory};
use crate::output::history_text::{cell_text, long_build_text, number_text, short_build_text};

const AXES: Axes = Axes { top: 16.0, bottom: 100.0 };
/// A limit or a single point is drawn to scale up to this multiple of the lasting values, so that it does not flatten them.
const CUTOFF_FACTOR: f64 = 4.0;
/// A value that this many builds reach has lasted.
const LASTING_BUILDS: usize = 3;
/// The vertical axis is this many times as long as needed, to leave some room above the highest point.
const HEADROOM_FACTOR: f64 = 1.05;

pub fn draw(title: &str, builds: &[Build], test: &TestHistory, column: &Column) -> Html {
    let scale = Scale::new(builds.len(), column);
    let label_rows = stack(labels(column, &scale));
    let content = html! {
        @for value in scale.ticks() { (AXES.line(scale.y(value), &number_text(column, value))) }
        text x="0" y=(AXES.bottom + LABEL_ROW_HEIGHT) { (short_build_text(&builds[0])) }
        text x="100%" y=(AXES.bottom + LABEL_ROW_HEIGHT) text-anchor="end" { (short_build_text(&builds[builds.len() - 1])) }
        (draw_limits(column, &scale))
        @for position in test.runs.keys() {
            @if test.run_before_other_plan(*position).is_some() { (draw_border(*position, "other", &scale)) }
        }
        @for change in &test.changes {
            @if let Some(shift) = change.shifts.iter().find(|shift| shift.value.name.metric == column.name.metric) {
                (draw_border(change.build, if shift.is_loss { "worse" } else { "better" }, &scale))
            }
        }
        @for (position, cell) in &column.cells {
            @let x = scale.x(*position as f64 + 0.5);
            @let y = scale.y(cell.number);
            @let has_finished = test.runs[position].file.has_finished();
            @if let Some(high) = cell.up_to { line.range x1=(x) x2=(x) y1=(y) y2=(scale.y(high)) {} }
            circle.(class_of_point(cell)).hollow[!has_finished] cx=(x) cy=(y) r="3" {
                title {
                    (long_build_text(&builds[*position])) ": " (cell_text(column, cell))
                    @if !has_finished { ", in a run that ended with an error, or lacks a runner's numbers" }
                }
            }
        }
        (draw_labels(&label_rows, AXES))
    };
    // The axes leave room for one row of labels.
    let added_rows = (label_rows.len() - 1) as f64;
    let lowered =
        html! { g transform={ "translate(0 " (added_rows * LABEL_ROW_HEIGHT) ")" } { (content) } };
    html! {
        figure {
            h2 { (title) @for threshold in &column.thresholds { " " (name_threshold(threshold, &scale)) } }
            (AXES.svg(1.0 + added_rows, lowered))
        }
    }
}

/// The line before the build in which a change or another plan began.
fn draw_border(build: usize, class: &str, scale: &Scale) -> Html {
    let x = scale.x(build as f64);
    html! { line.change.(class) x1=(x) x2=(x) y1=(AXES.top) y2=(AXES.bottom) {} }
}

fn name_threshold(threshold: &str, scale: &Scale) -> Html {
    let is_drawn = Condition::parse(threshold).is_some_and(|condition| scale.has(condition.limit));
    html! {
        small {
            @if is_drawn { i.dashed.bad {} }
            (clean_text(threshold))
            @if !is_drawn { ", beyond the scale" }
        }
    }
}

fn class_of_point(cell: &Cell) -> &'static str {
    match cell.meaning {
        _ if cell.is_missed => "bad",
        Some(Meaning::Better) => "better",
        Some(Meaning::Worse) => "worse",
        _ => "c0",
    }
}

/// A threshold's line spans the builds that had it.
fn draw_limits(column: &Column, scale: &Scale) -> Html {
    let cells: Vec<_> = column.cells.iter().collect();
    html! {
        g.limit.bad {
            @for period in cells.chunk_by(|(_, one), (_, next)| one.limits == next.limits) {
                @let (first, cell) = period[0];
                @let (last, _cell) = period[period.len() - 1];
                @for limit in cell.limits.iter().filter(|limit| scale.has(**limit)) {
                    line x1=(scale.x(*first as f64)) x2=(scale.x(*last as f64 + 1.0)) y1=(scale.y(*limit)) y2=(scale.y(*limit)) {}
                }
            }
        }
    }
}

/// The numbers of the points that are cut off.
fn labels(column: &Column, scale: &Scale) -> Vec<Label> {
    column
        .cells
        .iter()
        .filter(|(_position, cell)| cell.number > scale.cutoff)
        .map(|(position, cell)| Label {
            text: format!("↑ {}", number_text(column, cell.number)),
            at: (*position as f64 + 0.5) / scale.builds as f64,
            class: "other",
            details: None,
        })
        .collect()
}

/// Converts builds and numbers to positions in the drawing. Each build has a column of the same width.
struct Scale {
    builds: usize,
    /// 0, unless a number is negative.
    bottom: f64,
    /// The highest number that is drawn to scale.
    cutoff: f64,
}

impl Scale {
    fn new(builds: usize, column: &Column) -> Self {
        let (lowest, highest) = column.range();
        let mut tops: Vec<_> = column
            .cells
            .values()
            .map(|cell| cell.up_to.unwrap_or(0.0).max(cell.number))
            .collect();
        tops.sort_by(|one, other| other.total_cmp(one));
        let lasting = tops
            .get(LASTING_BUILDS - 1)
            .copied()
            .filter(|top| *top > 0.0)
            .unwrap_or(highest);
        let limits = column.cells.values().flat_map(|cell| &cell.limits);
        let within_reach = tops
            .iter()
            .chain(limits)
            .copied()
            .filter(|number| *number <= CUTOFF_FACTOR * lasting);
        let bottom = lowest.min(0.0);
        let cutoff = within_reach.fold(0.0, f64::max);
        Self { builds, bottom, cutoff: if cutoff > bottom { cutoff } else { 1.0 } }
    }

    fn has(&self, number: f64) -> bool {
        (self.bottom..=self.cutoff).contains(&number)
    }

    /// At most three, because the chart is low.
    fn ticks(&self) -> Vec<f64> {
        if self.bottom < 0.0 {
            return vec![self.bottom, self.cutoff];
        }
        let all = ticks(HEADROOM_FACTOR * self.cutoff);
        let step = all.len().div_ceil(3).max(1);
        all.into_iter().step_by(step).collect()
    }

    /// `position`: in builds from the left.
    fn x(&self, position: f64) -> String {
        percent(position, self.builds as f64)
    }

    fn y(&self, number: f64) -> f64 {
        let axis_end = HEADROOM_FACTOR * (self.cutoff - self.bottom);
        let y = AXES.y((number - self.bottom).clamp(0.0, axis_end), axis_end);
        (10.0 * y).round() / 10.0
    }
}
