//! Finds the times of a test at which something was wrong, which its totals do not show.

use std::ops::Range;

use program::units::clock_text;
use protocol::{Interval, Timeline};

/// An outage lasts at least this long, and at least this many requests fail in it.
const SHORTEST_OUTAGE_SECONDS: i64 = 3;
const FEWEST_FAILURES_OF_OUTAGE: u64 = 5;

/// The uninterrupted times for which a condition held, in seconds after the start.
///
/// `condition`: returns `None` for an interval without requests, which does not interrupt a time.
pub fn stretches(
    timeline: &Timeline,
    condition: impl Fn(&Interval) -> Option<bool>,
) -> Vec<Range<i64>> {
    let mut stretches = Vec::new();
    let mut current: Option<Range<i64>> = None;
    for (index, interval) in timeline.intervals.iter().enumerate() {
        let start = (index * timeline.step) as i64;
        let end = start + timeline.step as i64;
        match condition(interval) {
            Some(true) => current.get_or_insert(start..end).end = end,
            Some(false) => stretches.extend(current.take()),
            None => {}
        }
    }
    stretches.extend(current);
    stretches
}

/// `from 0:02 to 0:11 and from 0:14 to the end`, or `7 times from 0:02 to 1:30, longest from 0:25 to 0:50`. `None` if
/// there are no stretches.
pub fn stretches_text(stretches: &[Range<i64>], timeline: &Timeline) -> Option<String> {
    let last_with_requests = timeline
        .intervals
        .iter()
        .rposition(|interval| interval.requests > 0)?;
    let text = |time: &Range<i64>| {
        let is_until_end = time.end > (last_with_requests * timeline.step) as i64;
        let end = if is_until_end { "the end".to_owned() } else { clock_text(time.end) };
        format!("from {} to {end}", clock_text(time.start))
    };
    match stretches {
        [] => None,
        [only] => Some(text(only)),
        [first, second] => Some(format!("{} and {}", text(first), text(second))),
        [first, .., last] => {
            let longest = stretches.iter().max_by_key(|time| time.end - time.start)?;
            let all = first.start..last.end;
            Some(format!("{} times {}, longest {}", stretches.len(), text(&all), text(longest)))
        }
    }
}

/// `all requests failed from 12:10 to 12:40`. `None` if there was no such time, or if the totals show it.
pub fn outage_text(timeline: &Timeline) -> Option<String> {
    let whole_test = timeline.total();
    for (how_many, least_share) in [("all", 1.0), ("most", 0.6)] {
        if whole_test.failed_share() >= least_share / 2.0 {
            continue;
        }
        let mut outages = stretches(timeline, |interval| {
            (interval.requests > 0).then(|| interval.failed_share() >= least_share)
        });
        outages.retain(|time| is_large_enough(time, timeline));
        if let Some(when) = stretches_text(&outages, timeline) {
            return Some(format!("{how_many} requests failed {when}"));
        }
    }
    None
}

fn is_large_enough(outage: &Range<i64>, timeline: &Timeline) -> bool {
    let indexes = outage.start as usize / timeline.step..outage.end as usize / timeline.step;
    let failures = timeline.intervals[indexes]
        .iter()
        .map(|interval| interval.failed);
    outage.end - outage.start >= SHORTEST_OUTAGE_SECONDS
        && failures.fold(0, u64::saturating_add) >= FEWEST_FAILURES_OF_OUTAGE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_named_if_the_totals_hide_it() {
        // A digit is how many of 9 requests failed in 2 s. A space is 2 s without requests.
        for (failures, expected) in [
            ("0099 900000", Some("all requests failed from 0:04 to 0:12")),
            ("0000099 ", Some("all requests failed from 0:10 to the end")),
            ("0780000000", Some("most requests failed from 0:02 to 0:06")),
            (
                "99000990000",
                Some("all requests failed from 0:00 to 0:04 and from 0:10 to 0:14"),
            ),
            (
                "990999099000000000",
                Some("all requests failed 3 times from 0:00 to 0:18, longest from 0:06 to 0:12"),
            ),
            ("00900", None),
            ("0111111", None),
            ("99999", None),
            ("", None),
        ] {
            let mut intervals = Vec::new();
            for char in failures.chars() {
                intervals.push(match char.to_digit(10) {
                    Some(failed) => {
                        Interval { requests: 9, failed: failed.into(), ..Interval::default() }
                    }
                    None => Interval::default(),
                });
            }
            let timeline = Timeline { step: 2, intervals, ..Timeline::default() };
            assert_eq!(outage_text(&timeline).as_deref(), expected, "{failures}");
        }
    }
}
