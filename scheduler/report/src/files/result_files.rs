//! The files of a result: HTML and Markdown for people, JUnit for build servers, and JSON for other programs.
//! `--results` sets their directory.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use program::warn_once;
use results::{OutputDirectory, Summary};
use serde_json::Value;

use super::file_names::{HTML_REPORT_FILE, JSON, JUNIT, MARKDOWN};
use crate::document::Document;
use crate::document::run_document::document;
use crate::files::{own_files, part_marker, script_files};
use crate::html;
use crate::html::{STYLES, STYLES_FILE};
use crate::{json, junit, markdown};

/// Writes all files for a finished test. Returns the HTML report's path.
pub fn write_result(summary: &Summary, directory: &OutputDirectory) -> Result<PathBuf> {
    let junit = junit::render(summary)?;
    write_files(directory, &document(summary), junit, &json::render(summary))?;
    Ok(directory.path().join(HTML_REPORT_FILE))
}

/// Writes the HTML report and the JSON for one trial, which is one of the test runs of `--find-limit`. There is no
/// JUnit, because some trials overload the target on purpose, and a build server would count them as failures.
pub fn write_trial(summary: &Summary, directory: &OutputDirectory) -> Result<()> {
    let page = html::render(&document(summary));
    write_page(&page, directory)?;
    let json = serde_json::to_string_pretty(&json::render(summary))?;
    write(directory, JSON, &json)
}

/// Writes all files. The disk may be nearly full, so the small files that programs need come before the HTML report.
///
/// `document`: the content of both the HTML report and the Markdown.
pub fn write_files(
    directory: &OutputDirectory,
    document: &Document,
    junit: String,
    json: &Value,
) -> Result<()> {
    write_rendered(directory, &html::render(document), markdown::render(document), junit, json)
}

/// Like [`write_files`], for an HTML report and Markdown that are already rendered.
pub fn write_rendered(
    directory: &OutputDirectory,
    page: &str,
    markdown: String,
    junit: String,
    json: &Value,
) -> Result<()> {
    let small_files = [
        (MARKDOWN, markdown),
        (JUNIT, junit),
        (JSON, serde_json::to_string_pretty(json)?),
    ];
    let mut small_files_written = write_each(directory, &small_files);
    if small_files_written.is_err() {
        // Make room by removing the HTML report that was written during the test, and try again.
        remove_page(directory);
        small_files_written = write_each(directory, &small_files);
    }
    let page_written = write_page(page, directory);
    if page_written.is_err() {
        // Otherwise, the old report would remain, and show the test as still running.
        remove_page(directory);
    }
    small_files_written?;
    page_written
}

/// Writes as many of these files as possible. Returns the last error.
fn write_each(directory: &OutputDirectory, files: &[(&str, String)]) -> Result<()> {
    let mut written = Ok(());
    for (name, content) in files {
        if let Err(error) = write(directory, name, content) {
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
pub fn write_live(summary: &Summary, directory: &OutputDirectory) {
    let page = html::render(&document(summary));
    if let Err(error) = write_page(&page, directory) {
        warn_once(format!("the report cannot be written: {error:#}"));
    }
}

fn write_page(page: &str, directory: &OutputDirectory) -> Result<()> {
    write(directory, STYLES_FILE, STYLES)?;
    write(directory, HTML_REPORT_FILE, page)
}

pub fn write(directory: &OutputDirectory, name: &str, content: &str) -> Result<()> {
    let written = part_marker::mark(directory)
        .and_then(|()| own_files::write(directory, name.as_ref(), content.as_bytes()));
    // An I/O error does not name its file, so add the path.
    written.with_context(|| directory.path().join(name).display().to_string())
}

/// Moves a result to another directory, together with those of its parts that `is_its_part` accepts by their names.
pub fn move_result(
    from: &OutputDirectory,
    to: &OutputDirectory,
    is_its_part: fn(&str) -> bool,
) -> Result<()> {
    // The files of handleSummary() stay where the user was told that they are.
    let is_moved = |path: &Path| !path.starts_with(script_files::DIRECTORY);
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
    use results::{fixtures, summarize_so_far};

    use super::*;

    #[test]
    fn a_file_that_cannot_be_written_leaves_no_old_one() {
        let outcome = fixtures::outcome(Vec::new());
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let results = OutputDirectory::named_by_user(path.to_owned());
        let unfinished = summarize_so_far(&outcome, &[]);
        write_live(&unfinished, &results);
        // The new page cannot be written, as on a full disk.
        fs::remove_file(path.join(STYLES_FILE)).unwrap();
        fs::create_dir(path.join(STYLES_FILE)).unwrap();
        write_result(&fixtures::summary(&outcome), &results).unwrap_err();
        assert!(!path.join(HTML_REPORT_FILE).exists());
        for name in [JUNIT, JSON, MARKDOWN] {
            assert!(path.join(name).exists(), "{name}");
        }
    }
}
