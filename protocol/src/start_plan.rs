//! The start plan: how the scheduler tells the runners when to start. Each test stage, such as a warm-up or the main
//! test, has its own.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::{Format, MAX_SERVER_DISTANCE, NodeOffset, RunnerName};

/// No runner starts later than this after the start time, however low its arrival rate is.
pub const MAX_OFFSET: Duration = Duration::from_secs(1);

/// When and how a stage's runners start. A start plan never changes once it is published.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StartPlan {
    /// The scheduler's version.
    pub version: String,
    pub format: Format,
    pub start_at: DateTime<Utc>,
    /// How many runners were ready when the start plan was published.
    pub runners: usize,
    /// What a runner does if it misses `start_at` by more than `late_tolerance`.
    pub late: LatePolicy,
    /// How long after `start_at` a runner may start without being late.
    pub late_tolerance: Duration,
    /// Whether the scheduler waits for the results and evaluates the thresholds over all runners.
    // Without the key `judged`, an agent of format 1, which looks for no number, refuses the plan.
    pub scheduler_judges_thresholds: bool,
    /// Runners that must not start, because their clocks disagree with those of the other runners.
    pub wrong_clocks: Vec<RunnerName>,
    /// The offset of most nodes from the API server. `start_at` is by their clocks. None if no runner is to correct its
    /// clock by the API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_offset: Option<NodeOffset>,
    /// Whether the runners have measured servers whose clocks differ slightly. See [`StartPlan::server_distance`].
    #[serde(default)]
    pub are_servers_apart: bool,
    /// The runner that runs teardown() for all. None without `--setup once`.
    #[serde(rename = "tearsDown", default, skip_serializing_if = "Option::is_none")]
    pub runner_for_teardown: Option<RunnerName>,
    /// Whether the scheduler announces when the load of all runners is over, so that each one's teardown() can wait for
    /// that.
    #[serde(default)]
    pub announces_teardown: bool,
    /// Whether the scheduler publishes a [`Message::Verdict`](crate::Message::Verdict) for each `k6` to return.
    #[serde(default)]
    pub announces_verdict: bool,
    /// Whether this is a trial of `--find-limit`.
    #[serde(default)]
    pub is_trial: bool,
    /// Whether the scheduler expects no measurements (`--start-only`).
    #[serde(default)]
    pub is_start_only: bool,
    /// Whether this stage is an init container in this Job, so that its exit code decides whether the next one starts.
    #[serde(default)]
    pub precedes_container: bool,
    /// Runners that must not start, because their pods are being removed. A shell keeps that signal from its `k6`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<RunnerName>,
    /// How long the load of any runner can last. None if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_load: Option<Duration>,
    /// The runner that calls the script's handleSummary() an extra time, with the merged metrics of all runners.
    /// None if the scheduler does not wait for results.
    #[serde(
        rename = "summarizes",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub runner_for_summary: Option<RunnerName>,
    /// If the runners have different scripts: one runner for each script. It calls its script's handleSummary() with
    /// the metrics of all runners that have this script. `runner_for_summary` is then None.
    #[serde(
        rename = "summarizeScripts",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    pub runners_for_script_summaries: Vec<RunnerName>,
    /// Whether runners report each second of the test as soon as it is over.
    #[serde(default)]
    pub wants_each_second: bool,
    /// Empty if the runners have no arrival rate, or if the user wants bursts.
    #[serde(default, skip_serializing_if = "Offsets::is_empty")]
    pub offsets: Offsets,
}

impl StartPlan {
    /// How far apart the clocks of the API servers can be. `common_offset` includes that on each side, but no runner's
    /// own range does.
    pub fn server_distance(&self) -> TimeDelta {
        if self.are_servers_apart {
            MAX_SERVER_DISTANCE
        } else {
            TimeDelta::zero()
        }
    }

    /// Whether a runner is to call handleSummary(). The plan names one for the whole test, or one for each script.
    pub fn is_chosen_for_summary(&self, runner: &RunnerName) -> bool {
        self.runner_for_summary.as_ref() == Some(runner)
            || self.runners_for_script_summaries.contains(runner)
    }
}

/// How long after the start time each runner resumes k6, so that the arrivals of all runners interleave. They are
/// stored in microseconds, which keeps the start plan of 1,000 runners at about 30 kB.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offsets(BTreeMap<RunnerName, u32>);

impl Offsets {
    pub fn set(&mut self, runner: RunnerName, offset: Duration) {
        self.0
            .insert(runner, offset.min(MAX_OFFSET).as_micros() as u32);
    }

    /// None if the runner has no arrival rate, or was not ready when the start plan was made.
    pub fn get(&self, runner: &RunnerName) -> Option<Duration> {
        let microseconds = *self.0.get(runner)?;
        Some(Duration::from_micros(microseconds.into()).min(MAX_OFFSET))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Zero if all runners start at the start time.
    pub fn largest(&self) -> Duration {
        let offsets = self.0.keys().filter_map(|runner| self.get(runner));
        offsets.max().unwrap_or_default()
    }

    pub fn rename_runners(&mut self, new_name: impl Fn(&RunnerName) -> RunnerName) {
        let renamed = self
            .0
            .iter()
            .map(|(runner, offset)| (new_name(runner), *offset));
        self.0 = renamed.collect();
    }
}

/// What a runner does if it is ready only after the start time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LatePolicy {
    /// Exit with an error, without running the test
    Refuse,
    /// Start the test anyway
    Join,
    /// Exit with 0, without running the test
    Skip,
}

/// Where runners find setup()'s data if it ran in another runner, as with `--setup once`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedSetup {
    /// The runner that ran setup().
    pub runner: RunnerName,
    /// How many parts the data was split into. Each part must fit into one Kubernetes Lease.
    pub parts: usize,
}

/// A runner whose clock turned out to disagree with the others' only after the start plan was published.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WrongClock {
    pub runner: RunnerName,
    /// Negative if it is behind. This is accurate to some tenths of a second.
    pub milliseconds_ahead: i64,
}

impl WrongClock {
    /// Limited to a century, so that adding it to a time cannot overflow.
    pub fn ahead(&self) -> TimeDelta {
        let century = TimeDelta::days(36_500).num_milliseconds();
        TimeDelta::milliseconds(self.milliseconds_ahead.clamp(-century, century))
    }
}
