//! The failures that a script counts itself, such as an error page with the status 200, and its exceptions.
//!
//! A threshold shows which of a script's own metrics count failures: `errors: rate<0.1`, `paid: rate>0.9`, or
//! `errors: count<5`.

use protocol::clean::clean_text;
use protocol::{Attempts, Condition, SCRIPT_EXCEPTIONS, built_in_kind};

use super::RunRecord;
use crate::allowances::failure_statistic::{FailureStatistic, failures_among};

/// A script's own Rate or Counter that has a limit.
pub struct FailureMetric<'a> {
    pub name: &'a str,
    failures: FailureStatistic,
    has_failed: bool,
}

/// The highest share of exceptions, or of own failures that have failed their threshold.
pub fn own_failed_share(run: &RunRecord) -> f64 {
    let mut highest = run.exception_share().unwrap_or(0.0).min(1.0);
    for metric in failure_metrics(run) {
        if metric.has_failed {
            let attempts = metric.attempts(run, metric.counts_only_failures(run));
            highest = highest.max(attempts.failed_share().unwrap_or(0.0));
        }
    }
    highest
}

/// The iterations, and those that threw. Empty if these were not counted.
pub fn exceptions(run: &RunRecord) -> Attempts {
    let threw = run.tminus.run.iterations_that_threw;
    threw.map_or_else(Attempts::default, |failed| failures_among(failed as f64, iterations(run)))
}

pub fn failure_metrics(run: &RunRecord) -> Vec<FailureMetric<'_>> {
    let is_own = |name: &str| {
        built_in_kind(name).is_none() && !name.contains('{') && name != SCRIPT_EXCEPTIONS
    };
    run.metrics
        .0
        .iter()
        .filter(|(name, fields)| is_own(name) && !fields.is_trend())
        .filter_map(|(name, fields)| {
            let mut expressions = fields.thresholds.keys();
            let failures = expressions
                .find_map(|expression| limited_failures(fields.is_rate(), expression))?;
            let has_failed = fields.thresholds.values().any(|has_failed| *has_failed);
            Some(FailureMetric { name, failures, has_failed })
        })
        .collect()
}

/// None unless the threshold limits a Rate's share of failures, or a Counter's sum.
fn limited_failures(is_rate: bool, expression: &str) -> Option<FailureStatistic> {
    let condition = Condition::parse(expression)?;
    FailureStatistic::limited_by(&condition, is_rate)
        .filter(|_| is_rate || condition.statistic == "count")
}

impl FailureMetric<'_> {
    pub fn row_name(&self, is_by_iteration: bool) -> String {
        let name = clean_text(self.name);
        if self.failures == FailureStatistic::FalseSamples {
            format!("not {name}")
        } else if is_by_iteration {
            format!("{name} per iteration")
        } else {
            name
        }
    }

    /// True for a Counter, and for a Rate to which the script adds nothing but its errors.
    pub fn counts_only_failures(&self, run: &RunRecord) -> bool {
        self.failures != FailureStatistic::FalseSamples
            && self.field(run, "fails") == 0.0
            && self.field(run, "passes") < iterations(run)
    }

    /// Empty if the run's script lacks the metric.
    pub fn attempts(&self, run: &RunRecord, is_by_iteration: bool) -> Attempts {
        if !run.metrics.0.contains_key(self.name) {
            return Attempts::default();
        }
        let field = match self.failures {
            FailureStatistic::TrueSamples => "passes",
            FailureStatistic::FalseSamples => "fails",
            FailureStatistic::Count => "count",
        };
        let samples = self.field(run, "passes") + self.field(run, "fails");
        failures_among(
            self.field(run, field),
            if is_by_iteration { iterations(run) } else { samples },
        )
    }

    fn field(&self, run: &RunRecord, field: &str) -> f64 {
        run.metrics.value(self.name, field).unwrap_or(0.0)
    }
}

fn iterations(run: &RunRecord) -> f64 {
    run.metrics.value("iterations", "count").unwrap_or(0.0)
}
