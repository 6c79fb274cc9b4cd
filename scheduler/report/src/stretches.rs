//! Puts the times at which something was wrong into words.

use std::ops::Range;

use program::units::clock_text;
use protocol::Timeline;
use results::Outage;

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

/// `all requests failed from 12:10 to 12:40`
pub fn outage_text(outage: &Outage, timeline: &Timeline) -> Option<String> {
    let how_many = if outage.have_all_failed { "all" } else { "most" };
    let when = stretches_text(&outage.times, timeline)?;
    Some(format!("{how_many} requests failed {when}"))
}

#[cfg(test)]
mod tests {
    use protocol::Interval;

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
            let text = Outage::find(&timeline).and_then(|outage| outage_text(&outage, &timeline));
            assert_eq!(text.as_deref(), expected, "{failures}");
        }
    }
}
