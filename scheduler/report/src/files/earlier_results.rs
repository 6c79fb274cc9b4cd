//! Removes all that earlier runs have left in `--results`, so that none of it passes for the new run's result.

use std::fs;
use std::path::PathBuf;

use results::OutputDirectory;
use results::summary_file::SummaryFile;

use crate::files::file_names::JSON;
use crate::files::part_marker::{is_marked, unmark};
use crate::files::result_files::old_files;

/// Removes the result in this directory, and those of its stages, tests and trials. All other files stay, and so does a
/// result that the user has put there, whatever its name.
///
/// `needed`: the canonical paths of files that the new run reads, and that must stay too.
pub fn remove_earlier_results(directory: &OutputDirectory, needed: &[PathBuf]) {
    // Nothing here can stop the run. Whatever keeps a file from being removed is reported when the new one is written.
    let path = directory.path();
    let listed = listed_parts(directory);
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
        if is_directory
            && (is_marked(&part) || listed.contains(&name) || is_stage_of_cluster(&part, &name))
        {
            remove_part(&part, needed);
        }
    }
}

/// Removes the result of a stage, a test or a trial, and its directory if nothing else is in it.
pub fn remove_part(part: &OutputDirectory, needed: &[PathBuf]) {
    remove_earlier_results(part, needed);
    // A later run must still recognise what this one needs.
    let path = fs::canonicalize(part.path()).unwrap_or_default();
    if !needed.iter().any(|file| file.starts_with(&path)) {
        let _ = unmark(part);
        let _ = fs::remove_dir(part.path());
    }
}

/// The tests and trials that the result in this directory lists. Versions up to 0.9 did not mark their directories.
fn listed_parts(directory: &OutputDirectory) -> Vec<String> {
    let summary = summary_in(directory);
    let last_test = summary.tminus.tests.map_or(0, |tests| tests.len());
    let last_trial = summary.tminus.trials.map_or(0, |trials| trials.len());
    let tests = (1..=last_test).map(|number| format!("test-{number}"));
    let trials = (1..=last_trial).map(|number| format!("trial-{number:02}"));
    tests.chain(trials).collect()
}

/// Recognises the unmarked stages of version 0.9. In a cluster, the user names only the directory above a result.
fn is_stage_of_cluster(directory: &OutputDirectory, name: &str) -> bool {
    let fields = summary_in(directory).tminus;
    fields.stage.as_deref() == Some(name) && fields.run.runners[0]["node"].is_string()
}

/// Empty if there is none.
fn summary_in(directory: &OutputDirectory) -> SummaryFile {
    let json = fs::read(directory.path().join(JSON)).unwrap_or_default();
    serde_json::from_slice(&json).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::files::file_names::MARKDOWN;
    use crate::files::part_marker::mark;

    fn write_result(directory: &OutputDirectory, fields: &Value) {
        for name in [JSON, MARKDOWN] {
            let summary = json!({"tminus": fields}).to_string();
            directory.write(name, summary.as_bytes()).unwrap();
        }
        mark(directory).unwrap();
    }

    #[test]
    fn each_part_of_an_earlier_run_is_removed_and_nothing_else() {
        let temporary = tempfile::tempdir().unwrap();
        let path = |part: &str| temporary.path().join(part);
        // The directory that the user named, and the part that tminus added.
        let cases = [
            ("", ""),
            ("", "main"),
            ("", "spike"),
            ("", "test-2"),
            ("", "trial-01/warm-up"),
            ("last-release", ""),
            ("last-release", "main"),
            ("test-100-users", ""),
            ("test-3", ""),
            ("trial-02", "main"),
            ("warm-up", ""),
        ];
        for (named, part) in cases.iter().chain(&[("", "test-1"), ("", "test-4")]) {
            write_result(&OutputDirectory::named_by_user(path(named)).join(part), &json!({}));
        }
        fs::rename(path("test-4"), path("test-2026")).unwrap();
        let baseline = fs::canonicalize(path("test-1").join(JSON)).unwrap();
        let results = OutputDirectory::named_by_user(path(""));
        remove_earlier_results(&results, &[baseline]);
        for (named, part) in cases.into_iter().chain([("test-2026", "")]) {
            assert_eq!(
                path(named).join(part).join(MARKDOWN).exists(),
                !named.is_empty(),
                "{named} {part}"
            );
        }
        assert!(path("test-1").join(JSON).exists() && !path("test-1").join(MARKDOWN).exists());
        remove_earlier_results(&results, &[]);
        assert!(!path("test-1").exists() && !path("trial-01").exists());
    }

    #[test]
    fn the_unmarked_parts_of_an_older_version_are_removed_if_its_results_show_them() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = |name: &str| OutputDirectory::named_by_user(temporary.path().join(name));
        let parts = ["test-1", "trial-01", "test-2", "main", "warm-up"].map(directory);
        let in_cluster = json!({"stage": "main", "runners": [{"node": "a"}]});
        parts
            .iter()
            .for_each(|part| write_result(part, &in_cluster));
        write_result(&directory("warm-up"), &json!({"stage": "warm-up", "runners": [{}]}));
        write_result(&directory(""), &json!({"tests": [{}], "trials": [{}]}));
        remove_earlier_results(&directory(""), &[]);
        assert_eq!(parts.map(|part| part.path().exists()), [false, false, true, false, true]);
    }
}
