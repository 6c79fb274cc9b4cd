//! How much a number varies between runs although nothing has changed.

use crate::merge::percentile::exact_percentile;

/// Noise reaches this many median absolute deviations from the median. That is 2.7 standard deviations of a normal
/// distribution, but one bad run among several does not widen it.
const DEVIATIONS: f64 = 4.0;

/// The square root of a count of rare events has a standard deviation of 0.5, whatever the count. This is three of them.
const CHANCE_OF_ROOT: f64 = 1.5;

/// A small test has too few attempts to get beyond chance. If nothing failed before, so many failures count anyway,
/// provided that they are more than this share.
const SEVERAL_FAILURES: f64 = 3.0;
const LARGE_SHARE: f64 = 0.05;

/// The median of some values. 0 if there are no values.
pub fn median(values: &[f64]) -> f64 {
    exact_percentile(values.to_vec(), 50.0)
}

/// How far from the median of these values another one may be by noise alone. 0 for a single value.
pub fn noise(values: &[f64]) -> f64 {
    let middle = median(values);
    let deviations = Vec::from_iter(values.iter().map(|value| (value - middle).abs()));
    DEVIATIONS * median(&deviations)
}

/// Whether chance explains this `count` of failures, after the `earlier` counts among as many `attempts`.
pub fn is_chance(count: f64, earlier: &[f64], attempts: f64) -> bool {
    // Rounding must not decide a tie, such as 3 failures after none in three runs.
    const ROUNDING: f64 = 1e-9;
    let was_flawless = earlier.iter().all(|count| *count == 0.0);
    if was_flawless && count.round() >= SEVERAL_FAILURES && count.round() > LARGE_SHARE * attempts {
        return false;
    }
    let runs = earlier.len() as f64;
    // The median of 0, 0 and 2 would expect no failure at all, but the mean alone would follow one bad run.
    let mean = earlier.iter().sum::<f64>() / runs;
    let expected = mean.max(median(earlier)).min(median(earlier) + 1.0);
    let distance = (count.sqrt() - expected.sqrt()).abs();
    distance <= CHANCE_OF_ROOT * (1.0 + 1.0 / runs).sqrt() + ROUNDING
}
