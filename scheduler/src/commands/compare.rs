//! `tminus compare`: compares runs that are over. It only reads them.

use std::fs;
use std::path::{Path, PathBuf};

use model::{Error, check};
use report::{Pages, comparison};
use results::summary_file::SummaryFile;
use results::{Baseline, ExitReason, FinishedRuns, OutputDirectory};

use super::check_writable;
use crate::cli::CompareOptions;

const SUMMARY: &str = "summary.json";

pub fn compare(options: &CompareOptions) -> Result<ExitReason, Error> {
    let mut before = Vec::new();
    for path in earlier_paths(options) {
        before.push(read_run(path)?);
    }
    let after = read_run(&options.after)?;
    check(
        after.file.metrics.has_any_samples(),
        format!("{}: it has no metrics: choose a run that has generated load", after.name()),
    )?;
    let runs = FinishedRuns::compare(before, after, options.baseline_fail);
    if runs.comparison.differences.is_empty() {
        return Err(nothing_compared(&runs));
    }

    let mut pages = Pages::default();
    if let Some(path) = &options.results {
        check_that_no_run_is_replaced(path, options)?;
        let directory = OutputDirectory::named_by_user(path.clone());
        check_writable(&directory, "--results")?;
        let written = comparison::write(&runs, &directory);
        pages.report = Some(written.map_err(|error| Error::Usage(format!("{error:#}")))?);
    }
    comparison::print(&runs, &pages, options.output);
    Ok(runs.verdict().reason())
}

/// In `tminus compare runs/* runs/new`, the new run must not be among its own earlier runs.
fn earlier_paths(options: &CompareOptions) -> Vec<&PathBuf> {
    let file_of = |path: &Path| summary_path(path).ok().map(|file| resolved(&file));
    let after = file_of(&options.after);
    let others = Vec::from_iter(options.before.iter().filter(|path| file_of(path) != after));
    if others.is_empty() {
        Vec::from_iter(&options.before)
    } else {
        others
    }
}

fn read_run(path: &Path) -> Result<Baseline, Error> {
    let file = summary_path(path)?;
    let mistake = |why: String| Error::Usage(format!("{}: {why}", file.display()));
    let content = fs::read(&file).map_err(|error| mistake(error.to_string()))?;
    let summary = SummaryFile::parse(content, &file).map_err(mistake)?;
    Ok(Baseline::chosen(&path.to_string_lossy(), summary))
}

/// The file that a path stands for. A run in a cluster has a directory for each stage.
fn summary_path(path: &Path) -> Result<PathBuf, Error> {
    let Ok(entries) = fs::read_dir(path) else {
        return Ok(path.to_owned());
    };
    for file in [path.join(SUMMARY), path.join("main").join(SUMMARY)] {
        if file.exists() {
            return Ok(file);
        }
    }
    let mut stages = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
    stages.retain(|stage| stage.join(SUMMARY).exists());
    stages.sort();
    let why = match &stages[..] {
        [only] => return Ok(only.join(SUMMARY)),
        [] => format!("it has no {SUMMARY}: name the --results directory of a run, or a file"),
        [first, ..] => {
            format!("it has {} results: name one, such as {}", stages.len(), first.display())
        }
    };
    Err(Error::Usage(format!("{}: {why}", path.display())))
}

fn nothing_compared(runs: &FinishedRuns) -> Error {
    let why = if runs.comparison.runs.is_empty() {
        comparison::notes(runs).join("; ")
    } else {
        "they have no metric in common".to_owned()
    };
    Error::Usage(format!("{} cannot be compared with any earlier run: {why}", runs.after.name()))
}

/// `--results` may replace an earlier comparison, but no input, and no other run: a pipeline may set `TMINUS_RESULTS`
/// for all its commands.
fn check_that_no_run_is_replaced(results: &Path, options: &CompareOptions) -> Result<(), Error> {
    let results = resolved(results);
    let mut has_run = has_other_summary(&results);
    for input in options.before.iter().chain([&options.after]) {
        let input = resolved(input);
        let is_replaced = comparison::FILES
            .iter()
            .any(|name| results.join(name) == input);
        has_run |= is_replaced || input == results;
    }
    let path = results.display();
    check(
        !has_run,
        format!("{path} has the result of a run: choose another directory with --results"),
    )
}

fn has_other_summary(directory: &Path) -> bool {
    let Ok(content) = fs::read(directory.join(SUMMARY)) else {
        return false;
    };
    let file = serde_json::from_slice::<SummaryFile>(&content);
    !file.is_ok_and(|file| file.tminus.compared.is_some())
}

/// The path without links and `..`, even if some of its directories are yet to be created.
fn resolved(path: &Path) -> PathBuf {
    let mut so_far = fs::canonicalize(".").unwrap_or_default();
    for name in path {
        if name == ".." {
            so_far.pop();
        } else {
            so_far.push(name);
            so_far = fs::canonicalize(&so_far).unwrap_or(so_far);
        }
    }
    so_far
}
