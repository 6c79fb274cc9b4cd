//! With `--skip-first`, the samples after the cut are added up a second time, and these totals become the result. Those
//! of the whole test are still needed for the charts, the failures and `abortOnFail`.

use std::sync::Arc;

use protocol::measurements::{Breakdown, Scenario, Scenarios};

use super::scenario_counts::{SampleSource, ScenarioCounts};
use super::{MetricTotals, Metrics, SampleTime, Selection, Series, Tags};
use crate::steady_time::SteadyTime;

pub struct JudgedPart {
    pub metrics: Metrics,
    /// Until the start time is known, all samples are before it.
    pub cut: SteadyTime,
    /// What the thresholds use.
    selections: Vec<Selection>,
    /// Their samples on both sides of the cut, for each scenario, setup() and teardown(). These show what the cut hides.
    pub totals_by_part: Vec<(SampleSource, MetricTotals)>,
    /// The time of the latest request or iteration that began before the cut. All its samples have this time.
    skipped_at: SteadyTime,
    /// A sample of `http_reqs`, which comes right before the one that tells when its request began.
    held_back: Option<(Arc<Series>, SampleTime, f64)>,
}

/// The [`Series`] of a sample in the judged part.
#[derive(Debug, Clone)]
pub struct JudgedSeries {
    series: Arc<Series>,
    role: Role,
    /// Positions in [`JudgedPart::totals_by_part`].
    positions_by_part: Vec<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Role {
    RequestCount,
    /// A request or an iteration belongs to the part in which it began, however long it then takes.
    Duration,
    Other,
}

impl Role {
    fn for_metric(metric: &str) -> Self {
        match metric {
            "http_reqs" => Self::RequestCount,
            "http_req_duration"
            | "browser_http_req_duration"
            | "grpc_req_duration"
            | "group_duration"
            | "iteration_duration" => Self::Duration,
            _ => Self::Other,
        }
    }
}

impl JudgedPart {
    pub fn new(metrics: Metrics, selections: Vec<Selection>) -> Self {
        Self {
            metrics,
            cut: SteadyTime::MAX,
            selections,
            totals_by_part: Vec::new(),
            skipped_at: SteadyTime::EPOCH,
            held_back: None,
        }
    }

    /// Whether the samples of this metric are added up by the part of the test, which their tags tell.
    pub fn uses_tags(&self, metric: &str) -> bool {
        self.selections
            .iter()
            .any(|selection| selection.metric == metric)
    }

    pub fn series(&mut self, metric: &str, tags: &impl Tags) -> JudgedSeries {
        let part = self.metrics.scenarios.part_of(tags);
        let mut positions_by_part = Vec::new();
        for selection in &self.selections {
            if !selection.includes(metric, tags) {
                continue;
            }
            let mut known = self.totals_by_part.iter();
            let position = known
                .position(|(its_part, totals)| *its_part == part && totals.selection == *selection);
            positions_by_part.push(position.unwrap_or(self.totals_by_part.len()));
            if position.is_none() {
                self.totals_by_part
                    .push((part, MetricTotals::new(selection.clone())));
            }
        }
        // Two thresholds may spell the same selection differently.
        positions_by_part.sort_unstable();
        positions_by_part.dedup();
        let series = Arc::new(self.metrics.series(metric, tags));
        JudgedSeries { series, role: Role::for_metric(metric), positions_by_part }
    }

    pub fn add(
        &mut self,
        JudgedSeries { series, role, positions_by_part }: &JudgedSeries,
        time: SampleTime,
        value: f64,
    ) {
        for position in positions_by_part {
            self.totals_by_part[*position].1.add(value, time);
        }
        let ended_at = time.at;
        if ended_at < self.cut {
            return;
        }
        if *role == Role::Duration && ended_at.minus_milliseconds(value) < self.cut {
            self.skipped_at = ended_at;
        }
        if let Some((series, time, value)) = self.held_back.take() {
            self.add_unless_skipped(&series, time, value);
        }
        if *role == Role::RequestCount {
            self.held_back = Some((Arc::clone(series), time, value));
        } else {
            self.add_unless_skipped(series, time, value);
        }
    }

    fn add_unless_skipped(&mut self, series: &Series, time: SampleTime, value: f64) {
        if time.at != self.skipped_at {
            self.metrics.add(series, time, value);
        }
    }
}

/// Gives the `judged` scenarios what only the `whole` ones know.
///
/// `cut`: in seconds after this runner's start.
pub fn complete_judged_scenarios(
    judged: &mut Scenarios,
    whole: &Scenarios,
    plans: &ScenarioCounts,
    cut: f64,
) {
    for (name, scenario) in judged {
        let Some(whole) = whole.get(name) else {
            continue;
        };
        let seconds_before_cut = (cut - whole.start).max(0.0);
        let due_before_cut = plans
            .plan_of(name)
            .and_then(|plan| plan.arrivals_within(seconds_before_cut));
        complete_counts(scenario, whole, due_before_cut.unwrap_or(0.0).ceil() as u64);
        complete_times(scenario, whole, cut);
    }
}

/// Gives the `judged` groups the script's order. The cut may be in the middle of an iteration.
pub fn order_judged_groups(judged: &mut Breakdown, whole: &Breakdown) {
    for (key, group) in &mut judged.groups {
        if let Some(whole) = whole.groups.get(key) {
            group.first_at = whole.first_at;
        }
    }
}

/// `due_before_cut`: how many iterations an arrival rate had to begin before the cut. No sample tells when an
/// interrupted iteration began, so this is the only way to know.
fn complete_counts(judged: &mut Scenario, whole: &Scenario, due_before_cut: u64) {
    let judged_iterations = judged.completed + judged.dropped;
    let finished_early = (whole.completed + whole.dropped).saturating_sub(judged_iterations);
    let unfinished_early = due_before_cut.saturating_sub(finished_early);
    let interrupted_early = unfinished_early.min(whole.interrupted);
    judged.skipped = finished_early + interrupted_early;
    // k6 adds its VUs first, and runs out of them later.
    let dropped_early = whole.dropped.saturating_sub(judged.dropped);
    judged.dropped_for_new_vus = whole.dropped_for_new_vus.saturating_sub(dropped_early);
    judged.added_vus = whole.added_vus.min(judged.dropped_for_new_vus);
    judged.interrupted = whole.interrupted - interrupted_early;
    judged.stuck = whole.stuck_iterations().min(judged.interrupted);
}

fn complete_times(judged: &mut Scenario, whole: &Scenario, cut: f64) {
    judged.has_long_iterations = whole.has_long_iterations;
    judged.end = whole.end;
    judged.start = whole.start.max(cut).min(whole.end);
    judged.planned_seconds = whole.planned_end().map(|end| (end - judged.start).max(0.0));
}
