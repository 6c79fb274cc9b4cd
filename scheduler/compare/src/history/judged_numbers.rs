//! The number that a threshold saw. That is not always the metric's value in the whole test: with `--start-only`, each k6
//! judges its own, and with several scripts, a threshold is about one of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::Condition;
use record::{RunRecord, RunnerValues};

use crate::values::basis::limited_statistic;

/// By metric and statistic: the number that came nearest to missing the threshold, if it is not the metric's own.
#[derive(Clone)]
pub struct JudgedNumbers(Arc<BTreeMap<(String, String), f64>>);

impl JudgedNumbers {
    pub fn new(file: &RunRecord) -> Self {
        let mut seen = Vec::new();
        for row in file.tminus.runner_thresholds.iter().flatten() {
            if let Some(RunnerValues { range, .. }) = row.values {
                seen.push((&row.metric, &row.expression, range.lowest, range.highest));
            }
        }
        for row in &file.tminus.run.thresholds {
            if row.script.is_some() && row.measured.value.is_finite() {
                seen.push((&row.metric, &row.expression, row.measured.value, row.measured.value));
            }
        }
        let mut numbers = BTreeMap::new();
        for (metric, expression, lowest, highest) in seen {
            let Some((condition, statistic)) =
                Condition::parse(expression).zip(limited_statistic(expression))
            else {
                continue;
            };
            let is_lower_limit = condition.holds(f64::MAX) && !condition.holds(0.0);
            let worse = if is_lower_limit { f64::min } else { f64::max };
            let number = worse(lowest, highest);
            let worst = numbers
                .entry((metric.clone(), statistic.to_owned()))
                .or_insert(number);
            *worst = worse(*worst, number);
        }
        numbers.retain(|(metric, statistic), number| {
            file.metrics.value(metric, statistic) != Some(*number)
        });
        Self(Arc::new(numbers))
    }

    /// None if the run has no number for this statistic.
    pub fn get(&self, file: &RunRecord, metric: &str, statistic: &str) -> Option<f64> {
        let own = self
            .0
            .get(&(metric.to_owned(), statistic.to_owned()))
            .copied();
        own.or_else(|| file.metrics.value(metric, statistic))
    }
}
