//! How much a value must move to count as changed. The factors were fitted to the runs in `tests/pairs`, whose test
//! shows what another factor would do.

use results::median;

/// The smallest factor that counts as a change. It applies to loads and failures, and to values whose noise is known.
pub const MIN_FACTOR: f64 = 1.1;
pub const MEDIAN_FACTOR: f64 = 1.15;
/// For the good requests per second at the highest load, and with `--start-only` for the iterations per second.
pub const CAPACITY_FACTOR: f64 = 1.15;
/// For a rate of requests, iterations or messages.
pub const THROUGHPUT_FACTOR: f64 = 1.2;
pub const PERCENTILE_FACTOR: f64 = 1.3;
/// For a median at light load, or of fewer samples than [`SAMPLES_FOR_MEDIAN`].
pub const ROUGH_MEDIAN_FACTOR: f64 = 1.5;

/// In ms. Two runs against a nearby target differ by less than this, but easily by more than the factors.
pub const MIN_TIME_DISTANCE: f64 = 1.0;
/// In ms. A part, and a main time with fewer samples than [`SAMPLES_FOR_MEDIAN`], must move this far.
pub const MIN_TIME_STEP: f64 = 5.0;

/// Fewer samples, such as those of a login, show no change.
pub const MIN_SAMPLES: f64 = 5.0;
pub const SAMPLES_FOR_MEDIAN: f64 = 50.0;
pub const SAMPLES_FOR_PERCENTILE: f64 = 200.0;

/// The square root of a count of rare events has a standard deviation of 0.5, whatever the count. Chance reaches three
/// standard deviations.
const CHANCE_OF_ROOT: f64 = 1.5;

/// A small test has too few attempts to get beyond chance. If one side has no failures, this many on the other side
/// count anyway, provided that they are more than `LARGE_SHARE` of the attempts.
pub const SEVERAL_FAILURES: f64 = 3.0;
const LARGE_SHARE: f64 = 0.05;

/// A value has changed if one side is at least `factor` times the other, and the sides are at least `distance` apart.
#[derive(Debug, Clone, Copy)]
pub struct Margin {
    pub factor: f64,
    pub distance: f64,
    /// Whether `MIN_FACTOR` is enough once the noise is known.
    pub can_shrink: bool,
}

impl Margin {
    /// The least that the time of a part must move. Beyond that, `comparison/chance.rs` decides.
    pub const MIN_OF_PART: Self =
        Self { factor: MIN_FACTOR, distance: MIN_TIME_STEP, can_shrink: false };
    /// For any other statistic that only a threshold is about.
    pub const LIMITED: Self = Self { factor: 1.5, distance: 20.0, can_shrink: false };
    /// For a time with few samples, or under an overload.
    pub const JUMP: Self = Self { factor: 2.0, distance: 100.0, can_shrink: false };
    /// For a main percentile with few samples, against each of several earlier runs.
    pub const SMALL_TAIL: Self =
        Self { factor: PERCENTILE_FACTOR, distance: MIN_TIME_STEP, can_shrink: false };
    /// For a rate of work with few samples.
    pub const SMALL_RATE: Self = Self { factor: 2.0, distance: 0.0, can_shrink: false };

    pub fn new(factor: f64) -> Self {
        Self { factor, distance: 0.0, can_shrink: true }
    }

    pub fn for_time(factor: f64) -> Self {
        Self { distance: MIN_TIME_DISTANCE, ..Self::new(factor) }
    }

    pub fn separates(self, one: f64, other: f64) -> bool {
        let distance = (one - other).abs();
        let needed = (self.factor - 1.0) * one.abs().min(other.abs());
        distance > 0.0 && distance >= needed.max(self.distance)
    }
}

/// Whether chance explains this `count` of failures, after the `earlier` counts among as many `attempts`.
pub fn is_chance(count: f64, earlier: &[f64], attempts: f64) -> bool {
    let are_many = |count: f64| are_several(count) && count.round() > LARGE_SHARE * attempts;
    !has_only_one_side(count, earlier, are_many) && is_within_chance(count, earlier)
}

pub fn are_several(count: f64) -> bool {
    count.round() >= SEVERAL_FAILURES
}

/// Whether one side has none, and the other side has enough, for each of the `earlier` counts.
pub fn has_only_one_side(count: f64, earlier: &[f64], are_enough: impl Fn(f64) -> bool) -> bool {
    earlier
        .iter()
        .all(|other| count.min(*other) == 0.0 && are_enough(count.max(*other)))
}

/// Whether |√count − √expected| ≤ 1.5 · √(1 + 1/runs).
pub fn is_within_chance(count: f64, earlier: &[f64]) -> bool {
    // Rounding must not decide a tie, such as 3 failures after none in three runs.
    const ROUNDING: f64 = 1e-9;
    let runs = earlier.len() as f64;
    // The median of 0, 0 and 2 would expect no failure at all, but the mean alone would follow one bad run.
    let mean = earlier.iter().sum::<f64>() / runs;
    let expected = mean.max(median(earlier)).min(median(earlier) + 1.0);
    let distance = (count.sqrt() - expected.sqrt()).abs();
    distance <= CHANCE_OF_ROOT * (1.0 + 1.0 / runs).sqrt() + ROUNDING
}
