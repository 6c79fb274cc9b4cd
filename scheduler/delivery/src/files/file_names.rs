//! What the files and directories of a result are called, and how to recognise them.

use std::fs;
use std::path::Path;

use report::HTML_REPORT_FILE;
use report::html::STYLES_FILE;

pub const HISTORY_PAGE: &str = "history.html";
pub const JUNIT: &str = "junit.xml";
pub const JSON: &str = "summary.json";
pub const MARKDOWN: &str = "summary.md";
pub const RESULT_FILES: [&str; 5] = [JSON, JUNIT, MARKDOWN, HTML_REPORT_FILE, STYLES_FILE];
/// The subdirectory of `--results` for the script's files. It keeps them from overwriting tminus's own files.
pub const SCRIPT_DIRECTORY: &str = "handleSummary";

/// Whether the content of this file shows that tminus has written it. That of the other files does not.
pub fn shows_tminus(directory: &Path, name: &str) -> bool {
    let sign = match name {
        JSON => "\"tminus\"",
        HTML_REPORT_FILE | HISTORY_PAGE => STYLES_FILE,
        _ => return false,
    };
    fs::read_to_string(directory.join(name)).is_ok_and(|content| content.contains(sign))
}
