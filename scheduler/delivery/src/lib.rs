//! Delivers a result: writes its files, updates the history, and prints it.
//!
//! [`deliver`] does that for each kind of result, in that order. What cannot be saved fails the result, so it is printed
//! last.

mod builds;
mod command_files;
mod files;
mod unfinished;

use program::terminal::{print_error_line, print_json};
use program::{Output, warn_once};
use protocol::{ReturnedFiles, RunnerName, ScriptSummary};
use record::summary_file::to_json;
use report::{Deliverable, Pages, Printed};
use results::{OutputDirectory, ResultOptions};

use builds::HistoryUpdate;
use files::pod_files::{write_export, write_parts};
use files::script_files::{has_script_files, show_script_summary};

pub use builds::{BuildEnd, end_with_error};
pub use command_files::{deliver_command, set_first_result_aside};
pub use files::directories::{
    check_writable, directory_of_stage, directory_of_test, new_directory, results_directory,
};
pub use files::earlier_results::{
    has_files_of_run, remove_earlier_comparison, remove_earlier_results,
};
pub use files::file_names::RESULT_FILES;
pub use files::own_files::add_own_file;
pub use files::result_files::{remove_page, write_files, write_live, write_trial};
pub use unfinished::{begin_build, record_beginning, record_tests, write_unfinished};

/// Where a result goes.
pub struct Delivery<'a> {
    pub output: Output,
    /// For its files.
    pub directory: Option<OutputDirectory>,
    /// Whether the user has asked for files. Otherwise, a file that cannot be written only gets a warning.
    pub needs_files: bool,
    /// Whether the files in `directory` already say what this result says.
    pub is_written: bool,
    /// What each script's handleSummary() returned. The only script of a test has no name.
    pub script_summaries: Vec<(Option<String>, ScriptSummary)>,
    /// What each runner has sent from its pod.
    pub returned_files: Vec<(RunnerName, ReturnedFiles)>,
    /// The history that keeps it as a run.
    pub history: Option<OutputDirectory>,
    /// See [`ResultOptions::unfinished_record`].
    pub unfinished_record: Option<String>,
    /// Set if its verdict is that of the whole build.
    pub build: Option<BuildEnd<'a>>,
}

impl Delivery<'_> {
    /// Only into this directory, and to the terminal.
    pub fn new(directory: Option<OutputDirectory>, output: Output) -> Self {
        Self {
            output,
            directory,
            needs_files: true,
            is_written: false,
            script_summaries: Vec::new(),
            returned_files: Vec::new(),
            history: None,
            unfinished_record: None,
            build: None,
        }
    }

    /// The same with the options of a test.
    pub fn for_test(directory: Option<OutputDirectory>, options: &ResultOptions) -> Self {
        Self {
            needs_files: options.needs_files(),
            unfinished_record: options.unfinished_record.clone(),
            ..Self::new(directory, options.output)
        }
    }
}

pub fn deliver<Kind: Deliverable>(
    result: &mut Kind,
    delivery: Delivery,
) -> Result<(), Kind::Error> {
    let mut pages = Pages::default();
    let mut errors = Vec::new();
    // This comes first, so that it is moved aside if it has the path of one of the result's own files.
    let why_no_export = export_summary(result, &delivery);
    if let Some(directory) = delivery.directory.as_ref().filter(|_| !delivery.is_written) {
        match write_files(result, directory) {
            Ok(page) => pages.report = Some(page),
            Err(error) => errors.push(error),
        }
    }
    errors.extend(deliver_files_of_k6(&delivery));
    let mut why = errors
        .iter()
        .find_map(|error| why_not_saved(error, delivery.needs_files))
        .or(why_no_export);
    let mut history = HistoryUpdate::default();
    if why.is_none() {
        why = update_history(&mut history, result, &delivery, &mut pages);
    }
    if let Some(why) = why {
        result.fail_as_not_saved(why)?;
        // Nothing that is left may say that it has passed.
        history.take_back();
        update_history(&mut history, result, &delivery, &mut pages);
        if let Some(directory) = &delivery.directory {
            pages.report = write_files(result, directory).ok();
        }
    }
    print(result.log(&pages, delivery.output));
    Ok(())
}

/// Returns why that has failed, if it has. A build whose run cannot be saved may still get its row.
fn update_history(
    history: &mut HistoryUpdate,
    result: &impl Deliverable,
    delivery: &Delivery,
    pages: &mut Pages,
) -> Option<String> {
    let unfinished_record = delivery.unfinished_record.as_deref();
    let kept = delivery
        .history
        .as_ref()
        .map(|directory| history.keep_run(result.json(), unfinished_record, directory));
    let page = delivery
        .build
        .as_ref()
        .map(|build| history.end_build(build, result.verdict(), result.last_line()));
    pages.history = page.clone().and_then(Result::ok).flatten();
    kept.and_then(Result::err).or(page.and_then(Result::err))
}

/// The sentence for the verdict if files could not be written. If the user has asked for none, that fails nothing, and
/// this only warns.
pub fn why_not_saved(error: &anyhow::Error, needs_files: bool) -> Option<String> {
    let text = format!("the result could not be written: {error:#}");
    if needs_files {
        return Some(text);
    }
    warn_once(text);
    None
}

/// Writes the user's `--summary-export`, if that is left to `tminus`. Returns why it has failed, if it has.
fn export_summary(result: &impl Deliverable, delivery: &Delivery) -> Option<String> {
    let path = delivery.build.as_ref()?.options.summary_export.as_ref()?;
    let error = write_export(&result.json(), path).err()?;
    Some(format!("{} could not be written: {error}", path.display()))
}

/// Plain k6 would have written these files, so they need no `--results`. Returns what went wrong.
fn deliver_files_of_k6(delivery: &Delivery) -> Vec<anyhow::Error> {
    let mut directory = delivery.directory.clone();
    let mut errors = Vec::new();
    if !delivery.returned_files.is_empty() {
        let directory =
            directory.get_or_insert_with(|| OutputDirectory::named_by_user(new_directory()));
        errors.extend(write_parts(&delivery.returned_files, directory).err());
    }
    for (script, returned) in &delivery.script_summaries {
        if has_script_files(returned) {
            directory.get_or_insert_with(|| OutputDirectory::named_by_user(new_directory()));
        }
        let shown =
            show_script_summary(returned, script.as_deref(), delivery.output, directory.as_ref());
        errors.extend(shown.err());
    }
    errors
}

fn print(log: Vec<Printed>) {
    for printed in log {
        match printed {
            Printed::Lines(stream, lines) => stream.print(&lines),
            Printed::Remark(text) => print_error_line(text),
            Printed::Json(file) => print_json(&to_json(&file)),
        }
    }
}
