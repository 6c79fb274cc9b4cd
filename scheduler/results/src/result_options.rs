//! The options for evaluating and saving a result.

use std::env;
use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{
    NonEmptyStringValueParser, OsStringValueParser, PathBufValueParser, TypedValueParser,
};
use clap::{ArgGroup, Args};
use model::{Error, check};
use program::{Output, warn_once};
use protocol::{AddedThreshold, Condition, built_in_kind};
use record::{EarlierTest, FoundRun, VainAttempts};

use crate::circumstances::note::clean_note;
use crate::observed::target_threshold::{check_target_threshold, is_about_target};
use crate::output_directory::OutputDirectory;

/// The ID of the clap group with `--baseline` and `--history`. `--baseline-fail` requires one of them.
const EARLIER_RUNS: &str = "earlier runs";

/// The statistics for thresholds in k6, except percentiles.
const STATISTICS: [&str; 7] = ["count", "rate", "value", "avg", "min", "med", "max"];

/// What a stage must achieve, and what becomes of its result.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Result", group = ArgGroup::new(EARLIER_RUNS).multiple(true))]
pub struct ResultOptions {
    /// Format of the result on standard output: `text`, or `json` with one line per test stage
    #[arg(value_name = "FORMAT", long, default_value = "text")]
    pub output: Output,
    /// Write report.html, summary.md, junit.xml and summary.json to this directory, or to DIR/STAGE in a cluster
    #[arg(long, value_name = "DIR", value_parser = PathBufValueParser::new().map(OutputDirectory::named_by_user))]
    pub results: Option<OutputDirectory>,
    /// Compare the result with earlier runs: each is a --results directory, a summary.json, k6's JSON summary, or a
    /// directory of these
    #[arg(long = "baseline", value_name = "FILE", num_args = 1.., group = EARLIER_RUNS)]
    pub baselines: Vec<PathBuf>,
    /// What those paths held when the command began.
    #[arg(skip)]
    pub baseline_files: Vec<FoundRun>,
    /// Save the result in this directory, and list all builds in DIR/history.html and history.csv. The result is compared
    /// with suitable earlier runs from there, unless --baseline is given
    #[arg(long, value_name = "DIR", group = EARLIER_RUNS)]
    pub history: Option<PathBuf>,
    /// The name that --history uses for this run instead of the Job's or the command's. Set it if that name changes
    /// with each build
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub history_name: Option<String>,
    /// What this build tests, such as 'pay 1.42, pool 100'. The report and the history show it, as one line of up to 200
    /// characters
    #[arg(long = "note", value_name = "TEXT")]
    pub raw_note: Option<OsString>,
    /// Exit with 99 if the comparison calls a value worse, and it lost more than PERCENT. A history with under three runs
    /// allows at least 30%
    #[arg(long, value_name = "PERCENT", requires = EARLIER_RUNS, value_parser = parse_percent)]
    pub baseline_fail: Option<f64>,
    /// Pass a test that fails only --baseline-fail, and make its numbers the new normal: the baseline starts over with it.
    /// It needs --history
    // `check_accept` refuses any other word, because only a call with a gate may fail for that.
    #[arg(long, value_parser = OsStringValueParser::new().map(|word| yes_or_no(&word) == Some(true)))]
    pub accept: bool,
    /// Pass a stress test if a lighter load held, and it misses its thresholds only once the target is overloaded.
    /// Other failures still fail the test
    #[arg(long)]
    pub pass_at_limit: bool,
    /// A threshold in addition to the script's own, such as 'http_req_duration: p(95)<500'. It applies to all runners
    /// together, and can be repeated. 'script_exceptions: count==0' fails the test if the script throws
    #[arg(long = "threshold", value_name = "METRIC: CONDITION", value_delimiter = '\n', value_parser = parse_workable_threshold)]
    pub thresholds: Vec<AddedThreshold>,
    /// Exit with 99 if a script's runners together run less than this percentage of its planned iterations
    #[arg(long, value_name = "PERCENT", value_parser = parse_share)]
    pub min_load: Option<f64>,
    /// Leave the beginning of the test out of thresholds, totals and comparisons, such as 30s
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub skip_first: Option<Duration>,
    /// Whether the user's command takes standard output for that of k6, and may pass it on to a program.
    #[arg(skip)]
    pub is_output_of_k6: bool,
    /// Where a test of a command asks `tminus local` for its earlier runs in `--history`.
    #[arg(skip)]
    pub history_socket: Option<PathBuf>,
    /// The name of the file in `--history` that records this build until it ends.
    #[arg(skip)]
    pub unfinished_record: Option<String>,
    /// The path of k6's `--summary-export`, if `tminus` writes that file in place of the pods.
    #[arg(skip)]
    pub summary_export: Option<PathBuf>,
    /// Whether `results` is a directory that the user has not asked for.
    #[arg(skip)]
    pub has_default_results: bool,
    #[arg(skip)]
    pub other_names: OtherNames,
    /// The tests that the same container or command has run before this one.
    #[arg(skip)]
    pub earlier_tests: Vec<EarlierTest>,
    /// Those that never started this test's script. They are not among `earlier_tests`.
    #[arg(skip)]
    pub vain_attempts: Option<VainAttempts>,
    /// `--tests` of the container or command.
    #[arg(skip)]
    pub wanted_tests: Option<usize>,
}

/// The words of a command under which a history may have its tests. They may be secrets.
#[derive(Debug, Clone, Default)]
pub struct OtherNames {
    /// The command's name today.
    pub current: String,
    /// Each of these may have named it while it was the first script in the command.
    pub scripts: Vec<String>,
    pub program: Option<String>,
    /// None if it is a line for a shell, or a value such as `TOKEN=abc`.
    pub last_word: Option<String>,
    /// Whether the last word is the program, a file, or a plain word that follows no flag.
    pub ends_with_name: bool,
}

impl ResultOptions {
    /// A pipeline's parameter reaches all its steps, and one without a gate has nothing to accept.
    pub fn check_accept(&self) -> Result<(), Error> {
        if self.baseline_fail.is_none() {
            return Ok(());
        }
        if self.accept {
            return check(
                self.history.is_some(),
                "--accept needs --history, which keeps what was accepted",
            );
        }
        let word = env::var_os("TMINUS_ACCEPT").unwrap_or_default();
        check(
            yes_or_no(&word).is_some(),
            format!(
                "TMINUS_ACCEPT is {:?}: set it to true, false, 1, 0, yes or no, or leave it empty",
                word.to_string_lossy()
            ),
        )
    }

    /// `--note`, as results store it. None if it is empty.
    pub fn note(&self) -> Option<String> {
        clean_note(&self.raw_note.as_ref()?.to_string_lossy())
    }

    pub fn has_threshold_on_target(&self) -> bool {
        self.thresholds
            .iter()
            .any(|threshold| is_about_target(&threshold.metric))
    }

    /// The names of the given options that can fail a test.
    pub fn gates(&self) -> Vec<&'static str> {
        let gates = [
            ("--threshold", !self.thresholds.is_empty()),
            ("--min-load", self.min_load.is_some()),
            ("--baseline-fail", self.baseline_fail.is_some()),
        ];
        gates
            .into_iter()
            .filter_map(|(name, is_given)| is_given.then_some(name))
            .collect()
    }

    /// Whether the user has asked for the files of the result.
    pub fn needs_files(&self) -> bool {
        self.results.is_some() && !self.has_default_results
    }

    pub fn history_directory(&self) -> Option<OutputDirectory> {
        Some(self.output_directory(self.history.clone()?))
    }

    /// Where to save a new run. Call this before its load: only a history that is read-only by then is meant to be.
    pub fn history_for_saving(&self) -> Option<OutputDirectory> {
        let directory = self.history_directory()?;
        if let Err(error) = directory.check_writable()
            && matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
        {
            let path = directory.path();
            warn_once(format!("the result cannot be saved in {}: {error}", path.display()));
            return None;
        }
        Some(directory)
    }

    /// Creates the `OutputDirectory` for another output directory, such as `--history`. Symbolic links inside `--results`
    /// are refused, and that also applies to this directory if it is in there.
    pub fn output_directory(&self, path: PathBuf) -> OutputDirectory {
        match &self.results {
            Some(results) => results.other_directory(path),
            None => OutputDirectory::named_by_user(path),
        }
    }
}

/// None for a word such as `null`, which a build server may write for a parameter that is not defined.
fn yes_or_no(word: &OsStr) -> Option<bool> {
    match word.to_str()?.to_ascii_lowercase().as_str() {
        "true" | "1" | "yes" => Some(true),
        "false" | "0" | "no" | "" => Some(false),
        _ => None,
    }
}

/// Also refuses a threshold that can never be evaluated. Only the runners know the types of the script's own metrics.
fn parse_workable_threshold(text: &str) -> Result<AddedThreshold, String> {
    let threshold = parse_threshold(text)?;
    let kind = built_in_kind(&threshold.metric);
    let condition = Condition::parse(&threshold.expression);
    match condition.and_then(|condition| condition.mistake(kind)) {
        Some(mistake) => Err(mistake),
        None => Ok(threshold),
    }
}

/// Reads `10%` as 0.1.
pub fn parse_percent(text: &str) -> Result<f64, &'static str> {
    match text.trim_end_matches('%').trim().parse::<f64>() {
        Ok(number) if number.is_finite() && number >= 0.0 => Ok(number / 100.0),
        _ => Err("write it like 10%"),
    }
}

/// Like [`parse_percent`], but accepts at most 100%.
fn parse_share(text: &str) -> Result<f64, &'static str> {
    let share = parse_percent(text)?;
    // Reject `0.95`: the user probably means 95%, as in k6's thresholds, but it would be read as 0.95%.
    let may_be_fraction = 0.0 < share && share < 0.01 && !text.contains('%');
    if share > 1.0 || may_be_fraction {
        return Err("write it like 95%, up to 100%");
    }
    Ok(share)
}

/// Reads a threshold that the user adds, such as `http_req_duration: p(95)<500`.
pub fn parse_threshold(text: &str) -> Result<AddedThreshold, String> {
    let threshold: AddedThreshold = text.parse()?;
    let expression = &threshold.expression;
    let Some(condition) = Condition::parse(expression) else {
        return Err(format!("`{expression}` is not a condition: write it like p(95)<500"));
    };
    let statistic = condition.statistic;
    check_target_threshold(&threshold.metric, statistic)?;
    let is_percentile = statistic.starts_with("p(") && statistic.ends_with(')');
    if !is_percentile && !STATISTICS.contains(&statistic) {
        let known = STATISTICS.join(", ");
        return Err(format!(
            "k6 does not support `{statistic}`: use {known} or a percentile such as p(95)"
        ));
    }
    Ok(threshold)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_word_is_an_answer() {
        for (words, expected) in [
            (["true", "True", "YES", "1"], Some(true)),
            (["FALSE", "no", "0", ""], Some(false)),
            (["null", "$(accept)", "on", "true "], None),
        ] {
            assert_eq!(words.map(|word| yes_or_no(word.as_ref())), [expected; 4], "{words:?}");
        }
    }

    #[test]
    fn a_percentage_is_not_taken_for_a_share() {
        for (text, expected) in [
            ("95%", Some(0.95)),
            ("95", Some(0.95)),
            ("0.5%", Some(0.005)),
            ("0", Some(0.0)),
            ("0.95", None),
            (".95", None),
            ("101%", None),
            ("-5%", None),
        ] {
            assert_eq!(parse_share(text).ok(), expected, "{text}");
        }
    }

    #[test]
    fn what_k6_would_not_understand_is_refused() {
        for (text, is_right) in [
            ("http_req_duration{name:a}: p(99.9) < 1_000", true),
            ("checks: rate>0.9", true),
            ("checks: rat>0.9", false),
            ("took: q(95)<1", false),
            ("checks: rate", false),
            ("rate>0.9", false),
        ] {
            assert_eq!(parse_threshold(text).is_ok(), is_right, "{text}");
        }
    }
}
