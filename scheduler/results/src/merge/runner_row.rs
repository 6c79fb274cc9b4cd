//! What the tables and files of a result show about each runner.

use std::cmp::Ordering;

use chrono::{DateTime, TimeDelta, Utc};
use model::{Outcome, RunnerState, Status};
use protocol::{
    Attempts, ClockReference, CpuSpike, CpuUse, ExitMeaning, FailureCause, Health, MemoryUse,
    RunnerName, RunnerResult, RunnerTotals, Shortage, Start, StartPlan, Work,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::merge::merged_result::all_requests;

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

impl MeasuredByRunner {
    /// `seconds_per_interval`: the length of each interval in `waits_for_cpu`. Pass the length that the merged time
    /// series uses, so that both line up.
    pub fn new(result: &RunnerResult, shortages: &[Shortage], seconds_per_interval: usize) -> Self {
        let mut measured = Self {
            cpu_use: result.cpu_use,
            missing_metrics: result.missing_metrics.clone(),
            has_unreadable_log: result.exceptions.is_none(),
            ..Self::default()
        };
        let requests = all_requests(&[result]);
        if requests.requests > 0 {
            measured.requests = Some(requests.requests as f64);
            measured.attempts = requests.attempts();
            measured.p95 = requests.p95();
        }
        if let Some(live) = &result.live {
            measured.kept_out = live.count_failures(may_depend_on_sender);
        }
        if shortages.contains(&Shortage::WaitedForCpu)
            && let Some(live) = &result.live
        {
            // If the runner's own intervals are shorter than `seconds_per_interval`, neighbouring ones are merged.
            let timeline = live.timeline.with_step(seconds_per_interval);
            for interval in timeline.intervals {
                let seconds_waited = interval.milliseconds_without_cpu as f64 / 1e3;
                let percent = 100.0 * seconds_waited / seconds_per_interval as f64;
                measured.waits_for_cpu.push(percent.min(100.0));
            }
        }
        measured
    }
}

/// Whether a request got no response, or the response of a firewall or a proxy: Forbidden, Proxy Authentication
/// Required, or gRPC's PERMISSION_DENIED. Any other status would be the same for every runner.
fn may_depend_on_sender(cause: FailureCause) -> bool {
    matches!(cause, FailureCause::NoResponse | FailureCause::Status(403 | 407 | 7))
}

impl RunnerRow {
    /// `outcome`: what is known about the runner's stage.
    pub fn new(runner: &RunnerState, outcome: &Outcome) -> Self {
        let has_started = runner.has_started(outcome.plan.as_ref());
        let status = if has_started {
            runner.status.to_string()
        } else {
            runner.status.text_if_not_started()
        };
        let mut row = Self {
            runner: runner.name.clone(),
            cluster: runner.cluster.clone(),
            node: runner.node.clone(),
            script: runner.script.clone(),
            has_started,
            may_have_bypassed_agent: runner.may_have_bypassed_agent(),
            has_sent_load: has_started && !runner.has_setup_failed(),
            offset: runner.offset().as_secs_f64() * 1e3,
            status,
            has_problem: has_problem(runner, outcome),
            is_local: outcome.share_a_clock,
            ..Self::default()
        };
        if let Some(start) = runner.reported_start() {
            row.clock_error = clock_error(&start, outcome.plan.as_ref());
            row.clock_reference = start.clock_error.map(|_| start.clock_reference);
            row.clock_correction = Some(start.clock_correction_microseconds as f64 / 1e3);
        }
        if let Some(start) = runner.reported_start()
            && let Some(plan) = &outcome.plan
        {
            row.resumed = start
                .confirmed_at
                .map(|at| milliseconds_after_start(at, plan) - row.offset);
            let k6_resumed_at = start.confirmed_at.unwrap_or(start.at);
            let running_since = start.running_since.unwrap_or(k6_resumed_at);
            row.behind_plan = Some(milliseconds_after_start(running_since, plan) - row.offset);
            let load_began_at = start.load_began_at.unwrap_or(k6_resumed_at);
            row.lateness = Some(milliseconds_after_start(load_began_at, plan));
            if let Some(answered_at) = start.answered_at {
                row.first_answer = Some(milliseconds_after_start(answered_at, plan));
            }
        }
        if let Status::Ended(end) = &runner.status {
            row.exit_code = Some(end.code);
        }
        row
    }

    /// The runner's CPU use in its busiest 10 s, if the runner used nearly all its CPU then.
    pub fn cpu_near_limit(&self) -> Option<CpuUse> {
        self.cpu.filter(|cpu| cpu.share > NEARLY_ALL_CPU)
    }

    pub(crate) fn set_health(&mut self, health: &Health) {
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

/// How long after the start time something happened. `plan` contains the start time that `tminus` published.
fn milliseconds_after_start(time: DateTime<Utc>, plan: &StartPlan) -> f64 {
    (time - plan.start_at).as_seconds_f64() * 1e3
}

/// In milliseconds. A runner does not know that others have measured another API server than its own.
fn clock_error(start: &Start, plan: Option<&StartPlan>) -> Option<f64> {
    let mut seconds = start.clock_error?.as_secs_f64();
    if start.clock_reference == ClockReference::ApiServer {
        seconds += plan
            .map_or_default(StartPlan::server_distance)
            .as_seconds_f64();
    }
    Some(seconds * 1e3)
}

/// Whether the status of a runner shows a problem.
fn has_problem(runner: &RunnerState, outcome: &Outcome) -> bool {
    if was_aborted_because_of_another(runner, outcome) {
        return false;
    }
    match &runner.status {
        // The runner cannot become ready, stopped reporting, or is not one of the test's runners.
        Status::Stuck(_) | Status::Lost(_) | Status::Unexpected => true,
        Status::Ended(end) => {
            let has_started = runner.has_started(outcome.plan.as_ref());
            let ended_before_test = !has_started;
            ended_before_test || end.meaning().is_failure()
        }
        // These are the normal steps up to the test. An `Armed` runner is waiting for the start time.
        Status::Waiting(_) | Status::Ready | Status::Armed | Status::Running => false,
    }
}

/// Whether a runner was aborted because another one was lost or failed.
pub fn was_aborted_because_of_another(runner: &RunnerState, outcome: &Outcome) -> bool {
    let Status::Ended(end) = &runner.status else {
        return false;
    };
    // `aborted_for` is set only if a runner caused the abort, not if the user did.
    let has_runner_caused_abort = outcome.aborted_for.is_some();
    end.meaning() == ExitMeaning::Aborted && has_runner_caused_abort
}

/// How much later than it was due a runner told its paused k6 to start. None if it did not report its start.
pub fn lateness(runner: &RunnerState, plan: &StartPlan) -> Option<TimeDelta> {
    let start = runner.reported_start()?;
    Some(start.at - runner.due_at(plan))
}

/// How much later than it was due a runner started. None unless the runner started too late.
pub fn too_late_by(runner: &RunnerState, plan: &StartPlan, outcome: &Outcome) -> Option<TimeDelta> {
    let lateness = lateness(runner, plan)?;
    // A runner that is alone cannot fall behind any others.
    let has_other_runners = outcome.count_started() > 1;
    let is_late = has_other_runners && lateness > late_tolerance(plan);
    is_late.then_some(lateness)
}

/// How long after the start time a runner may start without being late.
pub fn late_tolerance(plan: &StartPlan) -> TimeDelta {
    // A damaged plan may have a time that is too long for a `TimeDelta`.
    TimeDelta::from_std(plan.late_tolerance).unwrap_or(TimeDelta::MAX)
}
