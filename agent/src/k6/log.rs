//! Copies k6's output to the agent's output, and finds errors in it, which k6's API does not report.
//!
//! k6's output is copied unchanged, except for the progress that k6 prints while it is paused. Without the agent, k6
//! would not be paused, and the user would not see that progress.

use std::collections::BTreeMap;
use std::str::Chars;

use program::terminal_text::{
    begins_progress, is_progress, plain_text, without_going_back, without_terminal_commands,
};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};

use crate::clock::ResumedAt;

/// Each line with an error contains one of these.
const ERROR_MARKS: [&str; 5] = [
    // In a text log.
    "level=error",
    // On a terminal.
    "ERRO[",
    // In a JSON log.
    r#""level":"error""#,
    // Go writes these two when k6 crashes.
    "panic: ",
    "fatal error: ",
];
/// The first line of each entry in k6's log contains one of these: as text, as JSON, or on a terminal.
const LOG_MARKS: [&str; 6] = [" level=", r#""level":"#, "DEBU[", "INFO[", "WARN[", "ERRO["];
/// Each error that ended an iteration contains one of these, as text or as JSON. That sets it apart from errors
/// that the script logs with `console.error`, which do not name an executor.
const EXCEPTION_MARKS: [&str; 2] = [" executor=", r#""executor":"#];
/// The fields that can follow a message. On a terminal, k6 does not quote the message, so they mark its end.
const FIELDS_AFTER_MESSAGE: [&str; 5] =
    [" error=", " executor=", " hint=", " scenario=", " source="];
/// What k6 logs when a threshold with abortOnFail stops it early.
const ABORT_ON_FAIL: &str = "abortOnFail enabled";
/// What k6 logs when the script calls `exec.test.fail()`.
const MARKED_AS_FAILED: &str = "test marked as failed";
/// How many errors are kept. With [`LONGEST_ERROR`], they fit into the 4 kB of a Kubernetes termination message.
const KEPT_ERRORS: usize = 5;
/// How many characters of an error are kept.
const LONGEST_ERROR: usize = 700;

/// The errors in k6's log.
#[derive(Debug, Default)]
pub struct LoggedErrors {
    /// The last errors, the newest first.
    pub errors: Vec<String>,
    /// The last lines that do not look like k6's log, the newest first. If k6 cannot start, they may say why.
    pub other_lines: Vec<String>,
    /// Whether a line says that a threshold with abortOnFail stopped k6. A script could log such a line, too.
    pub mentions_abort_on_fail: bool,
    /// Whether a line says that the script called `exec.test.fail()`.
    pub mentions_test_fail: bool,
    /// How many iterations threw an exception. k6 logs an entry for each, and has no metric for their number.
    pub exceptions: u64,
    /// Whether the current log entry is an error that may still turn out to be an exception. On a terminal, an entry
    /// can span several lines, and only the last one contains the [`EXCEPTION_MARKS`].
    may_be_exception: bool,
}

impl LoggedErrors {
    /// Counts the next line of k6's output if it shows an exception, and keeps it if it may explain a failure.
    fn read_line(&mut self, line: &str) {
        let contains_any = |marks: &[&str]| marks.iter().any(|mark| line.contains(mark));
        let has_log_level = contains_any(&LOG_MARKS);
        let is_abort_on_fail = line.contains(ABORT_ON_FAIL);
        if is_abort_on_fail {
            self.mentions_abort_on_fail = true;
        }
        if line.contains(MARKED_AS_FAILED) {
            self.mentions_test_fail = true;
        }
        let is_error = is_abort_on_fail || contains_any(&ERROR_MARKS);
        let begins_entry = has_log_level || is_error;
        if begins_entry {
            self.may_be_exception = is_error;
        }
        if self.may_be_exception && contains_any(&EXCEPTION_MARKS) {
            self.exceptions += 1;
            // Count the entry only once.
            self.may_be_exception = false;
        }
        let is_empty = line.trim().is_empty();
        if is_error {
            keep_newest(&mut self.errors, line);
        } else if !has_log_level && !is_empty {
            self.keep_other_line(line);
        }
    }

    /// Keeps a line that does not look like k6's log, for example with `--log-format=raw`.
    fn keep_other_line(&mut self, line: &str) {
        // The lines of a stack trace begin with a tab, and belong to the message before them.
        let is_stack_trace_line = line.starts_with('\t');
        if is_stack_trace_line && let Some(newest) = self.other_lines.first_mut() {
            // `logged_message` collapses the whitespace, and limits the length.
            *newest = logged_message(&format!("{newest} {line}"));
        } else {
            keep_newest(&mut self.other_lines, line);
        }
    }
}

/// Puts a line's message before the `kept` ones, and drops the oldest if there are too many.
fn keep_newest(kept: &mut Vec<String>, line: &str) {
    kept.insert(0, logged_message(line));
    kept.truncate(KEPT_ERRORS);
}

/// Copies k6's standard output, or everything that it writes to a terminal.
pub struct StdoutReader {
    logged: LoggedErrors,
    /// Unset while k6 is paused. The agent sets it when it resumes k6.
    resumed_at: ResumedAt,
    /// Whether the previous line was left out of the copy, because it shows the progress of a paused k6.
    is_previous_line_hidden: bool,
}

impl StdoutReader {
    pub fn new(resumed_at: ResumedAt) -> Self {
        Self {
            logged: LoggedErrors::default(),
            resumed_at,
            is_previous_line_hidden: false,
        }
    }

    /// Copies the output to its end, and returns the errors in it. It contains k6's log only on a terminal, or if the
    /// user sends the log to standard output.
    pub async fn copy(mut self, stdout: impl AsyncRead + Unpin) -> LoggedErrors {
        copy_lines(stdout, tokio::io::stdout(), |line| self.read_line(line)).await;
        self.logged
    }

    /// Collects any error in the line. Empties the line if it shows the progress of a paused k6.
    fn read_line(&mut self, line: &mut Vec<u8>) {
        // A line that is not UTF-8 counts as empty text, so nothing below matches its content.
        let text = plain_text(str::from_utf8(line).unwrap_or_default());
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
            *line = without_going_back(line).to_owned();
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
pub async fn copy_stderr(stderr: impl AsyncRead + Unpin) -> LoggedErrors {
    let mut logged = LoggedErrors::default();
    copy_lines(stderr, tokio::io::stderr(), |line| {
        logged.read_line(&String::from_utf8_lossy(line));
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

/// The message in a line of k6's log, such as `Error: no such product at file:///script.js:1:34(3)`, and the error that
/// caused it. The whole line if it is not from k6's log.
pub fn logged_message(line: &str) -> String {
    let entry = read_json(line)
        .or_else(|| read_text(line))
        .or_else(|| read_text_on_terminal(line));
    let text = match entry {
        Some(Entry { message, error: Some(error) }) => format!("{message}: {error}"),
        Some(Entry { message, error: None }) => message,
        None => line.to_owned(),
    };
    // Make it one plain line: remove the colours that a script can log, and the line breaks of a stack trace.
    let colourless = without_terminal_commands(&text);
    let words: Vec<&str> = colourless.split_whitespace().collect();
    words.join(" ").chars().take(LONGEST_ERROR).collect()
}

/// An entry in k6's log.
struct Entry {
    message: String,
    /// Such as `open a.json: no such file or directory`, if the message is `could not write the summary`.
    error: Option<String>,
}

/// Reads `{"error":"no such file","level":"error","msg":"could not write"}`.
fn read_json(line: &str) -> Option<Entry> {
    let entry: Value = serde_json::from_str(line).ok()?;
    let field = |name: &str| entry[name].as_str().map(str::to_owned);
    Some(Entry { message: field("msg")?, error: field("error") })
}

/// Reads `time="2026-01-01T00:00:00Z" level=error msg="could not write" error="no such file"`.
fn read_text(line: &str) -> Option<Entry> {
    if !line.contains(" level=") {
        return None;
    }
    let mut fields = read_fields(line);
    Some(Entry { message: fields.remove("msg")?, error: fields.remove("error") })
}

/// Reads `ERRO[0012] could not write            error="no such file"`.
fn read_text_on_terminal(line: &str) -> Option<Entry> {
    let (_, seconds_and_message) = line.split_once("ERRO[")?;
    let (_seconds, message_and_fields) = seconds_and_message.split_once("] ")?;
    // The message is not quoted, so it ends where the first known field begins.
    let mut end_of_message = message_and_fields.len();
    for field in FIELDS_AFTER_MESSAGE {
        if let Some(start_of_field) = message_and_fields.find(field) {
            end_of_message = end_of_message.min(start_of_field);
        }
    }
    let (message, fields) = message_and_fields.split_at(end_of_message);
    Some(Entry {
        // The line is padded with spaces up to the fields.
        message: message.trim_end().to_owned(),
        error: read_fields(fields).remove("error"),
    })
}

/// Reads fields such as `msg="could not write" source=console`.
fn read_fields(text: &str) -> BTreeMap<&str, String> {
    let mut fields = BTreeMap::new();
    let mut rest = text;
    while let Some((before, value_and_rest)) = rest.split_once('=') {
        // The field's name is the last word before the `=`.
        let name = before.rsplit(' ').next().unwrap_or_default();
        let (value, after_value) = read_value(value_and_rest);
        fields.insert(name, value);
        rest = after_value;
    }
    fields
}

/// Reads the value at the start of `text`, which is either quoted or a single word. Returns it and the remaining text.
fn read_value(text: &str) -> (String, &str) {
    if let Some(after_opening_quote) = text.strip_prefix('"') {
        return unquote(after_opening_quote);
    }
    let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
    (word.to_owned(), rest)
}

/// Reads a Go string literal, starting after its opening quote. Returns its content and the text after the closing
/// quote.
fn unquote(text: &str) -> (String, &str) {
    let mut unquoted = String::new();
    let mut chars = text.chars();
    while let Some(char) = chars.next() {
        match char {
            '"' => break,
            '\\' => {
                if let Some(decoded) = read_escaped(&mut chars) {
                    unquoted.push(decoded);
                }
            }
            _ => unquoted.push(char),
        }
    }
    (unquoted, chars.as_str())
}

/// Decodes the escape sequence after a `\`, such as `x1b`. Line breaks and tabs become spaces. None if the character
/// should be dropped.
fn read_escaped(chars: &mut Chars) -> Option<char> {
    let hex_digit_count = match chars.next()? {
        'x' => 2,
        'u' => 4,
        'U' => 8,
        'n' | 'r' | 't' | 'v' | 'f' => return Some(' '),
        // A beep, and a backspace.
        'a' | 'b' => return None,
        quote_or_backslash => return Some(quote_or_backslash),
    };
    let digits: String = chars.take(hex_digit_count).collect();
    let code_point = u32::from_str_radix(&digits, 16).ok()?;
    char::from_u32(code_point)
}

#[cfg(test)]
mod tests {
    use chrono::Utc;

    use super::*;
    use crate::clock::Bounds;

    #[test]
    fn an_exception_is_found_in_any_form_of_the_log() {
        for log in [
            r#"time="a" level=error msg="Error: boom\n\tat a.js:1\n" executor=shared-iterations source=stacktrace"#,
            r#"{"executor":"shared-iterations","level":"error","msg":"Error: boom","time":"a"}"#,
            "ERRO[0002] Error: boom\n\tat a.js:1  executor=shared-iterations source=stacktrace",
        ] {
            let mut logged = LoggedErrors::default();
            for line in format!("{log}\nINFO[0002] an executor=a   source=console").lines() {
                logged.read_line(line);
            }
            assert_eq!(logged.exceptions, 1, "{log}");
            assert!(logged.errors[0].starts_with("Error: boom"), "{logged:?}");
        }
    }

    #[test]
    fn an_error_is_in_one_line_in_any_form_of_the_log() {
        for (line, expected) in [
            (
                r#"time="a" level=error msg="Error: no \"a\"\n\tat a.js:1\n" source=stacktrace"#,
                r#"Error: no "a" at a.js:1"#,
            ),
            (
                r#"time="a" level=error msg="Error: \x1b[31mno st\u00f6ck\x1b[0m \a\\ left=1" source=stacktrace"#,
                r"Error: no stöck \ left=1",
            ),
            (r#"time="a" level=error msg=boom source=console"#, "boom"),
            (
                r#"time="a" level=error msg="cannot write" error="- open a:\n\tno such file""#,
                "cannot write: - open a: no such file",
            ),
            (
                r#"{"error":"no such file","level":"error","msg":"\u001b[31mcannot write\u001b[0m"}"#,
                "cannot write: no such file",
            ),
            ("ERRO[0012] no account                            source=console", "no account"),
            (
                r#"ERRO[0012] cannot write                          error="no such file""#,
                "cannot write: no such file",
            ),
            ("panic: no = sign", "panic: no = sign"),
        ] {
            assert_eq!(logged_message(line), expected, "{line}");
        }
    }

    #[test]
    fn a_stack_trace_belongs_to_its_message() {
        let mut logged = LoggedErrors::default();
        for line in ["a.js", "Error: \x1b[31mno file\x1b[0m", "\tat a.js:1", "\tat a.js:3", ""] {
            logged.read_line(line);
        }
        assert_eq!(logged.other_lines, ["Error: no file at a.js:1 at a.js:3", "a.js"]);
    }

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
        let mut reader = StdoutReader::new(resumed_at.clone());
        let mut read = |line: &str| {
            let mut line = line.as_bytes().to_vec();
            reader.read_line(&mut line);
            String::from_utf8(line).expect("it was text")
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
            is_error_known: true,
            machine_time: now,
            is_machine_exact: false,
            error_parts: Default::default(),
        });
        assert_eq!(read("Run [==] paused\x1b[K\n"), "");
        assert_eq!(read("\r\x1b[J\x1b[2A\x1b[K\n"), "\x1b[K\n");
        assert_eq!(read("running\x1b[K\n"), "running\x1b[K\n");
        assert_eq!(read("\r\x1b[J\x1b[2A\x1b[K\n"), "\r\x1b[J\x1b[2A\x1b[K\n");
    }
}
