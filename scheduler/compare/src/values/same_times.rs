//! Which times tell the same news. A scenario that sends one request has that request's times, and its iterations are
//! slower whenever the request is. All of these are judged, but people want to read of a slower test once.

use protocol::{Protocol, tags_of_metric, without_tags};
use results::{Quantity, Topic};

use super::Value;

/// The medians of many samples come from histograms, and may differ by this share.
const SAME_MEDIAN: f64 = 0.03;
/// In ms. The slowest sample is exact, so it tells two parts apart that are only alike.
const SAME_SAMPLE: f64 = 1e-4;

/// How a part's samples are chosen. The first names a test best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Selector {
    Scenario,
    OtherTag,
    Request,
}

impl Value {
    /// Whether both are one statistic of parts with the same count and times, and the `other` has the better name.
    pub(crate) fn repeats(&self, other: &Self) -> bool {
        let is_same_statistic = self.samples == other.samples
            && self.name.statistic == other.name.statistic
            && without_tags(&self.name.metric) == without_tags(&other.name.metric);
        if !is_same_statistic || !has_same_times(self, other) {
            return false;
        }
        let selectors = selector(self).zip(selector(other));
        selectors.is_some_and(|(own, others)| others < own)
    }
}

fn has_same_times(one: &Value, other: &Value) -> bool {
    let maxima = one.percentiles.max.zip(other.percentiles.max);
    let medians = one.percentiles.median.zip(other.percentiles.median);
    maxima.is_some_and(|(own, others)| (own - others).abs() <= SAME_SAMPLE)
        && medians.is_some_and(|(own, others)| (own - others).abs() <= SAME_MEDIAN * own)
}

/// None unless it is the time of a part over the whole run.
fn selector(time: &Value) -> Option<Selector> {
    let tags = tags_of_metric(&time.name.metric);
    if time.quantity != Quantity::Time || time.name.topic != Topic::Total || tags.is_empty() {
        None
    } else if time.name.request.is_some() {
        Some(Selector::Request)
    } else if tags.iter().any(|(name, _value)| name == "scenario") {
        Some(Selector::Scenario)
    } else {
        Some(Selector::OtherTag)
    }
}

pub(crate) fn is_time_of_requests(metric: &str) -> bool {
    Protocol::from_duration_metric(without_tags(metric)).is_some()
}

pub(crate) fn is_time_of_iterations(metric: &str) -> bool {
    without_tags(metric) == "iteration_duration"
}
