//! How much a number varies between runs although nothing has changed.

use crate::merge::percentile::median;

/// How many earlier runs it takes to know how much results usually vary.
pub const ENOUGH_RUNS: usize = 3;

/// Noise reaches this many median absolute deviations from the median. That is 2.7 standard deviations of a normal
/// distribution. Unlike a standard deviation, the noise does not grow with one bad run among several.
const DEVIATIONS: f64 = 4.0;

/// A number's values in the earlier runs.
#[derive(Debug, Clone, Default)]
pub struct EarlierValues {
    pub all: Vec<f64>,
    pub lowest: f64,
    pub median: f64,
    pub highest: f64,
    /// How far from the median a value may be by noise alone. 0 for a single run, and 40 for 90, 100 and 120.
    pub noise: f64,
}

impl EarlierValues {
    /// None if `all` is empty.
    pub fn new(all: Vec<f64>) -> Option<Self> {
        let middle = median(&all);
        let deviations: Vec<_> = all.iter().map(|value| (value - middle).abs()).collect();
        Some(Self {
            lowest: all.iter().copied().reduce(f64::min)?,
            median: middle,
            highest: all.iter().copied().reduce(f64::max)?,
            noise: DEVIATIONS * median(&deviations),
            all,
        })
    }

    /// The value in the earlier values' range that is closest to `now`.
    pub fn nearest(&self, now: f64) -> f64 {
        now.max(self.lowest).min(self.highest)
    }

    pub fn is_beyond_noise(&self, now: f64) -> bool {
        (now - self.median).abs() > self.noise
    }
}
