//! Reads a `summary.json`, or says what else a file is.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use program::{Decoded, decode, lock};
use protocol::clean::clean_text;
use serde_json::Value;
use tracing::warn;

use super::RunRecord;
use crate::summary_file::{SummaryFile, k6_files};

const FILE_THAT_IS_MEANT: &str =
    "use the summary.json in the --results of an earlier run, or k6's --summary-export";

/// The size of the largest file that is read. A summary seldom has one.
const MAX_MEGABYTES: u64 = 50;
const MAX_BYTES: u64 = MAX_MEGABYTES * 1_000_000;
/// Enough of a file to recognise its format.
const BEGINNING_BYTES: u64 = 16 * 1024;

/// What a path of `--baseline`, `--history` or `tminus compare` holds.
#[derive(Debug, Clone)]
pub struct FoundRun {
    /// The run's file or directory.
    pub path: PathBuf,
    /// The run's result, or why the path has none.
    pub file: Result<Arc<RunRecord>, String>,
    /// Whether the run's suite passed. None unless the run was found as a test of a suite.
    pub has_suite_passed: Option<bool>,
}

impl FoundRun {
    pub fn new(path: PathBuf, file: Result<RunRecord, String>) -> Self {
        Self { path, file: file.map(Arc::new), has_suite_passed: None }
    }
}

impl RunRecord {
    /// Fails unless the file is the result of one run or search.
    pub fn read(path: &Path) -> Result<Self, String> {
        Self::parse(read_if_small(path)?, path)
    }

    /// `path`: where it was read.
    pub fn parse(content: Vec<u8>, path: &Path) -> Result<Self, String> {
        let Decoded { text, has_errors } = decode(&content);
        if has_errors {
            return Err("it is no text in UTF-8 or UTF-16".to_owned());
        }
        let file = match SummaryFile::migrate_usual(&text) {
            Some(file) => file,
            None => parse_unusual(&text, path)?,
        };
        if file
            .tminus
            .tests
            .as_ref()
            .is_some_and(|tests| tests.len() > 1)
        {
            let files = path.with_file_name("test-*/summary.json");
            return Err(format!("it only lists the tests of a command: use {}", files.display()));
        }
        if file.tminus.compared.is_some() {
            return Err(format!("it comes from tminus compare: {FILE_THAT_IS_MEANT}"));
        }
        let mut record = Self::from(file);
        for scenario in &mut record.tminus.run.scenarios {
            // It is the upper end of a range that begins at 0.
            scenario.row.load.due_at_end = scenario.row.load.due_at_end.max(0.0);
        }
        Ok(record)
    }
}

impl SummaryFile {
    /// Also reads a list of tests, or a comparison. Empty if the file cannot be read.
    pub fn read_any(path: &Path) -> Self {
        let text = decode(&read_if_small(path).unwrap_or_default()).text;
        let json = serde_json::from_str(&text);
        let (file, _unknown) = json.and_then(Self::migrate).unwrap_or_default();
        file
    }

    /// Whether `tminus compare` has written this file.
    pub fn is_comparison(path: &Path) -> bool {
        Self::read_any(path).tminus.compared.is_some()
    }

    /// 0 unless the file only lists the tests of a command.
    pub fn count_listed_tests(path: &Path) -> usize {
        let tminus = Self::read_any(path).tminus;
        let listed = tminus
            .tests
            .filter(|tests| tests.len() > 1 && tminus.compared.is_none());
        listed.map_or_default(|tests| tests.len())
    }
}

fn parse_unusual(text: &str, path: &Path) -> Result<SummaryFile, String> {
    let mut json: Value = serde_json::from_str(text)
        .map_err(|error| format!("it is not JSON ({error}): {FILE_THAT_IS_MEANT}"))?;
    check_format(&json)?;
    if json.get("tminus").is_none() {
        k6_files::convert(&mut json);
    }
    let (file, unknown) = SummaryFile::migrate(json).map_err(|error| {
        let error = clean_text(&error.to_string());
        format!("it is not the result of a run ({error}): {FILE_THAT_IS_MEANT}")
    })?;
    for key in unknown {
        warn_of_unknown_form(&key, path);
    }
    Ok(file)
}

/// Names only the first file for each key, because a newer release may have stored thousands.
fn warn_of_unknown_form(key: &str, path: &Path) {
    static KEYS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if lock(&KEYS).insert(key.to_owned()) {
        let path = clean_text(&path.to_string_lossy());
        warn!(
            "{path}: this version cannot read its tminus.{key}, and ignores that key in each such file"
        );
    }
}

fn read_if_small(path: &Path) -> Result<Vec<u8>, String> {
    let text_of = |error: io::Error| format!("it cannot be read: {error}");
    let too_large = format!("it is larger than {MAX_MEGABYTES} MB: {FILE_THAT_IS_MEANT}");
    let file = File::open(path).map_err(text_of)?;
    let mut content = Vec::new();
    let mut beginning = (&file).take(BEGINNING_BYTES);
    beginning.read_to_end(&mut content).map_err(text_of)?;
    check_beginning(&content)?;
    if file.metadata().map_err(text_of)?.len() > MAX_BYTES {
        return Err(too_large);
    }
    // A pipe does not say its size.
    let mut rest = file.take(MAX_BYTES);
    rest.read_to_end(&mut content).map_err(text_of)?;
    if content.len() as u64 > MAX_BYTES {
        return Err(too_large);
    }
    Ok(content)
}

/// Recognises the files that people mistake for a result, and that can be huge.
fn check_beginning(beginning: &[u8]) -> Result<(), String> {
    const GZIP: [u8; 2] = [0x1f, 0x8b];
    let text = decode(beginning).text;
    let first_line = text.lines().next().unwrap_or_default();
    let first: Value = serde_json::from_str(first_line).unwrap_or_default();
    let what = if beginning.is_empty() {
        "it is empty"
    } else if beginning.starts_with(&GZIP) {
        "it is compressed"
    } else if first["type"] == "Metric" || first["type"] == "Point" {
        "it has the samples of k6's --out json, and no summary"
    } else if text.starts_with("metric_name,timestamp,") {
        "it has the samples of k6's --out csv, and no summary"
    } else {
        return Ok(());
    };
    Err(format!("{what}: {FILE_THAT_IS_MEANT}"))
}

fn check_format(json: &Value) -> Result<(), String> {
    if json["metrics"].is_object() {
        Ok(())
    } else if json["results"]["metrics"].is_array() {
        Err("it has k6's new summary format, which tminus does not read: use the --summary-export of a run without \
             --new-machine-readable-summary"
            .to_owned())
    } else {
        Err(format!("it is not the result of a run: {FILE_THAT_IS_MEANT}"))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn another_kind_of_file_is_named_whatever_its_size() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("result.json");
        let samples = &b"{\"type\":\"Metric\",\"data\":{},\"metric\":\"vus\"}\n{}"[..];
        let new_format = br#"{"version": "1.0.0", "results": {"metrics": []}}"#;
        for (content, is_huge, expected) in [
            (samples, false, "--out json"),
            (samples, true, "--out json"),
            (b"metric_name,timestamp,metric_value", true, "--out csv"),
            (b"{", true, "larger than 50 MB"),
            (b"\x1f\x8b", false, "compressed"),
            (b"", false, "empty"),
            (new_format, false, "without --new-machine-readable-summary"),
        ] {
            fs::write(&path, content).unwrap();
            if is_huge {
                let file = File::options().write(true).open(&path).unwrap();
                file.set_len(MAX_BYTES + 1).unwrap();
            }
            let why = RunRecord::read(&path).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }
}
