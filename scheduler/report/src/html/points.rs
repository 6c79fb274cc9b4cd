//! Draws the history of a metric: a point for each run, in front of a band that shows the usual range.

use maud::{Markup, html};
use results::history::{Level, RunStatus};

use crate::html::axes::{Axes, percent, ticks};

const AXES: Axes = Axes { top: 14.0, bottom: 210.0 };
/// How many dates are shown below the chart at most. More would overlap on a phone.
const MAX_DATES: usize = 3;

/// The chart is cut off at this multiple of the highest usual value, so that one outlier does not flatten the rest.
const CUTOFF_FACTOR: f64 = 1.5;
/// The vertical axis is this many times as long as needed, to leave some room above the highest point.
const HEADROOM_FACTOR: f64 = 1.05;

/// One run in a chart.
pub struct Point {
    pub date: String,
    pub value: f64,
    /// Whether the run passed, failed or was incomplete.
    pub run_status: RunStatus,
    /// Whether it passed with warnings.
    pub is_amber: bool,
}

/// Draws the chart.
///
/// - `levels`: the ranges of consecutive runs in which the metric had about the same value.
/// - `label`: formats a value.
pub fn draw(points: &[Point], levels: &[Level], label: impl Fn(f64) -> String) -> Markup {
    let cutoff = cutoff(points, levels);
    let scale = Scale { run_count: points.len(), axis_end: HEADROOM_FACTOR * cutoff };
    let runs_per_date_label = points.len().div_ceil(MAX_DATES).max(1);
    let content = html! {
        // The horizontal grid lines, with their labels.
        @for value in ticks(scale.axis_end) {
            (AXES.line(scale.y(value), &label(value)))
        }
        @for level in levels { (draw_level(level, &scale)) }
        @for (index, point) in points.iter().enumerate() {
            @let x = scale.middle_of_column(index);
            @let y = scale.y(point.value.min(cutoff));
            circle.(css_class(point)) cx=(x) cy=(y) r="4" {
                title { (point.date) ": " (label(point.value)) (tooltip_suffix(point)) }
            }
            // An outlier is drawn at the cutoff, with its real value to the right of it.
            @if point.value > cutoff {
                text x=(x) dx="8" y=(y + 4.0) { "↑ " (label(point.value)) }
            }
            @if index % runs_per_date_label == 0 { (AXES.label_below(&x, &point.date)) }
        }
    };
    AXES.svg(1.0, content)
}

/// The highest value that is drawn to scale.
fn cutoff(points: &[Point], levels: &[Level]) -> f64 {
    let highest_value = points.iter().map(|point| point.value).fold(0.0, f64::max);
    let mut highest_usual_value = 0.0;
    for level in levels {
        highest_usual_value = f64::max(highest_usual_value, level.usual.end);
    }
    if highest_usual_value > 0.0 {
        highest_value.min(CUTOFF_FACTOR * highest_usual_value)
    } else {
        // A cutoff at 0 would leave the chart without a height.
        highest_value
    }
}

/// Draws a band for a level's usual range of values, a line for its median, and a vertical line where it begins.
fn draw_level(level: &Level, scale: &Scale) -> Markup {
    let left = scale.left_of_column(level.runs.start);
    let right = scale.left_of_column(level.runs.end);
    let width = scale.left_of_column(level.runs.len());
    let top = scale.y(level.usual.end);
    let bottom = scale.y(level.usual.start);
    let middle = scale.y(level.median);
    let follows_another_level = level.runs.start > 0;
    html! {
        rect.usual x=(left) y=(top) width=(width) height=(bottom - top) {}
        line.level x1=(left) x2=(right) y1=(middle) y2=(middle) {}
        @if follows_another_level {
            line.change x1=(left) x2=(left) y1=(AXES.top) y2=(AXES.bottom) {}
        }
    }
}

fn css_class(point: &Point) -> &'static str {
    match point.run_status {
        RunStatus::Passed if point.is_amber => "doubtful",
        RunStatus::Passed => "passed",
        RunStatus::ThresholdFailed => "failed",
        RunStatus::Incomplete => "incomplete",
    }
}

fn tooltip_suffix(point: &Point) -> &'static str {
    match point.run_status {
        RunStatus::Passed if point.is_amber => ", with warnings",
        RunStatus::Passed => "",
        RunStatus::ThresholdFailed => ", failed",
        RunStatus::Incomplete => ", not complete",
    }
}

/// Converts runs and values to positions in the drawing. Each run has a column of the same width.
struct Scale {
    run_count: usize,
    /// The value at the top of the vertical axis.
    axis_end: f64,
}

impl Scale {
    fn left_of_column(&self, index: usize) -> String {
        percent(index as f64, self.run_count as f64)
    }

    fn middle_of_column(&self, index: usize) -> String {
        percent(index as f64 + 0.5, self.run_count as f64)
    }

    fn y(&self, value: f64) -> f64 {
        AXES.y(value, self.axis_end)
    }
}
