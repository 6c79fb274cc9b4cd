//! `tminus compare`: compares runs that are over. It only reads them.

use std::path::{Path, PathBuf};
use std::{fs, io};

use compare::{Baseline, FinishedRuns, FinishedSuites, TestId, is_failed_run, tests_of_suite};
use delivery::{Delivery, check_writable, deliver};
use model::{Error, check};
use protocol::clean::clean_text;
use record::summary_file::SharedNames;
use report::Deliverable;
use results::{ComparisonFinding, ExitReason, OutputDirectory};

use crate::cli::CompareOptions;

pub fn compare(options: &CompareOptions) -> Result<ExitReason, Error> {
    let mut before = Vec::new();
    let mut names = SharedNames::default();
    for path in earlier_paths(options) {
        let runs = Baseline::read_earlier(path, &mut names);
        before.extend(runs.map_err(|error| wrong_path(path, &error))?);
    }
    if let Some(suite) = new_suite(options, &before) {
        return compare_suites(before, suite, options);
    }
    let after = read_new_run(&options.after)?;
    if is_failed_run(&options.after) && had_further_tests(&after, &before) {
        return compare_suites(before, &options.after, options);
    }
    let mut runs = FinishedRuns::compare(before, after, options.baseline_fail);
    check_that_runs_were_compared(&runs)?;
    deliver_comparison(&mut runs, options)
}

/// None if the new run is a single test. A shell turns `old/test-* new/test-*` into paths of which only the last seems new.
fn new_suite<'a>(options: &'a CompareOptions, before: &[Baseline]) -> Option<&'a Path> {
    if !tests_of_suite(&options.after).is_empty() {
        return Some(&options.after);
    }
    let suite = options
        .after
        .ancestors()
        .nth(if options.after.is_dir() { 1 } else { 2 })?;
    let tests = tests_of_suite(suite);
    let named = before.iter().filter(|run| is_among(run, &tests)).count();
    (named + 1 == tests.len() && named < before.len()).then_some(suite)
}

/// Whether a run with one test is of a Job or command that had more of them.
fn had_further_tests(after: &Baseline, before: &[Baseline]) -> bool {
    let is_of_command = after.file.tminus.tests.is_some();
    let test = TestId::from_file(&after.file);
    let mut further_tests = before.iter().filter(|run| run.is_further_test());
    further_tests.any(|run| is_of_command || TestId::from_file(&run.file).has_same_owner(&test))
}

fn is_among(run: &Baseline, tests: &[PathBuf]) -> bool {
    tests
        .iter()
        .any(|test| Path::new(run.name()).starts_with(test))
}

fn compare_suites(
    mut before: Vec<Baseline>,
    path: &Path,
    options: &CompareOptions,
) -> Result<ExitReason, Error> {
    let own_tests = tests_of_suite(path);
    // On its first night, a pipeline has only the new suite, which each test then says.
    if !before.iter().all(|run| is_among(run, &own_tests)) {
        before.retain(|run| !is_among(run, &own_tests));
    }
    let name = clean_text(&path.to_string_lossy());
    let after = read_runs(path)?;
    let mut suites =
        FinishedSuites::compare(name, &before, &after, is_failed_run(path), options.baseline_fail);
    let checks = suites.tests.iter().map(check_that_runs_were_compared);
    // One test with a counterpart is enough.
    checks.reduce(Result::or).transpose()?;
    deliver_comparison(&mut suites, options)
}

fn deliver_comparison(
    result: &mut impl Deliverable<Error = Error>,
    options: &CompareOptions,
) -> Result<ExitReason, Error> {
    let directory = options.results.clone().map(OutputDirectory::named_by_user);
    if let Some(directory) = &directory {
        check_that_no_run_is_replaced(&directory.path(), options)?;
        check_writable(directory, "--results")?;
    }
    deliver(result, Delivery::new(directory, options.output))?;
    Ok(result.verdict().reason())
}

/// `tminus compare runs/* runs/new` names the new run twice, which needs no remark unless there is no other.
fn earlier_paths(options: &CompareOptions) -> Vec<&PathBuf> {
    let after = resolved(&options.after);
    let others: Vec<_> = options
        .before
        .iter()
        .filter(|path| resolved(path) != after)
        .collect();
    if others.is_empty() {
        options.before.iter().collect()
    } else {
        others
    }
}

fn read_runs(path: &Path) -> Result<Vec<Baseline>, Error> {
    Baseline::read(path).map_err(|error| wrong_path(path, &error))
}

fn wrong_path(path: &Path, error: &io::Error) -> Error {
    Error::Usage(format!("{}: {error}", path.display()))
}

/// A directory without `main` may have the result of one other stage. If it has results of both modes, only the measured
/// ones count.
fn read_new_run(path: &Path) -> Result<Baseline, Error> {
    let has_result = |run: &Baseline| run.file.has_numbers() || run.file.has_held_no_load();
    let (mut results, others): (Vec<_>, Vec<_>) =
        read_runs(path)?.into_iter().partition(has_result);
    if !results.iter().all(|run| run.file.is_start_only()) {
        results.retain(|run| !run.file.is_start_only());
    }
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
    let why = if runs.before.is_empty() {
        let notes = runs.notes();
        if notes.is_empty() {
            "none ran the same script".to_owned()
        } else {
            notes.join("; ")
        }
    } else {
        "they have no metric in common".to_owned()
    };
    check(
        is_first_run || runs.comparison.conclusion.is_some(),
        format!("{} cannot be compared with any earlier run: {why}", runs.after.name()),
    )
}

/// `--results` may replace an earlier comparison, but no input, and no other run: a pipeline may set `TMINUS_RESULTS`
/// for all its commands.
fn check_that_no_run_is_replaced(results: &Path, options: &CompareOptions) -> Result<(), Error> {
    let results = resolved(results);
    let mut has_run = delivery::has_files_of_run(&results);
    for input in options.before.iter().chain([&options.after]) {
        let input = resolved(input);
        let is_replaced = delivery::RESULT_FILES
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
