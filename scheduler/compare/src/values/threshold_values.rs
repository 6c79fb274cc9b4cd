//! The values that thresholds are about, and whether those on counts, rates and Gauges were missed.

use std::collections::HashMap;

use protocol::{built_in_kind, without_tags};
use record::RunRecord;
use results::{Quantity, Topic};

use super::basis::limited_statistic;
use super::{Basis, Role, Value};

/// The statistics of a threshold that is not on a Trend.
const COUNTING_STATISTICS: [&str; 3] = ["count", "rate", "value"];

/// Gives each value its thresholds, and adds the values that only a threshold is about.
pub fn add_thresholds(values: &mut Vec<Value>, run: &RunRecord, basis: &Basis) {
    let name = |value: &Value| (value.name.metric.clone(), value.name.statistic.clone());
    let limitable = values
        .iter()
        .enumerate()
        .filter(|(_position, value)| value.name.topic != Topic::Answers);
    // Of two values with one name, the first counts.
    let mut positions: HashMap<_, _> = limitable
        .rev()
        .map(|(position, value)| (name(value), position))
        .collect();
    for (metric, fields) in &run.metrics.0 {
        for (expression, is_missed) in fields.thresholds.iter() {
            let Some(statistic) = limited_statistic(expression) else {
                continue;
            };
            let limited = (metric.clone(), statistic.to_owned());
            if !positions.contains_key(&limited)
                && let Some(value) = plain_value(run, metric, statistic)
            {
                positions.insert(limited.clone(), values.len());
                values.push(value);
            }
            if let Some(position) = positions.get(&limited) {
                values[*position]
                    .thresholds
                    .insert(expression.clone(), *is_missed);
            }
            if COUNTING_STATISTICS.contains(&statistic) && !basis.is_of_stress_tests() {
                values.push(miss(metric, expression, *is_missed, basis));
            }
        }
    }
}

/// Nothing tells which direction is worse, so it is only shown.
fn plain_value(run: &RunRecord, metric: &str, statistic: &str) -> Option<Value> {
    let fields = run.metrics.0.get(metric)?;
    let is_counter = !fields.is_trend() && !fields.is_rate() && statistic != "value";
    let number = run.metrics.value(metric, statistic);
    let counted = number.or(is_counter.then_some(0.0))?;
    Some(Value::new(metric, statistic, Quantity::Other, counted))
}

/// 1 if the threshold was missed, and otherwise 0.
fn miss(metric: &str, expression: &str, is_missed: bool, basis: &Basis) -> Value {
    let base_name = without_tags(metric);
    let has_own_value =
        built_in_kind(base_name).is_some() || basis.failure_metrics.contains_key(metric);
    let name = format!("{metric} {}", expression.trim());
    let value = Value::new(&name, "missed", Quantity::Faults, f64::from(is_missed));
    let role = if has_own_value { Role::Alarm } else { Role::Failures };
    Value { role, ..value }.about(Topic::Threshold)
}
