//! The one reader of earlier runs, for `tminus compare`, `--baseline` and `--history`.
//!
//! A path names a file, the `--results` directory of a run, or a directory that collects such files and directories.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use protocol::MAIN;
use record::summary_file::{SharedNames, SummaryFile};
use record::{FoundRun, RunRecord};

use super::small_files::small_run;
use crate::test_id::TestId;

const SUMMARY: &str = "summary.json";
/// A directory with this page is a collection of runs, even if the directory has a `summary.json` too.
const HISTORY_PAGE: &str = "history.html";
/// tminus writes files with these extensions next to its results. Such a file is never a run's result.
const OWN_EXTENSIONS: [&str; 7] = ["html", "css", "csv", "build", "md", "xml", "log"];
const NO_SUMMARY: &str = "it has no summary.json: name the --results directory of a run, or a file";

/// Reads what a path names, and returns at least one entry. Only a wrong path is an error: what one bad run has left
/// must not stop the next.
pub fn read_path(path: &Path) -> io::Result<Vec<FoundRun>> {
    read_and_keep(path, |run| run)
}

/// The same with only what a comparison reads of an earlier run.
pub fn read_earlier_runs(path: &Path, names: &mut SharedNames) -> io::Result<Vec<FoundRun>> {
    read_and_keep(path, |run| small_run(run, names))
}

/// `keep`: gets the runs of each entry before the next one is read.
fn read_and_keep(
    path: &Path,
    mut keep: impl FnMut(FoundRun) -> FoundRun,
) -> io::Result<Vec<FoundRun>> {
    fs::metadata(path)?;
    if !is_collection(path) {
        let runs = with_tests_of_suite(read_run(path.to_owned()));
        return Ok(runs.into_iter().map(keep).collect());
    }
    let read = |entry| read_entry(entry).into_iter().map(&mut keep).collect();
    let runs = read_collection(path, read, |run| run)?;
    if runs.is_empty() {
        return Ok(vec![FoundRun::new(path.to_owned(), Err(NO_SUMMARY.to_owned()))]);
    }
    Ok(runs)
}

/// `read`: gives the runs of one entry, as [`read_entry`] does. `found`: what that has found of such a run.
pub fn read_collection<Run>(
    directory: &Path,
    read: impl FnMut(PathBuf) -> Vec<Run>,
    found: fn(&Run) -> &FoundRun,
) -> io::Result<Vec<Run>> {
    let mut seen = BTreeSet::new();
    let mut runs: Vec<_> = entries_of(directory)?.into_iter().flat_map(read).collect();
    // A pipeline may keep `--results` inside `--history`, so that the history has the run twice.
    runs.retain(|run| {
        let FoundRun { path, file, .. } = found(run);
        let identity = file.as_ref().ok().and_then(|file| file.tminus.run_id());
        identity.is_none_or(|identity| seen.insert(identity)) || !path.is_dir()
    });
    Ok(runs)
}

/// The files that are read for this path.
pub fn summary_paths(path: &Path) -> Vec<PathBuf> {
    let runs = if is_collection(path) {
        entries_of(path).unwrap_or_default()
    } else {
        vec![path.to_owned()]
    };
    let tests: Vec<_> = runs.iter().flat_map(|run| tests_of_suite(run)).collect();
    runs.iter()
        .chain(&tests)
        .filter_map(|run| summary_of(run))
        .collect()
}

/// The directory of each test, if `run` is the result of a suite. Otherwise the list is empty.
pub fn tests_of_suite(run: &Path) -> Vec<PathBuf> {
    let Some(summary) = summary_of(run).filter(|summary| summary.is_file()) else {
        return Vec::new();
    };
    let count = SummaryFile::count_listed_tests(&summary);
    (1..=count)
        .map(|number| summary.with_file_name(format!("test-{number}")))
        .collect()
}

/// Whether `path` is the result of a whole Job or command that failed. False for one test of a suite or a history.
pub fn is_failed_run(path: &Path) -> bool {
    let Some(summary) = summary_of(path).filter(|summary| summary.ends_with(SUMMARY)) else {
        return false;
    };
    let is_first_test = summary.ends_with(Path::new("test-1").join(SUMMARY));
    let file = RunRecord::from(SummaryFile::read_any(&summary));
    !is_first_test
        && TestId::from_file(&file).number == 1
        && file.tminus.exit_code.is_some_and(|code| code > 0)
}

/// A suite stands for its tests.
fn with_tests_of_suite(run: FoundRun) -> Vec<FoundRun> {
    let tests = if run.file.is_ok() { Vec::new() } else { tests_of_suite(&run.path) };
    if tests.is_empty() {
        return vec![run];
    }
    let has_suite_passed = Some(!is_failed_run(&run.path));
    tests
        .into_iter()
        .map(|test| FoundRun { has_suite_passed, ..read_run(test) })
        .collect()
}

/// The `summary.json` in a run's `--results` directory. In a cluster, each stage has its own subdirectory there.
pub fn result_in(directory: &Path) -> Option<PathBuf> {
    let places = [directory.join(SUMMARY), directory.join(MAIN).join(SUMMARY)];
    places.into_iter().find(|file| file.exists())
}

fn is_collection(path: &Path) -> bool {
    path.is_dir() && (result_in(path).is_none() || path.join(HISTORY_PAGE).exists())
}

fn summary_of(run: &Path) -> Option<PathBuf> {
    if run.is_dir() { result_in(run) } else { Some(run.to_owned()) }
}

/// The entries that may be runs: first the files and then the directories, each sorted by name.
fn entries_of(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_of_system = name.starts_with('.') || name == "lost+found";
        let is_own = OWN_EXTENSIONS.iter().any(|own| has_extension(&path, own));
        if has_extension(&path, "json") || !(is_of_system || is_own) {
            paths.push(path);
        }
    }
    paths.sort_by_cached_key(|path| (path.is_dir(), path.clone()));
    Ok(paths)
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own == extension)
}

/// One entry of a collection.
pub fn read_entry(path: PathBuf) -> Vec<FoundRun> {
    if path.is_dir() || has_extension(&path, "json") {
        with_tests_of_suite(read_run(path))
    } else {
        vec![FoundRun::new(path, Err("its name does not end in .json".to_owned()))]
    }
}

fn read_run(path: PathBuf) -> FoundRun {
    let file = match summary_of(&path) {
        Some(summary) => RunRecord::read(&summary),
        None => Err(NO_SUMMARY.to_owned()),
    };
    FoundRun::new(path, file)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_path_names_a_file_a_run_or_a_collection() {
        let folder = tempfile::tempdir().unwrap();
        let run = |day: u32| {
            let start = format!("2026-12-{day}T19:00:00Z");
            json!({"metrics": {}, "tminus": {"subject": "a.js", "startAt": start}}).to_string()
        };
        for (file, content) in [
            ("all/night.json", run(10)),
            ("all/copy-of-night/summary.json", run(10)),
            ("all/local/summary.json", run(11)),
            ("all/cluster/main/summary.json", run(12)),
            ("all/cluster/warm-up/summary.json", run(13)),
            ("all/killed/runner-1.log", String::new()),
            ("all/cut-off.json", "{".to_owned()),
            ("all/old.json.gz", String::new()),
            ("all/report.css", String::new()),
            ("all/.git/HEAD", String::new()),
            ("history/history.html", String::new()),
            ("history/night.json", run(10)),
            ("history/summary.json", run(11)),
        ] {
            let path = folder.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        for (path, expected) in [
            ("all/night.json", "night.json"),
            ("all/cluster", "cluster"),
            ("all/killed", "killed?"),
            ("all", "cut-off.json? night.json old.json.gz? cluster killed? local"),
            ("history", "night.json summary.json"),
        ] {
            let mut names = Vec::new();
            for run in read_path(&folder.path().join(path)).unwrap() {
                let name = run.path.file_name().unwrap().to_string_lossy();
                names.push(format!("{name}{}", if run.file.is_ok() { "" } else { "?" }));
            }
            assert_eq!(names.join(" "), expected);
        }
        assert!(read_path(&folder.path().join("missing")).is_err());
    }
}
