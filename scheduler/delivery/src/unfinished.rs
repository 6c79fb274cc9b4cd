//! What a build leaves behind if `tminus` is killed. Its warm-up or its first tests alone would look like a build that has
//! passed.
//!
//! The history has a record of each build from its beginning. The page and the CSV get its row when the next build ends,
//! because they take too long to write before a test.
//!
//! An error here fails nothing. If it lasts, it fails the result that takes the place of this one.

use chrono::Utc;
use compare::history::BuildRecord;
use record::RunId;
use report::{CommandResult, Deliverable};
use results::{OutputDirectory, ResultOptions};
use tracing::debug;

use crate::files::result_files::write_files;

/// Gives a call of `tminus` its unfinished record, which its last result or its error replaces.
///
/// `subject`: the name of its results, as derived from the options.
pub fn begin_build(subject: &str, options: &mut ResultOptions) {
    options.unfinished_record = Some(BuildRecord::new_file_name(Utc::now()));
    record_beginning(subject, options);
}

/// Call this again once the runners are found. Only their Jobs tell the true name, and may bring a `--history`.
pub fn record_beginning(subject: &str, options: &ResultOptions) {
    // A `k6 run` in the user's command is only a part of that command's build.
    if !options.is_output_of_k6
        && let Some(name) = &options.unfinished_record
        && let Some(directory) = options.history_for_saving()
    {
        let without_tests = CommandResult::unfinished(subject.to_owned(), Vec::new());
        save(&unfinished_record(&without_tests, options), name, &directory);
    }
}

/// Call this before a run is saved, so that it never looks like a build of its own. `name`: that of the record's file.
pub(crate) fn record_run(run: RunId, name: &str, directory: &OutputDirectory) {
    update(name, directory, |mut record| {
        add_runs(&mut record, [run]);
        record
    });
}

/// Records what the tests of a command or a suite have found so far.
pub fn record_tests(command: &CommandResult, options: &ResultOptions) {
    if let Some(name) = &options.unfinished_record
        && let Some(directory) = options.history_directory()
    {
        update(name, &directory, |earlier| {
            let mut record = unfinished_record(command, options);
            // Another test may be running beside the one that has ended.
            add_runs(&mut record, earlier.runs);
            record
        });
    }
}

fn unfinished_record(command: &CommandResult, options: &ResultOptions) -> BuildRecord {
    let record = BuildRecord::new(
        command.subject(),
        command.verdict(),
        command.last_line(),
        command.runs(),
        options,
    );
    BuildRecord { unfinished: true, ..record }
}

fn add_runs(record: &mut BuildRecord, runs: impl IntoIterator<Item = RunId>) {
    for run in runs {
        if !record.runs.contains(&run) {
            record.runs.push(run);
        }
    }
}

/// Creates no record. A command may have given its test another history, where nothing would remove it.
fn update(
    name: &str,
    directory: &OutputDirectory,
    change: impl FnOnce(BuildRecord) -> BuildRecord,
) {
    if let Some(record) = BuildRecord::read(&directory.path().join(name)) {
        save(&change(record), name, directory);
    }
}

fn save(record: &BuildRecord, name: &str, directory: &OutputDirectory) {
    if let Err(error) = record.save(name, directory) {
        debug!("the history has no record of the unfinished build: {error}");
    }
}

pub fn write_unfinished(command: &CommandResult, directory: &OutputDirectory) {
    if let Err(error) = write_files(command, directory) {
        debug!("the unfinished result is not written: {error:#}");
    }
}
