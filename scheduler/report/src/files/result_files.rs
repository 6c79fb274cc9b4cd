//! The files of a result: HTML and Markdown for people, JUnit for build servers, and JSON for other programs.
//! `--results` sets their directory.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, Result};
use program::warn_once;
use results::history::History;
use results::summary_file::SummaryFile;
use results::{OutputDirectory, ResultOptions, Summary};
use serde_json::Value;

use super::file_names::{HTML_REPORT_FILE, JSON, JUNIT, MARKDOWN, shows_tminus};
use super::foreign_files::move_aside;
use crate::document::Document;
use crate::document::run_document::document;
use crate::files::{part_marker, script_files};
use crate::html;
use crate::html::{STYLES, STYLES_FILE};
use crate::{json, junit, markdown};

/// The page of `--history`, which has its own directory.
const HISTORY: &str = "history.html";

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

fn remove_page(directory: &OutputDirectory) {
    for name in [HTML_REPORT_FILE, STYLES_FILE] {
        // Ignore a failure, because the caller is already handling a failed write.
        let _ = directory.remove(name);
    }
}

/// Writes the HTML report during the test.
pub fn write_live(summary: &Summary, directory: &OutputDirectory) {
    let page = html::render(&document(summary));
    if let Err(error) = write_page(&page, directory) {
        warn_once(format!("the report cannot be written: {error:#}"));
    }
}

/// Saves a run in the history, and writes the page about all its runs. Returns the page's path.
pub fn write_history(
    summary: SummaryFile,
    directory: &OutputDirectory,
    options: &ResultOptions,
) -> io::Result<PathBuf> {
    History::save(summary, directory)?;
    directory.write(STYLES_FILE, STYLES.as_bytes())?;
    loop {
        let saved = count_saved_runs(directory)?;
        let page = html::history_page::render(&History::load(directory, options)?.runs);
        directory.write(HISTORY, page.as_bytes())?;
        // Otherwise another build has ended meanwhile, and this page may have replaced one that had its run.
        if count_saved_runs(directory)? == saved {
            return Ok(directory.path().join(HISTORY));
        }
    }
}

fn count_saved_runs(directory: &OutputDirectory) -> io::Result<usize> {
    let entries = fs::read_dir(directory.path())?.flatten();
    Ok(entries
        .filter(|entry| entry.path().extension() == Some("json".as_ref()))
        .count())
}

fn write_page(page: &str, directory: &OutputDirectory) -> Result<()> {
    write(directory, STYLES_FILE, STYLES)?;
    part_marker::mark(directory)?;
    write(directory, HTML_REPORT_FILE, page)
}

fn write(directory: &OutputDirectory, name: &str, content: &str) -> Result<()> {
    let written = move_aside(directory, name, content)
        .and_then(|()| directory.write(name, content.as_bytes()));
    // An I/O error does not name its file, so add the path.
    written.with_context(|| directory.path().join(name).display().to_string())
}

/// Removes an earlier run's result. Otherwise, it would look like the new run's result if the new run failed early.
/// Files of other programs stay, even if they have the same names.
///
/// Fails if the directory is behind a symbolic link that [`OutputDirectory`] refuses to follow.
pub fn remove_old(directory: &OutputDirectory) -> io::Result<()> {
    directory.check()?;
    for name in old_files(&directory.path()) {
        // If this fails, the next result still replaces the file.
        let _ = directory.remove(name);
    }
    Ok(())
}

/// The names of the files that an earlier run may have written to this directory.
pub(crate) fn old_files(path: &Path) -> Vec<&'static str> {
    let is_result_of_tminus = shows_tminus(path, JSON);
    let is_page_of_tminus = shows_tminus(path, HTML_REPORT_FILE);
    if is_result_of_tminus {
        // `script_files::DIRECTORY` contains the files that the script's handleSummary() returned.
        vec![HTML_REPORT_FILE, STYLES_FILE, JUNIT, JSON, MARKDOWN, script_files::DIRECTORY]
    } else if is_page_of_tminus {
        // The earlier run was killed before it could write the other files.
        vec![HTML_REPORT_FILE, STYLES_FILE]
    } else {
        Vec::new()
    }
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

    #[test]
    fn what_an_earlier_run_has_left_is_removed_and_nothing_else() {
        let outcome = fixtures::outcome(Vec::new());
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let results = OutputDirectory::named_by_user(path.to_owned());
        let files = || {
            let mut names = Vec::new();
            for file in fs::read_dir(path).unwrap() {
                names.push(file.unwrap().file_name());
            }
            names.sort();
            names
        };

        write_result(&fixtures::summary(&outcome), &results).unwrap();
        assert_eq!(files(), [JUNIT, STYLES_FILE, HTML_REPORT_FILE, JSON, MARKDOWN]);
        remove_old(&results).unwrap();
        assert!(files().is_empty());

        // A killed run left only its page. The other files are from unit tests and k6.
        write_live(&summarize_so_far(&outcome, &[]), &results);
        for name in [JUNIT, JSON] {
            fs::write(path.join(name), "{}").unwrap();
        }
        remove_old(&results).unwrap();
        assert_eq!(files(), [JUNIT, JSON]);

        fs::write(path.join(HTML_REPORT_FILE), "<html>").unwrap();
        remove_old(&results).unwrap();
        assert_eq!(files(), [JUNIT, HTML_REPORT_FILE, JSON]);
    }
}
