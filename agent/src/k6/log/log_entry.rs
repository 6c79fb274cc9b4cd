//! Parses an entry of k6's log, in any of its three forms: text, JSON, or text for a terminal.

use std::collections::BTreeMap;
use std::str::Chars;

use program::terminal_text::without_escape_sequences;
use program::url_text::without_url_secrets;
use protocol::ErrorSource;
use serde_json::Value;

/// The fields that can follow a message. On a terminal, k6 does not quote the message, so they mark its end.
const FIELDS_AFTER_MESSAGE: [&str; 5] =
    [" error=", " executor=", " hint=", " scenario=", " source="];
/// Each frame of a stack trace begins with this.
const BEFORE_FRAME: &str = "\n\tat ";
/// k6 puts one of these beside the script's words.
const SIGNS_OF_SCRIPT: [&str; 5] = [
    BEFORE_FRAME,
    "Uncaught (in promise)",
    "test aborted",
    "test marked as failed",
    "Error executing ",
];
/// How many characters of a message [`short_line`] keeps.
const MAX_MESSAGE_LEN: usize = 700;

/// An entry in k6's log.
#[derive(Debug)]
pub struct Entry {
    /// Such as `level` and `msg`.
    fields: BTreeMap<String, String>,
}

impl Entry {
    /// Reads an entry as text or as JSON, which always takes one line. None for any other line.
    pub fn read_line(line: &str) -> Option<Self> {
        let fields = read_json(line).or_else(|| read_text(line))?;
        fields.contains_key("msg").then_some(Self { fields })
    }

    /// Reads `ERRO[0012] could not write            error="no such file"`. The message may have several lines.
    pub fn read_error_on_terminal(text: &str) -> Option<Self> {
        let seconds_and_message = text.strip_prefix("ERRO[")?;
        let (_seconds, message_and_fields) = seconds_and_message.split_once("] ")?;
        let end_of_message =
            start_of_fields(message_and_fields).unwrap_or(message_and_fields.len());
        let (message, text_of_fields) = message_and_fields.split_at(end_of_message);
        let mut fields = read_fields(text_of_fields.trim_end());
        fields.insert("level".to_owned(), "error".to_owned());
        fields.insert("msg".to_owned(), message.to_owned());
        Some(Self { fields })
    }

    /// Empty if the entry has no such field.
    fn field(&self, name: &str) -> &str {
        self.fields.get(name).map_or("", String::as_str)
    }

    pub fn is_error(&self) -> bool {
        self.field("level") == "error"
    }

    pub fn source(&self) -> ErrorSource {
        if self.field("source") == "console" {
            ErrorSource::Console
        } else if self.fields.contains_key("executor") && !self.has_cause_in_k6() {
            ErrorSource::Exception
        } else {
            ErrorSource::K6
        }
    }

    /// An executor gives its own errors a cause, as when it cannot add a VU. It logs an iteration's error as it is.
    fn has_cause_in_k6(&self) -> bool {
        self.fields.contains_key("error") && self.field("source") != "stacktrace"
    }

    /// The message as one line, without its stack trace.
    pub fn message(&self) -> String {
        let before_stack_trace = self.field("msg").split(BEFORE_FRAME).next();
        plain_line(&self.with_cause(before_stack_trace.unwrap_or_default()))
    }

    /// The message with its stack trace.
    pub fn whole_message(&self) -> String {
        self.with_cause(self.field("msg"))
    }

    /// Adds the error that caused a message, such as `no such file` to `could not write`.
    fn with_cause(&self, message: &str) -> String {
        match self.field("error") {
            "" => message.to_owned(),
            cause => format!("{}: {cause}", message.trim_end()),
        }
    }

    /// Whether the script has logged or thrown any of this.
    pub fn is_from_script(&self) -> bool {
        let message = self.whole_message();
        self.source() != ErrorSource::K6
            || self.field("source") == "stacktrace"
            || self.field("hint").contains("script exception")
            || SIGNS_OF_SCRIPT.iter().any(|sign| message.contains(sign))
    }

    pub fn place(&self) -> Option<String> {
        place_in(self.field("msg"))
    }
}

/// Where an error's stack trace leaves the user's files, such as `orders.js:12`. None without a stack trace.
pub fn place_in(error: &str) -> Option<String> {
    // The only frame of `exec.test.abort()` is in the line of its message.
    let frames = error
        .split_once(BEFORE_FRAME)
        .map_or(error, |(_message, frames)| frames);
    // Skip the frames of k6 itself, and of modules from the internet.
    let mut in_files = frames
        .split_whitespace()
        .filter(|word| word.contains("file://"));
    // Such as `(file:///tests/orders.js:12:24(3))`.
    in_files.find_map(|frame| {
        let (_directory, file_and_position) = frame.rsplit_once('/')?;
        let (file_and_line, _column) = file_and_position.rsplit_once(':')?;
        let (_file, line) = file_and_line.rsplit_once(':')?;
        line.parse::<u32>()
            .is_ok()
            .then(|| file_and_line.to_owned())
    })
}

/// The message in a line of k6's log, such as `Error: no such product at file:///script.js:1:34(3)`, and the error that
/// caused it. The whole line if it is not from k6's log.
pub fn logged_message(line: &str) -> String {
    match Entry::read_line(line).or_else(|| Entry::read_error_on_terminal(line)) {
        Some(entry) => short_line(&entry.whole_message()),
        None => short_line(line),
    }
}

pub fn short_line(text: &str) -> String {
    plain_line(text).chars().take(MAX_MESSAGE_LEN).collect()
}

/// Removes line breaks, the colours that a script can log, and the secrets in URLs.
fn plain_line(text: &str) -> String {
    without_url_secrets(&without_escape_sequences(text))
}

/// Where the fields begin in an entry for a terminal. They follow the last line of the message. None if it has none.
pub fn start_of_fields(text: &str) -> Option<usize> {
    // The script's own text may look like fields, but its entries end with this one.
    if let Some(message) = text.trim_end().strip_suffix(" source=console") {
        return Some(message.len());
    }
    let start_of_last_line = text.trim_end().rfind('\n').unwrap_or(0);
    let last_line = &text[start_of_last_line..];
    let positions = FIELDS_AFTER_MESSAGE
        .iter()
        .filter_map(|field| last_line.find(field));
    Some(start_of_last_line + positions.min()?)
}

/// Reads `{"error":"no such file","level":"error","msg":"could not write"}`.
fn read_json(line: &str) -> Option<BTreeMap<String, String>> {
    let values: BTreeMap<String, Value> = serde_json::from_str(line).ok()?;
    let fields = values.into_iter().filter_map(|(name, value)| match value {
        Value::String(text) => Some((name, text)),
        _ => None,
    });
    Some(fields.collect())
}

/// Reads `time="2026-01-01T00:00:00Z" level=error msg="could not write" error="no such file"`.
fn read_text(line: &str) -> Option<BTreeMap<String, String>> {
    if !line.starts_with("time=") {
        return None;
    }
    let mut fields = read_fields(line.trim_end());
    // k6 leaves out an empty message.
    fields.entry("msg".to_owned()).or_default();
    Some(fields)
}

/// Reads fields such as `msg="could not write" source=console`.
fn read_fields(text: &str) -> BTreeMap<String, String> {
    let mut fields = BTreeMap::new();
    let mut rest = text;
    while let Some((before, value_and_rest)) = rest.split_once('=') {
        // The field's name is the last word before the `=`.
        let name = before.rsplit(' ').next().unwrap_or_default();
        let (value, after_value) = read_value(value_and_rest);
        fields.insert(name.to_owned(), value);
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

/// Decodes the escape sequence after a `\`, such as `x1b`. None if the character should be dropped.
fn read_escaped(chars: &mut Chars) -> Option<char> {
    let hex_digit_count = match chars.next()? {
        'x' => 2,
        'u' => 4,
        'U' => 8,
        'n' => return Some('\n'),
        't' => return Some('\t'),
        'r' | 'v' | 'f' => return Some(' '),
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
    use super::*;

    #[test]
    fn only_the_error_of_an_iteration_is_an_exception() {
        for (fields, expected) in [
            (r#"msg="Error: no cart" executor=a source=stacktrace"#, ErrorSource::Exception),
            (r#"msg="Uncaught (in promise) no cart" executor=a"#, ErrorSource::Exception),
            (
                r#"msg="Cannot get a VU from the buffer" error=timeout executor=a"#,
                ErrorSource::K6,
            ),
        ] {
            let entry = Entry::read_line(&format!("time=a level=error {fields}")).unwrap();
            assert_eq!(entry.source(), expected, "{fields}");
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
}
