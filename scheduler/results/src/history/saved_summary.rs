//! Reads a `summary.json` of any version, whether it comes from `--history` or from `--baseline`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use program::decode_text;
use serde::Deserialize;
use serde_json::Value;

use crate::ScenarioRow;

pub fn read_file(path: &Path) -> Result<Value, String> {
    let content = fs::read(path).map_err(|error| error.to_string())?;
    let text = decode_text(content).ok_or("save it as UTF-8")?;
    serde_json::from_str(&text).map_err(|error| error.to_string())
}

/// Empty before 0.7, and in k6's own files.
pub fn scenarios(summary: &Value) -> Vec<ScenarioRow> {
    Vec::deserialize(&summary["tminus"]["scenarios"]).unwrap_or_default()
}

/// The names of the scripts' files. Empty if they are unknown, as before 0.9.
pub fn scripts(summary: &Value) -> BTreeSet<String> {
    BTreeSet::deserialize(&summary["tminus"]["tested"]["scripts"]).unwrap_or_default()
}

/// Whether both lists are known, and differ.
pub fn are_other_scripts(before: &BTreeSet<String>, now: &BTreeSet<String>) -> bool {
    !before.is_empty() && !now.is_empty() && before != now
}

/// The share of iterations that ended with an exception. None if they were not counted.
pub fn exception_share(summary: &Value) -> Option<f64> {
    let exceptions = summary["tminus"]["iterationsThatThrew"].as_f64()?;
    let iterations = summary["metrics"]["iterations"]["count"].as_f64()?;
    (iterations > 0.0).then(|| exceptions / iterations)
}

/// Whether the script threw an exception in nearly all iterations. Its numbers are then not those of the test.
pub fn threw_throughout(summary: &Value) -> bool {
    exception_share(summary).is_some_and(|share| share >= 0.9)
}
