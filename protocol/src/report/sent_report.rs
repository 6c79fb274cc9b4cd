//! A [`Report`] as it is on the wire: one flat JSON object, in which the live metrics are compressed.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::measurements::{deflate, inflate};
use crate::{
    CountedNumbers, FailureThreshold, Format, Highlights, Interval, LoadDetails, LoggedErrors,
    MeasuredNumbers, MissingTotals, Phase, Report, ReportedClock, ReportedEnd, ReportedNumbers,
    ReportedProcess, ReportedSetup, RunnerName, RunnerTotals, ScriptPlan, StageName, Start,
    WorkOverTime,
};

/// The maximum size of the last seconds' metrics in JSON. With 20 request names, they take up about 30 kB.
const MAX_RECENT_BYTES: u64 = 256 * 1024;

/// serde reads what is flattened through a buffer. That is slow for long lists, and fails for maps whose keys are
/// numbers. So those are fields of this struct itself.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SentReport {
    version: String,
    format: Format,
    stage: StageName,
    runner: RunnerName,
    phase: Phase,
    reason: Option<String>,
    #[serde(flatten)]
    process: ReportedProcess,
    #[serde(flatten)]
    script: ScriptPlan,
    #[serde(flatten)]
    clock: ReportedClock,
    #[serde(flatten)]
    setup: ReportedSetup,
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    offset: Duration,
    start: Option<Start>,
    #[serde(flatten)]
    end: ReportedEnd,
    /// Every report has its `requests` and `failedRequests`, which are 0 unless the runner measures.
    #[serde(flatten)]
    measured: MeasuredNumbers,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    recent: BTreeMap<u32, Interval>,
    #[serde(skip_serializing_if = "Option::is_none")]
    highlights: Option<Highlights>,
    /// In place of `recent`, at about a fifth of its size. etcd keeps every version of a report for some minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    packed_recent: Option<String>,
    /// In place of `highlights`, beside `packed_recent`.
    #[serde(skip_serializing_if = "Option::is_none")]
    packed_highlights: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    counters: Option<WorkOverTime>,
    #[serde(skip_serializing_if = "Option::is_none")]
    totals: Option<RunnerTotals>,
    #[serde(skip_serializing_if = "Option::is_none")]
    missing_totals: Option<MissingTotals>,
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        with = "super::packed_list"
    )]
    failure_thresholds: Vec<FailureThreshold>,
    #[serde(skip_serializing_if = "Option::is_none")]
    load_details: Option<LoadDetails>,
    #[serde(default, skip_serializing_if = "LoggedErrors::is_empty")]
    logged_errors: LoggedErrors,
}

impl SentReport {
    /// A report does not name its mode, but only a runner that counts sends any of these keys.
    fn is_counted(&self) -> bool {
        self.counters.is_some()
            || self.totals.is_some()
            || self.missing_totals.is_some()
            || !self.failure_thresholds.is_empty()
            || self.load_details.is_some()
            || !self.logged_errors.is_empty()
    }
}

impl From<Report> for SentReport {
    fn from(report: Report) -> Self {
        let (mut measured, counted) = match report.numbers {
            ReportedNumbers::NoneYet => Default::default(),
            ReportedNumbers::Measured(measured) => (*measured, CountedNumbers::default()),
            ReportedNumbers::Counted(counted) => (MeasuredNumbers::default(), *counted),
        };
        let mut sent = Self {
            version: report.version,
            format: report.format,
            stage: report.stage,
            runner: report.runner,
            phase: report.phase,
            reason: report.reason,
            process: report.process,
            script: report.script,
            clock: report.clock,
            setup: report.setup,
            offset: report.offset,
            start: report.start,
            end: report.end,
            recent: mem::take(&mut measured.recent),
            highlights: measured.highlights.take(),
            packed_recent: None,
            packed_highlights: None,
            measured,
            counters: counted.counters,
            missing_totals: counted.totals.clone().and_then(Result::err),
            totals: counted.totals.and_then(Result::ok),
            failure_thresholds: counted.failure_thresholds,
            load_details: counted.load_details,
            logged_errors: counted.logged_errors,
        };
        if !sent.recent.is_empty() {
            sent.packed_recent = pack(mem::take(&mut sent.recent));
            sent.packed_highlights = sent.highlights.take().and_then(pack);
        }
        sent
    }
}

impl From<SentReport> for Report {
    fn from(sent: SentReport) -> Self {
        let numbers = if sent.is_counted() {
            ReportedNumbers::Counted(Box::new(CountedNumbers {
                counters: sent.counters,
                totals: sent.totals.map(Ok).or(sent.missing_totals.map(Err)),
                failure_thresholds: sent.failure_thresholds,
                load_details: sent.load_details,
                logged_errors: sent.logged_errors,
            }))
        } else {
            measured_if_any(MeasuredNumbers {
                recent: sent.packed_recent.map_or(sent.recent, unpack),
                highlights: sent.packed_highlights.map_or(sent.highlights, unpack),
                ..sent.measured
            })
        };
        Self {
            version: sent.version,
            format: sent.format,
            stage: sent.stage,
            runner: sent.runner,
            phase: sent.phase,
            reason: sent.reason,
            process: sent.process,
            script: sent.script,
            clock: sent.clock,
            setup: sent.setup,
            offset: sent.offset,
            start: sent.start,
            numbers,
            end: sent.end,
        }
    }
}

/// Until a runner has measured something, its reports look the same as those of one that will count.
fn measured_if_any(numbers: MeasuredNumbers) -> ReportedNumbers {
    if numbers == MeasuredNumbers::default() {
        return ReportedNumbers::NoneYet;
    }
    ReportedNumbers::Measured(Box::new(numbers))
}

fn pack(metrics: impl Serialize) -> Option<String> {
    deflate(&serde_json::to_vec(&metrics).ok()?).ok()
}

/// Damaged metrics are dropped. Little is lost, because the next report repeats most of them.
fn unpack<T: DeserializeOwned + Default>(packed: String) -> T {
    let json = inflate(&packed, MAX_RECENT_BYTES).unwrap_or_default();
    serde_json::from_slice(&json).unwrap_or_default()
}
