//! Draws each threshold's time against the load. The vertical axis is logarithmic, because overload makes a time many
//! times longer.

use maud::{Html, html};
use program::units::{duration_text, number_text};
use report::html::axes::{Axes, percent, powers_of_ten, ticks};
use report::html::line_chart::{COLOURS, GREY};

use crate::history::{Cell, Column, Loads, Peak};
use crate::output::history_text::{cell_text, headings};
use crate::output::load_text::peak_text;

const AXES: Axes = Axes { top: 10.0, bottom: 130.0 };
/// The horizontal axis is this many times as long as needed, to leave some room to the right of the last point.
const MARGIN_FACTOR: f64 = 1.05;

/// Draws nothing if no threshold is about a time.
pub fn draw(loads: &Loads) -> Html {
    let mut times: Vec<_> = loads
        .columns
        .iter()
        .filter(|column| column.is_limited_time())
        .collect();
    // Only the first ones have a colour and a name.
    times.sort_by_key(|column| !column.cells.values().any(|cell| cell.is_missed));
    let numbers = times.iter().flat_map(|column| column.cells.values());
    let grid =
        powers_of_ten(numbers.flat_map(|cell| cell.limits.iter().chain([&cell.number]).copied()));
    if grid.is_empty() {
        return html! {};
    }
    let is_by_rate = loads
        .rows
        .iter()
        .any(|row| row.peak.rate != loads.rows[0].peak.rate);
    let amount = |peak: Peak| if is_by_rate { peak.rate } else { peak.vus };
    let axis_end = MARGIN_FACTOR * amount(loads.rows[0].peak);
    let point = |(row, cell): (&usize, &Cell)| {
        (
            percent(amount(loads.rows[*row].peak), axis_end),
            AXES.logarithmic_y(cell.number, &grid),
        )
    };
    let names = headings(&times);
    let colour = |position: usize| format!("c{}", position.min(GREY));
    let content = html! {
        @for time in &grid { (AXES.line(AXES.logarithmic_y(*time, &grid), &duration_text(*time))) }
        @for load in ticks(axis_end) { (AXES.label_below(&percent(load, axis_end), &number_text(load))) }
        (AXES.title_below(if is_by_rate { "iterations/s" } else { "VUs" }))
        @for (position, column) in times.iter().enumerate().rev() {
            @let points = Vec::from_iter(column.cells.iter().map(point));
            g class=(colour(position)) {
                @if position < COLOURS { (draw_limits(column, &grid)) }
                @for [(x1, y1), (x2, y2)] in points.array_windows() { line x1=(x1) y1=(y1) x2=(x2) y2=(y2) {} }
                @for ((x, y), (row, cell)) in points.iter().zip(&column.cells) {
                    circle.hollow[cell.is_missed] cx=(x) cy=(y) r="3.5" {
                        title {
                            (names[position]) " at " (peak_text(loads.rows[*row].peak, "/s")) ": "
                            (cell_text(column, cell))
                            @if cell.is_missed { ", which missed its threshold" }
                        }
                    }
                }
            }
        }
    };
    html! {
        section.load-chart {
            figure {
                h2 {
                    "Times by load "
                    @for (position, name) in names.iter().enumerate().take(COLOURS) {
                        small { i class=(colour(position)) {} (name) }
                    }
                    @if times.len() > COLOURS { small { i class=(colour(GREY)) {} (times.len() - COLOURS) " more" } }
                    small { i.dashed {} "limit" }
                }
                (AXES.svg(2.0, content))
            }
        }
    }
}

/// Those at the highest load that has the value.
fn draw_limits(column: &Column, grid: &[f64]) -> Html {
    html! {
        g.limit {
            @for limit in column.cells.values().take(1).flat_map(|cell| &cell.limits) {
                @let y = AXES.logarithmic_y(*limit, grid);
                line x2="100%" y1=(y) y2=(y) {}
            }
        }
    }
}
