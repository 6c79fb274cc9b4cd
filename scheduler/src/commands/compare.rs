//! `tminus compare`: compares runs that are over. It only reads them.

use std::fs;
use std::path::{Path, PathBuf};

use model::{Error, check};
use report::{Pages, comparison};
use results::{Baseline, ComparisonFinding, ExitReason, FinishedRuns, OutputDirectory};

use super::check_writable;
use crate::cli::CompareOptions;

pub fn compare(options: &CompareOptions) -> Result<ExitReason, Error> {
    let mut before = Vec::new();
    for path in earlier_paths(options) {
        before.extend(read_runs(path)?);
    }
    let after = read_new_run(&options.after)?;
    let runs = FinishedRuns::compare(before, after, options.baseline_fail);
    check_that_runs_were_compared(&runs)?;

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

/// `tminus compare runs/* runs/new` names the new run twice, which needs no remark unless there is no other.
fn earlier_paths(options: &CompareOptions) -> Vec<&PathBuf> {
    let after = resolved(&options.after);
    let others = Vec::from_iter(options.before.iter().filter(|path| resolved(path) != after));
    if others.is_empty() {
        Vec::from_iter(&options.before)
    } else {
        others
    }
}

fn read_runs(path: &Path) -> Result<Vec<Baseline>, Error> {
    Baseline::read(path).map_err(|error| Error::Usage(format!("{}: {error}", path.display())))
}

/// A directory without `main` may have the result of one other stage.
fn read_new_run(path: &Path) -> Result<Baseline, Error> {
    let has_result =
        |run: &Baseline| run.file.metrics.has_any_samples() || run.file.has_held_no_load();
    let (mut results, others): (Vec<_>, Vec<_>) =
        read_runs(path)?.into_iter().partition(has_result);
    let why = match (&results[..], &others[..]) {
        ([_only], _) => return Ok(results.remove(0)),
        ([first, ..], _) => {
            format!("it has {} results: name one, such as {}", results.len(), first.name())
        }
        ([], [only]) if Path::new(only.name()) == path => only.flaw.clone().unwrap_or_default(),
        ([], _) => "it has no summary.json with metrics".to_owned(),
    };
    Err(Error::Usage(format!("{}: {why}", path.display())))
}

/// On its first night, a pipeline has only the new run. That is no mistake.
fn check_that_runs_were_compared(runs: &FinishedRuns) -> Result<(), Error> {
    let mut findings = runs.comparison.findings.iter();
    let is_first_run = findings.any(|it| matches!(it, ComparisonFinding::OnlyItself { .. }));
    let why = if runs.comparison.runs.is_empty() {
        comparison::notes(runs).join("; ")
    } else {
        "they have no metric in common".to_owned()
    };
    check(
        is_first_run || runs.comparison.conclusion().is_some(),
        format!("{} cannot be compared with any earlier run: {why}", runs.after.name()),
    )
}

/// `--results` may replace an earlier comparison, but no input, and no other run: a pipeline may set `TMINUS_RESULTS`
/// for all its commands.
fn check_that_no_run_is_replaced(results: &Path, options: &CompareOptions) -> Result<(), Error> {
    let results = resolved(results);
    let mut has_run = comparison::has_files_of_run(&results);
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
