//! Draws the axes of an SVG chart. Their colours come from `report.css`, because build servers may block inline styles.

use maud::{Markup, html};

/// How far a label is from the left edge of the plot area.
const LABEL_GAP: f64 = 8.0;
/// SVG positions a text by its baseline. Moving a label down by this much centres it on its grid line.
const HALF_LETTER_HEIGHT: f64 = 4.0;
/// How far the baseline of a label is below the plot area.
const LABEL_ROW_HEIGHT: f64 = 18.0;

/// The edges of a chart's plot area. The labels are outside it. All lengths are in SVG units, which the browser scales
/// to the page width.
#[derive(Debug, Clone, Copy)]
pub struct Axes {
    pub left: f64,
    pub right: f64,
    pub top: f64,
    pub bottom: f64,
}

impl Axes {
    /// The position of a value on a horizontal axis that goes from 0 to `axis_end`.
    pub fn x(&self, value: f64, axis_end: f64) -> f64 {
        self.left + (self.right - self.left) * value / axis_end
    }

    /// The position of a value on a vertical axis that goes from 0 at the bottom to `axis_end` at the top.
    pub fn y(&self, value: f64, axis_end: f64) -> f64 {
        self.bottom - (self.bottom - self.top) * value / axis_end
    }

    /// A horizontal grid line, with its label on the left.
    pub fn line(&self, y: f64, label: &str) -> Markup {
        html! {
            line.grid x1=(self.left) x2=(self.right) y1=(y) y2=(y) {}
            text x=(self.left - LABEL_GAP) y=(y + HALF_LETTER_HEIGHT) text-anchor="end" { (label) }
        }
    }

    /// A label below the horizontal axis.
    pub fn label_below(&self, x: f64, label: &str) -> Markup {
        html! {
            text x=(x) y=(self.bottom + LABEL_ROW_HEIGHT) text-anchor="middle" { (label) }
        }
    }

    /// The centred title of the horizontal axis, such as `requests/s`.
    pub fn title_below(&self, y: f64, title: &str) -> Markup {
        html! {
            text x=(f64::midpoint(self.left, self.right)) y=(y) text-anchor="middle" { (title) }
        }
    }
}

/// The values at which an axis has labels: 0, 5, 10, 15 and 20 if the axis ends at 23. The step from one label to the
/// next is a round number, such as 0.1, 0.2, 0.5, 1, 2, 5 or 10.
pub fn ticks(end: f64) -> Vec<f64> {
    const MAX_STEPS: u32 = 6;
    // Start with the largest power of ten that divides the axis into at least 5 steps: 1 if the axis ends at 23.
    let fifth_of_axis = end / 5.0;
    let power_of_ten = 10f64.powf(fifth_of_axis.log10().floor());
    // Choose the smallest round step that gives at most `MAX_STEPS` steps. The last factor is always large enough.
    let mut step = power_of_ten;
    for factor in [1.0, 2.0, 5.0, 10.0] {
        step = factor * power_of_ten;
        if end / step <= f64::from(MAX_STEPS) {
            break;
        }
    }
    let mut ticks = Vec::new();
    for number in 0..=MAX_STEPS {
        let tick = f64::from(number) * step;
        if tick <= end {
            ticks.push(tick);
        }
    }
    ticks
}
