//! Draws a line chart of metrics over time, as SVG.

use std::collections::BTreeSet;
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use maud::{Html, html};
use program::units::clock_text;
use protocol::Timeline;

use super::chart_labels::{Label, draw_labels, stack};
use super::spikes::{highest_to_scale, spikes};
use crate::html::axes::{Axes, LABEL_ROW_HEIGHT, percent, ticks, time_ticks};

const AXES: Axes = Axes { top: 18.0, bottom: 140.0 };

/// A threshold is drawn if it is at most this many times as high as the highest value. A higher one would flatten all
/// lines.
const MAX_THRESHOLD_TO_PEAK_RATIO: f64 = 2.5;

/// How many colours there are for the lines of a chart: the classes `.c0` to `.c5` in report.css. Any further lines
/// are grey.
pub const COLOURS: usize = 6;
// The colours that charts choose by name. For example, `BLUE` is the class `.c0`.
pub const BLUE: usize = 0;
pub const YELLOW: usize = 2;
pub const VIOLET: usize = 3;
pub const RED: usize = 5;
pub const GREY: usize = 6;

#[derive(Clone)]
pub struct Chart {
    pub title: String,
    /// How many seconds each value of a line covers.
    pub seconds_per_value: usize,
    /// How many values the time axis has room for.
    pub number_of_values: usize,
    /// How many seconds at the beginning are shaded, because they are not judged.
    pub skipped_seconds: f64,
    pub lines: Vec<ChartLine>,
    /// The lines for thresholds.
    pub limits: Vec<LimitLine>,
    pub marks: Vec<Mark>,
    pub shades: Vec<Shade>,
    /// Whether a few values that would flatten the others are drawn at the top, with a label.
    pub clips_spikes: bool,
    /// Formats a value for the axis. If the text is empty, the axis has no grid line there.
    pub label: fn(f64) -> String,
}

#[derive(Clone)]
pub struct ChartLine {
    pub name: String,
    /// The number of a class such as `.c0` in report.css.
    pub colour: usize,
    /// The values from the start time on. None is a gap in the line.
    pub values: Vec<Option<f64>>,
}

/// A horizontal line at a threshold's value.
#[derive(Clone)]
pub struct LimitLine {
    /// Such as `p(95)<500`.
    pub name: String,
    /// The colour of the metric's line, or `GREY` if the chart has none for it.
    pub colour: usize,
    pub value: f64,
    /// The seconds in which the metric violated the threshold.
    pub missed: Vec<Range<i64>>,
}

/// A vertical line at the time of an event, such as a restart of the target.
#[derive(Clone)]
pub struct Mark {
    /// When the event happened, in seconds after the start time.
    pub second: f64,
    /// The character at the top of the line.
    pub symbol: &'static str,
    /// What the symbol means, for the legend.
    pub name: String,
    /// The class in report.css that sets the colour.
    pub class: &'static str,
    /// What the browser shows when the mouse is over the mark.
    pub text: String,
}

/// The time of an event, such as a stall.
#[derive(Clone)]
pub struct Shade {
    /// In seconds after the start time.
    pub seconds: Range<i64>,
    pub name: &'static str,
    /// The class in report.css that sets the colour.
    pub class: &'static str,
}

/// Turns times and values into positions in the drawing.
struct TimeScale {
    /// The time at the right end.
    seconds: f64,
    /// The value at the top.
    peak: f64,
    start_at: Option<DateTime<Utc>>,
}

impl Chart {
    /// A chart without thresholds and marks. `timeline` sets the time axis, which all charts of a page share.
    pub fn new(
        title: &str,
        timeline: &Timeline,
        lines: Vec<ChartLine>,
        label: fn(f64) -> String,
    ) -> Self {
        Self {
            title: title.to_owned(),
            seconds_per_value: timeline.step,
            number_of_values: timeline.intervals.len(),
            skipped_seconds: timeline.skipped.as_secs_f64(),
            lines,
            limits: Vec::new(),
            marks: Vec::new(),
            shades: Vec::new(),
            clips_spikes: false,
            label,
        }
    }

    /// A chart of latencies or rates, in which the end of a stall is a spike.
    pub fn for_requests(
        title: &str,
        timeline: &Timeline,
        lines: Vec<ChartLine>,
        label: fn(f64) -> String,
    ) -> Self {
        Self { clips_spikes: true, ..Self::new(title, timeline, lines, label) }
    }

    /// The highest value of any line in each interval, and at least 0.
    fn highest_values(&self) -> Vec<f64> {
        let mut highest_values = vec![0.0; self.number_of_values];
        for line in &self.lines {
            for (highest, value) in highest_values.iter_mut().zip(&line.values) {
                *highest = value.unwrap_or(0.0).max(*highest);
            }
        }
        highest_values
    }

    /// None if all values are 0 or there are none. `start_at`: the time of day at which the time axis begins.
    pub fn draw(&self, start_at: Option<DateTime<Utc>>) -> Option<Html> {
        let highest_values = self.highest_values();
        let mut peak = if self.clips_spikes {
            highest_to_scale(&highest_values)
        } else {
            highest_values.iter().copied().fold(0.0, f64::max)
        };
        // The scale divides by the peak, so it must not be 0, or so small that the result is infinite.
        if peak <= f64::MIN_POSITIVE {
            return None;
        }

        let highest_drawn_value = MAX_THRESHOLD_TO_PEAK_RATIO * peak;
        let mut drawn_limits = Vec::new();
        let mut limits_above_chart = Vec::new();
        for limit in &self.limits {
            if limit.value <= highest_drawn_value {
                drawn_limits.push(limit);
                // Extend the vertical axis up to this threshold.
                peak = peak.max(limit.value);
            } else {
                limits_above_chart.push(limit);
            }
        }
        let seconds = self.number_of_values * self.seconds_per_value;
        let scale = TimeScale { seconds: seconds as f64, peak, start_at };
        let label_rows = stack(self.labels(&highest_values, &scale));
        // The axes leave room for one row.
        let added_rows = (label_rows.len() - 1) as f64;
        // Later elements of the drawing cover earlier ones.
        let content = html! {
            @if self.skipped_seconds > 0.0 {
                (scale.column("skipped", 0.0..self.skipped_seconds, html! {}))
            }
            @for shade in &self.shades { (draw_shade(shade, &scale)) }
            @for missed in self.limits.iter().flat_map(|limit| &limit.missed) {
                (scale.column("missed", missed.start as f64..missed.end as f64, html! {}))
            }
            @for value in ticks(peak) {
                @let label = (self.label)(value);
                @if !label.is_empty() { (AXES.line(scale.y(value), &label)) }
            }
            @for second in time_ticks(seconds) {
                (AXES.label_below(&scale.x(second as f64), &clock_text(second as i64)))
                @if let Some(time) = scale.time_of_day(second) { (AXES.second_label_below(&scale.x(second as f64), &time)) }
            }
            @if start_at.is_some() { (AXES.name_of_second_labels("UTC")) }
            // A path cannot have percentages. This inner drawing is one unit wide per value, and is stretched instead.
            svg viewBox={ "0 0 " (self.number_of_values) " " (AXES.bottom) } height=(AXES.bottom) preserveAspectRatio="none" {
                // The first line is the most important one, so it is on top.
                @for line in self.lines.iter().rev() { path.{ "c" (line.colour) } d=(self.path(line, &scale)) {} }
            }
            @for limit in &drawn_limits { (draw_limit(limit, &scale)) }
            (draw_labels(&label_rows, AXES))
            (self.values_on_hover(&scale))
            @for mark in &self.marks { (draw_mark(mark, &scale)) }
        };
        let lowered = html! { g transform={ "translate(0 " (added_rows * LABEL_ROW_HEIGHT) ")" } { (content) } };
        Some(html! {
            figure {
                h2 {
                    (self.title) " "
                    (self.legend_of_lines())
                    @for limit in &drawn_limits { small { i.dashed.{ "c" (limit.colour) } {} (limit.name) } }
                    (legend_of_marks(&self.marks))
                    @for limit in &limits_above_chart { small { "↑ " (limit.name) " is above this chart" } }
                }
                (AXES.svg(2.0 + added_rows, lowered))
            }
        })
    }

    /// The labels above the chart. Those that point at one moment come first, so they stay nearest to it.
    fn labels(&self, highest_values: &[f64], scale: &TimeScale) -> Vec<Label> {
        let mut labels: Vec<_> = self
            .marks
            .iter()
            .map(|mark| {
                let details = Some(mark.text.clone());
                Label { details, ..scale.label(mark.symbol, mark.second, mark.class) }
            })
            .collect();
        for (index, value) in spikes(highest_values, scale.peak) {
            let middle = (index as f64 + 0.5) * self.seconds_per_value as f64;
            labels.push(scale.label(&format!("↑ {}", (self.label)(value)), middle, "other"));
        }
        if self.skipped_seconds > 0.0 {
            labels.push(scale.label("not judged", 0.0, "other"));
        }
        for Shade { seconds, name, class } in &self.shades {
            let start = seconds.start as f64;
            if start < scale.seconds {
                labels.push(scale.label(name, start.midpoint(seconds.end as f64), class));
            }
        }
        labels
    }

    fn legend_of_lines(&self) -> Html {
        let mut entries: Vec<_> = self
            .lines
            .iter()
            .map(|line| (line.colour, &line.name))
            .collect();
        entries.dedup();
        entries.retain(|(_colour, name)| !name.is_empty());
        html! {
            // `i` is a spot in the line's colour, set by a class such as `c0`.
            @for (colour, name) in entries { small { i.{ "c" (colour) } {} (name) } }
        }
    }

    /// The path of a line in SVG syntax: `M` moves to a point without drawing, `V` draws a vertical line, and `H` a
    /// horizontal one. Each value is a flat step across its interval.
    fn path(&self, line: &ChartLine, scale: &TimeScale) -> String {
        let values = &line.values[..line.values.len().min(self.number_of_values)];
        let mut path = String::new();
        let mut is_after_gap = true;
        let mut x = 0;
        for same in values.chunk_by(|one, other| one == other) {
            if let Some(value) = same[0] {
                let command = if is_after_gap { format!("M{x},") } else { "V".to_owned() };
                path += &format!("{command}{:.1}H{}", scale.y(value), x + same.len());
            }
            is_after_gap = same[0].is_none();
            x += same.len();
        }
        path
    }

    /// Invisible columns. When the mouse is over one, the browser shows its title: the time and each line's value.
    fn values_on_hover(&self, scale: &TimeScale) -> Html {
        let texts: Vec<_> = (0..self.number_of_values)
            .map(|index| self.values_text(index))
            .collect();
        let mut columns = Vec::new();
        let mut from = 0;
        for same in texts.chunk_by(|one, other| one == other) {
            let to = from + same.len() * self.seconds_per_value;
            let title = html! {
                title {
                    (clock_text(from as i64)) " to " (clock_text(to as i64))
                    @if let Some(time) = scale.time_of_day(from) { " (from " (time) " UTC)" }
                    (same[0])
                }
            };
            columns.push(scale.column("hover", from as f64..to as f64, title));
            from = to;
        }
        html! { @for column in columns { (column) } }
    }

    fn values_text(&self, index: usize) -> String {
        let mut text = String::new();
        for line in self.lines.iter().take(COLOURS) {
            if let Some(Some(value)) = line.values.get(index) {
                let name = if line.name.is_empty() { "value" } else { &line.name };
                text += &format!("\n{name}: {}", (self.label)(*value));
            }
        }
        text
    }
}

/// A dashed line, which the legend names.
fn draw_limit(limit: &LimitLine, scale: &TimeScale) -> Html {
    let y = scale.y(limit.value);
    html! {
        g.limit.{ "c" (limit.colour) } {
            line x2="100%" y1=(y) y2=(y) {}
        }
    }
}

/// A column. Nothing if it is in the last, incomplete interval, which the axis leaves out.
fn draw_shade(Shade { seconds, class, .. }: &Shade, scale: &TimeScale) -> Html {
    let start = seconds.start as f64;
    html! {
        @if start < scale.seconds {
            g.event.(class) {
                (scale.column("time", start..seconds.end as f64, html! {}))
            }
        }
    }
}

fn draw_mark(mark: &Mark, scale: &TimeScale) -> Html {
    // The axis leaves out the last, incomplete interval of a test. An event in it is drawn at the end of the axis.
    let x = scale.x(mark.second.min(scale.seconds));
    html! {
        g.mark.(mark.class) {
            title { (mark.text) }
            line x1=(x) x2=(x) y1=(AXES.top) y2=(AXES.bottom) {}
        }
    }
}

/// Explains each symbol once.
fn legend_of_marks(marks: &[Mark]) -> Html {
    let symbols: BTreeSet<_> = marks
        .iter()
        .map(|mark| (&mark.name, mark.symbol, mark.class))
        .collect();
    html! {
        @for (name, symbol, class) in symbols { small { b.(class) { (symbol) } " " (name) } }
    }
}

impl TimeScale {
    /// `14:03:20`, in UTC.
    fn time_of_day(&self, second: usize) -> Option<String> {
        let time = self
            .start_at?
            .checked_add_signed(TimeDelta::try_seconds(second as i64)?)?;
        Some(time.format("%H:%M:%S").to_string())
    }

    fn label(&self, text: &str, second: f64, class: &'static str) -> Label {
        let at = (second / self.seconds).min(1.0);
        Label { text: text.to_owned(), at, class, details: None }
    }

    fn x(&self, seconds: f64) -> String {
        percent(seconds, self.seconds)
    }

    fn y(&self, value: f64) -> f64 {
        // Draw negative values at 0, where the axis begins. A metric of the target from `--query` can have them.
        AXES.y(value.max(0.0).min(self.peak), self.peak)
    }

    /// A rectangle of the chart's full height that covers these seconds. `class`: its class in report.css.
    fn column(&self, class: &str, seconds: Range<f64>, content: Html) -> Html {
        let width = self.x(seconds.end.min(self.seconds) - seconds.start);
        let Axes { top, bottom } = AXES;
        html! { rect.(class) x=(self.x(seconds.start)) y=(top) width=(width) height=(bottom - top) { (content) } }
    }
}
