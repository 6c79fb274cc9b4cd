//! Examples for tests: stored runs.

use crate::run_record::RunRecord;
use crate::summary_file::SummaryFile;

pub fn file(json: serde_json::Value) -> SummaryFile {
    let (file, unknown) = SummaryFile::migrate(json).expect("it is a summary.json");
    assert!(unknown.is_empty(), "these have an unknown form: {unknown:?}");
    file
}

pub fn run(json: serde_json::Value) -> RunRecord {
    file(json).into()
}
