//! Draws the history of a metric: a point for each run, in front of a band that shows the usual range.

use compare::history::{HistoryEvent, HistoryEventKind, Level, PastRun, Series};
use maud::{Markup, html};

use crate::html::axes::{Axes, LABEL_ROW_HEIGHT, percent, ticks};
use crate::html::chart_labels::{Label, draw_labels, stack};
use crate::wording::comparing::history_text::{reading_text, run_time, run_verdict, short_text};

const AXES: Axes = Axes { top: 14.0, bottom: 150.0 };
/// How many dates are shown below the chart at most. More would overlap on a phone.
const MAX_DATES: usize = 3;

/// The chart is cut off at this multiple of the highest usual value, so that one outlier does not flatten the rest.
const CUTOFF_FACTOR: f64 = 1.5;
/// The vertical axis is this many times as long as needed, to leave some room above the highest point.
const HEADROOM_FACTOR: f64 = 1.05;

pub fn draw(runs: &[&PastRun], series: &Series, events: &[HistoryEvent]) -> Markup {
    let measure = &series.measure;
    let cutoff = cutoff(series);
    let scale = RunScale { run_count: runs.len(), axis_end: HEADROOM_FACTOR * cutoff };
    let runs_per_date_label = runs.len().div_ceil(MAX_DATES);
    let label_rows = stack(labels(series, events, cutoff, &scale));
    let content = html! {
        @for value in ticks(scale.axis_end) {
            (AXES.line(scale.y(value), &short_text(measure, value)))
        }
        @for (index, run) in runs.iter().enumerate().step_by(runs_per_date_label) {
            (AXES.label_below(&scale.middle_of_column(index), &run_time(run)))
        }
        @for level in &series.levels { (draw_level(level, &scale)) }
        @for event in events { (draw_event(event, &scale)) }
        @for (index, reading) in &series.readings {
            @let x = scale.middle_of_column(*index);
            @let y = scale.y(reading.value.min(cutoff));
            @let verdict = run_verdict(runs[*index]);
            @if let Some(high) = reading.up_to {
                line.range x1=(x) x2=(x) y1=(y) y2=(scale.y(high.min(cutoff))) {}
            }
            circle.(verdict.class).hollow[!runs[*index].file.has_finished()] cx=(x) cy=(y) r="4" {
                title { (run_time(runs[*index])) ": " (reading_text(measure, *reading)) "; " (verdict.text) }
            }
        }
        (draw_labels(&label_rows, AXES))
    };
    // The axes leave room for one row of labels.
    let added_rows = (label_rows.len() - 1) as f64;
    let lowered =
        html! { g transform={ "translate(0 " (added_rows * LABEL_ROW_HEIGHT) ")" } { (content) } };
    AXES.svg(1.0 + added_rows, lowered)
}

/// The labels above the chart: the value of each point that is cut off, and each new plan.
fn labels(series: &Series, events: &[HistoryEvent], cutoff: f64, scale: &RunScale) -> Vec<Label> {
    let mut labels = Vec::new();
    for (index, reading) in &series.readings {
        if reading.value > cutoff {
            let text = format!("↑ {}", short_text(&series.measure, reading.value));
            labels.push(scale.label(text, *index as f64 + 0.5));
        }
    }
    for event in events {
        if event.kind == HistoryEventKind::NewPlan {
            labels.push(scale.label("plan".to_owned(), event.run as f64));
        }
    }
    labels
}

/// The highest value that is drawn to scale.
fn cutoff(series: &Series) -> f64 {
    let mut highest = 0.0_f64;
    let mut highest_usual = 0.0_f64;
    for (run, reading) in &series.readings {
        let top = reading.value.max(reading.up_to.unwrap_or(0.0));
        highest = highest.max(top);
        if !series.is_unusual(*run) {
            highest_usual = highest_usual.max(top);
        }
    }
    // A cutoff at 0 would leave the chart without a height.
    if highest_usual > 0.0 {
        highest.min(CUTOFF_FACTOR * highest_usual)
    } else {
        highest
    }
}

fn draw_event(event: &HistoryEvent, scale: &RunScale) -> Markup {
    let x = scale.left_of_column(event.run);
    let is_plan = event.kind == HistoryEventKind::NewPlan;
    // A target that fails fast has lower latencies too, so one loss outweighs any gain.
    let is_gain = event.shifts.iter().all(|shift| shift.is_gain());
    let class = if is_plan {
        "other"
    } else if is_gain {
        "gain"
    } else {
        "unsure"
    };
    html! {
        line.change.(class) x1=(x) x2=(x) y1=(AXES.top) y2=(AXES.bottom) {}
    }
}

/// Draws a band for a level's usual range of values, and a line for its median.
fn draw_level(level: &Level, scale: &RunScale) -> Markup {
    let left = scale.left_of_column(level.runs.start);
    let right = scale.left_of_column(level.runs.end);
    let width = scale.left_of_column(level.runs.len());
    let top = scale.y(level.usual.end);
    let bottom = scale.y(level.usual.start);
    let middle = scale.y(level.median);
    html! {
        rect.usual x=(left) y=(top) width=(width) height=(bottom - top) {}
        line.level x1=(left) x2=(right) y1=(middle) y2=(middle) {}
    }
}

/// Converts runs and values to positions in the drawing. Each run has a column of the same width.
struct RunScale {
    run_count: usize,
    /// The value at the top of the vertical axis.
    axis_end: f64,
}

impl RunScale {
    fn left_of_column(&self, index: usize) -> String {
        percent(index as f64, self.run_count as f64)
    }

    fn middle_of_column(&self, index: usize) -> String {
        percent(index as f64 + 0.5, self.run_count as f64)
    }

    /// `columns`: how far it is from the chart's left.
    fn label(&self, text: String, columns: f64) -> Label {
        Label {
            text,
            at: columns / self.run_count as f64,
            class: "other",
            details: None,
        }
    }

    fn y(&self, value: f64) -> f64 {
        AXES.y(value, self.axis_end)
    }
}
