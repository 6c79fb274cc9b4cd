//! Shows what the script's handleSummary() returned for the whole test, and writes its files.

use std::path::{Component, Path, PathBuf};

use anyhow::Result;
use program::terminal::{print, print_error_line, printable, write_error_text};
use program::{Output, without_commands};
use protocol::{Content, ScriptSummary};
use results::OutputDirectory;
use tracing::warn;

use super::file_names::SCRIPT_DIRECTORY;
use super::own_files;

/// Prints the text that handleSummary() returned, and writes as many of its files as possible.
///
/// - `script`: the script's name, if there are several. Its files then get a directory of their own.
/// - `output`: whether standard output is text for people, or data for a program.
/// - `directory`: the result's directory. It is needed if [`has_script_files`].
pub fn show_script_summary(
    summary: &ScriptSummary,
    script: Option<&str>,
    output: Output,
    directory: Option<&OutputDirectory>,
) -> Result<()> {
    let files = match summary {
        ScriptSummary::Files(files) => files,
        ScriptSummary::Failed(reason) => {
            // The reason may come from the script, and span several lines.
            let first_line = printable(reason.lines().next().unwrap_or_default());
            warn!(
                "the script's own report is missing because handleSummary() failed: {first_line}"
            );
            return Ok(());
        }
    };
    let mut written = Vec::new();
    let mut outcome = Ok(());
    for (path, content) in files {
        if is_stream(path) {
            print_to_stream(path, content, output);
        } else if let (Some(directory), Some(inside)) = (directory, path_inside(path)) {
            match write(directory, script, &inside, content) {
                Ok(full_path) => written.push(full_path.display().to_string()),
                Err(error) => {
                    outcome =
                        Err(error.context(format!("{} from handleSummary()", printable(path))));
                }
            }
        }
    }
    if !written.is_empty() {
        print_error_line(format_args!("written by handleSummary(): {}", written.join(", ")));
    }
    outcome
}

/// Whether handleSummary() has returned anything that needs a directory.
pub fn has_script_files(summary: &ScriptSummary) -> bool {
    let is_file = |path: &String| !is_stream(path) && path_inside(path).is_some();
    matches!(summary, ScriptSummary::Files(files) if files.keys().any(is_file))
}

fn is_stream(path: &str) -> bool {
    path == "stdout" || path == "stderr"
}

/// Prints what handleSummary() returned for a `stream`, which is `stdout` or `stderr`.
fn print_to_stream(stream: &str, content: &Content, output: Output) {
    let bytes = content.bytes().unwrap_or_default();
    let colored = with_colors_only(&String::from_utf8_lossy(&bytes));
    // Build servers run commands that they find in a log, such as `::error::`. A script must not send any.
    let text = without_commands(&colored);
    // If a program reads standard output, it expects only the result, so the text goes to standard error.
    let goes_to_stdout = stream == "stdout" && output == Output::Text;
    if goes_to_stdout {
        print(&text);
    } else {
        write_error_text(text.as_bytes());
    }
    if !text.is_empty() && !text.ends_with('\n') {
        // Begin a new line for what follows. A program that reads standard output gets only the script's text.
        print_error_line("");
    }
}

/// Writes a file into the directory of a result. Returns its path.
fn write(
    directory: &OutputDirectory,
    script: Option<&str>,
    inside: &Path,
    content: &Content,
) -> Result<PathBuf> {
    let safe_path = Path::new(SCRIPT_DIRECTORY)
        .join(script.unwrap_or_default())
        .join(inside);
    own_files::write(directory, &safe_path, &content.bytes()?)?;
    Ok(directory.path().join(safe_path))
}

/// Removes `..` and a leading `/` from a path, so that a runner cannot make tminus write outside the directory.
/// `/tmp/a.html` becomes `tmp/a.html`, and `../a.html` becomes `a.html`. None if nothing is left.
fn path_inside(path: &str) -> Option<PathBuf> {
    let mut inside = PathBuf::new();
    for component in Path::new(path).components() {
        if let Component::Normal(name) = component {
            inside.push(name);
        }
    }
    let is_empty = inside.as_os_str().is_empty();
    if is_empty { None } else { Some(inside) }
}

/// Removes all control characters except line breaks, tabs and colours, such as `ESC [ 3 2 m`. The text comes from a
/// runner, and must not do anything else to the terminal.
fn with_colors_only(text: &str) -> String {
    let mut cleaned = String::new();
    let mut rest = text;
    while let Some(char) = rest.chars().next() {
        if let Some(length) = color_length(rest) {
            cleaned.push_str(&rest[..length]);
            rest = &rest[length..];
            continue;
        }
        if !char.is_control() || char == '\n' || char == '\t' {
            cleaned.push(char);
        }
        rest = &rest[char.len_utf8()..];
    }
    cleaned
}

/// The length of the colour escape sequence at the start of the text. None if there is none.
fn color_length(text: &str) -> Option<usize> {
    // The sequence consists of `ESC [`, then numbers separated by `;`, and finally `m`.
    let after_start = text.strip_prefix("\u{1b}[")?;
    let after_numbers =
        after_start.trim_start_matches(|char: char| char.is_ascii_digit() || char == ';');
    let after_sequence = after_numbers.strip_prefix('m')?;
    Some(text.len() - after_sequence.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_in_the_directory() {
        for (path, expected) in [
            ("a.html", Some("a.html")),
            ("reports/a.html", Some("reports/a.html")),
            ("../a.html", Some("a.html")),
            ("/tmp/../a.html", Some("tmp/a.html")),
            ("./", None),
            ("..", None),
        ] {
            assert_eq!(path_inside(path).as_deref(), expected.map(Path::new), "{path}");
        }
    }

    #[test]
    fn only_colors_reach_the_terminal() {
        for (text, expected) in [
            ("\u{1b}[32m✓\u{1b}[0m a\tb\r\n", "\u{1b}[32m✓\u{1b}[0m a\tb\n"),
            ("\u{1b}[1;31mred\u{1b}[m", "\u{1b}[1;31mred\u{1b}[m"),
            // This would clear the terminal, and the next one change its title.
            ("\u{1b}[2Jgone", "[2Jgone"),
            ("\u{1b}]0;title\u{7}", "]0;title"),
            ("\u{1b}[", "["),
        ] {
            assert_eq!(with_colors_only(text), expected);
        }
    }
}
