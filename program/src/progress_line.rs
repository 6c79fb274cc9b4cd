//! The last line on standard error, which shows the progress of a test. It is updated in place on a terminal; a log
//! gets a new line from time to time.

use std::io::{Write, stderr};
use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::terminal::{harmless, print_error_line};
use crate::terminal_text::supports_escape_codes;
use crate::without_commands;

/// Moves a terminal's cursor to the start of its line, and clears the line.
const REMOVE_LINE: &str = "\r\x1b[K";

/// The maximum length of a line, which may quote long messages from runners.
const LONGEST_LINE: usize = 2000;

/// A *sign of life* is a line that shows the user that `tminus` is still waiting.
const FIRST_SIGN_OF_LIFE_AFTER: Duration = Duration::from_secs(5);
const SIGN_OF_LIFE_EVERY: Duration = Duration::from_secs(60);

/// Writes a runner's output to standard error, in place of the progress line. That line returns with its next update.
pub fn write_error_text(text: &[u8]) {
    if !text.is_empty() {
        remove_line();
        let text = String::from_utf8_lossy(text);
        // A build server would execute commands in the output, such as `::error::` on GitHub.
        let safe_text = without_commands(&text);
        // If this fails, the text is still in the runner's log.
        let _ = stderr().write_all(safe_text.as_bytes());
    }
}

/// Removes the progress line if standard error is a terminal, where it is the last line.
pub(crate) fn remove_line() {
    if supports_escape_codes(&stderr()) {
        let _ = write!(stderr(), "{REMOVE_LINE}");
    }
}

/// Waits for something that may take minutes. Prints a line after some seconds and then every minute, so that the user
/// knows that it is still waiting.
pub async fn with_signs_of_life<T>(
    waiting: impl Future<Output = T>,
    line: impl Fn() -> String,
) -> T {
    let mut waiting = pin!(waiting);
    let mut delay = FIRST_SIGN_OF_LIFE_AFTER;
    loop {
        tokio::select! {
            output = &mut waiting => return output,
            () = sleep(delay) => print_error_line(line()),
        }
        delay = SIGN_OF_LIFE_EVERY;
    }
}

/// Shows the progress, and remembers the last line that it wrote.
#[derive(Debug, Default)]
pub struct ProgressLine {
    last: Option<LastLine>,
    /// Whether the last line is on a terminal, where the next one replaces it.
    is_replaceable: bool,
}

#[derive(Debug)]
struct LastLine {
    text: String,
    written_at: Instant,
}

impl ProgressLine {
    /// Shows a line that the next one replaces. In a log, where lines stay, it is skipped if it repeats the last one or
    /// comes within `log_every` of it.
    pub fn show(&mut self, line: &str, log_every: Duration) {
        // The line may quote a runner, so remove control characters and commands for build servers.
        let line = shortened(harmless(line));
        let is_terminal = supports_escape_codes(&stderr());
        if let Some(last) = &self.last {
            let is_too_soon = !is_terminal && last.written_at.elapsed() < log_every;
            if last.text == line || is_too_soon {
                return;
            }
        }
        if is_terminal {
            // Cut off a line that is wider than the terminal, because only the last row of a wrapped line could be
            // removed.
            let stop_wrapping = "\x1b[?7l";
            let wrap_again = "\x1b[?7h";
            let _ = write!(stderr(), "{REMOVE_LINE}{stop_wrapping}{line}{wrap_again}");
            self.is_replaceable = true;
        } else {
            print_error_line(&line);
        }
        self.last = Some(LastLine { text: line, written_at: Instant::now() });
    }

    /// Writes a permanent line, which the next progress line does not replace.
    pub fn say(&mut self, line: &str) {
        let line = harmless(line);
        self.clear();
        print_error_line(&line);
        self.last = Some(LastLine { text: line, written_at: Instant::now() });
    }

    /// Removes the progress line from the terminal. Lines in a log, and those from `say`, are kept.
    pub fn clear(&mut self) {
        if self.is_replaceable {
            let _ = write!(stderr(), "{REMOVE_LINE}");
            self.is_replaceable = false;
        }
    }
}

/// Cuts a line off after `LONGEST_LINE` characters.
fn shortened(mut line: String) -> String {
    if let Some((byte_offset, _char)) = line.char_indices().nth(LONGEST_LINE) {
        line.replace_range(byte_offset.., "…");
    }
    line
}
