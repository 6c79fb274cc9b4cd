//! Shows the result of a run to people and programs.
//!
//! For people, the verdict, tables and charts are first collected in a format-neutral struct, `document::Document`.
//! It is then rendered as HTML, Markdown or terminal text. Programs get JSON and JUnit, whose keys and test names must
//! never change.

// The output formats.
pub mod comparison;
pub mod html;
pub mod json;
pub mod junit;
pub mod live;
pub mod markdown;
pub mod text;

// Their content.
#[cfg(test)]
mod counted_tests;
pub mod document;
mod wording;

mod command;
mod drawn_series;
#[cfg(test)]
mod excuse_tests;
mod files;
#[cfg(test)]
mod shop_fixture;

use std::io;
use std::path::{Path, PathBuf};

use compare::history::{BuildRecord, History};
use program::terminal::{print_error_line, print_json};
use program::{Output, warn_once};
use results::summary_file::SummaryFile;
use results::{OutputDirectory, ResultOptions, Summary};
use screen::Stream;

use text::MetricForm;

pub use command::{command_result, test_of_command};
pub use document::run_document;
pub use files::earlier_results::remove_earlier_results;
pub use files::file_names::{HTML_REPORT_FILE, subdirectory};
pub use files::own_files::add_own_file;
pub use files::result_files::{remove_page, write_files, write_live, write_result, write_trial};
pub use files::script_files::{has_script_files, show_script_summary};
pub use html::PAGE_RELOAD_INTERVAL;
pub use wording::common::phrases::share_text;
pub use wording::common::{marks, request_names};
pub use wording::comparing::comparison_lines::left_out_text;
pub use wording::judging::finding_lists;
pub use wording::judging::obstacle_text::{ruled_out_text, target_note_text, unused_history_text};
pub use wording::judging::verdict::verdict;
pub use wording::load::totals_text::ADVICE_ON_DROPS;
pub use wording::runners::runner_text::line_of_finding;

/// Adds a run's result to the directory of `--history`. The error is a sentence for the verdict.
pub fn keep_in_history(summary: SummaryFile, directory: &OutputDirectory) -> Result<(), String> {
    History::save(summary, directory).map_err(|error| not_in_history_text(directory, &error))
}

/// Gives a build its row in the history, after its runs have been saved there. Returns the path of the updated
/// `history.html`, if there is one. The error is a sentence for the verdict.
pub fn end_build(
    record: impl FnOnce() -> BuildRecord,
    options: &ResultOptions,
) -> Result<Option<PathBuf>, String> {
    // A `k6 run` in the user's command is only a part of that command's build.
    let Some(directory) = options
        .history_for_saving()
        .filter(|_| !options.is_output_of_k6)
    else {
        return Ok(None);
    };
    files::history_files::end_build(record(), &directory, options)
        .map_err(|error| not_in_history_text(&directory, &error))
}

fn not_in_history_text(directory: &OutputDirectory, error: &io::Error) -> String {
    format!("the result could not be saved in {}: {error}", directory.path().display())
}

/// The sentence for the verdict if a result's files could not be written. If the user has asked for none, that fails
/// nothing, and this only warns.
pub fn why_not_saved(error: &anyhow::Error, options: &ResultOptions) -> Option<String> {
    let text = format!("the result could not be written: {error:#}");
    if options.results.is_some() && !options.has_default_results {
        return Some(text);
    }
    warn_once(text);
    None
}

/// The pages that were written for a result.
#[derive(Default)]
pub struct Pages {
    pub report: Option<PathBuf>,
    pub history: Option<PathBuf>,
}

impl Pages {
    /// Prints their paths to standard error. Programs search for these lines.
    pub fn print(&self) {
        let print =
            |name: &str, path: &Path| print_error_line(format!("{name}: {}", path.display()));
        self.report.iter().for_each(|path| print("report", path));
        self.history.iter().for_each(|path| print("history", path));
    }
}

/// Where and how a result is printed.
#[derive(Debug, Clone, Copy)]
pub enum Destination {
    /// Standard output, in the format of `--output`.
    Output(Output),
    /// Standard output, as the summary of a `k6 run` in the user's command.
    LikeK6,
    /// Standard error, because standard output belongs to k6 or to the script.
    Error,
}

/// `is_last`: whether this is the command's last stage.
pub fn print_result(summary: &Summary, pages: &Pages, destination: Destination, is_last: bool) {
    let (stream, form) = match destination {
        Destination::Output(Output::Json) => {
            pages.print();
            print_json(&json::render(summary));
            return;
        }
        Destination::Output(Output::Text) => (Stream::Output, MetricForm::Table),
        Destination::LikeK6 => (Stream::Output, MetricForm::LikeK6),
        Destination::Error => (Stream::Error, MetricForm::Table),
    };
    let text = text::render(summary, form, stream.window());
    stream.print(&text.measurements);
    // The paths belong on the last screen, but the verdict stays the last line.
    pages.print();
    if pages.report.is_some() || pages.history.is_some() {
        print_error_line("");
    }
    stream.print(&text.outcome);
    // If an earlier stage did not start, the run's verdict follows at once, with the same reason.
    if is_last || summary.start_at.is_some() {
        stream.print(&text.verdict);
    }
}

/// Prints only the verdict of a stage that did not run, to standard error.
pub fn print_verdict(summary: &Summary) {
    print_verdict_of(summary.verdict(), &verdict(summary));
}

fn print_verdict_of(verdict: results::Verdict, text: &str) {
    Stream::Error.print(&text::verdict_lines(verdict.into(), text, Stream::Error.window()));
}
