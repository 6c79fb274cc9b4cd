//! Writes to standard output and standard error.
//!
//! Unlike `print!` and `eprintln!`, these functions do not panic if the output is closed, as after `| head`. This
//! program must then keep running, because the runners still need it.
//!
//! The text may quote runners, which are not trusted. It must not contain escape codes for the terminal, or commands
//! that a build server would execute, such as `::error::` on GitHub or `##teamcity[…]`.

use std::fmt::Display;
use std::io::{self, Write};

use serde_json::Value;
use tracing::warn;

use crate::without_commands;

/// Writes a text to standard output unchanged. For text that may quote runners, use [`print_text`].
pub fn print(text: &str) {
    let mut stdout = io::stdout();
    // Without the flush, a last line without a line break would wait, and standard error could overtake it.
    if let Err(error) = stdout
        .write_all(text.as_bytes())
        .and_then(|()| stdout.flush())
    {
        warn!("standard output cannot be written: {error}");
    }
}

/// Writes a text to standard output, without escape codes or build server commands.
pub fn print_text(text: &str) {
    print(&harmless(text));
}

/// Writes a line of JSON to standard output.
pub fn print_json(value: &Value) {
    // Escape `##`, because a build server may execute what follows it. `\u0023` is JSON's escape for `#`.
    // It is valid wherever `#` appears, because that can only be inside a string.
    let json = value.to_string().replace("##", "\\u0023\\u0023");
    print(&format!("{json}\n"));
}

/// Writes a line to standard error, without escape codes or build server commands.
pub fn print_error_line(line: impl Display) {
    // If this fails, there is nowhere left to report it.
    let _ = writeln!(io::stderr(), "{}", harmless(&line.to_string()));
}

/// Makes multi-line text harmless for terminals and build servers.
pub fn harmless(text: &str) -> String {
    without_commands(&printable(text)).into_owned()
}

/// Removes all control characters except line breaks. This disables escape codes, which begin with such a character.
pub fn printable(text: &str) -> String {
    text.chars()
        .filter(|char| !char.is_control() || *char == '\n')
        .collect()
}
