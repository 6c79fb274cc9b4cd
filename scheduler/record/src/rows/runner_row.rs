//! What the tables and files of a result show about each runner.

use std::cmp::Ordering;

use protocol::{
    Attempts, ClockReference, CpuSpike, CpuUse, Health, MemoryUse, RunnerName, RunnerTotals,
    Shortage, Work,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A runner that uses more than this share of its CPU for a few seconds has given way.
const NEARLY_ALL_CPU: f64 = 0.9;

/// What is shown about one runner. Times are in milliseconds.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RunnerRow {
    #[schemars(with = "String")]
    pub runner: RunnerName,
    /// None if all runners are in one cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The Kubernetes node. None outside a cluster, or if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// None if all runners have the same script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    /// Whether the runner started the test. This is true even if it was killed before it could report its start.
    #[serde(skip)]
    pub has_started: bool,
    /// Whether the runner's k6 may have run without the agent.
    #[serde(skip)]
    pub may_have_bypassed_agent: bool,
    /// Whether the runner started, and also got past a setup() that k6 ran after the start.
    #[serde(skip)]
    pub has_sent_load: bool,
    /// How long after the start time the runner was due to start, so that its arrivals interleave with the others'.
    pub offset: f64,
    /// How much later than planned k6 answered the request to resume. None if no answer was reported.
    pub resumed: Option<f64>,
    /// How much later than planned k6 got going. None if the runner did not report its start.
    ///
    /// This is measured at the first iteration. If the runner does not know when that was due, it is measured when k6
    /// resumed, or else when it was told to.
    pub behind_plan: Option<f64>,
    /// How long after the start time the runner began to generate load. None if it did not report its start.
    ///
    /// The load begins with the first request, or with the first iteration if the test sends no requests. If the runner
    /// reported neither, the time at which k6 resumed is used instead.
    pub lateness: Option<f64>,
    /// How long after the start time the runner got its first answer. None if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_answer: Option<f64>,
    /// The maximum error of the runner's clock. None if it is unknown.
    pub clock_error: Option<f64>,
    /// What `clockError` is counted from. None if the runner started by its own, unchecked clock, or did not report its
    /// start.
    pub clock_reference: Option<ClockReference>,
    /// How much the runner added to its machine's clock at the start. None if it did not report its start. Agents
    /// before 0.24 always report 0.
    pub clock_correction: Option<f64>,
    /// None if the runner has not ended.
    pub exit_code: Option<u8>,
    /// The runner's status as a text for the user, such as `running`.
    pub status: String,
    /// Whether something went wrong with the runner. Tables show such runners first.
    #[serde(skip)]
    pub has_problem: bool,
    /// The runner's own measurements. None if the runner has no result.
    #[serde(skip)]
    pub measured: Option<MeasuredByRunner>,
    /// Only with `--start-only`, and if the runner could read k6's summary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub totals: Option<RunnerTotals>,
    /// None if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<CpuUse>,
    /// Set if it used over 90% of its CPU in its busiest 3 s, but not in its busiest 10 s. The time is after the start time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_spike: Option<CpuSpike>,
    /// None if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<MemoryUse>,
    /// The resources that the runner lacked, such as CPU or memory. Its latencies may then be too high.
    #[serde(skip)]
    pub shortages: Vec<Shortage>,
    /// Whether the runner would have reported a shortage of CPU or memory, even without a result.
    #[serde(skip)]
    pub has_health: bool,
    /// Whether the runner ran on this machine, like all other runners.
    #[serde(skip)]
    pub is_local: bool,
}

/// The measurements that are shown separately for each runner.
#[derive(Debug, Clone, Default)]
pub struct MeasuredByRunner {
    /// How many requests the runner made.
    pub requests: Option<f64>,
    /// How many requests the runner made, and how many of them failed.
    pub attempts: Attempts,
    /// How many of the runner's failed requests may be due to its network or address.
    pub kept_out: u64,
    /// The 95th percentile of the runner's request durations, in milliseconds.
    pub p95: Option<f64>,
    /// The share of each interval of the test that the runner spent waiting for a CPU, in percent. Empty unless the
    /// runner was short of CPU time.
    pub waits_for_cpu: Vec<f64>,
    /// The share of the available CPU time that k6 used, from 0 to 1. None if it is unknown.
    pub cpu_use: Option<f64>,
    /// The metrics with thresholds that this runner could not report.
    pub missing_metrics: Vec<String>,
    /// Whether the runner could not see the exceptions in k6's log.
    pub has_unreadable_log: bool,
}

impl RunnerRow {
    /// The runner's CPU use in its busiest 10 s, if the runner used nearly all its CPU then.
    pub fn cpu_near_limit(&self) -> Option<CpuUse> {
        self.cpu.filter(|cpu| cpu.share > NEARLY_ALL_CPU)
    }

    pub fn set_health(&mut self, health: &Health) {
        self.cpu = health.cpu;
        self.memory = health.memory;
        self.has_health = true;
        self.shortages = health
            .shortages
            .iter()
            .map(|shortage| shortage.kind)
            .collect();
        let has_room = health.cpu.is_some_and(|cpu| cpu.share <= NEARLY_ALL_CPU);
        if let Some(spike) = health.spike
            && spike.used.share > NEARLY_ALL_CPU
            && has_room
        {
            let resumed_after = (self.offset + self.resumed.unwrap_or(0.0)) / 1e3;
            let from = spike.from.saturating_add(resumed_after.round() as u32);
            self.cpu_spike = Some(CpuSpike { from, ..spike });
        }
    }

    /// Puts the weaker runner first. By their totals, the weaker runner dropped a larger share of its iterations, or
    /// else did less work.
    pub fn compare_load(&self, other: &Self) -> Ordering {
        let (own, other) = (self.counts(), other.counts());
        let work = |counts: Work| (counts.requests, counts.iterations);
        let by_dropped_share = other.dropped_share().total_cmp(&own.dropped_share());
        by_dropped_share.then(work(own).cmp(&work(other)))
    }

    fn counts(&self) -> Work {
        let zeros = Work::default();
        self.totals
            .as_ref()
            .map_or(zeros, |totals| totals.counts.or(zeros))
    }
}
