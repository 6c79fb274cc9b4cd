//! Removes all that earlier runs have left in `--results`, so that none of it passes for the new run's result.

use std::fs;
use std::path::PathBuf;

use protocol::{MAIN, WARM_UP};
use results::OutputDirectory;
use serde_json::Value;

use crate::files::result_files::{JSON, old_files};

/// Removes the result in this directory, and those of its stages, tests and trials. All other files stay, and so does a
/// result that the user keeps under a name of their own.
///
/// `needed`: the canonical paths of files that the new run reads, and that must stay too.
pub fn remove_earlier_results(directory: &OutputDirectory, needed: &[PathBuf]) {
    // Nothing here can stop the run. Whatever keeps a file from being removed is reported when the new one is written.
    let path = directory.path();
    for name in old_files(&path) {
        let is_needed = fs::canonicalize(path.join(name)).is_ok_and(|file| needed.contains(&file));
        if !is_needed {
            let _ = directory.remove(name);
        }
    }
    for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let part = directory.join(&name);
        if is_directory && is_part_of_run(&name, &part) {
            remove_earlier_results(&part, needed);
            // This fails if the directory has other files.
            let _ = fs::remove_dir(part.path());
        }
    }
}

/// Whether tminus has chosen this name for a directory.
fn is_part_of_run(name: &str, directory: &OutputDirectory) -> bool {
    let after_kind = name.strip_prefix("test-").or(name.strip_prefix("trial-"));
    let is_numbered =
        after_kind.is_some_and(|rest| rest.starts_with(|char: char| char.is_ascii_digit()));
    is_numbered || name == MAIN || name == WARM_UP || stage_in(directory) == name
}

/// The name of the stage whose result is in this directory. Null if there is none.
fn stage_in(directory: &OutputDirectory) -> Value {
    let json = fs::read(directory.path().join(JSON)).unwrap_or_default();
    let summary: Value = serde_json::from_slice(&json).unwrap_or_default();
    summary["tminus"]["stage"].clone()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::files::result_files::MARKDOWN;

    #[test]
    fn each_part_of_an_earlier_run_is_removed_and_nothing_else() {
        let cases = [
            (".", "find-limit", false),
            ("main", "main", false),
            ("spike", "spike", false),
            ("test-2", "main", false),
            ("trial-01/warm-up", "warm-up", false),
            ("last-release", "main", true),
            ("last-release/main", "main", true),
        ];
        let temporary = tempfile::tempdir().expect("there is room");
        let results = OutputDirectory::named_by_user(temporary.path().to_owned());
        for (part, stage, _) in cases.iter().chain([&("test-1", "main", true)]) {
            let summary = json!({"tminus": {"stage": stage}}).to_string();
            for name in [JSON, MARKDOWN] {
                results
                    .join(part)
                    .write(name, summary.as_bytes())
                    .expect("there is room");
            }
        }
        let file = |part: &str, name: &str| temporary.path().join(part).join(name);
        let baseline = fs::canonicalize(file("test-1", JSON)).expect("it was written");
        remove_earlier_results(&results, &[baseline]);
        for (part, _, stays) in cases {
            assert_eq!(file(part, MARKDOWN).exists(), stays, "{part}");
        }
        assert!(file("test-1", JSON).exists() && !file("test-1", MARKDOWN).exists());
    }
}
