//! Copies k6's output to the agent's output, and has each line searched for errors.
//!
//! k6's output is copied unchanged, except for the progress that k6 prints while it is paused. Without the agent, k6
//! would not be paused, and the user would not see that progress.

pub mod errors_in_log;
pub mod k6_error;
pub mod k6_terminal;
pub mod log_entry;

use program::terminal_text::{begins_progress, is_progress, plain_text, without_cursor_up};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};

use super::log::errors_in_log::ErrorsInLog;
use crate::clock::ResumedAt;

/// What k6 prints while it lingers, without a line break. It waits for the agent, and not for the user.
const ASKS_FOR_CTRL_C: &[u8] =
    b"The test is done, but --linger was enabled, so k6 is waiting for Ctrl+C to continue...";

/// Copies k6's standard output, or everything that it writes to a terminal.
pub struct StdoutReader {
    logged: ErrorsInLog,
    /// Unset while k6 is paused. The agent sets it when it resumes k6.
    resumed_at: ResumedAt,
    /// Whether the previous line was left out of the copy, because it shows the progress of a paused k6.
    is_previous_line_hidden: bool,
}

impl StdoutReader {
    pub fn new(logged: ErrorsInLog, resumed_at: ResumedAt) -> Self {
        Self { logged, resumed_at, is_previous_line_hidden: false }
    }

    /// Copies the output to its end, and returns the errors in it. It contains k6's log only on a terminal, or if the
    /// user sends the log to standard output.
    pub async fn copy(mut self, stdout: impl AsyncRead + Unpin) -> ErrorsInLog {
        copy_lines(stdout, tokio::io::stdout(), |line| self.read_line(line)).await;
        self.logged
    }

    /// Collects any error in the line. Empties the line if it shows the progress of a paused k6.
    fn read_line(&mut self, line: &mut Vec<u8>) {
        if line.starts_with(ASKS_FOR_CTRL_C) {
            line.drain(..ASKS_FOR_CTRL_C.len());
        }
        let text = plain_text(&String::from_utf8_lossy(line));
        // Check the raw line, because only an escape sequence at its end marks it as progress.
        let is_progress_on_terminal = is_progress(line);
        if !is_progress_on_terminal {
            self.logged.read_line(&text);
        }
        let is_paused = self.resumed_at.get().is_none();
        // On a terminal, k6 draws its progress as a block of lines, and later moves the cursor up by their number to
        // redraw it. The first line therefore decides whether the whole block is hidden.
        let begins_progress_block = begins_progress(line);
        let continues_progress_block = is_progress_on_terminal && !begins_progress_block;
        let is_hidden = if begins_progress_block {
            is_paused
        } else if continues_progress_block {
            self.is_previous_line_hidden
        } else {
            is_paused && is_progress_while_paused(&text, self.is_previous_line_hidden)
        };
        if is_hidden {
            line.clear();
        } else if self.is_previous_line_hidden {
            // Remove k6's command to move the cursor up. The block that it wants to overwrite was hidden, so it would
            // overwrite other text.
            *line = without_cursor_up(line).to_owned();
        }
        self.is_previous_line_hidden = is_hidden;
    }
}

/// Whether a line shows the progress of a paused k6 that has no terminal. Each second, it prints `Run … paused`, then a
/// line such as `default [ 0% ]` for each scenario, and an empty line.
///
/// `last_was_progress`: whether the previous line showed such progress.
fn is_progress_while_paused(line: &str, last_was_progress: bool) -> bool {
    let is_beginning = line.starts_with("Run ") && line.ends_with("paused\n");
    let is_scenario = line.contains("% ]");
    let is_empty = line == "\n";
    is_beginning || (last_was_progress && (is_scenario || is_empty))
}

/// Copies k6's standard error, where k6 usually writes its log.
pub async fn copy_stderr(stderr: impl AsyncRead + Unpin, mut logged: ErrorsInLog) -> ErrorsInLog {
    copy_lines(stderr, tokio::io::stderr(), |line| {
        logged.read_line(&String::from_utf8_lossy(line));
        // The agent's own log follows, and must begin on a new line.
        if !line.ends_with(b"\n") {
            line.push(b'\n');
        }
    })
    .await;
    logged
}

/// Copies a stream to its end. `edit` is called with each line before it is copied, and may change it.
async fn copy_lines(
    from: impl AsyncRead + Unpin,
    to: impl AsyncWrite + Unpin,
    mut edit: impl FnMut(&mut Vec<u8>),
) {
    let mut from = BufReader::new(from);
    let mut to = BufWriter::new(to);
    let mut line = Vec::new();
    while let Ok(length) = from.read_until(b'\n', &mut line).await {
        if length == 0 {
            break;
        }
        edit(&mut line);
        // An error means that the agent's own output is closed. Keep reading k6's output to its end, because k6 would
        // exit early otherwise.
        let _ = to.write_all(&line).await;
        // Flush only when no more input is waiting. Each flush wakes another thread, and doing that for every line can
        // cost more CPU time than the test itself.
        if from.buffer().is_empty() {
            let _ = to.flush().await;
        }
        line.clear();
    }
}

#[cfg(test)]
mod tests {
    use chrono::Utc;

    use super::*;
    use crate::clock::Bounds;

    #[test]
    fn the_progress_of_a_paused_k6_is_found() {
        let mut is_progress = false;
        for (line, expected) in [
            ("default   [   0% ]\n", false),
            ("\n", false),
            ("Run       [ 100% ] paused\n", true),
            ("default   [   0% ]\n", true),
            ("\n", true),
            ("Run       [ 100% ] paused\n", true),
            ("  TOTAL RESULTS\n", false),
            ("\n", false),
        ] {
            is_progress = is_progress_while_paused(line, is_progress);
            assert_eq!(is_progress, expected, "{line}");
        }
    }

    #[test]
    fn the_progress_on_a_terminal_begins_with_the_load() {
        let resumed_at = ResumedAt::default();
        let mut reader = StdoutReader::new(ErrorsInLog::default(), resumed_at.clone());
        let mut read = |line: &str| {
            let mut line = line.as_bytes().to_vec();
            reader.read_line(&mut line);
            String::from_utf8(line).unwrap()
        };
        assert_eq!(read("script\x1b[0K\n"), "script\x1b[0K\n");
        assert_eq!(read("\x1b[K\n"), "");
        assert_eq!(read("Run [==] paused\x1b[K\n"), "");
        assert_eq!(read("\r\x1b[J\x1b[2AINFO[0000] a\x1b[0K\n"), "INFO[0000] a\x1b[0K\n");
        assert_eq!(read("\x1b[K\n"), "");
        let now = Utc::now();
        *resumed_at.lock() = Some(Bounds {
            earliest: now,
            latest: now,
            reference: Some(protocol::ClockReference::Utc),
            machine_time: now,
            steady_time: now,
            is_machine_exact: false,
            error_parts: Default::default(),
        });
        assert_eq!(read("Run [==] paused\x1b[K\n"), "");
        assert_eq!(read("\r\x1b[J\x1b[2A\x1b[K\n"), "\x1b[K\n");
        assert_eq!(read("running\x1b[K\n"), "running\x1b[K\n");
        assert_eq!(read("\r\x1b[J\x1b[2A\x1b[K\n"), "\r\x1b[J\x1b[2A\x1b[K\n");
    }
}
