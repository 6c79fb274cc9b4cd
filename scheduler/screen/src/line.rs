//! A line of text whose parts can have colours.

use std::fmt;

use anstyle::{AnsiColor, Style};
use program::terminal::harmless;

use crate::fit::{LongPaths, width, wrap};

/// What a part of a line means. Its colour only reinforces that, so the text must say it too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    Plain,
    Strong,
    Faint,
    Chart,
    Good,
    Warning,
    Bad,
}

impl Tone {
    fn style(self) -> Style {
        match self {
            Self::Plain => Style::new(),
            Self::Strong => Style::new().bold(),
            Self::Faint => Style::new().dimmed(),
            Self::Chart => AnsiColor::Cyan.on_default(),
            Self::Good => AnsiColor::Green.on_default(),
            Self::Warning => AnsiColor::Yellow.on_default(),
            Self::Bad => AnsiColor::Red.on_default(),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Line {
    parts: Vec<(Tone, String)>,
}

impl Line {
    pub fn new(tone: Tone, text: impl AsRef<str>) -> Self {
        Self::default().and(tone, text)
    }

    /// Appends a text, without its control characters.
    #[must_use]
    pub fn and(mut self, tone: Tone, text: impl AsRef<str>) -> Self {
        let printable = text.as_ref().chars().filter(|char| !char.is_control());
        match self.parts.last_mut() {
            Some((last_tone, last_text)) if *last_tone == tone => last_text.extend(printable),
            _ => self.parts.push((tone, printable.collect())),
        }
        self
    }

    #[must_use]
    pub fn and_line(self, other: &Self) -> Self {
        let parts = other.parts.iter();
        parts.fold(self, |line, (tone, text)| line.and(*tone, text))
    }

    /// Appends spaces until the line has this width.
    #[must_use]
    pub fn padded_to(self, columns: usize) -> Self {
        let missing = columns.saturating_sub(self.width());
        self.and(Tone::Plain, " ".repeat(missing))
    }

    /// Appends a text so that it ends in this column.
    #[must_use]
    pub fn and_at_right(self, tone: Tone, text: &str, columns: usize) -> Self {
        self.padded_to(columns.saturating_sub(width(text)))
            .and(tone, text)
    }

    pub fn width(&self) -> usize {
        self.parts.iter().map(|(_tone, text)| width(text)).sum()
    }

    /// The text for a terminal or a log. It may quote a runner, so it is made harmless before it gets its colours.
    pub fn render(&self, has_colours: bool) -> String {
        let plain = self.to_string();
        let safe = harmless(&plain);
        if !has_colours || safe != plain {
            return safe;
        }
        let mut coloured = String::new();
        for (tone, text) in &self.parts {
            let style = tone.style();
            coloured += &format!("{style}{text}{style:#}");
        }
        coloured.trim_end().to_owned()
    }
}

/// Without colours, and without spaces at the end.
impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text: String = self
            .parts
            .iter()
            .map(|(_tone, text)| text.as_str())
            .collect();
        f.write_str(text.trim_end())
    }
}

/// These lines as a log gets them.
pub fn plain_text(lines: &[Line]) -> String {
    lines.iter().map(|line| line.render(false) + "\n").collect()
}

/// A sentence after a prefix such as `✗ `, in as many lines as it needs. They all begin below its first word.
pub fn sentence(prefix: &Line, tone: Tone, text: &str, columns: usize) -> Vec<Line> {
    let indent = prefix.width();
    let mut lines = Vec::new();
    for part in wrap(text, columns.saturating_sub(indent), LongPaths::Keep) {
        let beginning = if lines.is_empty() { prefix.clone() } else { Line::default() };
        lines.push(beginning.padded_to(indent).and(tone, part));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_colours_reach_a_terminal() {
        let line = Line::new(Tone::Bad, "✗").and(Tone::Plain, " \x1b[2Ja\nb");
        assert_eq!(line.render(true), "\x1b[31m✗\x1b[0m [2Jab");
        assert_eq!(line.render(false), "✗ [2Jab");

        let command = Line::new(Tone::Bad, ":").and(Tone::Plain, ":error::x");
        assert_eq!(command.render(true), ": :error::x");
    }
}
