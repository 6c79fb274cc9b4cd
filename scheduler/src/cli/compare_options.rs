//! The options of `tminus compare`.

use std::path::PathBuf;

use clap::Args;
use program::Output;
use results::parse_percent;

#[derive(Debug, Args)]
pub struct CompareOptions {
    /// The earlier runs: each is a --results directory, a summary.json, k6's JSON summary, or a directory of these
    #[arg(value_name = "BEFORE", required = true)]
    pub before: Vec<PathBuf>,
    /// The run to compare with them
    #[arg(value_name = "AFTER")]
    pub after: PathBuf,
    /// Exit with 99 if the comparison calls a value worse, and it lost more than PERCENT
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent, help_heading = "Result")]
    pub baseline_fail: Option<f64>,
    /// Format of the comparison on standard output: `text` or `json`
    #[arg(
        long,
        value_name = "FORMAT",
        default_value = "text",
        help_heading = "Result"
    )]
    pub output: Output,
    /// Write the comparison to this directory, as report.html, summary.md, junit.xml and summary.json
    #[arg(long, value_name = "DIR", help_heading = "Result")]
    pub results: Option<PathBuf>,
}
