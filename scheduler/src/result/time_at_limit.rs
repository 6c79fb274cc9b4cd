//! Estimates when a container was at its CPU limit.
//!
//! A reading is an average over about 15 s, so the container mostly reaches its limit in the middle of one. That
//! reading stays below the limit, but shows how early it was: after a reading of 10%, one of 70% means two thirds of
//! its time at 100%, and one third at 10%. This is exact if the load jumps, and some seconds early if it ramps up.

use std::ops::Range;

use super::series::Series;
use crate::observe::Reading;

/// The times at which one container was at its limit, in seconds after the start. They can overlap.
///
/// `readings`: sorted by time, including those around the test. Their times and `test` are in Unix time.
pub fn times_at_limit(readings: &[Reading], test: &Range<i64>) -> Vec<Range<i64>> {
    let mut times = Vec::new();
    for (index, reading) in readings.iter().enumerate() {
        if !reading.is_at_limit() || !Series::is_during(reading, test) {
            continue;
        }
        let earlier = readings[..index].iter().rev();
        let later = readings[index + 1..].iter();
        let from = reading.from - seconds_in_neighbour(reading, earlier);
        let to = reading.to + seconds_in_neighbour(reading, later);
        times.push(from.max(test.start) - test.start..to.min(test.end) - test.start);
    }
    times
}

/// How many seconds of the reading next to `at_limit` the container spent at its limit, too.
///
/// `others`: the readings on one side of `at_limit`, the nearest first.
fn seconds_in_neighbour<'a>(
    at_limit: &Reading,
    mut others: impl Iterator<Item = &'a Reading>,
) -> i64 {
    let Some(neighbour) = others.next() else {
        return 0;
    };
    let is_adjacent = neighbour.to == at_limit.from || neighbour.from == at_limit.to;
    if !is_adjacent {
        return 0;
    }
    let seconds = neighbour.to - neighbour.from;
    if neighbour.is_at_limit() {
        return seconds;
    }
    // The reading beyond the neighbour shows how much CPU the container uses while it is not at its limit.
    let calm = others.next().filter(|beyond| !beyond.is_at_limit());
    let calm_share = calm.and_then(Reading::share_of_limit).unwrap_or(0.0);
    let share = neighbour.share_of_limit().unwrap_or(0.0);
    let part_at_limit = (share - calm_share).max(0.0) / (1.0 - calm_share);
    (part_at_limit * seconds as f64).round() as i64
}

/// The longest time that these cover without a break. `None` if there are none.
pub fn longest_without_break(times: &[Range<i64>]) -> Option<Range<i64>> {
    let mut sorted = times.to_vec();
    sorted.sort_by_key(|time| time.start);
    let mut current = sorted.first()?.clone();
    let mut longest = current.clone();
    for time in sorted {
        let is_after_break = time.start > current.end;
        if is_after_break {
            current.start = time.start;
        }
        current.end = current.end.max(time.end);
        if current.end - current.start > longest.end - longest.start {
            longest = current.clone();
        }
    }
    Some(longest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_at_the_limit_extends_into_the_readings_around_it() {
        // Each reading covers 15 s, and the first one begins 10 s before the test. -1 is a missing reading.
        for (case, percentages, expected) in [
            ("below the limit", vec![0, 89, 89], None),
            ("only before the test", vec![100, 5, 5], None),
            ("a jump within a reading", vec![10, 10, 70, 100, 40, 10], Some(25..55)),
            ("a jump between two readings", vec![80, 80, 79, 100], Some(35..50)),
            ("from the start", vec![40, 100, 104], Some(0..35)),
            ("missing data", vec![0, 60, -1, 100, -1, 100], Some(35..50)),
            ("a peak, and then for longer", vec![0, 99, 0, 0, 90, 100], Some(50..80)),
            ("a dip", vec![0, 100, 85, 100], Some(5..50)),
        ] {
            let mut readings = Vec::new();
            for (from, percent) in (990..).step_by(15).zip(percentages) {
                if percent >= 0 {
                    let value = f64::from(percent);
                    readings.push(Reading { from, to: from + 15, value, limit: Some(100.0) });
                }
            }
            let times = times_at_limit(&readings, &(1000..1100));
            assert_eq!(longest_without_break(&times), expected, "{case}");
        }
    }

    #[test]
    fn the_times_of_several_pods_are_joined() {
        assert_eq!(longest_without_break(&[20..40, 50..60, 10..25]), Some(10..40));
    }
}
