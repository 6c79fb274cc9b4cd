//! A threshold's condition, such as `p(95)<500`.

use crate::{Metric, percent_of};

/// Compares a value (first) with the condition's limit (second).
type Compare = fn(&f64, &f64) -> bool;

/// k6's operators. The first one that an expression contains is used, so `<=` must come before `<`, `>=` before `>`,
/// and `===` before `==`.
const OPERATORS: [(&str, Compare); 7] = [
    ("<=", f64::le),
    ("<", f64::lt),
    (">=", f64::ge),
    (">", f64::gt),
    ("===", f64::eq),
    ("==", f64::eq),
    ("!=", f64::ne),
];

/// The parts of an expression such as `p(95) < 500`.
pub struct Condition<'a> {
    /// What is compared with the limit, such as `p(95)` or `avg`.
    pub statistic: &'a str,
    /// The function for the operator, such as `<`.
    compare: Compare,
    /// The number after the operator, such as `500`.
    pub limit: f64,
    /// The operator and the limit as the user wrote them: `< 500`
    pub text: &'a str,
}

impl<'a> Condition<'a> {
    /// None if the expression is not valid in k6.
    pub fn parse(expression: &'a str) -> Option<Self> {
        for (operator, compare) in OPERATORS {
            if let Some((statistic, written_limit)) = expression.split_once(operator) {
                let operator_and_limit = &expression[statistic.len()..];
                // As in JavaScript, a number may be written as 1_000.
                let limit = written_limit.trim().replace('_', "").parse().ok()?;
                return Some(Self {
                    statistic: statistic.trim(),
                    compare,
                    limit,
                    text: operator_and_limit.trim(),
                });
            }
        }
        None
    }

    pub fn holds(&self, value: f64) -> bool {
        (self.compare)(&value, &self.limit)
    }

    /// `95` for `p(95)<500`. None if the condition is not about a percentile.
    pub fn percent(&self) -> Option<f64> {
        percent_of(self.statistic)
    }
}

/// Whether a threshold failed according to one runner's measurements.
pub fn has_failed(expression: &str, metric: &Metric) -> bool {
    let Some(condition) = Condition::parse(expression) else {
        // k6 rejects an invalid expression in a script, and `tminus` rejects one in --threshold.
        return false;
    };
    match metric.statistic(condition.statistic) {
        Some(value) => !condition.holds(value),
        // A Rate without samples has no value. k6 lets every threshold on it pass.
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_threshold_without_samples_is_judged_as_k6_does() {
        let counter = json!({"count": 0, "rate": 0});
        let gauge = json!({"value": 0, "min": 0, "max": 0, "count": 0});
        let rate = json!({"passes": 0, "fails": 0, "value": 0});
        let trend = json!({"avg": 0, "min": 0, "med": 0, "max": 0, "count": 0, "p(95)": 0});
        for (expression, metric, fails) in [
            ("count>5", counter, true),
            ("value>5", gauge.clone(), true),
            ("value<5", gauge, false),
            ("rate>0.9", rate, false),
            ("p(95)>5", trend, true),
        ] {
            let metric: Metric = serde_json::from_value(metric).expect("it is a metric");
            assert_eq!(has_failed(expression, &metric), fails, "{expression}");
        }
    }
}
