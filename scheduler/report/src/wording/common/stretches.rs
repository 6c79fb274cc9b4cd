//! Puts the times at which something was wrong into words.

use std::ops::Range;

use program::units::clock_text;
use protocol::Timeline;

/// `from 0:02 to 0:11 and from 0:14 to the end`, or `7 times from 0:02 to 1:30, longest from 0:25 to 0:50`. `None` if
/// there are no stretches.
pub fn stretches_text(stretches: &[Range<i64>], timeline: &Timeline) -> Option<String> {
    let intervals = || timeline.intervals.iter();
    let last_with_traffic =
        intervals().rposition(|interval| interval.requests > 0 || !interval.messages.is_empty());
    // A script may measure only metrics of its own.
    let last_with_load =
        last_with_traffic.or(intervals().rposition(|interval| interval.iterations > 0))?;
    let text = |time: &Range<i64>| {
        let is_until_end = time.end > (last_with_load * timeline.step) as i64;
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

#[cfg(test)]
mod tests {
    use protocol::Interval;

    use super::*;

    #[test]
    fn many_times_are_summed_up() {
        let intervals = vec![Interval { requests: 9, ..Interval::default() }; 10];
        let timeline = Timeline { step: 2, intervals, ..Timeline::default() };
        for (times, expected) in [
            (&[(4, 12)][..], "from 0:04 to 0:12"),
            (&[(0, 4), (10, 20)], "from 0:00 to 0:04 and from 0:10 to the end"),
            (
                &[(0, 4), (6, 12), (14, 18)],
                "3 times from 0:00 to 0:18, longest from 0:06 to 0:12",
            ),
        ] {
            let stretches: Vec<_> = times.iter().map(|(from, to)| *from..*to).collect();
            assert_eq!(stretches_text(&stretches, &timeline).as_deref(), Some(expected));
        }
    }
}
