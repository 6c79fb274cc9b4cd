//! Stacks the labels above a chart, so that none prints over another.
//!
//! A chart stretches with the page, but its texts do not. So labels that fit on a phone fit everywhere.

use std::ops::Range;

use maud::{Html, html};

use super::axes::{Axes, LABEL_ROW_HEIGHT, percent};

/// In pixels.
const MIN_CHART_WIDTH: f64 = 240.0;
const LETTER_WIDTH: f64 = 7.5;

pub struct Label {
    pub text: String,
    /// Where it points, from 0 at the chart's left to 1 at its right.
    pub at: f64,
    /// The class in report.css that sets the colour.
    pub class: &'static str,
    /// What the browser shows when the mouse is over it.
    pub details: Option<String>,
}

impl Label {
    /// SVG's `text-anchor`, which keeps it within the chart.
    pub fn anchor(&self) -> &'static str {
        self.placement().0
    }

    /// Its anchor, and the pixels that it covers in the narrowest chart.
    fn placement(&self) -> (&'static str, Range<f64>) {
        let x = self.at * MIN_CHART_WIDTH;
        let width = LETTER_WIDTH * (self.text.chars().count() + 1) as f64;
        if x < width / 2.0 {
            ("start", x..x + width)
        } else if x + width / 2.0 > MIN_CHART_WIDTH {
            ("end", x - width..x)
        } else {
            ("middle", x - width / 2.0..x + width / 2.0)
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let (_, own) = self.placement();
        let (_, others) = other.placement();
        own.start < others.end && others.start < own.end
    }
}

/// The rows from the lowest up. Neighbours with the same text are shown once.
pub fn stack(labels: Vec<Label>) -> Vec<Vec<Label>> {
    let mut rows: Vec<Vec<Label>> = vec![Vec::new()];
    for label in labels {
        let is_same = |placed: &Label| placed.text == label.text && placed.overlaps(&label);
        if rows.iter().flatten().any(is_same) {
            continue;
        }
        let has_room = |row: &&mut Vec<Label>| !row.iter().any(|placed| placed.overlaps(&label));
        match rows.iter_mut().find(has_room) {
            Some(row) => row.push(label),
            None => rows.push(vec![label]),
        }
    }
    rows
}

/// Draws the rows above the plot area.
pub fn draw_labels(rows: &[Vec<Label>], axes: Axes) -> Html {
    html! {
        @for (number, row) in rows.iter().enumerate() {
            @let y = axes.top - 3.0 - number as f64 * LABEL_ROW_HEIGHT;
            @for label in row {
                text.label.(label.class) x=(percent(label.at, 1.0)) y=(y) text-anchor=(label.anchor()) {
                    @if let Some(details) = &label.details { title { (details) } }
                    (label.text)
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_takes_the_lowest_row_with_room() {
        for (labels, row_lengths) in [
            ([("stall", 0.0), ("slow", 0.5), ("stall", 1.0)], &[3][..]),
            ([("failures", 0.7), ("slowing", 1.0), ("slow", 0.1)], &[2, 1]),
            ([("failures", 0.5), ("slowing", 0.5), ("slowing", 0.6)], &[1, 1]),
        ] {
            let label = |(text, at): (&str, f64)| Label {
                text: text.to_owned(),
                at,
                class: "",
                details: None,
            };
            let rows = stack(labels.map(label).into());
            let lengths: Vec<_> = rows.iter().map(Vec::len).collect();
            assert_eq!(lengths, row_lengths, "{labels:?}");
        }
    }
}
