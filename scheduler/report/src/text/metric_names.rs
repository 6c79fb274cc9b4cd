//! The column with the metrics' names, in k6's style.

use screen::fit::{shorten_middle, width};
use screen::{Line, Tone};

pub(super) const INDENT: &str = "    ";

/// The width of the column with the metric names.
pub(super) const NAME_WIDTH: usize = 23;

pub(super) fn name_line(name: &str, columns: usize) -> Line {
    let room = columns.saturating_sub(INDENT.len());
    Line::new(Tone::Plain, INDENT).and(Tone::Plain, shorten_middle(name, room))
}

/// Pads a name with dots, as k6 does.
pub(super) fn with_dots(name: &str) -> String {
    format!("{name}{}", ".".repeat(NAME_WIDTH.saturating_sub(width(name))))
}
