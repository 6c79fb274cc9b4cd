//! A runner's status report: whether it is ready, how the test is going, and at the end its result. The agent, which
//! runs k6 in the runner, writes it to a Lease or a file. The scheduler reads it.

pub mod clean;
pub mod clock_steps;
pub mod exported_metric;
pub mod k6_counters;
pub mod k6_totals;
pub mod load_details;
mod packed_list;
pub mod repeated_number;
pub mod reported_end;
pub mod reported_numbers;
pub mod returned_files;
pub mod runner_health;
pub mod script_plan;
pub mod script_summary;
mod sent_report;
#[cfg(test)]
mod sent_report_tests;
pub mod shortage;

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::format::{decode, unnumbered};
use crate::report::clean::{clean_texts, first_clean_line};
use crate::report::sent_report::SentReport;
use crate::store::MAX_PARTS;
use crate::{
    ClockReference, Format, Health, MAX_OFFSET, NodeClock, NodeOffset, ReportedEnd,
    ReportedNumbers, RunnerName, ScriptPlan, StageName, StartPlan, StoreError, Uncompared, VERSION,
    exit, is_plausible,
};

/// About three years after the start, when no test is still running. Metrics from this second on are dropped.
const IMPOSSIBLE_SECOND: u32 = 100_000_000;
/// A reported clock error is capped at one day, so that adding it to a time cannot overflow.
const MAX_CLOCK_ERROR: Duration = Duration::from_hours(24);
/// The correction of a clock is capped at a century, for the same reason.
const MAX_CORRECTION_MS: i64 = 100 * 365 * 86_400_000;

/// How often a runner publishes its report if nothing changes, so that the scheduler knows that it is still there. A
/// kubelet renews its Lease equally often.
pub const RENEW_INTERVAL: Duration = Duration::from_secs(10);

/// A runner is overloaded if k6's samples reach its agent this late. Normally, they take a twentieth of a second.
pub const OVERLOADED_FROM_LAG: Duration = Duration::from_secs(3);

/// A k6 that has not answered its agent for this long is frozen, or far beyond its limit.
pub const K6_IS_SILENT_AFTER: Duration = Duration::from_secs(15);

/// From this many time series on, a runner reports that they fill its memory. k6 warns from the same number.
pub const MANY_TIME_SERIES: usize = 100_000;

/// Up to this many runners report each second. They then write less often than 100 runners do without that.
pub const MAX_RUNNERS_FOR_EACH_SECOND: usize = 20;

/// How often a runner publishes its report during the test, unless the plan asks for each second: every 3 s. To spare
/// the API server, this is 1 s longer for every 200 runners, so 8 s with 1000 runners, and never more than 10 s.
pub fn report_interval_during_load(plan: &StartPlan) -> Duration {
    let seconds = 3 + plan.runners as u64 / 200;
    Duration::from_secs(seconds).min(RENEW_INTERVAL)
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "SentReport", into = "SentReport")]
pub struct Report {
    /// The agent's version.
    pub version: String,
    pub format: Format,
    pub stage: StageName,
    pub runner: RunnerName,
    pub phase: Phase,
    /// Why the runner is not ready yet, or why it ended.
    pub reason: Option<String>,
    pub process: ReportedProcess,
    pub script: ScriptPlan,
    pub clock: ReportedClock,
    pub setup: ReportedSetup,
    /// How long after the start time this runner is due to resume k6. Zero until it knows the start time.
    pub offset: Duration,
    /// None until the test starts.
    pub start: Option<Start>,
    pub numbers: ReportedNumbers,
    pub end: ReportedEnd,
}

/// How k6 is run, and how it is doing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReportedProcess {
    /// Whether the agent is its container's main process, so that no step can follow k6 there.
    #[serde(skip_serializing_if = "is_false")]
    pub is_main_process: bool,
    /// With `--store`: the command around this k6. The agent that runs that command stores its exit code under this ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command_id: Option<u32>,
    /// Whether k6 has the flag `--quiet`.
    #[serde(skip_serializing_if = "is_false")]
    pub is_quiet: bool,
    /// See [`K6_IS_SILENT_AFTER`].
    #[serde(skip_serializing_if = "is_false")]
    pub is_k6_silent: bool,
    /// None until the test starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReportedClock {
    /// When the report was written, by the runner's clock. None until that clock is measured.
    pub written_at: Option<DateTime<Utc>>,
    /// How far the runner has moved its clock since it started, because the machine's clock was set or measured.
    /// Negative if it moved it back.
    #[serde(
        rename = "clockMovedMilliseconds",
        skip_serializing_if = "Option::is_none"
    )]
    pub moved_milliseconds: Option<i64>,
    /// How far the runner's clock is ahead of its machine's now. None until it is measured.
    #[serde(
        rename = "clockCorrectionMilliseconds",
        skip_serializing_if = "Option::is_none"
    )]
    pub correction_milliseconds: Option<i64>,
    /// None unless the runner measures by the API server, and has not yet taken the start plan's offset into account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_clock: Option<NodeClock>,
    /// Whether servers of one name have differed, but by less than [`MAX_SERVER_DISTANCE`](crate::MAX_SERVER_DISTANCE).
    #[serde(skip_serializing_if = "is_false")]
    pub are_servers_apart: bool,
    /// How far the runner's clock, with its correction, is ahead of the API server's. It takes the place of
    /// `node_clock`, and stays as it was at the last measurement before the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub corrected_offset: Option<NodeOffset>,
    /// None unless the runner was to compare its clock through the API server, and that has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uncompared: Option<Uncompared>,
    /// How long before `written_at` the runner had the start plan, at least. Zero until it is armed.
    #[serde(skip_serializing_if = "Duration::is_zero")]
    pub armed_for: Duration,
}

/// The runner's part in a setup() before the start time. Empty if k6 runs setup() itself.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportedSetup {
    /// Whether this runner has got as far as its own setup(). It stays set afterwards.
    #[serde(rename = "awaitsSetup", skip_serializing_if = "is_false")]
    pub is_awaited: bool,
    /// With `--setup once`, one runner runs setup() and stores its data for the others, split into parts that each fit
    /// into a Lease. This is how many parts this runner has stored, which may be 0. None without `--setup once`.
    #[serde(rename = "setupParts", skip_serializing_if = "Option::is_none")]
    pub parts: Option<usize>,
    /// The script's `setupTimeout`.
    #[serde(rename = "setupTimeout", skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
}

/// What the reports of all formats have.
#[derive(Deserialize)]
struct Header {
    version: String,
    #[serde(default = "unnumbered")]
    format: Format,
    stage: StageName,
    runner: RunnerName,
}

impl Header {
    /// An agent of another format cannot read this scheduler's messages, so it is as good as ended.
    fn refused_report(self, cure: &str) -> Report {
        let Self { version, format, stage, runner } = self;
        Report {
            reason: Some(format!("has tminus-agent {version}. {cure} {VERSION}.")),
            phase: Phase::Finished,
            end: ReportedEnd { exit_code: Some(exit::USAGE), ..ReportedEnd::default() },
            version,
            format,
            ..Report::new(&stage, &runner)
        }
    }
}

/// For `skip_serializing_if`, which needs a function.
fn is_false(value: &bool) -> bool {
    !value
}

/// A runner's progress.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// The runner is not ready yet. Its report contains the reason.
    #[default]
    Starting,
    /// k6 is paused, setup() has run, and the clock is accurate enough. The runner waits for the start time.
    Ready,
    /// The runner knows the start time. It will start even if the API server is unreachable by then.
    Armed,
    Running,
    Finished,
}

/// When a runner resumed its paused k6, which then started the test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Start {
    /// When it sent the request, by its own clock.
    pub at: DateTime<Utc>,
    /// That clock's largest possible error. None if it is unknown.
    pub clock_error: Option<Duration>,
    /// What `clock_error` is counted from, if that is known.
    #[serde(default)]
    pub clock_reference: ClockReference,
    /// How far that clock was ahead of the machine's own.
    #[serde(default)]
    pub clock_correction_microseconds: i64,
    /// When k6 answered that request. None if a short test has ended without an answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed_at: Option<DateTime<Utc>>,
    /// When the runner sent its first request, or began its first iteration if it makes no requests. None until that
    /// request or iteration has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_began_at: Option<DateTime<Utc>>,
    /// When the runner got its first response, which proves that its load had reached the target. None without
    /// requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<DateTime<Utc>>,
    /// When k6 really got going: the beginning of its first iteration, minus the `startTime` of its scenario. None if
    /// it is unknown when that iteration was due, until an iteration has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_since: Option<DateTime<Utc>>,
}

impl Start {
    /// Makes the clock error and the optional times safe to calculate with.
    fn clean(&mut self) {
        self.clock_error = self.clock_error.map(|error| error.min(MAX_CLOCK_ERROR));
        self.confirmed_at = self.confirmed_at.filter(|time| is_plausible(*time));
        self.load_began_at = self.load_began_at.filter(|time| is_plausible(*time));
        self.answered_at = self.answered_at.filter(|time| is_plausible(*time));
        self.running_since = self.running_since.filter(|time| is_plausible(*time));
    }
}

impl Report {
    /// Whether k6 could not keep up with its own samples at any time of the test.
    pub fn was_overloaded(&self) -> bool {
        self.longest_lag() >= OVERLOADED_FROM_LAG || self.ended_by_overload()
    }

    /// Zero unless the runner measures.
    pub fn longest_lag(&self) -> Duration {
        let measured = self.numbers.measured();
        measured.map_or_default(|numbers| numbers.longest_lag)
    }

    /// Whether the runner ended its load early, because it was overloaded.
    pub fn ended_by_overload(&self) -> bool {
        self.end.exit_code == Some(exit::OVERLOADED)
    }

    /// Whether the script called `exec.test.abort()`.
    pub fn ended_by_script_abort(&self) -> bool {
        self.end.exit_code == Some(exit::SCRIPT_ABORTED)
    }

    /// Whether the runner has reported the end of its load ahead of its result.
    pub fn has_ended_load(&self) -> bool {
        self.end.awaits_teardown
            || self.end.failed_before_teardown
            || self.end.ended_by_threshold
            || self.end.exit_code.is_some()
    }

    /// How far the runner's clock is ahead of its machine's, which dates the end of a container or a process. Zero if
    /// that is unknown.
    pub fn clock_correction(&self) -> TimeDelta {
        let milliseconds = self.clock.correction_milliseconds.unwrap_or(0);
        TimeDelta::milliseconds(milliseconds.clamp(-MAX_CORRECTION_MS, MAX_CORRECTION_MS))
    }

    pub fn new(stage: &StageName, runner: &RunnerName) -> Self {
        Self {
            version: VERSION.to_owned(),
            stage: stage.clone(),
            runner: runner.clone(),
            ..Self::default()
        }
    }

    /// Reads a runner's report, which may come from anyone who can write Leases, or files in the directory that the
    /// runners share. So all of it is cleaned here, except for the packed result, which
    /// [`RunnerResult::unpack`](crate::RunnerResult::unpack) cleans.
    ///
    /// Returns None if a name is not valid, or if a time is so far off that calculating with it could overflow.
    ///
    /// `cure`: what to do about an agent of another [`Format`]. This program's version follows these words.
    pub fn read(json: &str, cure: &str) -> Result<Option<Self>, StoreError> {
        let mut report = match decode::<Self>(json) {
            Ok(report) if report.format == Format::CURRENT => report,
            damaged_or_foreign => {
                let header: Header = decode(json)?;
                if header.format == Format::CURRENT {
                    damaged_or_foreign?
                } else {
                    header.refused_report(cure)
                }
            }
        };
        let has_plausible_times = report.clock.written_at.is_none_or(is_plausible)
            && report.start.is_none_or(|start| is_plausible(start.at));
        let has_valid_names = report.runner.is_valid() && report.stage.is_valid();
        if !has_plausible_times || !has_valid_names {
            return Ok(None);
        }
        report.clean();
        Ok(Some(report))
    }

    /// Makes all texts safe to show, and all numbers safe to calculate with.
    fn clean(&mut self) {
        clean_texts([&mut self.version]);
        if let Some(start) = &mut self.start {
            start.clean();
        }
        self.reason = self.reason.as_deref().map(first_clean_line);
        if let Some(health) = &mut self.process.health {
            health.clean();
        }
        self.script.clean();
        self.clock.armed_for = self.clock.armed_for.min(MAX_CLOCK_ERROR);
        self.setup.parts = self.setup.parts.map(|parts| parts.min(MAX_PARTS));
        self.offset = self.offset.min(MAX_OFFSET);
        self.numbers.clean();
        self.end.clean();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_of_another_format_has_nothing_but_the_cure() {
        for (version, format) in [("0.21.0", ""), ("9.0.0", r#""format": 3,"#)] {
            let json = format!(
                r#"{{"version": "{version}", {format} "stage": "main", "runner": "a", "phase": "ready", "requests": 7}}"#
            );
            let report = Report::read(&json, "Use").unwrap().unwrap();
            assert_ne!(report.format, Format::CURRENT);
            assert_eq!((report.phase, report.numbers), (Phase::Finished, ReportedNumbers::NoneYet));
            assert_eq!(report.reason, Some(format!("has tminus-agent {version}. Use {VERSION}.")));
        }
    }
}
