//! What runs must agree on, so that a value means the same in each of them.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{Condition, without_tags};
use record::own_failures::{FailureMetric, failure_metrics};
use record::{RunRecord, Unit};

use super::throughput::{has_sent_planned_rate, sending_seconds};
use crate::limits::StressTest;

/// A time's main statistic is the first of these that both sides have. k6's exports have only those that the script
/// chose.
const MAIN_STATISTICS: [&str; 6] = ["p(95)", "p(99)", "p(90)", "p(99.9)", "med", "avg"];

pub struct Basis<'a> {
    /// Only for stress tests: the highest load that held in each. Their totals measure mostly the overshoot.
    pub(crate) lowest_limit: Option<f64>,
    pub(crate) has_checks_in_steps: bool,
    /// Otherwise, rates are k6's own.
    pub(super) uses_sending_time: bool,
    /// A single name would only repeat the values of all requests.
    pub(super) has_several_requests: bool,
    /// By name, each with whether it counts per iteration.
    pub(super) failure_metrics: BTreeMap<&'a str, (FailureMetric<'a>, bool)>,
    /// By metric: the statistics that have a threshold in any run.
    pub(super) limited_statistics: BTreeMap<&'a str, BTreeSet<&'a str>>,
    main_statistics: BTreeMap<&'a str, Option<&'static str>>,
    has_median: BTreeMap<&'a str, bool>,
    units: BTreeMap<&'a str, Unit>,
}

impl<'a> Basis<'a> {
    /// - `runs`: the newest first.
    /// - `lowest_limit`: the highest load that held in each of them, if they count as stress tests.
    pub fn new(runs: &[&'a RunRecord], lowest_limit: Option<f64>) -> Self {
        let mut stress_tests = runs.iter().copied().filter_map(StressTest::even_of_outage);
        // No late response can undo that the newest run has sent all that it planned.
        let uses_sending_time = runs.iter().all(|run| sending_seconds(run).is_some())
            || runs.first().copied().is_some_and(has_sent_planned_rate);
        let mut basis = Self {
            lowest_limit,
            has_checks_in_steps: stress_tests.all(|test| test.limit.peak.checks.is_some()),
            uses_sending_time,
            has_several_requests: runs.iter().any(|run| run.tminus.run.by_request.len() > 1),
            failure_metrics: BTreeMap::new(),
            limited_statistics: BTreeMap::new(),
            main_statistics: BTreeMap::new(),
            has_median: BTreeMap::new(),
            units: BTreeMap::new(),
        };
        for (position, run) in runs.iter().enumerate() {
            basis.add_metrics(run, &runs[position + 1..]);
        }
        for (metric, is_by_iteration) in basis.failure_metrics.values_mut() {
            *is_by_iteration = runs.iter().any(|run| metric.counts_only_failures(run));
        }
        basis
    }

    fn add_metrics(&mut self, run: &'a RunRecord, older: &[&RunRecord]) {
        for trend in run.metrics.trends() {
            if !self.main_statistics.contains_key(trend) {
                let is_common = |statistic: &&str| is_common(statistic, trend, run, older);
                self.main_statistics
                    .insert(trend, MAIN_STATISTICS.into_iter().find(is_common));
                self.has_median.insert(trend, is_common(&"med"));
            }
            if !self.units.contains_key(trend)
                && let Some(unit) = run.unit(without_tags(trend)).or(run.unit(trend))
            {
                self.units.insert(trend, unit);
            }
        }
        for metric in failure_metrics(run) {
            self.failure_metrics
                .entry(metric.name)
                .or_insert((metric, false));
        }
        for (metric, expression) in run.metrics.thresholds() {
            let statistics = self.limited_statistics.entry(metric).or_default();
            statistics.extend(limited_statistic(expression));
        }
    }

    pub(crate) fn is_of_stress_tests(&self) -> bool {
        self.lowest_limit.is_some()
    }

    /// None if the runs have no percentile, median or average of this Trend in common.
    pub(crate) fn main_statistic(&self, trend: &str) -> Option<&'static str> {
        *self.main_statistics.get(trend)?
    }

    /// Whether both sides have a median of this Trend.
    pub(super) fn has_median(&self, trend: &str) -> bool {
        self.has_median.get(trend) == Some(&true)
    }

    /// None if no file says what the Trend measures.
    pub(crate) fn unit(&self, trend: &str) -> Option<Unit> {
        self.units.get(trend).copied()
    }
}

/// `p(95)` for `p(95)<500`
pub(crate) fn limited_statistic(expression: &str) -> Option<&str> {
    match Condition::parse(expression)?.statistic {
        "p(50)" => Some("med"),
        statistic => Some(statistic),
    }
}

/// Whether the run has it, and so does an older run, if any of those has the Trend.
fn is_common(statistic: &str, trend: &str, run: &RunRecord, older: &[&RunRecord]) -> bool {
    let is_new = !older.iter().any(|run| run.metrics.has_samples(trend));
    let has_it = |run: &&RunRecord| run.metrics.value(trend, statistic).is_some();
    has_it(&run) && (is_new || older.iter().any(has_it))
}
