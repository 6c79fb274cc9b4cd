//! What k6 writes to a terminal: text with colours, and several progress lines, which k6 redraws ten times a second.

use std::env;
use std::io::IsTerminal;

use anstream::adapter::strip_str;

/// How each progress line ends. k6 ends all other lines with `\x1b[0K\n`, so the missing `0` identifies progress.
const END_OF_PROGRESS: &[u8] = b"\x1b[K\n";
/// The beginning of the escape sequence that moves the cursor up before k6 redraws its progress. The number of lines
/// and an `A` complete it, as in `\r\x1b[J\x1b[3A`.
const CURSOR_UP_PREFIX: &[u8] = b"\r\x1b[J\x1b[";

/// Whether this is a terminal that supports escape sequences, for example for colours. Like k6, this excludes
/// `TERM=dumb`, which Emacs and some build servers set.
pub fn supports_escape_codes(output: &impl IsTerminal) -> bool {
    let is_dumb = env::var_os("TERM").is_some_and(|name| name == "dumb");
    output.is_terminal() && !is_dumb
}

/// Makes a terminal cut off the lines of this text at its edge, so that each takes up exactly one row.
pub fn without_wrapping(text: &str) -> String {
    format!("\x1b[?7l{text}\x1b[?7h")
}

/// Whether a line shows progress.
pub fn is_progress(line: &[u8]) -> bool {
    line.ends_with(END_OF_PROGRESS)
}

/// Whether this is the empty line with which k6 begins each block of progress lines.
pub fn begins_progress(line: &[u8]) -> bool {
    without_cursor_up(line) == END_OF_PROGRESS
}

/// Removes the escape sequence that moves the cursor up from the beginning of a line.
pub fn without_cursor_up(line: &[u8]) -> &[u8] {
    let Some(after_prefix) = line.strip_prefix(CURSOR_UP_PREFIX) else {
        return line;
    };
    match after_prefix.iter().position(|byte| *byte == b'A') {
        Some(end_of_sequence) => &after_prefix[end_of_sequence + 1..],
        None => line,
    }
}

/// A line as plain text for a log: without colours, and without text that k6 has overwritten.
pub fn plain_text(line: &str) -> String {
    let mut text = without_escape_sequences(line);
    // Keep what follows the last `\r`, because it overwrites the text before it. A `\r` at the very end does not count,
    // because it is part of the line break.
    match text.trim_end().rfind('\r') {
        Some(position) => text.split_off(position + 1),
        None => text,
    }
}

/// A text without escape sequences, such as `\x1b[36m` for a colour.
pub fn without_escape_sequences(line: &str) -> String {
    strip_str(line).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_progress_are_told_apart() {
        for (line, progress, begins, text) in [
            ("\x1b[K\n", true, true, "\n"),
            ("\r\x1b[J\x1b[13A\x1b[K\n", true, true, "\r\n"),
            ("default [==\x1b[2m--\x1b[22m]\x1b[K\n", true, false, "default [==--]\n"),
            ("\x1b[0K\n", false, false, "\n"),
            (
                "Init [0%]\x1b[0K\r\x1b[36mINFO\x1b[0m[0000] é\x1b[0K\n",
                false,
                false,
                "INFO[0000] é\n",
            ),
            ("\x1b[", false, false, ""),
            ("\x1b]8;;http://a\x1b\\link\x1b]8;;\x1b\\\t", false, false, "link\t"),
        ] {
            assert_eq!(is_progress(line.as_bytes()), progress, "{line:?}");
            assert_eq!(begins_progress(line.as_bytes()), begins, "{line:?}");
            assert_eq!(plain_text(line), text, "{line:?}");
        }
    }
}
