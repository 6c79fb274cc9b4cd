//! Reads a `summary.json`, or says what else a file is.

use std::path::Path;

use program::decode_text;
use protocol::clean::clean_text;
use serde::Deserialize;
use serde_json::Value;

use super::SummaryFile;

const FILE_THAT_IS_MEANT: &str =
    "use the summary.json in the --results of an earlier run, or k6's --summary-export";

impl SummaryFile {
    /// Fails unless `content` is the result of one run or search. `path`: where it was read.
    pub fn parse(content: Vec<u8>, path: &Path) -> Result<Self, String> {
        let text = decode_text(content).ok_or("it is no text in UTF-8 or UTF-16")?;
        let json: Value = serde_json::from_str(&text)
            .map_err(|error| format!("it is not JSON ({error}): {FILE_THAT_IS_MEANT}"))?;
        check_format(&json)?;
        let mut file = Self::deserialize(json).map_err(|error| {
            let error = clean_text(&error.to_string());
            format!("it is not the result of a run ({error}): {FILE_THAT_IS_MEANT}")
        })?;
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
        for scenario in &mut file.tminus.run.scenarios {
            // It is the upper end of a range that begins at 0.
            scenario.row.load.due_at_end = scenario.row.load.due_at_end.max(0.0);
        }
        Ok(file)
    }
}

/// Recognises the files that people mistake for a result.
fn check_format(json: &Value) -> Result<(), String> {
    let Some(metrics) = json["metrics"].as_object() else {
        return Err(format!("it is not the result of a run: {FILE_THAT_IS_MEANT}"));
    };
    if metrics.values().any(|metric| metric["values"].is_object()) {
        return Err(format!("it comes from a script's handleSummary(): {FILE_THAT_IS_MEANT}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::summary_file::to_json;

    fn assert_contains(whole: &Value, part: &Value, place: &str) {
        match part {
            Value::Object(fields) => {
                for (key, field) in fields {
                    assert_contains(&whole[key], field, &format!("{place}/{key}"));
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    assert_contains(&whole[index], item, &format!("{place}/{index}"));
                }
            }
            Value::Number(number) => assert_eq!(whole.as_f64(), number.as_f64(), "{place}"),
            _ => assert_eq!(whole, part, "{place}"),
        }
    }

    #[test]
    fn each_key_of_each_release_is_read_and_written_again() {
        let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
        let mut releases = 0;
        for directory in fs::read_dir(released).expect("it is there") {
            let path = directory.expect("it is there").path().join("summary.json");
            if let Ok(content) = fs::read(&path) {
                let original = serde_json::from_slice(&content).expect("it is JSON");
                let file = SummaryFile::parse(content, &path).expect("it is a result");
                assert_contains(&to_json(&file), &original, &path.to_string_lossy());
                releases += 1;
            }
        }
        assert!(releases >= 7);
    }
}
