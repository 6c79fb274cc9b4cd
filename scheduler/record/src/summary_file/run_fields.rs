//! What only the `summary.json` of a single run has. Latencies are in ms, and times in seconds after the start.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Not;

use protocol::{LoggedErrors, ProtocolCounts};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Metrics, TargetFields};
use crate::rows::peak::Peak;
use crate::rows::runner_row::RunnerRow;
use crate::rows::scenario_row::{CompletedIterations, ScenarioRow};
use crate::rows::spread::Spread;
use crate::rows::stage_totals::StageTotals;
use crate::rows::step::Step;
use crate::rows::threshold::Threshold;
use crate::rows::unfinished_runner::UnfinishedRunner;
use crate::rows::unit::Unit;

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RunFields {
    /// How many runners should have started.
    pub wanted: Option<usize>,
    pub started: usize,
    pub runners: Vec<RunnerRow>,
    pub unfinished: Vec<UnfinishedRunner>,
    pub spread: Option<Spread>,
    pub thresholds: Vec<Threshold>,
    pub errors: Option<LoggedErrors>,
    /// Whether the test had ended before this `tminus start`.
    #[serde(skip_serializing_if = "Not::not")]
    pub old_result: bool,
    /// Whether nothing was measured (`--start-only`). Keys that need measurements are then null or empty.
    #[serde(skip_serializing_if = "Not::not")]
    pub start_only: bool,
    /// Only with `--start-only`, in place of `scenarios`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<Vec<PlanFields>>,
    /// Only with `--start-only`, and if each runner that sent load has its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub totals: Option<StageTotals>,
    /// Only with `--start-only`, and if k6's counters are known of each runner that sent load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<SeriesFields>,
    /// Only with a `series` that has requests, and at least 10 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak: Option<Peak>,
    /// Only with `--start-only`: the second after which nothing succeeded, because of a hang or of `abortOnFail`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut_short_at: Option<u32>,
    /// Whether a threshold ended the load early, by `abortOnFail` or `--stop-if-missed`. Missing with `--start-only`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aborted: Option<bool>,
    /// What keeps its load from counting as held, even if an option has excused it. Missing before 0.24.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shortfalls: Option<BTreeSet<Shortfall>>,
    /// Whether any runner was short of CPU. None if that is unknown.
    pub short_of_cpu: Option<bool>,
    /// Whether any runner has reported that it ran out of ports. None if that is unknown.
    pub out_of_ports: Option<bool>,
    /// The same for its limit of open files.
    pub out_of_open_files: Option<bool>,
    /// The key metrics as the reports show them, by name.
    pub figures: BTreeMap<String, String>,
    /// What each of the script's own Trends measures.
    pub units: BTreeMap<String, Unit>,
    pub events: Vec<EventFields>,
    /// The result at each load, in the order of time.
    pub steps: Vec<Step>,
    /// Longer steps of an aborted ramp, to compare it with a run that got further.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub coarser_steps: Vec<Step>,
    pub load: Option<CompletedIterations>,
    /// None if exceptions could not be counted.
    pub iterations_that_threw: Option<u64>,
    pub scenarios: Vec<ScenarioFields>,
    /// The requests whose own tag `scenario` names none of the script's scenarios.
    pub scenario_tags: Vec<NamedRequests>,
    pub groups: Vec<GroupFields>,
    /// By method and name, such as `GET /orders`.
    pub by_request: BTreeMap<String, RequestFields>,
    pub protocols: Option<ProtocolCounts>,
    pub requests: Option<RequestCounts>,
    /// The intervals of the test.
    pub over_time: Vec<IntervalFields>,
    /// How often requests failed for each reason.
    pub failures: BTreeMap<String, u64>,
    /// When each reason first occurred.
    pub first_failures: BTreeMap<String, f64>,
    /// Only with several clusters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clusters: Vec<ClusterFields>,
    /// Only with several scripts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<ScriptFields>,
    /// What `--observe` and `--query` saw.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<TargetFields>,
}

impl RunFields {
    /// The length of each interval of `over_time`. 0 if there are none.
    pub fn seconds_per_interval(&self) -> usize {
        self.requests
            .as_ref()
            .map_or_default(|requests| requests.step)
    }

    /// Whether its numbers come from what each k6 has counted, and not from single samples.
    pub fn has_counts_of_k6(&self) -> bool {
        self.totals.is_some() || self.series.is_some()
    }

    pub fn protocols(&self) -> ProtocolCounts {
        self.protocols.unwrap_or_default()
    }

    /// Whether the file is about something else than a single run.
    pub(super) fn is_absent(&self) -> bool {
        self.wanted.is_none()
    }
}

/// Those that say more about the target come first.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum Shortfall {
    /// A threshold was missed, or the script has failed the test.
    Threshold,
    /// Responses stopped, or iterations hung.
    Hang,
    /// Many requests or checks failed, and no threshold allows that.
    Failures,
    /// Iterations threw exceptions.
    Exceptions,
    /// Planned iterations were dropped, or did not complete.
    MissingLoad,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct EventFields {
    /// `stall`, `failures`, `slow` or `slowing`.
    pub kind: String,
    pub from: i64,
    pub to: i64,
    /// None if it is about all requests.
    pub request: Option<String>,
    pub text: String,
}

impl EventFields {
    /// The `kind` of both kinds of stalls.
    pub const STALL: &str = "stall";

    pub(crate) fn is_stall(&self) -> bool {
        self.kind == Self::STALL
    }

    /// Whether no request of any name was answered.
    pub fn is_stall_of_all(&self) -> bool {
        self.is_stall() && self.request.is_none()
    }
}

/// Empty without requests.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LatencyFields {
    /// Missing before 0.23, and if a runner has reported only a histogram.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub med: Option<f64>,
    #[serde(rename = "p(90)", skip_serializing_if = "Option::is_none")]
    pub p90: Option<f64>,
    #[serde(rename = "p(95)", skip_serializing_if = "Option::is_none")]
    pub p95: Option<f64>,
    #[serde(rename = "p(99)", skip_serializing_if = "Option::is_none")]
    pub p99: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RequestFields {
    pub requests: u64,
    pub failed: u64,
    #[serde(flatten)]
    pub latency: LatencyFields,
    /// Whether some of these requests may be in `others`.
    #[serde(skip_serializing_if = "Not::not")]
    pub partial: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct NamedRequests {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    pub name: String,
    #[serde(flatten)]
    pub requests: RequestFields,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ScenarioFields {
    /// Its plan, and its counts of iterations and requests.
    #[serde(flatten)]
    pub row: ScenarioRow,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<u64>,
    #[serde(flatten)]
    pub latency: LatencyFields,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub partial: bool,
}

/// What a scenario plans, in all runners together. The keys are those of `scenarios`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PlanFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    pub name: String,
    pub start: f64,
    pub planned_seconds: Option<f64>,
    pub planned: Option<f64>,
    pub looping_vus: Option<f64>,
    pub average_of_peak: Option<f64>,
    pub share_at_top: Option<f64>,
}

/// A `group()` of the script.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GroupFields {
    #[serde(flatten)]
    pub requests: NamedRequests,
    pub scenario: String,
    pub count: u64,
    pub duration: Option<LatencyFields>,
}

/// The requests of each interval, which are also in `overTime`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RequestCounts {
    /// How many seconds an interval lasts.
    pub step: usize,
    pub counts: Vec<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct IntervalFields {
    /// When the interval begins.
    pub second: usize,
    pub requests: u64,
    pub failed: u64,
    pub vus: u64,
    pub iterations: u64,
    pub dropped: u64,
    pub med: Option<f64>,
    #[serde(rename = "p(95)")]
    pub p95: Option<f64>,
    #[serde(rename = "p(99)")]
    pub p99: Option<f64>,
}

/// What the runners of a cluster or a script measured.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RunnersFields {
    pub started: usize,
    pub requests: Option<u64>,
    /// From 0 to 1.
    pub failed: Option<f64>,
    pub med: Option<f64>,
    #[serde(rename = "p(95)")]
    pub p95: Option<f64>,
    pub iterations: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterFields {
    pub cluster: String,
    #[serde(flatten)]
    pub runners: RunnersFields,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ScriptFields {
    pub script: String,
    #[serde(flatten)]
    pub runners: RunnersFields,
    pub metrics: Metrics,
    pub over_time: Vec<IntervalFields>,
}

/// What k6's counters gained in each interval, without setup(), teardown() and the last, incomplete interval.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "CountedSeries")]
pub struct SeriesFields {
    /// How many seconds an interval lasts.
    pub step: usize,
    pub requests: Vec<u64>,
    pub failed_requests: Vec<u64>,
    pub iterations: Vec<u64>,
    pub dropped_iterations: Vec<u64>,
}
