//! `--find-limit` and its related options, for `tminus run` and `tminus local`.
//!
//! The search for the maximum load repeats the test with different loads. Each repetition is a *trial*.

use std::time::Duration;

use clap::Args;
use results::parse_percent;

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Search for the maximum load")]
pub struct LimitOptions {
    /// Find the maximum load that the target sustains: repeat the test at different fractions of its load until the
    /// maximum is known to within PERCENT [default: 5%]. Exits with 0 if the maximum was found or the target sustains
    /// the full load, with 99 if it cannot sustain even a light load, and with 78 if only a lower bound is known
    #[arg(long, value_name = "PERCENT", num_args = 0..=1, require_equals = true, default_missing_value = "5%",
          value_parser = parse_precision, conflicts_with_all = ["stop_if_missed", "pass_at_limit"])]
    pub find_limit: Option<f64>,
    /// With --find-limit: maximum number of trials
    #[arg(long, value_name = "N", default_value = "20", requires = "find_limit", value_parser = clap::value_parser!(u32).range(1..))]
    pub trials: u32,
    /// With --find-limit: maximum duration of the search. A trial that would exceed it does not start
    #[arg(long = "for", value_name = "TIME", default_value = "1h", requires = "find_limit", value_parser = humantime::parse_duration)]
    pub search_time: Duration,
}

/// Reads `5%` as 0.05.
fn parse_precision(text: &str) -> Result<f64, &'static str> {
    match parse_percent(text) {
        Ok(precision) if (0.005..=0.5).contains(&precision) => Ok(precision),
        _ => Err("write it like 5%, from 0.5% to 50%"),
    }
}
