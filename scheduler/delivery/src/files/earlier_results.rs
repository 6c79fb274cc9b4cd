//! Removes all that earlier runs have left in `--results`, so that none of it passes for the new run's result.

use std::path::{Path, PathBuf};
use std::{fs, io};

use compare::result_in;
use program::terminal::print_error_line;
use record::summary_file::SummaryFile;
use report::HTML_REPORT_FILE;
use report::html::STYLES_FILE;
use results::OutputDirectory;

use super::file_names::{JSON, RESULT_FILES, SCRIPT_DIRECTORY, shows_tminus};
use super::own_files;
use super::part_marker::{marked_parts, unmark};

/// Removes the result in this directory, and those of its stages, tests and trials. All other files stay.
///
/// `needed`: the canonical paths of files that the new run reads. They stay until it replaces them.
pub fn remove_earlier_results(directory: &OutputDirectory, needed: &[PathBuf]) {
    // Nothing here can stop the run. Whatever keeps a file from being removed is reported when the new one is written.
    let _ = remove_result(directory, needed);
    for name in marked_parts(directory) {
        remove_earlier_results(&directory.join(name), needed);
    }
    // A later run must still recognise what this one needs.
    let path = fs::canonicalize(directory.path()).unwrap_or_default();
    let is_part = directory.parent_and_name().is_some();
    if is_part && !needed.iter().any(|file| file.starts_with(&path)) {
        let _ = unmark(directory);
        let _ = fs::remove_dir(directory.path());
    }
}

/// Removes an earlier comparison, which would pass for the new one if that is refused. A run's result stays.
pub fn remove_earlier_comparison(directory: &Path) {
    if has_comparison(directory) {
        // Whatever keeps a file from being removed is reported when the new one is written.
        let _ = remove_result(&OutputDirectory::named_by_user(directory.to_owned()), &[]);
    }
}

/// Whether a run has written to this directory, even if it has not ended, or only to that of one of its stages.
pub fn has_files_of_run(directory: &Path) -> bool {
    let has_result = result_in(directory).is_some() || shows_tminus(directory, HTML_REPORT_FILE);
    let parts = marked_parts(&OutputDirectory::named_by_user(directory.to_owned()));
    !parts.is_empty() || (has_result && !has_comparison(directory))
}

fn has_comparison(directory: &Path) -> bool {
    SummaryFile::is_comparison(&directory.join(JSON))
}

/// Leaves the subdirectories of stages, tests and trials alone.
fn remove_result(directory: &OutputDirectory, needed: &[PathBuf]) -> io::Result<()> {
    let is_needed = |path: &Path| {
        fs::canonicalize(directory.path().join(path)).is_ok_and(|file| needed.contains(&file))
    };
    own_files::remove(directory, |path| !is_needed(path))?;
    // Nothing shows who has written the files of a result without a list, so they are kept under other names.
    for name in names_of_unlisted_result(directory) {
        if is_needed(name.as_ref()) {
            own_files::adopt(directory, name)?;
        } else if let Some(backup) = own_files::back_up(directory, name.as_ref())?
            && name == JSON
        {
            let backup = backup.display();
            print_error_line(format_args!("the earlier result is kept as {backup}, and so on"));
        }
    }
    // A file that an earlier run has moved aside is never deleted, but it must not pass for the new run's either.
    for name in RESULT_FILES {
        if !is_needed(&Path::new(SCRIPT_DIRECTORY).join(name)) {
            own_files::back_up(&directory.join(SCRIPT_DIRECTORY), name.as_ref())?;
        }
    }
    Ok(())
}

/// What may belong to a result that is on no list, because an earlier release has written it, or somebody has copied it.
fn names_of_unlisted_result(directory: &OutputDirectory) -> Vec<&'static str> {
    let listed = own_files::paths(directory);
    let is_unlisted =
        |name| shows_tminus(&directory.path(), name) && !listed.contains(&PathBuf::from(name));
    if is_unlisted(JSON) {
        [&RESULT_FILES[..], &[SCRIPT_DIRECTORY]].concat()
    } else if is_unlisted(HTML_REPORT_FILE) {
        // That run was killed before it could write the other files.
        vec![HTML_REPORT_FILE, STYLES_FILE]
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::file_names::{JUNIT, MARKDOWN};
    use crate::files::part_marker::mark;

    const SUMMARY: &[u8] = br#"{"tminus": {}}"#;

    fn write_result(directory: &OutputDirectory) {
        for name in [JSON, MARKDOWN] {
            own_files::write(directory, name.as_ref(), SUMMARY).unwrap();
        }
        mark(directory).unwrap();
    }

    #[test]
    fn each_part_of_an_earlier_run_is_removed_and_nothing_else() {
        let temporary = tempfile::tempdir().unwrap();
        let path = |part: &str| temporary.path().join(part);
        // The directory that the user named, and the part that tminus added.
        let cases = [
            ("", ""),
            ("", "main"),
            ("", "spike"),
            ("", "test-2"),
            ("", "trial-01/warm-up"),
            ("last-release", ""),
            ("last-release", "main"),
            ("test-100-users", ""),
            ("test-3", ""),
            ("trial-02", "main"),
            ("warm-up", ""),
        ];
        for (named, part) in cases.iter().chain(&[("", "test-1"), ("", "test-4")]) {
            write_result(&OutputDirectory::named_by_user(path(named)).join(part));
        }
        fs::rename(path("test-4"), path("test-2026")).unwrap();
        let baseline = fs::canonicalize(path("test-1").join(JSON)).unwrap();
        let results = OutputDirectory::named_by_user(path(""));
        remove_earlier_results(&results, &[baseline]);
        for (named, part) in cases.into_iter().chain([("test-2026", "")]) {
            assert_eq!(
                path(named).join(part).join(MARKDOWN).exists(),
                !named.is_empty(),
                "{named} {part}"
            );
        }
        assert!(path("test-1").join(JSON).exists() && !path("test-1").join(MARKDOWN).exists());
        remove_earlier_results(&results, &[]);
        assert!(!path("test-1").exists() && !path("trial-01").exists());
    }

    #[test]
    fn a_result_without_a_list_is_kept_under_other_names() {
        for is_baseline in [false, true] {
            let temporary = tempfile::tempdir().unwrap();
            let results = OutputDirectory::named_by_user(temporary.path().to_owned());
            let main = results.join("main");
            mark(&main).unwrap();
            main.write(JSON, SUMMARY).unwrap();
            main.write(JUNIT, b"of unit tests").unwrap();
            let path = |name: &str| main.path().join(name);
            let needed = if is_baseline {
                vec![path(JSON).canonicalize().unwrap()]
            } else {
                Vec::new()
            };
            remove_earlier_results(&results, &needed);
            assert_eq!(path(JSON).exists(), is_baseline);
            remove_earlier_results(&results, &[]);
            assert!(!path(JSON).exists() && !path(JUNIT).exists());
            assert_eq!(fs::read(path("junit.xml.~1~")).unwrap(), b"of unit tests");
        }
    }
}
