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
    failures: Failures,
    has_failed: bool,
}

/// Which of a metric's numbers counts its failures.
#[derive(Clone, Copy, PartialEq)]
enum Failures {
    /// As in `errors: rate<0.1`.
    TrueSamples,
    /// As in `paid: rate>0.9`.
    FalseSamples,
    /// As in `errors: count<5`.
    Count,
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
        let name = metric.row_name(is_by_iteration);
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
        if let Some(failures) =
            expressions.find_map(|expression| limited_failures(fields.is_rate(), expression))
            && !fields.is_trend()
        {
            let has_failed = fields.thresholds.values().any(|has_failed| *has_failed);
            metrics.push(FailureMetric { name, failures, has_failed });
        }
    }
    metrics
}

/// None unless the threshold is a limit on failures.
fn limited_failures(is_rate: bool, expression: &str) -> Option<Failures> {
    let condition = Condition::parse(expression)?;
    let allows_none = condition.holds(0.0);
    if !is_rate {
        let is_upper_limit = allows_none && !condition.holds(f64::INFINITY);
        return (condition.statistic == "count" && is_upper_limit).then_some(Failures::Count);
    }
    match (allows_none, condition.holds(1.0)) {
        (true, false) => Some(Failures::TrueSamples),
        (false, true) => Some(Failures::FalseSamples),
        (true, true) | (false, false) => None,
    }
}

impl FailureMetric<'_> {
    fn row_name(&self, is_by_iteration: bool) -> String {
        let name = clean_text(self.name);
        if self.failures == Failures::FalseSamples {
            format!("not {name}")
        } else if is_by_iteration {
            format!("{name} per iteration")
        } else {
            name
        }
    }

    /// True for a Counter, and for a Rate to which the script adds nothing but its errors.
    fn counts_only_failures(&self, run: &SummaryFile) -> bool {
        self.failures != Failures::FalseSamples
            && self.field(run, "fails") == 0.0
            && self.field(run, "passes") < iterations(run)
    }

    fn share(&self, run: &SummaryFile, is_by_iteration: bool) -> f64 {
        let attempts = self.attempts(run, is_by_iteration).max(1.0);
        let field = match self.failures {
            Failures::TrueSamples => "passes",
            Failures::FalseSamples => "fails",
            Failures::Count => "count",
        };
        (self.field(run, field) / attempts).min(1.0)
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
