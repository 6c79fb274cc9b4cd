//! The lines that `tminus` writes to standard error, such as its warnings. A terminal gets them wrapped between words.

use std::env;
use std::ffi::OsString;
use std::io::{self, Write};

use anstream::ColorChoice;
use program::Output;
use program::terminal::{lay_out_messages_with, print_error_line};
use tracing_subscriber::EnvFilter;

use crate::fit::{LongPaths, wrap};
use crate::{Line, Stream, Tone};

const LABELS: [(&str, Tone); 2] = [("error:", Tone::Bad), ("warning:", Tone::Warning)];
/// How far the second and later lines of a message are indented.
const INDENT: &str = "  ";

/// Decides on colours, and starts the log. It has only warnings, unless `TMINUS_LOG` sets another level.
pub fn set_up() {
    if is_k6_without_colours(env::args_os(), env::var_os("K6_NO_COLOR")) {
        ColorChoice::Never.write_global();
    }
    lay_out_messages_with(lay_out);
    if env::var_os("TMINUS_LOG").is_some() {
        program::log("warn", Output::Text);
        return;
    }
    tracing_subscriber::fmt()
        // This program logs the errors that kube returns, so kube need not log them as well.
        .with_env_filter(EnvFilter::new("warn,kube=off"))
        .with_writer(|| Warnings)
        .without_time()
        .with_level(false)
        .with_target(false)
        .with_ansi(false)
        .init();
}

/// Whether the user turns off k6's colours. `words`: the command line, which contains k6's flags.
fn is_k6_without_colours(
    mut words: impl Iterator<Item = OsString>,
    variable: Option<OsString>,
) -> bool {
    let has_flag = words.any(|word| word == "--no-color" || word == "--no-color=true");
    has_flag || variable.is_some_and(|value| !value.is_empty())
}

struct Warnings;

impl Write for Warnings {
    fn write(&mut self, entry: &[u8]) -> io::Result<usize> {
        print_error_line(format_args!("warning: {}", String::from_utf8_lossy(entry).trim()));
        Ok(entry.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn lay_out(message: &str) -> String {
    let window = Stream::Error.window();
    // In a log, a message stays on one line, so that it can be searched for.
    let columns = if window.is_terminal { window.columns } else { usize::MAX };
    Stream::Error.render(&lines(message, columns))
}

fn lines(message: &str, columns: usize) -> Vec<Line> {
    let mut lines = Vec::new();
    for text in message.split('\n') {
        // An indented line is a command or a path.
        if text.starts_with(' ') || crate::fit::width(text) <= columns {
            lines.push(with_coloured_label(text));
            continue;
        }
        let parts = wrap(text, columns.saturating_sub(INDENT.len()), LongPaths::Keep);
        lines.push(with_coloured_label(&parts[0]));
        for part in &parts[1..] {
            lines.push(Line::new(Tone::Plain, INDENT).and(Tone::Plain, part));
        }
    }
    lines
}

fn with_coloured_label(text: &str) -> Line {
    for (label, tone) in LABELS {
        if let Some(rest) = text.strip_prefix(label) {
            return Line::new(tone, label).and(Tone::Plain, rest);
        }
    }
    Line::new(Tone::Plain, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plain_text;

    #[test]
    fn a_message_is_wrapped_but_not_its_command() {
        let message = "error: the runners lack permissions: run\n  tminus setup -n load-test | kubectl apply -f -";
        let expected = "error: the runners lack\n  permissions: run\n  tminus setup -n load-test | kubectl apply -f -\n";
        assert_eq!(plain_text(&lines(message, 30)), expected);
    }

    #[test]
    fn k6s_own_switches_turn_colours_off() {
        for (word, variable, expected) in [
            ("--no-color", None, true),
            ("--no-color=false", None, false),
            ("a.js", Some("true"), true),
            ("a.js", Some(""), false),
        ] {
            let words = [OsString::from(word)].into_iter();
            assert_eq!(is_k6_without_colours(words, variable.map(OsString::from)), expected);
        }
    }
}
