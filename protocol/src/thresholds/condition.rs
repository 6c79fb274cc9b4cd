//! A threshold's condition, such as `p(95)<500`.

use crate::{Kind, Metric, percent_of};

/// Compares a value (first) with the condition's limit (second).
pub(super) type Compare = fn(&f64, &f64) -> bool;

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

/// A Rate's `count` would include all its samples, which nobody means by `http_req_failed: count==0`.
const ADVICE_FOR_RATE: &str = "rate, such as rate==0 for none or rate==1 for all. To count failed requests, use \
    'http_reqs{expected_response:false}: count<50'";

/// The parts of an expression such as `p(95) < 500`.
pub struct Condition<'a> {
    /// What is compared with the limit, such as `p(95)` or `avg`.
    pub statistic: &'a str,
    /// The function for the operator, such as `<`.
    pub(super) compare: Compare,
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

    /// `95` for `p(95)<500`, and `50` for `med<500`. None if the condition is not about a percentile.
    pub fn percent(&self) -> Option<f64> {
        if self.statistic == "med" {
            Some(50.0)
        } else {
            percent_of(self.statistic)
        }
    }

    /// Why it can never be evaluated. None if it can.
    ///
    /// `kind`: the type of its metric, if that is known.
    pub fn mistake(&self, kind: Option<Kind>) -> Option<String> {
        let statistic = self.statistic;
        let is_percentile = statistic.starts_with("p(");
        if is_percentile && self.percent().is_none() {
            return Some(format!(
                "`{statistic}` is not a percentile: use a number from 0 to 100, such as p(99.9)"
            ));
        }
        if self.limit.is_nan() {
            return Some("its limit is not a number: write it like p(95)<500".to_owned());
        }
        let kind = kind?;
        let (statistics, advice) = match kind {
            Kind::Counter => (&["count", "rate"][..], "count or rate"),
            Kind::Gauge => (&["value", "min", "max"][..], "value, min or max"),
            Kind::Rate => (&["rate", "value"][..], ADVICE_FOR_RATE),
            Kind::Trend => (
                &["avg", "min", "med", "max", "count"][..],
                "avg, min, med, max or a percentile such as p(95)",
            ),
        };
        let exists = statistics.contains(&statistic) || (is_percentile && kind == Kind::Trend);
        (!exists)
            .then(|| format!("the metric is a {kind:?}, which has no `{statistic}`: use {advice}"))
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
    fn a_condition_that_can_never_be_evaluated_is_a_mistake() {
        for (expression, kind, is_mistake) in [
            ("p(99.9)<500", None, false),
            ("p(100)<500", Some(Kind::Trend), false),
            ("p(999)<500", None, true),
            ("p(-1)<500", None, true),
            ("p(NaN)<500", None, true),
            ("p()<500", None, true),
            ("avg!=NaN", None, true),
            ("count>5", Some(Kind::Trend), false),
            ("rate<0.1", Some(Kind::Trend), true),
            ("p(95)<5", Some(Kind::Counter), true),
            ("avg<0.1", Some(Kind::Rate), true),
            ("count==0", Some(Kind::Rate), true),
            ("count>0", Some(Kind::Gauge), true),
        ] {
            let condition = Condition::parse(expression).unwrap();
            assert_eq!(condition.mistake(kind).is_some(), is_mistake, "{expression} {kind:?}");
        }
    }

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
            let metric: Metric = serde_json::from_value(metric).unwrap();
            assert_eq!(has_failed(expression, &metric), fails, "{expression}");
        }
    }

    #[test]
    fn each_operator_decides_at_its_limit() {
        // Whether it holds just below the limit, at it, and just above it.
        for (expression, expected) in [
            ("avg<1000", [true, false, false]),
            ("avg<=1000", [true, true, false]),
            ("avg>1000", [false, false, true]),
            ("avg>=1000", [false, true, true]),
            ("avg==1000", [false, true, false]),
            ("avg===1000", [false, true, false]),
            ("avg!=1000", [true, false, true]),
            (" avg <= 1_000 ", [true, true, false]),
        ] {
            let condition = Condition::parse(expression).unwrap();
            assert_eq!(condition.statistic, "avg", "{expression}");
            let values = [1000_f64.next_down(), 1000.0, 1000_f64.next_up()];
            assert_eq!(values.map(|value| condition.holds(value)), expected, "{expression}");
        }
    }
}
