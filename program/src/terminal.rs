//! Writes to standard output and standard error.
//!
//! Unlike `print!` and `eprintln!`, these functions do not panic if the output is closed, as after `| head`. This
//! program must then keep running, because the runners still need it.
//!
//! A terminal may show a *block* of progress below the cursor. Each write erases it first, so that none of it stays.
//!
//! The text may quote runners, which are not trusted. It must not contain escape codes for the terminal, or commands
//! that a build server would execute, such as `::error::` on GitHub or `##teamcity[…]`.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::{Mutex, MutexGuard, OnceLock};

use serde_json::Value;
use tracing::warn;

use crate::lock;
use crate::without_commands;

/// Erases the cursor's line, and everything below it.
const ERASE_DOWNWARDS: &str = "\r\x1b[J";

static BLOCK: Mutex<Block> = Mutex::new(Block { drawing: String::new(), loans: 0 });
static MESSAGE_LAYOUT: OnceLock<fn(&str) -> String> = OnceLock::new();

struct Block {
    /// Draws the block, and moves the cursor back. Empty if there is none.
    drawing: String,
    /// How many [`TerminalLoan`]s exist.
    loans: usize,
}

fn block() -> MutexGuard<'static, Block> {
    lock(&BLOCK)
}

/// Replaces the block on standard error. `drawing` must leave the cursor where it was.
pub fn draw_block(drawing: String) {
    let mut block = block();
    if block.loans == 0 && block.drawing != drawing {
        let _ = io::stderr().write_all(format!("{ERASE_DOWNWARDS}{drawing}").as_bytes());
        block.drawing = drawing;
    }
}

pub fn erase_block() {
    draw_block(String::new());
}

/// While this exists, there is no block, so that another program can ask the user something.
pub struct TerminalLoan(());

pub fn lend_terminal() -> TerminalLoan {
    erase_block();
    block().loans += 1;
    TerminalLoan(())
}

impl Drop for TerminalLoan {
    fn drop(&mut self) {
        block().loans -= 1;
    }
}

/// Writes a text to standard error unchanged, above the block.
pub fn write_to_stderr(text: &str) {
    if !text.ends_with('\n') {
        erase_block();
    }
    let drawing = &block().drawing;
    let erase = if drawing.is_empty() { "" } else { ERASE_DOWNWARDS };
    // One write does not flicker. If it fails, there is nowhere left to report that.
    let _ = io::stderr().write_all(format!("{erase}{text}{drawing}").as_bytes());
}

/// Writes a runner's output to standard error.
pub fn write_error_text(text: &[u8]) {
    if !text.is_empty() {
        write_to_stderr(&without_commands(&String::from_utf8_lossy(text)));
    }
}

/// Writes a text to standard output unchanged. For text that may quote runners, use [`print_text`].
pub fn print(text: &str) {
    if text.is_empty() {
        return;
    }
    erase_block();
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
    let mut message = harmless(&line.to_string());
    if let Some(layout) = MESSAGE_LAYOUT.get() {
        message = layout(&message);
    }
    write_to_stderr(&format!("{message}\n"));
}

/// Has [`print_error_line`] pass each message through this function, which can wrap and colour it.
pub fn lay_out_messages_with(layout: fn(&str) -> String) {
    MESSAGE_LAYOUT.get_or_init(|| layout);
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
