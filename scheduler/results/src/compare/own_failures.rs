//! The failures that a script counts itself, such as an error page with the status 200, and its exceptions.
//!
//! A threshold shows which of a script's own metrics count failures: `errors: rate<0.1`, `paid: rate>0.9`, or
//! `errors: count<5`.

use protocol::clean::clean_text;
use protocol::{Condition, SCRIPT_EXCEPTIONS, built_in_kind};

use super::difference::{ComparedValue, Difference, Quantity};
use super::failed_shares::HALF;
use crate::summary_file::SummaryFile;

/// A script's own Rate or Counter that has a limit.
struct FailureMetric<'a> {
    name: &'a str,
    /// `passes`, `fails` or `count`.
    field_of_failures: &'static str,
    has_failed: bool,
}

/// The highest share of exceptions, or of own failures that have failed their threshold.
pub fn own_failed_share(run: &SummaryFile) -> f64 {
    let mut highest = run.exception_share().unwrap_or(0.0).min(1.0);
    for metric in failure_metrics(run)
        .iter()
        .filter(|metric| metric.has_failed)
    {
        highest = highest.max(metric.share(run, metric.counts_only_failures(run)));
    }
    highest
}

/// One for each kind of failure that either side has. The gate judges only what has broken the new run.
pub fn own_failure_differences(
    now: &SummaryFile,
    before: &[&SummaryFile],
    allowed_change: Option<f64>,
) -> Vec<Difference> {
    let difference = |metric: &str, attempts, is_judged, now, before| {
        let quantity = Quantity::FailedShare { attempts };
        let value = ComparedValue { metric, statistic: "rate", quantity, is_judged, now, before };
        Difference::new(value, allowed_change)
    };
    let mut all = Vec::new();
    for metric in failure_metrics(now) {
        let is_by_iteration = before
            .iter()
            .chain([&now])
            .any(|run| metric.counts_only_failures(run));
        let name = match (metric.field_of_failures, is_by_iteration) {
            ("fails", _) => format!("not {}", clean_text(metric.name)),
            (_, true) => format!("{} per iteration", clean_text(metric.name)),
            (_, false) => clean_text(metric.name),
        };
        let with_metric = before
            .iter()
            .filter(|run| run.metrics.0.contains_key(metric.name));
        let earlier = Vec::from_iter(with_metric.map(|run| metric.share(run, is_by_iteration)));
        let attempts = metric.attempts(now, is_by_iteration);
        all.extend(difference(
            &name,
            attempts,
            metric.has_failed,
            metric.share(now, is_by_iteration),
            earlier,
        ));
    }
    if let Some(share) = now.exception_share() {
        let earlier = Vec::from_iter(before.iter().filter_map(|run| run.exception_share()));
        all.extend(difference(SCRIPT_EXCEPTIONS, iterations(now), share >= HALF, share, earlier));
    }
    all.retain(|share| share.now > 0.0 || share.before.highest > 0.0);
    for share in &mut all {
        share.is_counted_by_script = true;
    }
    all
}

fn failure_metrics(run: &SummaryFile) -> Vec<FailureMetric<'_>> {
    let mut metrics = Vec::new();
    for (name, fields) in &run.metrics.0 {
        if built_in_kind(name).is_some() || name.contains('{') || name == SCRIPT_EXCEPTIONS {
            continue;
        }
        let mut expressions = fields.thresholds.keys();
        if let Some(field_of_failures) =
            expressions.find_map(|it| field_of_failures(fields.is_rate(), it))
            && !fields.is_trend()
        {
            let has_failed = fields.thresholds.values().any(|has_failed| *has_failed);
            metrics.push(FailureMetric { name, field_of_failures, has_failed });
        }
    }
    metrics
}

/// None unless the threshold is a limit on failures.
fn field_of_failures(is_rate: bool, expression: &str) -> Option<&'static str> {
    let condition = Condition::parse(expression)?;
    let allows_none = condition.holds(0.0);
    if !is_rate {
        let is_upper_limit = allows_none && !condition.holds(f64::INFINITY);
        return (condition.statistic == "count" && is_upper_limit).then_some("count");
    }
    match (allows_none, condition.holds(1.0)) {
        (true, false) => Some("passes"),
        (false, true) => Some("fails"),
        (true, true) | (false, false) => None,
    }
}

impl FailureMetric<'_> {
    /// True for a Counter, and for a Rate to which the script adds nothing but its errors.
    fn counts_only_failures(&self, run: &SummaryFile) -> bool {
        self.field_of_failures != "fails"
            && self.field(run, "fails") == 0.0
            && self.field(run, "passes") < iterations(run)
    }

    fn share(&self, run: &SummaryFile, is_by_iteration: bool) -> f64 {
        let attempts = self.attempts(run, is_by_iteration).max(1.0);
        (self.field(run, self.field_of_failures) / attempts).min(1.0)
    }

    fn attempts(&self, run: &SummaryFile, is_by_iteration: bool) -> f64 {
        if is_by_iteration {
            iterations(run)
        } else {
            self.field(run, "passes") + self.field(run, "fails")
        }
    }

    fn field(&self, run: &SummaryFile, field: &str) -> f64 {
        run.metrics.value(self.name, field).unwrap_or(0.0)
    }
}

fn iterations(run: &SummaryFile) -> f64 {
    run.metrics.value("iterations", "count").unwrap_or(0.0)
}
