//! How one number differs from earlier runs, and whether that is worse.

use serde::Serialize;

use crate::merge::percentile::exact_percentile;

/// To get a relative change, the difference is divided by the earlier value, but by no less than this. For example, if
/// 0% of the requests failed before and 0.2% fail now, the change is 0.002 / 0.01 = 20%, and not infinite.
const MIN_DIVISOR: f64 = 0.01;

/// A relative change below this is neither better nor worse, even if all earlier runs had exactly the same value.
const SMALLEST_CHANGE: f64 = 0.05;

/// Compares one number, such as the p(95) of `http_req_duration`, between this run and earlier runs.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    pub metric: String,
    /// The name of the request, if the number is about only one.
    #[serde(skip)]
    pub request: Option<String>,
    /// Such as `p(95)`.
    #[serde(rename = "method")]
    pub statistic: String,
    pub now: f64,
    pub before: EarlierValues,
    /// How much the number changed from the earlier runs' median, as a share of that median: 0.1 for 10% more.
    pub change: f64,
    /// The change in percentage points, if the number is itself a share, such as of failed requests.
    pub points: Option<f64>,
    /// Whether the number is outside the range of several earlier runs. A single run has no range.
    pub is_outside: bool,
    #[serde(skip)]
    pub meaning: Meaning,
    /// Whether it changed in the direction that is known to be worse, however little.
    #[serde(skip)]
    pub is_for_the_worse: bool,
    /// Whether the number is so much worse that it fails the run.
    pub fails: bool,
    /// Whether it would fail the run if some of the earlier runs had not been bad too.
    #[serde(skip)]
    pub is_excused: bool,
}

/// A number's values in the earlier runs.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(into = "[f64; 3]")]
pub struct EarlierValues {
    pub lowest: f64,
    pub median: f64,
    pub highest: f64,
}

impl From<EarlierValues> for [f64; 3] {
    fn from(values: EarlierValues) -> Self {
        [values.lowest, values.median, values.highest]
    }
}

/// Names a number to compare, such as the p(95) of `http_req_duration`.
pub struct ComparedMetric {
    pub metric: String,
    pub statistic: &'static str,
    /// Whether a higher or a lower value is worse.
    pub worse: Worse,
}

/// What the difference from earlier runs means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// As before, or too small a difference to act on.
    Usual,
    Better,
    Worse,
    /// It is unknown whether such a change is good.
    Different,
}

/// Which direction is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Worse {
    Higher,
    Lower,
    /// The number is a share of successes. It is judged by the rest, because a fall from 100% to 92% is not small.
    MoreFailures,
    /// Neither direction is known to be worse. Such a number is shown, but never fails the run.
    Neither,
}

impl Worse {
    /// What it means that a number changed from `before` to `now`.
    fn meaning_of(self, now: f64, before: f64) -> Meaning {
        let is_higher = now > before;
        let is_worse = match self {
            Self::Higher => is_higher,
            Self::Lower | Self::MoreFailures => !is_higher,
            Self::Neither => return Meaning::Different,
        };
        if is_worse { Meaning::Worse } else { Meaning::Better }
    }

    /// How much a number has changed, as a share of the earlier value.
    fn size_of_change(self, now: f64, before: f64) -> f64 {
        let divisor = if self == Self::MoreFailures { 1.0 - before } else { before };
        (now - before).abs() / divisor.max(MIN_DIVISOR)
    }

    fn is_worse(self, now: f64, before: f64) -> bool {
        now != before && self.meaning_of(now, before) == Meaning::Worse
    }
}

impl Difference {
    /// For a number that is a share.
    pub fn with_points(self) -> Self {
        Self { points: Some(100.0 * (self.now - self.before.median)), ..self }
    }

    pub fn is(&self, metric: &str, statistic: &str) -> bool {
        self.metric == metric && self.statistic == statistic
    }

    /// - `before`: the values of the earlier runs, at least one.
    /// - `allowed_change`: how much worse the number may be, as a share of the earlier value. None if it cannot fail.
    pub fn new(
        compared: ComparedMetric,
        now: f64,
        mut before: Vec<f64>,
        allowed_change: Option<f64>,
    ) -> Self {
        before.sort_by(f64::total_cmp);
        let lowest = before[0];
        let highest = before[before.len() - 1];
        let median = median(&before);
        let change = (now - median) / median.max(MIN_DIVISOR);

        let worse = compared.worse;
        let is_too_much_worse_than = |earlier: &f64| {
            let size = worse.size_of_change(now, *earlier);
            worse.is_worse(now, *earlier) && allowed_change.is_some_and(|allowed| size > allowed)
        };
        let is_worse_than_all = before.iter().all(|earlier| worse.is_worse(now, *earlier));
        let fails = is_worse_than_all && is_too_much_worse_than(&median);
        let good_runs = before
            .iter()
            .filter(|earlier| is_too_much_worse_than(earlier));
        let is_excused = !fails && 2 * good_runs.count() >= before.len();
        let is_in_range = lowest <= now && now <= highest;
        // A single earlier run has no range to be outside of.
        let is_outside = before.len() > 1 && !is_in_range;
        let is_negligible = worse.size_of_change(now, median) < SMALLEST_CHANGE;
        let stands_out = is_outside && !is_negligible;
        let meaning = if stands_out {
            compared.worse.meaning_of(now, median)
        } else {
            Meaning::Usual
        };
        Self {
            metric: compared.metric,
            request: None,
            statistic: compared.statistic.to_owned(),
            now,
            before: EarlierValues { lowest, median, highest },
            change,
            points: None,
            is_outside,
            meaning,
            is_for_the_worse: now != median
                && compared.worse.meaning_of(now, median) == Meaning::Worse,
            fails,
            is_excused,
        }
    }
}

/// The median of some values. 0 if there are no values.
pub fn median(values: &[f64]) -> f64 {
    exact_percentile(values.to_vec(), 50.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_worse_than_all_earlier_runs_fails() {
        use Worse::{Higher, Lower, MoreFailures, Neither};
        let allowed_change = Some(0.1);
        for (metric, statistic, worse, now, before, fails) in [
            ("http_req_duration", "p(95)", Higher, 115.0, vec![100.0], true),
            ("http_req_duration", "p(95)", Higher, 105.0, vec![100.0], false),
            ("http_req_duration", "p(95)", Higher, 115.0, vec![120.0, 100.0, 90.0], false),
            ("http_req_duration", "med", Neither, 200.0, vec![100.0], false),
            ("http_req_duration", "p(95)", Higher, 50.0, vec![100.0], false),
            ("http_reqs", "rate", Lower, 50.0, vec![100.0], true),
            ("http_reqs", "rate", Lower, 200.0, vec![100.0], false),
            ("http_req_failed", "rate", Higher, 0.0005, vec![0.0], false),
            ("http_req_failed", "rate", Higher, 0.005, vec![0.0], true),
            ("checks", "rate", MoreFailures, 0.9995, vec![1.0], false),
            ("checks", "rate", MoreFailures, 0.995, vec![1.0], true),
            ("checks", "rate", MoreFailures, 0.79, vec![0.8], false),
            ("checks", "rate", MoreFailures, 0.77, vec![0.8], true),
            ("checks", "rate", MoreFailures, 1.0, vec![0.8], false),
        ] {
            let compared = ComparedMetric { metric: metric.to_owned(), statistic, worse };
            let difference = Difference::new(compared, now, before, allowed_change);
            assert_eq!(difference.fails, fails, "{difference:?}");
        }
    }

    #[test]
    fn bad_earlier_runs_excuse_a_regression_but_do_not_hide_it() {
        for (now, before, is_excused) in [
            (650.0, vec![150.0, 800.0, 150.0, 150.0], true),
            (650.0, vec![150.0, 800.0], true),
            (650.0, vec![150.0, 800.0, 800.0, 150.0], true),
            (200.0, vec![150.0, 800.0, 150.0], false),
            // One good run is as unusual as one bad run.
            (650.0, vec![150.0, 640.0, 660.0], false),
            // This one fails.
            (900.0, vec![150.0, 800.0, 150.0], false),
        ] {
            let metric = "http_req_duration".to_owned();
            let compared = ComparedMetric { metric, statistic: "p(95)", worse: Worse::Higher };
            let difference = Difference::new(compared, now, before, Some(0.5));
            assert_eq!(difference.is_excused, is_excused, "{difference:?}");
        }
    }

    #[test]
    fn a_share_changes_by_points_from_the_median_of_the_earlier_runs() {
        let compared = ComparedMetric {
            metric: "checks".to_owned(),
            statistic: "rate",
            worse: Worse::MoreFailures,
        };
        let difference = Difference::new(compared, 0.25, vec![1.0, 0.5, 0.75], None).with_points();
        assert_eq!(difference.points, Some(-50.0));
        assert_eq!(<[f64; 3]>::from(difference.before), [0.5, 0.75, 1.0]);
        assert!(difference.is("checks", "rate") && !difference.is("checks", "count"));
    }
}
