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
pub mod returned_files;
pub mod runner_health;
pub mod script_plan;
pub mod script_summary;
pub mod shortage;

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::format::{decode, unnumbered};
use crate::measurements::{deflate, inflate};
use crate::report::clean::{clean_count, clean_texts, first_clean_line};
use crate::store::MAX_PARTS;
use crate::{
    ClockReference, ClockSteps, FailureThreshold, Format, Health, Highlights, Interval,
    LoadDetails, MAX_OFFSET, MAX_THRESHOLDS, MissingTotals, NodeClock, ReportedEnd, RunnerName,
    RunnerTotals, ScriptPlan, StageName, StartPlan, StoreError, VERSION, WorkOverTime, exit,
    is_plausible,
};

/// How many seconds of live metrics are kept when a report is read. A real agent sends at most the last 12.
const MAX_RECENT_SECONDS: usize = 60;
/// The maximum size of these seconds' metrics in JSON. With 20 request names, they take up about 30 kB.
const MAX_RECENT_BYTES: u64 = 256 * 1024;
/// About three years after the start, when no test is still running. Metrics from this second on are dropped.
const IMPOSSIBLE_SECOND: u32 = 100_000_000;
/// A reported clock error is capped at one day, so that adding it to a time cannot overflow.
const MAX_CLOCK_ERROR: Duration = Duration::from_secs(86_400);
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
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The agent's version.
    pub version: String,
    pub format: Format,
    pub stage: StageName,
    pub runner: RunnerName,
    pub phase: Phase,
    #[serde(flatten)]
    pub script: ScriptPlan,
    #[serde(flatten)]
    pub end: ReportedEnd,
    /// When the report was written, by the runner's clock. None until that clock is measured.
    pub written_at: Option<DateTime<Utc>>,
    /// How far the runner has moved its clock since it started, because the machine's clock was set or measured.
    /// Negative if it moved it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_moved_milliseconds: Option<i64>,
    /// How far the runner's clock is ahead of its machine's now. None until it is measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_correction_milliseconds: Option<i64>,
    /// None unless the runner measures by the API server, and has not yet taken the start plan's offset into account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_clock: Option<NodeClock>,
    /// How long before `written_at` the runner had the start plan, at least. Zero until it is armed.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub armed_for: Duration,
    /// None until the test starts.
    pub start: Option<Start>,
    /// Whether the agent is its container's main process, so that no step can follow k6 there.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_main_process: bool,
    /// With `--store`: the command around this k6. The agent that runs that command stores its exit code under this ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_id: Option<u32>,
    /// How many thresholds its test has, with those from `--threshold`.
    #[serde(default)]
    pub threshold_count: usize,
    /// Why `k6 archive` failed, if k6 has thresholds, which the agent then does not know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thresholds_unknown: Option<String>,
    /// Why the runner is not ready yet, or why it ended.
    pub reason: Option<String>,
    /// The number of requests so far.
    pub requests: u64,
    pub failed_requests: u64,
    /// The number of iterations so far. None before the test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub iterations: Option<u64>,
    /// How far k6 is behind with writing its samples, and so how old this report's metrics are. Zero unless the test is
    /// running. The moment after a pause does not count.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub lag: Duration,
    /// The longest such lag since the start time.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub longest_lag: Duration,
    /// None until the test starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    /// See [`K6_IS_SILENT_AFTER`].
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_k6_silent: bool,
    /// None if the machine's clock has not been set since k6 started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_steps: Option<ClockSteps>,
    /// Whether the samples that k6 keeps for a summary of its own may outgrow the runner's memory.
    #[serde(default, skip_serializing_if = "is_false")]
    pub samples_may_not_fit: bool,
    /// Whether k6 keeps no samples, and so writes no summary of its own.
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_no_summary: bool,
    /// Whether k6 has the flag `--quiet`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_quiet: bool,
    /// Whether k6 has [`MANY_TIME_SERIES`], typically because each request has another URL.
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_many_series: bool,
    /// What k6 measured in each of the last seconds. The key 0 is the first second after the start time.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub recent: BTreeMap<u32, Interval>,
    /// `recent`, compressed to about a fifth. It is sent instead of `recent`. The size matters, because etcd keeps every
    /// version of a report for some minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packed_recent: Option<String>,
    /// None unless the test is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub highlights: Option<Highlights>,
    /// `highlights`, compressed like `packed_recent`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packed_highlights: Option<String>,
    /// With `--setup once`, one runner runs setup() and stores its data for the others, split into parts that each fit
    /// into a Lease. This is how many parts this runner has stored, which may be 0. None without `--setup once`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup_parts: Option<usize>,
    /// Whether this runner is ready except for setup(), which it is about to run, or is running.
    #[serde(default, skip_serializing_if = "is_false")]
    pub awaits_setup: bool,
    /// The script's `setupTimeout`. None unless this runner is going to run setup() before the start time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup_timeout: Option<Duration>,
    /// How long after the start time this runner is due to resume k6. Zero until it knows the start time.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub offset: Duration,
    /// The [`RunnerResult`](crate::RunnerResult), packed into a text. Only a runner's last report contains it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// In place of `result`, with `--start-only`. None if k6 has exported no summary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub totals: Option<RunnerTotals>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_totals: Option<MissingTotals>,
    /// Only in the last report, with `--start-only`.
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "packed_list")]
    pub failure_thresholds: Vec<FailureThreshold>,
    /// Only in the last report, with `--start-only`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_details: Option<LoadDetails>,
    /// In place of `recent`, with `--start-only`. None if k6 counts nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counters: Option<WorkOverTime>,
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
        self.longest_lag >= OVERLOADED_FROM_LAG || self.ended_by_overload()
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
        let milliseconds = self.clock_correction_milliseconds.unwrap_or(0);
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

    /// Compresses `recent` and `highlights`, and moves them to their packed fields.
    pub fn pack_recent(&mut self) {
        let json = serde_json::to_vec(&self.recent).unwrap_or_default();
        // If this fails, the metrics stay unpacked.
        if let Ok(packed) = deflate(&json) {
            self.packed_recent = Some(packed);
            self.recent.clear();
        }
        if let Some(highlights) = self.highlights.take() {
            let json = serde_json::to_vec(&highlights).unwrap_or_default();
            self.packed_highlights = deflate(&json).ok();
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
        let header: Header = decode(json)?;
        let mut report: Self = if header.format == Format::CURRENT {
            decode(json)?
        } else {
            header.refused_report(cure)
        };
        if let Some(packed) = report.packed_recent.take() {
            // Damaged metrics are dropped. Little is lost, because the next report repeats most of these seconds.
            let recent_json = inflate(&packed, MAX_RECENT_BYTES).unwrap_or_default();
            report.recent = serde_json::from_slice(&recent_json).unwrap_or_default();
        }
        if let Some(packed) = report.packed_highlights.take() {
            let json = inflate(&packed, MAX_RECENT_BYTES).unwrap_or_default();
            report.highlights = serde_json::from_slice(&json).ok();
        }
        let has_plausible_times = report.written_at.is_none_or(is_plausible)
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
        if let Some(reason) = &mut self.reason {
            *reason = first_clean_line(reason);
        }
        self.end.clean();
        self.thresholds_unknown = self.thresholds_unknown.as_deref().map(first_clean_line);
        self.script.clean();
        self.armed_for = self.armed_for.min(MAX_CLOCK_ERROR);
        self.offset = self.offset.min(MAX_OFFSET);
        self.requests = clean_count(self.requests);
        self.failed_requests = clean_count(self.failed_requests);
        self.iterations = self.iterations.map(clean_count);
        if let Some(health) = &mut self.health {
            health.clean();
        }
        if let Some(highlights) = &mut self.highlights {
            highlights.clean();
        }
        if let Some(totals) = &mut self.totals {
            totals.clean();
        }
        if let Some(details) = &mut self.load_details {
            details.clean();
        }
        self.failure_thresholds.truncate(MAX_THRESHOLDS);
        self.counters = self.counters.take().filter(WorkOverTime::is_sound);
        self.recent.retain(|second, _| *second < IMPOSSIBLE_SECOND);
        // Drop the oldest seconds.
        while self.recent.len() > MAX_RECENT_SECONDS {
            self.recent.pop_first();
        }
        for interval in self.recent.values_mut() {
            interval.clean();
        }
        self.setup_parts = self.setup_parts.map(|parts| parts.min(MAX_PARTS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_metrics_are_read_as_they_were() {
        let mut report = Report::new(&StageName::main(), &"a".into());
        report
            .recent
            .insert(7, Interval { requests: 200, ..Interval::default() });
        let metrics = report.recent.clone();
        report.pack_recent();
        assert!(report.recent.is_empty());
        let json = serde_json::to_string(&report).unwrap();
        let read = Report::read(&json, "").unwrap();
        assert_eq!(read.unwrap().recent, metrics);
    }

    #[test]
    fn a_report_of_another_format_has_nothing_but_the_cure() {
        for (version, format) in [("0.21.0", ""), ("9.0.0", r#""format": 3,"#)] {
            let json = format!(
                r#"{{"version": "{version}", {format} "stage": "main", "runner": "a", "phase": "ready", "requests": 7}}"#
            );
            let report = Report::read(&json, "Use").unwrap().unwrap();
            assert_ne!(report.format, Format::CURRENT);
            assert_eq!((report.phase, report.requests), (Phase::Finished, 0));
            assert_eq!(report.reason, Some(format!("has tminus-agent {version}. Use {VERSION}.")));
        }
    }
}
