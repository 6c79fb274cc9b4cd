//! Examples for tests: stored runs.

use crate::summary_file::SummaryFile;

pub fn file(json: serde_json::Value) -> SummaryFile {
    let (file, unknown) = SummaryFile::migrate(json).expect("it is a summary.json");
    assert!(unknown.is_empty(), "these have an unknown form: {unknown:?}");
    file
}
