//! Shows progress on standard error: a terminal gets a block of lines that is redrawn in place, and a log gets a line
//! now and then.
//!
//! As in k6, the cursor rests above the block. Erasing everything below it is then right however the terminal has
//! rewrapped the block after a resize, and never touches the lines that were printed before.

use std::env;
use std::io::{IsTerminal, stderr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::signal::{Signal, raise};
use nix::unistd::getpgrp;
use program::terminal::{draw_block, erase_block, print_error_line};
use program::terminal_text::{supports_escape_codes, without_wrapping};
use rustix::termios::tcgetpgrp;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use crate::fit::shorten_end;
use crate::{Line, Stream, Tone, Window, sentence};

/// The most columns of a line, which may quote long messages from runners.
const MAX_LINE_LEN: usize = 2000;

static IS_FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// Call this if the user wants no progress, or another program writes to the terminal too, such as the user's command.
pub fn forbid_block() {
    IS_FORBIDDEN.store(true, Ordering::Relaxed);
    erase_block();
}

/// A build server may give its steps a terminal, but its log keeps each version of the block.
fn is_on_build_server() -> bool {
    let value = env::var("CI").unwrap_or_default().to_lowercase();
    !matches!(value.as_str(), "" | "false" | "0")
}

/// Whether this is a terminal outside CI, where a user can press Ctrl-C.
pub fn is_interactive() -> bool {
    stderr().is_terminal() && !is_on_build_server()
}

pub fn can_draw_block() -> bool {
    // This fails for a terminal that does not control this process, and so has no background.
    let foreground = tcgetpgrp(stderr()).map(|group| group.as_raw_nonzero().get());
    let is_in_background = foreground.is_ok_and(|group| group != getpgrp().as_raw());
    let is_unwanted = IS_FORBIDDEN.load(Ordering::Relaxed) || is_on_build_server();
    supports_escape_codes(&stderr()) && !is_in_background && !is_unwanted
}

/// Suspends this process until the shell resumes it. The shell's prompt takes the place of the block.
pub fn pause() {
    erase_block();
    // A handler keeps SIGTSTP from suspending the process.
    let _ = raise(Signal::SIGSTOP);
}

/// Calls [`pause`] after each Ctrl-Z.
pub async fn pause_on_ctrl_z() {
    let Ok(mut presses) = signal(SignalKind::from_raw(Signal::SIGTSTP as i32)) else {
        return;
    };
    while presses.recv().await.is_some() {
        pause();
    }
}

#[derive(Debug, Default)]
pub struct Progress {
    last_logged: Option<(String, Instant)>,
}

impl Progress {
    /// Logs nothing until `log_every` has passed.
    pub fn after_a_line() -> Self {
        Self { last_logged: Some((String::new(), Instant::now())) }
    }

    /// Shows the lines of `layout` on a terminal. A log gets `line` instead, unless that repeats the last one, or comes
    /// within `log_every` of it.
    pub fn show_block(
        &mut self,
        layout: impl FnOnce(Window) -> Vec<Line>,
        line: &str,
        log_every: Duration,
    ) {
        if can_draw_block() {
            draw(layout);
            return;
        }
        if let Some((last_line, logged_at)) = &self.last_logged
            && (last_line == line || logged_at.elapsed() < log_every)
        {
            return;
        }
        self.say(line);
    }

    /// The same for a single sentence.
    pub fn show(&mut self, line: &str, log_every: Duration) {
        let layout = |room: Window| {
            let text = shorten_end(line, MAX_LINE_LEN);
            let mut lines = sentence(&Line::default(), Tone::Plain, &text, room.columns);
            lines.truncate(room.rows);
            lines
        };
        self.show_block(layout, line, log_every);
    }

    /// Writes a line that stays.
    pub fn say(&mut self, line: &str) {
        print_error_line(shorten_end(line, MAX_LINE_LEN));
        self.last_logged = Some((line.to_owned(), Instant::now()));
    }
}

fn draw(layout: impl FnOnce(Window) -> Vec<Line>) {
    let window = Stream::Error.window();
    // The margin keeps the terminal from scrolling the cursor out of view.
    let room = Window::terminal(window.columns - 1, window.rows.saturating_sub(2).max(1));
    let lines = layout(room);
    // The window may have become narrower since its size was read.
    let mut drawing = without_wrapping(&Stream::Error.render(&lines)) + "\r";
    if lines.len() > 1 {
        drawing += &format!("\x1b[{}A", lines.len() - 1);
    }
    draw_block(drawing);
}
