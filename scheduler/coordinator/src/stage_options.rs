//! The options for starting and following a test stage.

use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::builder::RangedU64ValueParser;
use clap::{Args, ValueEnum};
use protocol::LatePolicy;

use crate::brake::stop_condition::StopCondition;

/// How a stage is started and followed.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Starting and stopping")]
pub struct StageOptions {
    /// Only start the runners together, and add up their totals afterwards. Each k6 judges its own thresholds, and prints its own summary
    #[arg(long)]
    pub start_only: bool,
    /// Start with this many runners if the rest are not ready in time [default: all]
    #[arg(value_name = "N", long)]
    pub min_runners: Option<usize>,
    /// How long to wait for the rest once --min-runners are ready
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "30s")]
    pub wait_for_others: Duration,
    /// Number of tests that a container or a command must run, one for each `k6 run`. If fewer run, the run fails.
    /// After the last one, a container no longer has to end
    #[arg(value_name = "N", long, value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    pub tests: Option<usize>,
    /// How long to wait for the runners before each test, and for their commands after k6 (at least 2m). If enough runners are in
    /// setup() by then, they get the time to finish it. If you set it, it also extends the waits for a missing Job (30s),
    /// and for a Job's containers after the last test of --tests (2m)
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "15m")]
    pub max_wait: Duration,
    /// Time between the last runner becoming ready and the start, at least 1s
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "5s")]
    pub lead: Duration,
    /// Start at a fixed time, such as 2030-01-31T12:00:00Z
    #[arg(value_name = "TIME", long, value_parser = parse_time)]
    pub at: Option<DateTime<Utc>>,
    /// Do not let runners with an arrival rate take turns. Their requests then arrive together, in bursts
    #[arg(long)]
    pub no_interleave: bool,
    /// If a runner is not ready at the start time: `refuse` = exit with an error, `join` = start anyway, `skip` = exit
    /// with 0, without running the test [default: skip in a warm-up, otherwise refuse]
    #[arg(value_name = "POLICY", long)]
    pub late: Option<LatePolicy>,
    /// How late a runner can start and still count as on time
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "1s")]
    pub late_tolerance: Duration,
    /// If a runner is killed or its node is lost: `continue` without it, or `abort` the others
    #[arg(value_name = "POLICY", long, default_value = "continue")]
    pub on_lost: Others,
    /// If k6 fails in a runner: `continue` with the others, or `abort` them. Only with `continue` does the main test
    /// follow a failed warm-up [default: the other runners finish, unless k6 was stopped by exec.test.abort(), by an
    /// overload, or by a threshold with abortOnFail]
    #[arg(value_name = "POLICY", long)]
    pub on_failure: Option<Others>,
    /// Stop the test, and exit with 99, if the last 10 s of all runners keep missing a threshold for some time, such as
    /// 'http_req_failed: rate<0.1 for 30s'. The metric can be http_req_failed, http_req_duration or http_reqs, and the
    /// time defaults to 30s. Can be repeated
    #[arg(
        value_name = "METRIC: CONDITION for TIME",
        long,
        value_delimiter = '\n'
    )]
    pub stop_if_missed: Vec<StopCondition>,
}

/// What the other runners do when one is lost or fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Others {
    Continue,
    Abort,
}

fn parse_time(text: &str) -> Result<DateTime<Utc>, &'static str> {
    match DateTime::parse_from_rfc3339(text) {
        Ok(time) => Ok(time.to_utc()),
        Err(_) => Err("write it like 2030-01-31T12:00:00Z"),
    }
}
