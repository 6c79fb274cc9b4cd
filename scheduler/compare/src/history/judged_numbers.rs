//! The number that a threshold saw. That is not always the metric's value in the whole test: with `--start-only`, each k6
//! judges its own, and with several scripts, a threshold is about one of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::Condition;
use results::summary_file::SummaryFile;

use crate::values::basis::limited_statistic;

/// By metric and statistic: the number that came nearest to missing the threshold, if it is not the metric's own.
#[derive(Clone)]
pub struct JudgedNumbers(Arc<BTreeMap<(String, String), f64>>);

impl JudgedNumbers {
    pub fn new(file: &SummaryFile) -> Self {
        let run = &file.tminus.run;
        let of_runners = run
            .runner_thresholds
            .iter()
            .filter_map(|rows| rows.as_array())
            .flatten();
        let of_scripts = run
            .thresholds
            .as_array()
            .into_iter()
            .flatten()
            .filter(|row| row["script"].is_string());
        let mut numbers = BTreeMap::new();
        for row in of_runners.chain(of_scripts) {
            let (Some(metric), Some(expression)) =
                (row["metric"].as_str(), row["expression"].as_str())
            else {
                continue;
            };
            let Some((condition, statistic)) =
                Condition::parse(expression).zip(limited_statistic(expression))
            else {
                continue;
            };
            let is_lower_limit = condition.holds(f64::MAX) && !condition.holds(0.0);
            let worse = if is_lower_limit { f64::min } else { f64::max };
            for pointer in ["/values/lowest", "/values/highest", "/measured/1"] {
                if let Some(number) = row.pointer(pointer).and_then(|number| number.as_f64()) {
                    let worst = numbers
                        .entry((metric.to_owned(), statistic.to_owned()))
                        .or_insert(number);
                    *worst = worse(*worst, number);
                }
            }
        }
        numbers.retain(|(metric, statistic), number| {
            file.metrics.value(metric, statistic) != Some(*number)
        });
        Self(Arc::new(numbers))
    }

    /// None if the run has no number for this statistic.
    pub fn get(&self, file: &SummaryFile, metric: &str, statistic: &str) -> Option<f64> {
        let own = self
            .0
            .get(&(metric.to_owned(), statistic.to_owned()))
            .copied();
        own.or_else(|| file.metrics.value(metric, statistic))
    }
}
