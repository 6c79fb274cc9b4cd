//! Shows the result of a run or a search to people and programs.
//!
//! For people, the verdict, tables and charts are first collected in a format-neutral struct, [`document::Document`].
//! It is then rendered as HTML, Markdown or terminal text. Programs get JSON and JUnit, whose keys and test names must
//! never change.

// The output formats. `limit` contains those for `--find-limit`.
pub mod html;
pub mod json;
pub mod junit;
mod junit_file;
pub mod limit;
pub mod markdown;
pub mod text;

// The format-neutral content, and how it is built for a run and for a search.
mod document;
pub mod run_document;
mod search_document;

// The building blocks of that content.
mod axes;
mod errors;
mod facts;
pub mod findings;
mod key_metrics;
mod marks;
mod obstacle_text;
pub mod request_names;
mod runner_text;
mod runners_line;
mod stretches;
mod tables;
mod target_json;
mod target_lines;
mod target_table;
mod threshold_limits;
mod values;
mod verdict;
mod warnings;

// The directory with the files of a result.
mod earlier_results;
mod result_files;
// The result of a command that starts k6, such as `make load`.
pub mod command_result;
pub mod test_of_command;
// What the script's handleSummary() returns.
mod script_files;

use program::Output;
use program::terminal::{print_error_line, print_json, print_text};
use results::history::History;
use results::{OutputDirectory, Summary};
use serde_json::Value;
use tracing::warn;

pub use earlier_results::remove_earlier_results;
pub use html::PAGE_RENEWED_EVERY;
pub use obstacle_text::target_note_text;
pub use result_files::{HTML_REPORT_FILE, remove_old, write_live, write_trial};
pub use script_files::show_script_summary;
pub use verdict::verdict;

/// Writes the files of a result. Does nothing without a `directory` (`--results`).
pub fn write_result(summary: &Summary, directory: Option<&OutputDirectory>) {
    let Some(directory) = directory else {
        return;
    };
    match result_files::write_result(summary, directory) {
        Ok(page) => print_error_line(format_args!("report: {}", page.display())),
        Err(error) => warn!("some files of the result could not be written: {error:#}"),
    }
}

/// Adds a result to the directory of `--history`, and updates `history.html` there. Does nothing without that option.
///
/// `summary`: builds the content of `summary.json`. It is called only if needed, because it is slow for many runners.
pub fn keep_in_history(history: &mut History, summary: impl FnOnce() -> Value) {
    let Some(directory) = history.directory.clone() else {
        return;
    };
    let written_page = match history.add(summary(), &directory) {
        Ok(()) => result_files::write_history(&history.runs, &directory),
        Err(error) => Err(error),
    };
    match written_page {
        Ok(page) => print_error_line(format_args!("history: {}", page.display())),
        Err(error) => {
            warn!("the result cannot be saved in {}: {error}", directory.path().display());
        }
    }
}

/// Prints a result's problems to standard error.
pub fn print_problems(summary: &Summary) {
    for problem in findings::problems(summary) {
        print_error_line(format_args!("  {} {problem}", marks::FAILED));
    }
}

/// Prints a result's verdict to standard error, for a run whose last lines would otherwise not have it.
pub fn print_verdict_line(summary: &Summary) {
    let mark = document::VerdictKind::from(summary.verdict()).symbol();
    print_error_line(format_args!("  {mark} {}", verdict(summary)));
}

/// Prints a result as the output of a `k6 run` in the user's command.
pub fn print_like_k6(summary: &Summary) {
    print_text(&text::render_like_k6(summary));
}

pub fn print_result(summary: &Summary, format: Output) {
    match format {
        Output::Text => print_text(&text::render(summary)),
        Output::Json => print_json(&json::render(summary)),
    }
}
