//! What a build leaves in the directory of `--history`, besides the results of its runs.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{fs, io};

use compare::history::{BUILD_EXTENSION, StoredBuilds};
use compare::output::{history_csv, history_page};
use program::warn_once;
use record::RunId;
use report::html::{STYLES, STYLES_FILE};
use report::{HTML_REPORT_FILE, HistoryPage};
use results::{OutputDirectory, ResultOptions};

use super::file_names::{HISTORY_PAGE, shows_tminus};
use super::own_files;

const CSV: &str = "history.csv";

/// Writes the page and the CSV about all builds. Returns the page, or None if the history is still empty.
///
/// `runs`: those of this build. `written` gets the name of each file that has its verdict, even after an error.
pub fn write_overview(
    runs: &[RunId],
    directory: &OutputDirectory,
    options: &ResultOptions,
    written: &mut Vec<String>,
) -> io::Result<Option<HistoryPage>> {
    loop {
        let known = record_paths(directory);
        let stored = StoredBuilds::load(directory, options)?;
        if stored.runs.is_empty() && stored.records.is_empty() {
            return Ok(None);
        }
        keep_foreign_files(directory)?;
        directory.write(STYLES_FILE, STYLES.as_bytes())?;
        directory.write(HISTORY_PAGE, history_page::render(&stored).as_bytes())?;
        written.push(HISTORY_PAGE.to_owned());
        directory.write(CSV, &history_csv::render(&stored)?)?;
        written.push(CSV.to_owned());
        // Otherwise another build has ended meanwhile, and these files may have replaced those that had its row.
        if record_paths(directory) == known {
            let path = directory.path().join(HISTORY_PAGE);
            return Ok(Some(HistoryPage { path, how_far: history_page::how_far(&stored, runs) }));
        }
    }
}

/// A team may have kept its own page or spreadsheet under these names. Builds that end together could not share a list
/// of their files, so the content decides.
fn keep_foreign_files(directory: &OutputDirectory) -> io::Result<()> {
    let read = |name: &str| fs::read(directory.path().join(name)).ok();
    let is_own_page = |name: &str| shows_tminus(&directory.path(), name);
    let is_own = |name: &str, content: &[u8]| match name {
        CSV => history_csv::is_rendered(content),
        HISTORY_PAGE => is_own_page(HISTORY_PAGE),
        // Each release has other styles.
        _ => {
            content == STYLES.as_bytes()
                || is_own_page(HISTORY_PAGE)
                || is_own_page(HTML_REPORT_FILE)
        }
    };
    for name in [CSV, STYLES_FILE, HISTORY_PAGE] {
        if read(name).is_some_and(|content| !is_own(name, &content))
            && let Some(backup) = own_files::back_up(directory, name.as_ref())?
        {
            let (path, backup) = (directory.path().join(name), backup.display());
            warn_once(format!(
                "tminus writes its own {}, so yours is now {backup}",
                path.display()
            ));
        }
    }
    Ok(())
}

fn record_paths(directory: &OutputDirectory) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(directory.path())
        .into_iter()
        .flatten()
        .flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.extension() == Some(BUILD_EXTENSION.as_ref()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_foreign_files_are_moved_aside() {
        let empty = StoredBuilds { runs: Vec::new(), records: Vec::new() };
        for (name, own) in [
            (CSV, history_csv::render(&empty).unwrap()),
            (HISTORY_PAGE, history_page::render(&empty).into_bytes()),
            (STYLES_FILE, STYLES.into()),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let directory = OutputDirectory::named_by_user(folder.path().to_owned());
            for content in [&own[..], b"of the team", &own] {
                fs::write(folder.path().join(name), content).unwrap();
                keep_foreign_files(&directory).unwrap();
            }
            assert_eq!(
                fs::read(folder.path().join(format!("{name}.~1~"))).unwrap(),
                b"of the team"
            );
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
        }
    }
}
