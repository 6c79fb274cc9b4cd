//! Estimates when a container was at its CPU limit.
//!
//! A reading is an average over about 15 s, so a container usually reaches its limit in the middle of one. That reading
//! stays below the limit, but shows how early this happened: after readings of 10%, one of 70% means a third of its
//! time at 10%, and two thirds at 100%.

use std::ops::Range;

use crate::{Reading, Series};

/// The estimates are too rough to show a break of this many seconds.
const LONGEST_IGNORED_BREAK: i64 = 5;

/// In seconds after the start of the test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeAtLimit {
    pub from: i64,
    pub to: i64,
    /// False if the container's readings stop at `to`. It may then have stayed at its limit.
    pub is_end_known: bool,
}

impl TimeAtLimit {
    pub fn seconds(self) -> i64 {
        self.to - self.from
    }
}

/// The times at which one container was at its limit. They can overlap.
///
/// `readings`: sorted by time, including those before and after the test. Their times and `test` are in Unix time.
pub fn times_at_limit(readings: &[Reading], test: &Range<i64>) -> Vec<TimeAtLimit> {
    let mut times = Vec::new();
    for (index, reading) in readings.iter().enumerate() {
        if !reading.is_at_limit() || !Series::is_during(reading, test) {
            continue;
        }
        let earlier = adjacent_readings(reading, readings[..index].iter().rev());
        let later = adjacent_readings(reading, readings[index + 1..].iter());
        let from = reading.from - seconds_at_limit_in_nearest(&earlier);
        let to = reading.to + seconds_at_limit_in_nearest(&later);
        let drops_below_limit = later
            .first()
            .is_some_and(|next| !next.is_at_limit() && Series::is_during(next, test));
        times.push(TimeAtLimit {
            from: from.max(test.start) - test.start,
            to: to.min(test.end) - test.start,
            is_end_known: drops_below_limit,
        });
    }
    times
}

/// The readings that follow `origin` without a gap, in either direction. `others`: the nearest first.
///
/// The estimate needs at most three: the one to split, and two more that show the trend.
fn adjacent_readings<'a>(
    origin: &Reading,
    others: impl Iterator<Item = &'a Reading>,
) -> Vec<Reading> {
    let mut adjacent = Vec::new();
    for other in others.take(3) {
        let last = adjacent.last().unwrap_or(origin);
        let has_gap = other.to != last.from && other.from != last.to;
        if has_gap {
            break;
        }
        adjacent.push(*other);
    }
    adjacent
}

/// How many seconds of the nearest reading the container also spent at its limit.
///
/// `adjacent`: the readings on one side of a reading at the limit, the nearest first.
fn seconds_at_limit_in_nearest(adjacent: &[Reading]) -> i64 {
    let Some((nearest, further)) = adjacent.split_first() else {
        return 0;
    };
    let seconds = nearest.to - nearest.from;
    if nearest.is_at_limit() {
        return seconds;
    }
    let measured = share(nearest);
    let is_dip = further.first().is_some_and(Reading::is_at_limit);
    if is_dip {
        // There are readings at the limit on both sides. Each side gets half of the time.
        return (measured * seconds as f64 / 2.0).round() as i64;
    }
    let expected = expected_share(further);
    if measured <= expected {
        return 0;
    }
    // Solves `measured = part_at_limit * 1 + (1 - part_at_limit) * expected`.
    let part_at_limit = (measured - expected) / (1.0 - expected);
    (part_at_limit * seconds as f64).round() as i64
}

/// The share of the limit that a reading would show if the container had not jumped to its limit, judging by the
/// readings next to it. `neighbours`: the nearest first.
fn expected_share(neighbours: &[Reading]) -> f64 {
    match neighbours {
        // Without readings, assume that the container was idle.
        [] => 0.0,
        [only] => share(only),
        [nearest, second, ..] => {
            // Under a ramp, each reading is higher than the one before, without any jump.
            let rise = (share(nearest) - share(second)).max(0.0);
            share(nearest) + rise
        }
    }
}

fn share(reading: &Reading) -> f64 {
    reading.share_of_limit().unwrap_or(0.0)
}

/// Joins times that overlap or nearly touch. The result is sorted.
pub fn joined(mut times: Vec<TimeAtLimit>) -> Vec<TimeAtLimit> {
    times.sort_by_key(|time| time.from);
    let mut joined: Vec<TimeAtLimit> = Vec::new();
    for time in times {
        match joined.last_mut() {
            Some(last) if time.from <= last.to + LONGEST_IGNORED_BREAK => {
                if time.to >= last.to {
                    last.to = time.to;
                    last.is_end_known = time.is_end_known;
                }
            }
            _ => joined.push(time),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(from: i64, to: i64, is_end_known: bool) -> TimeAtLimit {
        TimeAtLimit { from, to, is_end_known }
    }

    #[test]
    fn the_time_at_the_limit_extends_into_the_readings_around_it() {
        // Each reading covers 15 s, and the first one begins 10 s before the test. -1 is a missing reading.
        for (case, percentages, expected) in [
            ("below the limit", vec![0, 89, 89], vec![]),
            ("only before the test", vec![100, 5, 5], vec![]),
            (
                "a jump within a reading",
                vec![10, 10, 70, 100, 40, 10],
                vec![time(25, 55, true)],
            ),
            ("a jump between two readings", vec![80, 80, 79, 100], vec![time(35, 50, false)]),
            ("a ramp", vec![20, 50, 80, 100, 100], vec![time(35, 65, false)]),
            ("from the start", vec![40, 100, 104, 0], vec![time(0, 35, true)]),
            ("missing data", vec![0, 60, -1, 100, -1, 5], vec![time(35, 50, false)]),
            (
                "a peak, and then for longer",
                vec![0, 99, 0, 0, 90, 100],
                vec![time(5, 20, true), time(50, 80, false)],
            ),
            ("a break", vec![0, 100, 40, 100], vec![time(5, 23, true), time(32, 50, false)]),
            ("a dip", vec![0, 100, 85, 100], vec![time(5, 50, false)]),
        ] {
            let mut readings = Vec::new();
            for (from, percent) in (990..).step_by(15).zip(percentages) {
                if percent >= 0 {
                    let value = f64::from(percent);
                    readings.push(Reading { from, to: from + 15, value, limit: Some(100.0) });
                }
            }
            let times = times_at_limit(&readings, &(1000..1100));
            assert_eq!(joined(times.to_vec()), expected, "{case}");
        }
    }

    #[test]
    fn the_times_of_several_pods_are_joined() {
        let times = [time(20, 40, false), time(50, 60, true), time(10, 25, true)];
        assert_eq!(joined(times.to_vec()), vec![time(10, 40, false), time(50, 60, true)]);
    }
}
