//! Distinguishes a lasting change in a metric, such as the median latency, from a single unusual run.
//!
//! The runs of a test are divided into *levels*: consecutive runs in which the metric has about the same value. Each
//! step from one level to the next is a lasting change.

use std::ops::Range;

use results::median;

use crate::margin::{MIN_FACTOR, Margin};

/// A level needs at least this many runs, so that one bad run does not count as a change.
pub const MIN_RUNS_PER_LEVEL: usize = 3;
/// A change is only worth reporting if it is at least this share of the metric's value.
pub const MIN_CHANGE: f64 = 0.05;
/// The penalty for each level (see [`levels`]) is this many times the noise, which is the typical difference between
/// two consecutive runs.
///
/// With 8, a series of 30 random values shows a false change in 1% of all cases. A real change of 15% is found in 96%
/// of all cases, if the runs vary by 4%.
const PENALTY_FACTOR: f64 = 8.0;
/// An unusual run is more than this many times as far from its level's median as a typical run is.
const UNUSUAL_DISTANCE_FACTOR: f64 = 6.0;

/// Consecutive runs in which a metric has about the same value.
#[derive(Debug, Clone, PartialEq)]
pub struct Level {
    /// The indexes of these runs.
    pub runs: Range<usize>,
    pub median: f64,
    /// The lowest and the highest value, excluding unusual runs. Unlike in other ranges, `end` is included.
    pub usual: Range<f64>,
    /// How far a typical run is from the median.
    typical_distance: f64,
}

impl Level {
    fn new(values_of_all_runs: &[f64], runs: Range<usize>) -> Self {
        let values = &values_of_all_runs[runs.clone()];
        let middle = median(values);
        let distances: Vec<f64> = values.iter().map(|value| (value - middle).abs()).collect();
        let typical_distance = median(&distances);
        // The range `usual` starts at the median, and grows to include each value that is not unusual.
        let mut level = Self { runs, median: middle, usual: middle..middle, typical_distance };
        for value in values {
            if !level.is_unusual(*value) {
                level.usual.start = level.usual.start.min(*value);
                level.usual.end = level.usual.end.max(*value);
            }
        }
        level
    }

    /// Whether a value of this level is far from the others.
    pub fn is_unusual(&self, value: f64) -> bool {
        let distance = (value - self.median).abs();
        distance > UNUSUAL_DISTANCE_FACTOR * self.typical_distance
            && Margin::new(MIN_FACTOR).separates(value, self.median)
    }
}

/// Divides the runs into levels. `values`: the metric's value in each run, oldest first.
///
/// The division with the lowest cost wins. Its cost is the sum of each run's distance from its level's median, plus a
/// penalty for each level. Without the penalty, more levels would always be cheaper.
pub fn levels(values: &[f64]) -> Vec<Level> {
    let penalty = penalty_per_level(values);
    // `best[n]` is the cheapest way to divide the first `n` runs.
    let mut best = vec![Division { cost: 0.0, last_level: 0..0 }];
    for end in 1..=values.len() {
        // The cost stays infinite if there are too few runs for a level, so no later division builds on this one.
        let mut best_until_end = Division { cost: f64::INFINITY, last_level: 0..end };
        // Try each start for the last level. The best division of the runs before that start is already known.
        for start in 0..end {
            // If there are very few runs, they form a single level, even though it is too short.
            let has_all_runs = start == 0 && end == values.len();
            let is_long_enough = end - start >= MIN_RUNS_PER_LEVEL || has_all_runs;
            let cost = best[start].cost + penalty + sum_of_distances(&values[start..end]);
            let previous = &values[best[start].last_level.clone()];
            if is_long_enough
                && cost < best_until_end.cost
                && is_border(previous, &values[start..end])
            {
                best_until_end = Division { cost, last_level: start..end };
            }
        }
        best.push(best_until_end);
    }

    // Each division contains only its last level, so collect the levels from the last one to the first.
    let mut levels = Vec::new();
    let mut end = values.len();
    while end > 0 {
        let runs = best[end].last_level.clone();
        end = runs.start;
        levels.push(Level::new(values, runs));
    }
    levels.reverse();
    levels
}

/// Whether the two runs at the border, and enough runs on each side, are nearer to their own level. Otherwise, two bad
/// runs would borrow a good one to become a level, and the change would be blamed on the wrong build.
fn is_border(before: &[f64], after: &[f64]) -> bool {
    let (Some(last), Some(first)) = (before.last(), after.first()) else {
        return true;
    };
    let old = median(before);
    let new = median(after);
    let is_old = |value: f64| (value - old).abs() <= (value - new).abs();
    let is_new = |value: f64| (value - new).abs() <= (value - old).abs();
    // The old level gets no more runs, so an outlier in it must not hide the change for good.
    let is_at_new_level =
        |value: f64| !is_old(value) && !Margin::new(MIN_FACTOR).separates(value, new);
    let old_runs = before
        .iter()
        .filter(|value| !is_at_new_level(**value))
        .count();
    let new_runs = after.iter().filter(|value| is_new(**value)).count();
    is_old(*last) && is_new(*first) && old_runs.min(new_runs) >= MIN_RUNS_PER_LEVEL
}

/// A way to divide some runs into levels.
struct Division {
    /// The sum of each run's distance from its level's median, plus the penalty for each level.
    cost: f64,
    last_level: Range<usize>,
}

fn penalty_per_level(values: &[f64]) -> f64 {
    let differences: Vec<_> = values
        .windows(2)
        .map(|pair| (pair[1] - pair[0]).abs())
        .collect();
    let noise = median(&differences);
    // With hardly any noise, even a tiny change would get its own level. To prevent that, the penalty is at least what
    // the smallest change in the fewest runs would cost without a level of its own.
    let smallest_penalty = MIN_RUNS_PER_LEVEL as f64 * MIN_CHANGE * median(values).abs();
    f64::max(PENALTY_FACTOR * noise, smallest_penalty)
}

/// Adds up each value's distance from the median of the values.
fn sum_of_distances(values: &[f64]) -> f64 {
    let middle = median(values);
    values.iter().map(|value| (value - middle).abs()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Values that differ from 100 by up to `percent`, the same ones each time.
    fn noisy(count: usize, percent: f64) -> Vec<f64> {
        let mut state = 1_u32;
        let mut values = Vec::new();
        for _ in 0..count {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let from_minus_1_to_1 = f64::from(state >> 8) / f64::from(1 << 23) - 1.0;
            values.push(100.0 + percent * from_minus_1_to_1);
        }
        values
    }

    fn starts(values: &[f64]) -> Vec<usize> {
        levels(values)
            .iter()
            .map(|level| level.runs.start)
            .collect()
    }

    #[test]
    fn only_what_lasts_is_a_change() {
        let steady = noisy(30, 3.0);
        assert_eq!(starts(&steady), [0]);
        assert_eq!(starts(&noisy(100, 50.0)), [0]);

        let mut one_bad_night = steady.clone();
        one_bad_night[10] = 300.0;
        assert_eq!(starts(&one_bad_night), [0]);

        let mut slower = one_bad_night.clone();
        for value in &mut slower[20..] {
            *value *= 1.15;
        }
        assert_eq!(starts(&slower), [0, 20]);
        let mut faster_again = slower.clone();
        faster_again.extend(steady);
        assert_eq!(starts(&faster_again), [0, 20, 30]);

        // Two runs may still be chance.
        assert_eq!(starts(&slower[..22]), [0]);
        assert_eq!(starts(&slower[..24]), [0, 20]);
        assert_eq!(starts(&[]), [0; 0]);
    }

    #[test]
    fn two_bad_nights_are_no_level_wherever_they_are() {
        for (nights, expected) in [
            ("....xx.", &[0][..]),
            ("....x.x", &[0]),
            (".xx....", &[0]),
            ("....x.x....", &[0]),
            ("....xxx.", &[0, 4]),
        ] {
            let failed_share = |night| if night == 'x' { 0.2 } else { 0.0 };
            let values: Vec<_> = nights.chars().map(failed_share).collect();
            assert_eq!(starts(&values), expected, "{nights}");
        }
    }

    #[test]
    fn an_outlier_among_the_first_three_runs_hides_no_change() {
        let values = [&[100.0, 170.0, 100.0][..], &[200.0; 6]].concat();
        assert_eq!(starts(&values), [0, 3]);
    }

    #[test]
    fn one_bad_night_is_unusual_and_noise_is_not() {
        let mut values = noisy(30, 3.0);
        values[10] = 130.0;
        let level = &levels(&values)[0];
        for (run, value) in values.iter().enumerate() {
            assert_eq!(level.is_unusual(*value), run == 10, "{run}: {value}");
        }
        assert!(level.usual.start > 96.0 && level.usual.end < 104.0, "{level:?}");
    }
}
