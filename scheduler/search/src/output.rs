//! Shows the result of `--find-limit`: the highest load that the target sustains.
//!
//! In: a [`Search`]. Out: its table, its answer, and its files. Each output format has its own module.

mod answer_text;
mod chart;
mod search_document;
pub mod search_json;
mod search_junit;
pub mod search_table;

use std::path::Path;

use anyhow::Result;
use report::ruled_out_text;
use report::test_of_command::WordedResult;
use results::{Mismatch, OutputDirectory};

use crate::Search;
use search_document::document;

pub use answer_text::answer_text;

/// Writes the result files, which have the same names as those of a normal test. During the search, they contain what
/// is known so far.
pub fn write_files(search: &Search, directory: &OutputDirectory) -> Result<()> {
    let document = document(search, &directory.path());
    let junit = search_junit::render(search)?;
    report::write_files(directory, &document, junit, &search_json::render(search))
}

/// What a search contributes to the result of a command with several tests.
pub fn for_command(search: &Search) -> WordedResult {
    let mismatches = &search.history_ruled_out;
    WordedResult {
        verdict: search.verdict(),
        sentence: answer_text(search),
        has_run: search.metadata().is_some(),
        lacks_baseline: mismatches.contains(&Mismatch::NewTest),
        warnings: (!mismatches.is_empty()).then(|| ruled_out_text(mismatches)),
        // Markdown has no links to the trials, so their directory does not matter.
        document: document(search, Path::new("")),
        suite: search_junit::suite(search),
        json: search_json::summary_file(search),
    }
}
