//! Draws an SVG chart for `--find-limit`, which runs the test several times with different loads. Each such trial is a
//! point, with its load on the horizontal axis and a measured value, such as its latency, as its height.

use maud::{Html, html};
use report::html::axes::{Axes, percent, powers_of_ten, ticks};

use super::answer_text::{Mark, amount_text};

const AXES: Axes = Axes { top: 14.0, bottom: 236.0 };
/// The horizontal axis is this many times as long as needed, to leave some room to the right of the last point.
const MARGIN_FACTOR: f64 = 1.05;
/// The shaded area between two loads is at least this share of the axis, so that it remains visible.
const MIN_GAP_SHARE: f64 = 0.005;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AxisScale {
    Linear,
    /// For latencies, because overload makes them many times longer.
    Logarithmic,
}

pub struct Chart {
    pub title: &'static str,
    /// The unit of the loads, such as `requests/s`.
    pub unit: &'static str,
    pub scale: AxisScale,
    /// Formats a measured value as a label on the vertical axis.
    pub label: fn(f64) -> String,
    pub points: Vec<Point>,
    /// The load that the target sustained, and the load at which it failed. The area between them is shaded, because
    /// the maximum load is there. None unless both are known.
    pub gap: Option<(f64, f64)>,
}

pub struct Point {
    pub load: f64,
    /// The measured value, such as a latency. It is not a length in the drawing.
    pub height: f64,
    /// Whether the target sustained the load. This determines the point's colour.
    pub mark: Mark,
    /// What the browser shows when the mouse is over the point.
    pub text: String,
    /// The link to the trial's HTML report.
    pub link: Option<String>,
}

impl Chart {
    /// Draws nothing if all heights are 0 or there are none.
    pub fn draw(&self) -> Html {
        let mut max_height = 0.0;
        let mut max_load = 0.0;
        for point in &self.points {
            max_height = f64::max(max_height, point.height);
            max_load = f64::max(max_load, point.load);
        }
        // Positions are divided by these two, so neither must be 0.
        if max_height <= f64::MIN_POSITIVE || max_load <= f64::MIN_POSITIVE {
            return html! {};
        }
        let grid_heights = match self.scale {
            AxisScale::Linear => ticks(max_height),
            AxisScale::Logarithmic => powers_of_ten(self.points.iter().map(|point| point.height)),
        };
        let load_axis_end = MARGIN_FACTOR * max_load;
        let x = |load: f64| percent(load, load_axis_end);
        let y = |height: f64| match self.scale {
            AxisScale::Linear => AXES.y(height, max_height),
            AxisScale::Logarithmic => AXES.logarithmic_y(height, &grid_heights),
        };
        html! {
            section {
                h2 {
                    (self.title)
                    (legend_entry(Mark::Good, "holds"))
                    (legend_entry(Mark::Bad, "fails"))
                    (legend_entry(Mark::Unsure, "inconclusive"))
                }
                (AXES.svg(2.0, html! {
                    @if let Some((sustained_load, failed_load)) = self.gap {
                        @let width = f64::max(failed_load - sustained_load, MIN_GAP_SHARE * load_axis_end);
                        rect x=(x(sustained_load)) y=(AXES.top) width=(x(width)) height=(AXES.bottom - AXES.top)
                            fill="currentColor" fill-opacity="0.08" {
                            title { "The limit is here." }
                        }
                    }
                    // The horizontal grid lines, with their labels.
                    @for &height in &grid_heights {
                        @let label = (self.label)(height);
                        (AXES.line(y(height), &label))
                    }
                    // The labels of the horizontal axis, at round numbers.
                    @for load in ticks(load_axis_end) {
                        (AXES.label_below(&x(load), &amount_text(load)))
                    }
                    (AXES.title_below(self.unit))
                    @for point in &self.points {
                        // The brackets make maud omit `href` if there is no link.
                        a href=[&point.link] {
                            circle.(colour_class(point.mark)) cx=(x(point.load)) cy=(y(point.height)) r="6"
                                fill="currentColor" {
                                title { (point.text) }
                            }
                        }
                    }
                }))
            }
        }
    }
}

/// A sample of a colour, followed by what it means. `report.css` draws the empty `i` element as the sample.
fn legend_entry(mark: Mark, meaning: &str) -> Html {
    html! {
        small { i.(colour_class(mark)) {} (meaning) }
    }
}

/// The class in `report.css` that sets the colour for this mark.
fn colour_class(mark: Mark) -> &'static str {
    match mark {
        Mark::Good => "c1",
        Mark::Bad => "c5",
        Mark::Unsure => "c2",
    }
}
