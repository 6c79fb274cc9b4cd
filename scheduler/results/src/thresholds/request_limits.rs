//! The thresholds that are about what a timeline has: the latency or the failures of requests.

use protocol::{Condition, Interval, LatencyHistogram, Tally, TallyRule};
use record::Threshold;

/// A threshold on the latency or on the failures of requests.
pub struct Limit<'a> {
    /// The parsed expression, such as `p(95)<500`.
    condition: Condition<'a>,
    pub metric: LimitedMetric<'a>,
}

/// What a threshold is about.
#[derive(Clone, Copy, PartialEq)]
pub enum LimitedMetric<'a> {
    /// A latency percentile. `request`: the value of the threshold's tag `name`, such as `/orders`. None if the
    /// threshold is about all requests.
    Latency { percent: f64, request: Option<&'a str> },
    /// The share of requests that failed.
    FailedShare,
}

/// None unless the threshold is about the latency or the failures of requests.
pub fn limit(threshold: &Threshold) -> Option<Limit<'_>> {
    let condition = Condition::parse(&threshold.expression)?;
    let metric = if threshold.metric == "http_req_failed" {
        LimitedMetric::FailedShare
    } else {
        latency_metric(&threshold.metric, &condition)?
    };
    Some(Limit { condition, metric })
}

/// Recognizes a percentile of `http_req_duration` or `http_req_duration{name:/orders}`. None for any other metric, and
/// for a statistic that is not recorded per interval, such as `avg`.
fn latency_metric<'a>(metric: &'a str, condition: &Condition) -> Option<LimitedMetric<'a>> {
    let percent = condition.percent()?;
    let tags = metric.strip_prefix("http_req_duration")?;
    if tags.is_empty() {
        return Some(LimitedMetric::Latency { percent, request: None });
    }
    let name = tags.strip_prefix("{name:")?.strip_suffix('}')?;
    Some(LimitedMetric::Latency { percent, request: Some(name.trim()) })
}

impl Limit<'_> {
    /// `500` for `p(95)<500`.
    pub fn value(&self) -> f64 {
        self.condition.limit
    }
}

impl LimitedMetric<'_> {
    /// The name of its requests. None if it is about all.
    pub(crate) fn request(&self) -> Option<&str> {
        match self {
            Self::Latency { request, .. } => *request,
            Self::FailedShare => None,
        }
    }

    /// Its samples in one interval of the timeline.
    pub(crate) fn tally(&self, rule: &TallyRule, interval: &Interval) -> Tally {
        match self {
            Self::Latency { request: None, .. } => {
                rule.tally_of_latencies(&interval.latency, interval.latency_range)
            }
            Self::Latency { request: Some(name), .. } => {
                rule.tally_of_latencies(&latency_of(name, interval), interval.latency_range)
            }
            Self::FailedShare => rule.tally_of_failures(interval),
        }
    }
}

/// `by_name` lists `GET /orders` and `POST /orders` separately, but k6's tag `name:/orders` covers both.
fn latency_of(name: &str, interval: &Interval) -> LatencyHistogram {
    let mut sum = LatencyHistogram::default();
    for (full_name, latency) in &interval.by_name {
        if is_named(full_name, name) {
            sum.add(latency);
        }
    }
    sum
}

/// Whether a request such as `GET /orders` has the name `/orders`.
pub fn is_named(full_name: &str, name: &str) -> bool {
    // The script's name may begin with the method.
    full_name == name
        || full_name
            .split_once(' ')
            .is_some_and(|(_method, rest)| rest == name)
}
