//! Standard output and standard error: how much room they have, and whether they get colours.

use std::io::{IsTerminal, stderr, stdout};

use anstream::{AutoStream, ColorChoice};
use program::terminal::{print, write_to_stderr};
use rustix::termios::tcgetwinsize;

use crate::Line;

/// The room that a layout has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    pub columns: usize,
    pub rows: usize,
    /// False for a log, which programs may search.
    pub is_terminal: bool,
}

impl Window {
    pub const LOG: Self = Self { columns: 80, rows: 24, is_terminal: false };

    pub fn terminal(columns: usize, rows: usize) -> Self {
        Self { columns, rows, is_terminal: true }
    }

    /// Where a sentence wraps. In a log, it stays a single line, which `grep` finds and `tail -n 1` reads whole.
    pub fn sentence_columns(self) -> usize {
        if self.is_terminal { self.columns } else { usize::MAX }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    Output,
    Error,
}

impl Stream {
    /// Call this for each layout, because the user can resize a terminal at any time.
    pub fn window(self) -> Window {
        let (is_terminal, size) = match self {
            Self::Output => (stdout().is_terminal(), tcgetwinsize(stdout())),
            Self::Error => (stderr().is_terminal(), tcgetwinsize(stderr())),
        };
        match size {
            Ok(size) if size.ws_col > 0 && size.ws_row > 0 => {
                Window::terminal(size.ws_col.into(), size.ws_row.into())
            }
            // Some build servers have a terminal without a size.
            _ => Window { is_terminal, ..Window::LOG },
        }
    }

    /// This obeys `NO_COLOR`, `CLICOLOR`, `CLICOLOR_FORCE` and `TERM=dumb`.
    pub(crate) fn has_colours(self) -> bool {
        let choice = match self {
            Self::Output => AutoStream::choice(&stdout()),
            Self::Error => AutoStream::choice(&stderr()),
        };
        choice != ColorChoice::Never
    }

    pub fn print(self, lines: &[Line]) {
        if lines.is_empty() {
            return;
        }
        let text = self.render(lines) + "\n";
        match self {
            Self::Output => print(&text),
            Self::Error => write_to_stderr(&text),
        }
    }

    pub(crate) fn render(self, lines: &[Line]) -> String {
        let has_colours = self.has_colours();
        let rendered: Vec<_> = lines.iter().map(|line| line.render(has_colours)).collect();
        rendered.join("\n")
    }
}
