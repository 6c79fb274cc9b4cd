//! What a build leaves in the directory of `--history`, besides the results of its runs.

use std::path::PathBuf;
use std::{fs, io};

use compare::history::{BUILD_EXTENSION, BuildRecord, StoredBuilds};
use results::{OutputDirectory, ResultOptions};

use super::history_csv;
use crate::html::{STYLES, STYLES_FILE, history_page};

const PAGE: &str = "history.html";
const CSV: &str = "history.csv";

/// Records a build whose runs are saved, and writes the page and the CSV about all builds. Returns the page's path, or
/// None if the history is still empty.
pub fn end_build(
    record: BuildRecord,
    directory: &OutputDirectory,
    options: &ResultOptions,
) -> io::Result<Option<PathBuf>> {
    let mut unsaved = Some(record);
    loop {
        let mut known = count_builds(directory);
        let mut stored = StoredBuilds::load(directory, options)?;
        if let Some(record) = unsaved.take() {
            known += usize::from(stored.add(record, directory)?);
        }
        if stored.runs.is_empty() && stored.records.is_empty() {
            return Ok(None);
        }
        directory.write(STYLES_FILE, STYLES.as_bytes())?;
        directory.write(PAGE, history_page::render(&stored).as_bytes())?;
        directory.write(CSV, &history_csv::render(&stored)?)?;
        // Otherwise another build has ended meanwhile, and these files may have replaced those that had its row.
        if count_builds(directory) == known {
            return Ok(Some(directory.path().join(PAGE)));
        }
    }
}

fn count_builds(directory: &OutputDirectory) -> usize {
    let entries = fs::read_dir(directory.path())
        .into_iter()
        .flatten()
        .flatten();
    entries
        .filter(|entry| entry.path().extension() == Some(BUILD_EXTENSION.as_ref()))
        .count()
}
