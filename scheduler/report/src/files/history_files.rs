//! What a build leaves in the directory of `--history`, besides the results of its runs.

use std::path::PathBuf;
use std::{fs, io};

use compare::history::{BUILD_EXTENSION, BuildRecord, StoredBuilds};
use program::warn_once;
use results::{OutputDirectory, ResultOptions};

use super::{history_csv, own_files};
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
        keep_foreign_csv(directory)?;
        directory.write(CSV, &history_csv::render(&stored)?)?;
        // Otherwise another build has ended meanwhile, and these files may have replaced those that had its row.
        if count_builds(directory) == known {
            return Ok(Some(directory.path().join(PAGE)));
        }
    }
}

/// A team may have kept its own spreadsheet under this name.
fn keep_foreign_csv(directory: &OutputDirectory) -> io::Result<()> {
    let path = directory.path().join(CSV);
    let is_foreign = fs::read(&path).is_ok_and(|content| !history_csv::is_rendered(&content));
    if is_foreign && let Some(backup) = own_files::back_up(directory, CSV.as_ref())? {
        let (path, backup) = (path.display(), backup.display());
        warn_once(format!("tminus writes its own {path}, so yours is now {backup}"));
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_foreign_csv_is_moved_aside() {
        let folder = tempfile::tempdir().unwrap();
        let directory = OutputDirectory::named_by_user(folder.path().to_owned());
        let empty = StoredBuilds { runs: Vec::new(), records: Vec::new() };
        let own = history_csv::render(&empty).unwrap();
        for content in [&own[..], b"build,p95", &own] {
            fs::write(folder.path().join(CSV), content).unwrap();
            keep_foreign_csv(&directory).unwrap();
        }
        assert_eq!(fs::read(folder.path().join("history.csv.~1~")).unwrap(), b"build,p95");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}
