//! Finds latencies that rose and stayed high although the load did not grow, as with a leak.

use std::ops::Range;
use std::slice;

use protocol::measurements::Scenario;

use super::load_growth::{has_load_grown, times_of_equal_load};
use super::named_latencies::{
    CLEAR_MAJORITY, MIN_FOR_MEDIAN, Name, VISIBLE_FACTOR, are_all_raised, concerned_names, count,
    far_above, medians, scores,
};
use super::request_series::Requests;
use super::slow_times::slow_times;
use super::{TestEvent, Trouble, intervals_of, seconds_of};
use crate::merge::test_load::TestLoad;

/// In a rise, most requests take this many times as long as usual. That is less than in a slow time, because a gradual
/// rise has raised the usual latency too.
const RISEN_FACTOR: f64 = 1.5;

/// At most one event for each name, and one for all.
pub fn find_lasting_rises(
    names: &[Name],
    requests: &Requests,
    scenarios: &[Scenario],
    load: Option<&TestLoad>,
) -> Vec<TestEvent> {
    let timeline = requests.timeline;
    let mut events = rises(names, requests);
    events
        .retain(|event| !has_load_grown(timeline, scenarios, &intervals_of(timeline, &event.time)));
    // Whatever the load did before or after, times with the same load can be compared with each other.
    for times in times_of_equal_load(timeline, scenarios, load) {
        let at_this_load: Vec<_> = names
            .iter()
            .filter_map(|name| name.within(&times))
            .collect();
        for rise in rises(&at_this_load, requests) {
            let covers_it =
                |known: &TestEvent| known.request.is_none() || known.request == rise.request;
            if !events.iter().any(covers_it) {
                events.push(rise);
            }
        }
    }
    events
}

/// One event for all names together, or else one for each name that rose.
fn rises(names: &[Name], requests: &Requests) -> Vec<TestEvent> {
    if let Some(of_all) = rise(names, requests) {
        return vec![of_all];
    }
    names
        .iter()
        .filter_map(|name| rise(slice::from_ref(name), requests))
        .collect()
}

fn rise(names: &[Name], requests: &Requests) -> Option<TestEvent> {
    let step = requests.timeline.step;
    let last = slow_times(names, step, |name| RISEN_FACTOR * name.usual).pop()?;
    if last.has_ended || !are_all_raised(names, &last.intervals) {
        return None;
    }
    let (concerned, request) = concerned_names(names, &last.intervals, requests);
    let intervals = first_rise(concerned, last.intervals.start)..last.intervals.end;
    let end = last_part(concerned, &intervals);
    if !have_medians_risen(concerned, &end) {
        return None;
    }
    let trouble = Trouble::Slowing(medians(concerned, &end)?);
    Some(TestEvent { trouble, time: seconds_of(&intervals, step), request })
}

/// Whether most requests in these intervals have a name whose median is far above its lowest.
fn have_medians_risen(names: &[Name], intervals: &Range<usize>) -> bool {
    let mut risen = 0.0;
    for name in names {
        let latency = name.latency_in(intervals);
        if latency
            .percentile(50.0)
            .is_some_and(|median| median >= far_above(name.lowest_median))
        {
            risen += latency.count() as f64;
        }
    }
    risen >= CLEAR_MAJORITY * count(names, intervals) as f64
}

/// Where a rise began that had made most requests slow by the interval `slow_at`.
fn first_rise(names: &[Name], slow_at: usize) -> usize {
    let scores = scores(names, |name| VISIBLE_FACTOR * name.lowest_median);
    let mut first = slow_at;
    let mut sum = 0.0;
    let mut best_sum = 0.0;
    for index in (0..slow_at).rev() {
        sum += scores[index];
        if sum > best_sum {
            first = index;
            best_sum = sum;
        }
    }
    first
}

/// The last intervals that have a tenth of the requests in these, and enough for a median.
fn last_part(names: &[Name], intervals: &Range<usize>) -> Range<usize> {
    let wanted = (count(names, intervals) / 10).max(MIN_FOR_MEDIAN);
    let start = intervals
        .clone()
        .rfind(|start| count(names, &(*start..intervals.end)) >= wanted);
    start.unwrap_or(intervals.start)..intervals.end
}
