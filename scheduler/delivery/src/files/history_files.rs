//! What a build leaves in the directory of `--history`, besides the results of its runs.

use std::path::PathBuf;
use std::{fs, io};

use compare::history::{BUILD_EXTENSION, BuildRecord, StoredBuilds};
use compare::output::{history_csv, history_page};
use program::warn_once;
use report::HTML_REPORT_FILE;
use report::html::{STYLES, STYLES_FILE};
use results::{OutputDirectory, ResultOptions};

use super::file_names::{HISTORY_PAGE, shows_tminus};
use super::own_files;

const CSV: &str = "history.csv";

/// Records a build whose runs are saved, and writes the page and the CSV about all builds. Returns the page's path, or
/// None if the history is still empty. `written` gets the name of each file that has this build's verdict, even after an error.
pub fn end_build(
    record: BuildRecord,
    directory: &OutputDirectory,
    options: &ResultOptions,
    written: &mut Vec<String>,
) -> io::Result<Option<PathBuf>> {
    let mut unsaved = Some(record);
    loop {
        let mut known = count_builds(directory);
        let mut stored = StoredBuilds::load(directory, options)?;
        if let Some(record) = unsaved.take() {
            let name = stored.add(record, directory)?;
            known += usize::from(name.is_some());
            written.extend(name);
        }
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
        if count_builds(directory) == known {
            return Ok(Some(directory.path().join(HISTORY_PAGE)));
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
