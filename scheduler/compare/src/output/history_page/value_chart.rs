//! Draws one value over the builds: a point for each, its thresholds, and where a change began. A test's median shares
//! the chart of its threshold's value.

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

/// The class of each vertical line, and what it means.
const LINES: [(&str, &str); 4] = [
    (LOSS, "a loss began"),
    (GAIN, "a gain began"),
    (OTHER_PLAN, "the plan changed"),
    (RANGE, "up to the load that failed"),
];
const LOSS: &str = "change worse";
const GAIN: &str = "change better";
const OTHER_PLAN: &str = "change other";
const RANGE: &str = "range";

pub struct ValueChart<'a> {
    pub title: String,
    pub test: &'a TestHistory<'a>,
    /// The value, and its median if it has one.
    pub columns: Vec<&'a Column>,
}

pub fn draw(chart: &ValueChart, builds: &[Build]) -> Html {
    let columns = &chart.columns;
    let scale = Scale::new(builds.len(), columns);
    let label_rows = stack(
        columns
            .iter()
            .rev()
            .flat_map(|column| labels(column, &scale))
            .collect(),
    );
    let content = html! {
        @for value in scale.ticks() { (AXES.line(scale.y(value), &number_text(columns[0], value))) }
        text x="0" y=(AXES.bottom + LABEL_ROW_HEIGHT) { (short_build_text(&builds[0])) }
        text x="100%" y=(AXES.bottom + LABEL_ROW_HEIGHT) text-anchor="end" { (short_build_text(&builds[builds.len() - 1])) }
        @for column in columns { (draw_limits(column, &scale)) }
        @for (build, class) in borders(chart) {
            @let x = scale.x(build as f64);
            line class=(class) x1=(x) x2=(x) y1=(AXES.top) y2=(AXES.bottom) {}
        }
        @for column in columns.iter().rev() { (draw_points(column, chart.test, builds, &scale)) }
        (draw_labels(&label_rows, AXES))
    };
    // The axes leave room for one row of labels.
    let added_rows = (label_rows.len() - 1) as f64;
    let lowered =
        html! { g transform={ "translate(0 " (added_rows * LABEL_ROW_HEIGHT) ")" } { (content) } };
    html! {
        figure {
            h2 {
                (chart.title)
                @for column in columns {
                    @if column.is_median_of_test { " " small { i.median.c6 {} "median" } }
                    @for threshold in &column.thresholds { " " (name_threshold(threshold, &scale)) }
                }
            }
            (AXES.svg(1.0 + added_rows, lowered))
        }
    }
}

/// Explains the vertical lines that these charts have.
pub fn draw_legend(charts: &[ValueChart]) -> Html {
    let mut drawn: Vec<_> = charts
        .iter()
        .flat_map(borders)
        .map(|(_build, class)| class)
        .collect();
    let mut cells = charts
        .iter()
        .flat_map(|chart| chart.columns[0].cells.values());
    drawn.extend(cells.any(|cell| cell.up_to.is_some()).then_some(RANGE));
    html! {
        @if !drawn.is_empty() {
            p.legend {
                @for (class, meaning) in LINES {
                    @if drawn.contains(&class) { small { i class=(class) {} (meaning) } " " }
                }
            }
        }
    }
}

/// The builds in which a change or another plan began, each with the class of the line before it.
fn borders(ValueChart { test, columns, .. }: &ValueChart) -> Vec<(usize, &'static str)> {
    let builds = test.runs.keys().copied();
    let with_other_plan = builds.filter(|build| test.run_before_other_plan(*build).is_some());
    let mut borders: Vec<_> = with_other_plan.map(|build| (build, OTHER_PLAN)).collect();
    for change in &test.changes {
        let mut shifts = change.shifts.iter();
        if let Some(shift) = shifts.find(|shift| shift.value.name.metric == columns[0].name.metric)
        {
            borders.push((change.build, if shift.is_loss { LOSS } else { GAIN }));
        }
    }
    borders
}

/// A test's median has grey squares.
fn draw_points(column: &Column, test: &TestHistory, builds: &[Build], scale: &Scale) -> Html {
    html! {
        @for (position, cell) in &column.cells {
            @let x = scale.x(*position as f64 + 0.5);
            @let y = scale.y(cell.number);
            @let has_finished = test.runs[position].file.has_finished();
            @let title = html! {
                title {
                    (long_build_text(&builds[*position])) ": "
                    @if column.is_median_of_test { "median " }
                    (cell_text(column, cell))
                    @if !has_finished { ", in a run that ended with an error, or lacks a runner's numbers" }
                }
            };
            @if let Some(high) = cell.up_to { line class=(RANGE) x1=(x) x2=(x) y1=(y) y2=(scale.y(high)) {} }
            @if column.is_median_of_test {
                rect.(class_of_point(cell).unwrap_or("c6")).hollow[!has_finished]
                    x=(x) y=(y) width="5" height="5" transform="translate(-2.5 -2.5)" { (title) }
            } @else {
                circle.(class_of_point(cell).unwrap_or("c0")).hollow[!has_finished] cx=(x) cy=(y) r="3" { (title) }
            }
        }
    }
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

/// None for a usual one.
fn class_of_point(cell: &Cell) -> Option<&'static str> {
    match cell.meaning {
        _ if cell.is_missed => Some("bad"),
        Some(Meaning::Better) => Some("better"),
        Some(Meaning::Worse) => Some("worse"),
        _ => None,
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

fn top(cell: &Cell) -> f64 {
    cell.up_to.unwrap_or(0.0).max(cell.number)
}

/// The highest number that has lasted, or else the highest one.
fn lasting_top(column: &Column) -> f64 {
    let mut tops: Vec<_> = column.cells.values().map(top).collect();
    tops.sort_by(|one, other| other.total_cmp(one));
    let lasting = tops.get(LASTING_BUILDS - 1).copied();
    lasting.filter(|top| *top > 0.0).unwrap_or(column.range().1)
}

impl Scale {
    fn new(builds: usize, columns: &[&Column]) -> Self {
        let lasting = columns
            .iter()
            .copied()
            .map(lasting_top)
            .fold(f64::MIN, f64::max);
        let within_reach = columns
            .iter()
            .flat_map(|column| column.cells.values())
            .flat_map(|cell| cell.limits.iter().copied().chain([top(cell)]))
            .filter(|number| *number <= CUTOFF_FACTOR * lasting);
        let bottom = columns
            .iter()
            .map(|column| column.range().0)
            .fold(0.0, f64::min);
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
