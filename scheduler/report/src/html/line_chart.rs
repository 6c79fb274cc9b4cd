//! Draws a line chart of metrics over time, as SVG.

use std::collections::BTreeSet;

use maud::{Markup, html};
use program::units::number_text;

use crate::axes::{Axes, ticks};

const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 260.0;
/// The edges of the plot area within the drawing.
const AXES: Axes = Axes { left: 60.0, right: 500.0, top: 14.0, bottom: 220.0 };

/// A threshold is drawn if it is at most this many times as high as the highest value. A higher one would flatten all
/// lines.
const MAX_THRESHOLD_TO_PEAK_RATIO: f64 = 2.5;

/// How many colours there are for the lines of a chart: the classes `.c0` to `.c5` in report.css. No chart has more
/// lines.
pub const COLOURS: usize = 6;
// The colours that charts choose by name. For example, `BLUE` is the class `.c0`.
pub const BLUE: usize = 0;
pub const GREEN: usize = 1;
pub const YELLOW: usize = 2;
pub const PURPLE: usize = 3;
pub const RED: usize = 5;

pub struct Chart {
    pub title: String,
    /// How many seconds each value of a line covers.
    pub seconds_per_value: usize,
    pub lines: Vec<Line>,
    /// The lines for thresholds.
    pub limits: Vec<LimitLine>,
    pub marks: Vec<Mark>,
    /// Formats a value for the axis.
    pub label: fn(f64) -> String,
}

pub struct Line {
    pub name: String,
    /// The number of a class such as `.c0` in report.css.
    pub colour: usize,
    /// The values from the start time on. None is a gap in the line.
    pub values: Vec<Option<f64>>,
}

/// A horizontal line at a threshold's value.
pub struct LimitLine {
    /// Such as `p(95)<500`.
    pub name: String,
    /// The colour of the metric's line. None if the chart has no line for this percentile.
    pub colour: Option<usize>,
    pub value: f64,
    /// For each interval on the time axis, whether the metric violated the threshold in it.
    pub missed: Vec<bool>,
}

/// A vertical line at the time of an event, such as a restart of the target.
pub struct Mark {
    /// When the event happened, in seconds after the start time.
    pub second: f64,
    /// The character at the top of the line.
    pub symbol: &'static str,
    /// What the symbol means, for the legend.
    pub name: &'static str,
    /// The class in report.css that sets the colour.
    pub class: &'static str,
    /// What the browser shows when the mouse is over the mark.
    pub text: String,
}

/// Turns times and values into positions in the drawing.
struct Scale {
    /// The time at the right end.
    seconds: f64,
    /// The highest value, which is at the top.
    peak: f64,
}

impl Chart {
    /// A chart without thresholds and marks.
    pub fn new(
        title: &str,
        seconds_per_value: usize,
        lines: Vec<Line>,
        label: fn(f64) -> String,
    ) -> Self {
        let title = title.to_owned();
        Self {
            title,
            seconds_per_value,
            lines,
            limits: Vec::new(),
            marks: Vec::new(),
            label,
        }
    }

    /// Draws nothing if all values are 0 or there are none.
    pub fn draw(&self) -> Markup {
        let mut peak: f64 = 0.0;
        let mut number_of_values = 0;
        for line in &self.lines {
            number_of_values = number_of_values.max(line.values.len());
            for value in line.values.iter().flatten() {
                peak = peak.max(*value);
            }
        }
        // The scale divides by the peak, so it must not be 0, or so small that the result is infinite.
        if peak <= f64::MIN_POSITIVE {
            return html! {};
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
        let seconds = (number_of_values * self.seconds_per_value) as f64;
        let scale = Scale { seconds, peak };
        html! {
            section.chart {
                h2 {
                    (self.title)
                    @for line in &self.lines {
                        small {
                            // A spot in the line's colour, set by a class such as `c0`.
                            i.{ "c" (line.colour) } {}
                            (line.name)
                        }
                    }
                    (legend_of_marks(&self.marks))
                    @for limit in &limits_above_chart { small { "↑ " (limit.name) " is above this chart" } }
                }
                svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) role="img" {
                    // Later elements of the drawing cover earlier ones.
                    @for index in 0..number_of_values {
                        // Shade the times at which a threshold was violated.
                        @if self.is_missed(index) {
                            @let no_title = html! {};
                            (self.column("missed", index, &scale, no_title))
                        }
                    }
                    @for value in ticks(peak) {
                        // A horizontal grid line, with its label.
                        @let label = (self.label)(value);
                        (AXES.line(scale.y(value), &label))
                    }
                    (time_axis(&scale))
                    @for limit in drawn_limits { (draw_limit(limit, &scale)) }
                    @for line in &self.lines {
                        path.{ "c" (line.colour) } d=(self.path(line, &scale)) {}
                    }
                    @for index in 0..number_of_values { (self.values_on_hover(index, &scale)) }
                    @for mark in &self.marks { (draw_mark(mark, &scale)) }
                }
            }
        }
    }

    /// The path of a line in SVG syntax: `M` moves to a point without drawing, `L` draws a line to a point, and `H`
    /// draws a horizontal line. Each value is a flat step across its interval.
    fn path(&self, line: &Line, scale: &Scale) -> String {
        let mut path = String::new();
        let mut is_after_gap = true;
        for (index, value) in line.values.iter().enumerate() {
            let Some(value) = value else {
                is_after_gap = true;
                continue;
            };
            let (left, right) = self.x_range(index, scale);
            let y = scale.y(*value);
            let command = if is_after_gap { 'M' } else { 'L' };
            path += &format!("{command}{left:.1},{y:.1}H{right:.1}");
            is_after_gap = false;
        }
        path
    }

    /// The left and right ends of the time that a value covers.
    fn x_range(&self, index: usize, scale: &Scale) -> (f64, f64) {
        let from = index * self.seconds_per_value;
        let to = from + self.seconds_per_value;
        (scale.x(from as f64), scale.x(to as f64))
    }

    /// Whether any threshold was missed at the time of a value.
    fn is_missed(&self, index: usize) -> bool {
        let mut limits = self.limits.iter();
        limits.any(|limit| limit.missed.get(index) == Some(&true))
    }

    /// A rectangle of the chart's full height that covers the time of one value. `class`: its class in report.css.
    fn column(&self, class: &str, index: usize, scale: &Scale, content: Markup) -> Markup {
        let (left, right) = self.x_range(index, scale);
        let Axes { top, bottom, .. } = AXES;
        html! {
            rect.(class) x=(left) y=(top) width=(right - left) height=(bottom - top) { (content) }
        }
    }

    /// An invisible column for the time of one value. When the mouse is over it, the browser shows its title, which
    /// contains the time and each line's value.
    fn values_on_hover(&self, index: usize, scale: &Scale) -> Markup {
        let time = scale.time((index * self.seconds_per_value) as f64);
        let title = html! {
            title {
                (time)
                @for line in &self.lines {
                    @if let Some(Some(value)) = line.values.get(index) {
                        "\n" (line.name) ": " ((self.label)(*value))
                    }
                }
            }
        };
        self.column("hover", index, scale, title)
    }
}

/// A dashed line, with its name above its right end.
fn draw_limit(limit: &LimitLine, scale: &Scale) -> Markup {
    let y = scale.y(limit.value);
    let colour = match limit.colour {
        Some(number) => format!("c{number}"),
        // report.css gives this class a muted colour.
        None => "other".to_owned(),
    };
    html! {
        g.limit.(colour) {
            line x1=(AXES.left) x2=(AXES.right) y1=(y) y2=(y) {}
            text x=(AXES.right) y=(y - 4.0) text-anchor="end" { (limit.name) }
        }
    }
}

fn draw_mark(mark: &Mark, scale: &Scale) -> Markup {
    // The axis leaves out the last, incomplete interval of a test. An event in it is drawn at the end of the axis.
    let x = scale.x(mark.second.min(scale.seconds));
    html! {
        g.mark.(mark.class) {
            title { (mark.text) }
            line x1=(x) x2=(x) y1=(AXES.top) y2=(AXES.bottom) {}
            text x=(x) y=(AXES.top - 3.0) text-anchor="middle" { (mark.symbol) }
        }
    }
}

/// Explains each symbol once.
fn legend_of_marks(marks: &[Mark]) -> Markup {
    let mut symbols = BTreeSet::new();
    for mark in marks {
        symbols.insert((mark.name, mark.symbol, mark.class));
    }
    html! {
        @for (name, symbol, class) in symbols { small { b.(class) { (symbol) } " " (name) } }
    }
}

impl Scale {
    fn x(&self, seconds: f64) -> f64 {
        AXES.x(seconds, self.seconds)
    }

    fn y(&self, value: f64) -> f64 {
        // Draw negative values at 0, where the axis begins. A metric of the target from `--query` can have them.
        AXES.y(value.max(0.0), self.peak)
    }

    /// The time unit that suits the length of the test: its length in seconds, and its name.
    fn unit(&self) -> (f64, &'static str) {
        if self.seconds < 5.0 * 60.0 {
            (1.0, "s")
        } else if self.seconds < 5.0 * 3600.0 {
            (60.0, "min")
        } else {
            (3600.0, "h")
        }
    }

    /// A time as text, such as `4 min`.
    fn time(&self, seconds: f64) -> String {
        let (seconds_per_unit, name) = self.unit();
        format!("{} {name}", number_text(seconds / seconds_per_unit))
    }
}

fn time_axis(scale: &Scale) -> Markup {
    let (seconds_per_unit, _) = scale.unit();
    html! {
        @for tick in ticks(scale.seconds / seconds_per_unit) {
            @let seconds = tick * seconds_per_unit;
            (AXES.label_below(scale.x(seconds), &scale.time(seconds)))
        }
        (AXES.title_below(HEIGHT - 4.0, "after the start"))
    }
}
