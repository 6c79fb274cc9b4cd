//! Shows the result of `--find-limit`: the highest load that the target sustains.
//!
//! Each output format has its own module.

pub mod answer_text;
pub(crate) mod chart;
pub mod search_json;
pub(crate) mod search_junit;
pub mod search_table;

pub use answer_text::answer_text;

use anyhow::Result;
use results::OutputDirectory;
use results::search::Search;

use super::files::result_files;
use crate::document::search_document::document;

/// Writes the result files, which have the same names as those of a normal test. During the search, they contain what
/// is known so far.
pub fn write_files(search: &Search, directory: &OutputDirectory) -> Result<()> {
    let document = document(search, &directory.path());
    let junit = search_junit::render(search)?;
    result_files::write_files(directory, &document, junit, &search_json::render(search))
}
