//! The files of a result: HTML and Markdown for people, JUnit for build servers, and JSON for other programs.
//! `--results` sets their directory.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, Result};
use program::warn_once;
use record::summary_file::{SummaryFile, to_json};
use report::document::Document;
use report::html::{self, STYLES, STYLES_FILE};
use report::junit::junit_file;
use report::{Deliverable, HTML_REPORT_FILE, TargetParts, json, run_document};
use results::{OutputDirectory, Summary};

use super::file_names::{JSON, JUNIT, MARKDOWN, RESULT_FILES, SCRIPT_DIRECTORY};
use super::{own_files, part_marker};

/// Writes the HTML report and the JSON for one trial, which is one of the test runs of `--find-limit`. There is no
/// JUnit, because some trials overload the target on purpose, and a build server would count them as failures.
pub fn write_trial(
    summary: &Summary,
    target: &TargetParts,
    directory: &OutputDirectory,
) -> Result<()> {
    write_page(&run_document::document(summary, target), directory)?;
    write(directory, JSON, &json_text(&json::summary_file(summary, target))?)
}

/// Returns the HTML report's path. The disk may be nearly full, so the small files that programs need come first.
pub fn write_files(result: &impl Deliverable, directory: &OutputDirectory) -> Result<PathBuf> {
    let document = result.document();
    let small_files = [
        (MARKDOWN, result.markdown(&document)),
        (JUNIT, junit_file::render(&document.name, &result.junit())?),
        (JSON, json_text(&result.json())?),
    ];
    let mut small_files_written = write_each(directory, &small_files);
    if small_files_written.is_err() {
        // Make room by removing the HTML report that was written during the test, and try again.
        remove_page(directory);
        small_files_written = write_each(directory, &small_files);
    }
    let page_written = write_page(&document, directory);
    if page_written.is_err() {
        // Otherwise, the old report would remain, and show the test as still running.
        remove_page(directory);
    }
    small_files_written?;
    page_written?;
    Ok(directory.path().join(HTML_REPORT_FILE))
}

fn json_text(file: &SummaryFile) -> Result<String> {
    Ok(serde_json::to_string_pretty(&to_json(file))?)
}

/// Writes as many of these files as possible, and leaves no earlier version of the others. Returns the last error.
fn write_each(directory: &OutputDirectory, files: &[(&str, String)]) -> Result<()> {
    let mut written = Ok(());
    for (name, content) in files {
        if let Err(error) = write(directory, name, content) {
            let _ = own_files::remove(directory, |path| path == *name);
            written = Err(error);
        }
    }
    written
}

/// Removes the HTML report that was written during a test.
pub fn remove_page(directory: &OutputDirectory) {
    let is_page = |path: &Path| path == HTML_REPORT_FILE || path == STYLES_FILE;
    // Whatever keeps it from being removed is reported when the next file is written.
    let _ = own_files::remove(directory, is_page);
}

/// Writes the HTML report during the test.
pub fn write_live(document: &Document, directory: &OutputDirectory) {
    if let Err(error) = write_page(document, directory) {
        warn_once(format!("the report cannot be written: {error:#}"));
    }
}

fn write_page(document: &Document, directory: &OutputDirectory) -> Result<()> {
    write(directory, STYLES_FILE, STYLES)?;
    write(directory, HTML_REPORT_FILE, &html::render(document))
}

pub fn write(directory: &OutputDirectory, name: &str, content: &str) -> Result<()> {
    let written = part_marker::mark(directory)
        .and_then(|()| own_files::write(directory, name.as_ref(), content.as_bytes()));
    // An I/O error does not name its file, so add the path.
    written.with_context(|| directory.path().join(name).display().to_string())
}

/// Copies what [`write_files`] has written.
pub fn copy_result(from: &OutputDirectory, to: &OutputDirectory) -> Result<()> {
    for path in own_files::paths(from) {
        if is_result_file(&path) {
            let content = fs::read_to_string(from.path().join(&path))?;
            write(to, &path.to_string_lossy(), &content)?;
        }
    }
    Ok(())
}

/// Removes what [`write_files`] has written.
pub fn remove_result_files(directory: &OutputDirectory) -> io::Result<()> {
    own_files::remove(directory, is_result_file)
}

fn is_result_file(path: &Path) -> bool {
    RESULT_FILES.iter().any(|name| path == *name)
}

/// Moves a result to another directory, together with those of its parts that `is_its_part` accepts by their names.
pub fn move_result(
    from: &OutputDirectory,
    to: &OutputDirectory,
    is_its_part: fn(&str) -> bool,
) -> Result<()> {
    // The files of handleSummary() stay where the user was told that they are.
    let is_moved = |path: &Path| !path.starts_with(SCRIPT_DIRECTORY);
    for path in own_files::paths(from).iter().filter(|path| is_moved(path)) {
        let content = fs::read_to_string(from.path().join(path))?;
        write(to, &path.to_string_lossy(), &content)?;
    }
    own_files::remove(from, is_moved)?;
    for name in part_marker::marked_parts(from) {
        if is_its_part(&name) {
            move_result(&from.join(&name), &to.join(&name), |_name| true)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use report::StageResult;
    use results::{fixtures, summarize_so_far};

    use super::*;

    #[test]
    fn a_file_that_cannot_be_written_leaves_no_old_one() {
        let outcome = fixtures::outcome(Vec::new());
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let results = OutputDirectory::named_by_user(path.to_owned());
        let unfinished = summarize_so_far(&outcome, &[]);
        write_live(&StageResult::from(unfinished).document(), &results);
        // The new page cannot be written, as on a full disk.
        fs::remove_file(path.join(STYLES_FILE)).unwrap();
        fs::create_dir(path.join(STYLES_FILE)).unwrap();
        write_files(&StageResult::from(fixtures::summary(&outcome)), &results).unwrap_err();
        assert!(!path.join(HTML_REPORT_FILE).exists());
        for name in [JUNIT, JSON, MARKDOWN] {
            assert!(path.join(name).exists(), "{name}");
        }
    }
}
