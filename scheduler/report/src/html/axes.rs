//! Draws the axes of an SVG chart. Their colours come from `report.css`, because build servers may block inline styles.

use maud::{Html, html};

/// The room that `report.css` leaves on the left of the plot area.
const LEFT_MARGIN: f64 = 52.0;
/// How far a label is from the left edge of the plot area.
const LABEL_GAP: f64 = 8.0;
/// SVG positions a text by its baseline. Moving a label down by this much centres it on its grid line.
const HALF_LETTER_HEIGHT: f64 = 4.0;
/// The height of a row of labels.
pub const LABEL_ROW_HEIGHT: f64 = 18.0;
/// An axis has at most this many steps from one label to the next, which still fit on a phone.
const MAX_STEPS: u32 = 5;

/// The top and the bottom of a chart's plot area, in pixels. Horizontal positions are percentages, so that a chart fills
/// any page, and its texts keep their size. `report.css` leaves room for the labels on the left.
#[derive(Debug, Clone, Copy)]
pub struct Axes {
    pub top: f64,
    pub bottom: f64,
}

/// A horizontal position or a width for an SVG attribute. `whole`: the value at the right end of the axis.
pub fn percent(value: f64, whole: f64) -> String {
    format!("{:.2}%", 100.0 * value / whole)
}

impl Axes {
    /// The drawing. `rows_below`: how many rows of labels there are below the plot area.
    pub fn svg(&self, rows_below: f64, content: Html) -> Html {
        let height = self.bottom + rows_below * LABEL_ROW_HEIGHT + HALF_LETTER_HEIGHT;
        html! { svg width="100%" height=(height) role="img" { (content) } }
    }

    /// The position of a value on a vertical axis that goes from 0 at the bottom to `axis_end` at the top.
    pub fn y(&self, value: f64, axis_end: f64) -> f64 {
        self.bottom - (self.bottom - self.top) * value / axis_end
    }

    /// The same on an axis from the first of these [`powers_of_ten`] to the last. A value of 0 lies at the bottom.
    pub fn logarithmic_y(&self, value: f64, grid: &[f64]) -> f64 {
        let [start, .., end] = *grid else {
            return self.bottom;
        };
        self.y((value.max(start) / start).log10(), (end / start).log10())
    }

    /// A horizontal grid line, with its label on the left.
    pub fn line(&self, y: f64, label: &str) -> Html {
        html! {
            line.grid x2="100%" y1=(y) y2=(y) {}
            text x=(-LABEL_GAP) y=(y + HALF_LETTER_HEIGHT) text-anchor="end" { (label) }
        }
    }

    /// A label below the horizontal axis.
    pub fn label_below(&self, x: &str, label: &str) -> Html {
        html! {
            text x=(x) y=(self.bottom + LABEL_ROW_HEIGHT) text-anchor="middle" { (label) }
        }
    }

    /// A label in the second row below the horizontal axis.
    pub fn second_label_below(&self, x: &str, label: &str) -> Html {
        html! {
            text.second x=(x) y=(self.bottom + 2.0 * LABEL_ROW_HEIGHT) text-anchor="middle" { (label) }
        }
    }

    /// What the second row of labels shows, in the margin before them.
    pub fn name_of_second_labels(&self, name: &str) -> Html {
        html! {
            text.second x=(-LEFT_MARGIN) y=(self.bottom + 2.0 * LABEL_ROW_HEIGHT) { (name) }
        }
    }

    /// The centred title of the horizontal axis, such as `requests/s`, in the second row of labels.
    pub fn title_below(&self, title: &str) -> Html {
        html! {
            text x="50%" y=(self.bottom + 2.0 * LABEL_ROW_HEIGHT) text-anchor="middle" { (title) }
        }
    }
}

/// The values at which a logarithmic axis has labels, from the one below all values to the one above them. Empty if no
/// value is above 0, which such an axis cannot show.
pub fn powers_of_ten(values: impl Iterator<Item = f64>) -> Vec<f64> {
    let shown = values.filter(|value| value.is_normal() && *value > 0.0);
    let exponents: Vec<_> = shown.map(f64::log10).collect();
    let Some(lowest) = exponents.iter().copied().reduce(f64::min) else {
        return Vec::new();
    };
    let first = lowest.floor() as i32;
    let last = exponents.into_iter().fold(lowest, f64::max).ceil() as i32;
    // Each end of the axis needs its own.
    (first..=last.max(first + 1))
        .map(|exponent| 10f64.powi(exponent))
        .collect()
}

/// The seconds at which a time axis has labels. They are round numbers on a clock.
pub fn time_ticks(seconds: usize) -> impl Iterator<Item = usize> {
    let shortest_step = seconds.div_ceil(MAX_STEPS as usize);
    let round_steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800];
    let round_step = round_steps.into_iter().find(|step| *step >= shortest_step);
    let whole_hours = shortest_step.next_multiple_of(3600);
    (0..=seconds).step_by(round_step.unwrap_or(whole_hours))
}

/// The values at which an axis has labels: 0, 5, 10, 15 and 20 if the axis ends at 23. The step from one label to the
/// next is a round number, such as 0.1, 0.2, 0.5, 1, 2, 5 or 10.
pub fn ticks(end: f64) -> Vec<f64> {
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
    (0..=MAX_STEPS)
        .map(|number| f64::from(number) * step)
        .filter(|tick| *tick <= end)
        .collect()
}
