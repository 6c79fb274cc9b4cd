//! Whether a time has moved by more than chance.
//!
//! A *part* is the time of a tag, a request or a group, or a script's own Trend. A test can have hundreds, so a fixed
//! margin would call one of them worse in each build. Instead, chance may move any part in only [`FALSE_ALARMS`] of an
//! unchanged target's builds. Each variance is that of a logarithm.

use results::median;
use statrs::distribution::{ContinuousCDF, Normal};

use crate::margin::{MIN_FACTOR, MIN_SAMPLES, Margin};
use crate::percentiles::{
    Percentiles, Tail, counted_or_assumed, log, sampling_variance, share_below,
};
use crate::values::{TimeKind, Value};

const FALSE_ALARMS: f64 = 0.02;
/// How much a part is assumed to vary from build to build. This weighs as much as one earlier run.
const ASSUMED_NOISE: f64 = 0.09;
/// A percentile needs five samples above it. This is slightly less, so that rounding does not decide.
const SAMPLES_ABOVE: f64 = 4.99;
/// In standard deviations: the median distance between two normally distributed numbers.
const MEDIAN_DISTANCE: f64 = 0.954;
/// How much of a median's change the average or the p(90) must follow.
const SHARE_TO_FOLLOW: f64 = 0.5;
/// How many standard errors a main time must gain.
const ERRORS_OF_GAIN: f64 = 3.0;

/// What the runs say about the variance of one statistic of one part.
#[derive(Debug, Clone, Copy)]
pub struct PartNoise {
    of_sampling: f64,
    /// Between the earlier runs, which includes their sampling. 0 for a single run.
    of_runs: f64,
    earlier_runs: f64,
}

/// What all parts of a test say together.
#[derive(Debug, Clone, Copy)]
pub struct AllParts {
    /// How many standard deviations each must move. That grows with their number.
    deviations: f64,
    /// Between builds, beyond sampling. Three runs say little about one part, but all parts together say more.
    variance_of_builds: f64,
}

impl PartNoise {
    /// None unless the value is a part's, has earlier numbers, and has enough samples to be judged.
    pub fn new(now: &Value, earlier: &[&Value]) -> Option<Self> {
        let share = share_below(&now.name.statistic).filter(|_| now.time_kind == TimeKind::Part)?;
        let samples = counted_or_assumed(fewest_samples(now, earlier));
        let (has_samples, tail) = if is_median(now) {
            (samples >= MIN_SAMPLES, Tail::Ignored)
        } else {
            (samples * (1.0 - share) > SAMPLES_ABOVE, Tail::Included)
        };
        (has_samples && !earlier.is_empty()).then(|| Self {
            of_sampling: sampling_variance(&all_percentiles(now, earlier), share, samples, tail),
            of_runs: variance_between(earlier),
            earlier_runs: earlier.len() as f64,
        })
    }
}

impl AllParts {
    pub fn new(parts: &[PartNoise]) -> Self {
        // A part can move in both directions.
        let alarms_of_each = FALSE_ALARMS / 2.0 / parts.len().max(1) as f64;
        let beyond_sampling: Vec<_> = parts
            .iter()
            .map(|part| part.of_runs - part.of_sampling)
            .collect();
        Self {
            deviations: -Normal::standard().inverse_cdf(alarms_of_each),
            variance_of_builds: median(&beyond_sampling).max(0.0),
        }
    }

    /// How far chance can take the logarithm of this part's number from its true value.
    pub fn reach(&self, part: PartNoise) -> f64 {
        let assumed = ASSUMED_NOISE.powi(2) + part.of_sampling;
        let seen = part.of_runs.max(part.of_sampling + self.variance_of_builds);
        let variance = (assumed + (part.earlier_runs - 1.0) * seen) / part.earlier_runs;
        self.deviations * variance.sqrt()
    }
}

/// How far a part has moved from the median of the `earlier` numbers, as a multiple of what chance explains.
pub fn times_chance(now: &Value, earlier: &[&Value], reach: f64) -> f64 {
    let before = middle(earlier, |value| Some(value.number)).unwrap_or_default();
    // The earlier numbers are uncertain too.
    let chance = reach * (1.0 + 1.0 / earlier.len() as f64).sqrt();
    (log(now.number) - log(before)).abs() / chance.max(MIN_FACTOR.ln())
}

/// A median between two clusters, such as cache hits and misses, jumps by chance. The average and the p(90) do not.
pub fn have_others_followed(now: &Value, earlier: &[&Value]) -> bool {
    let before = middle(earlier, |value| Some(value.number)).unwrap_or_default();
    let both = |of: fn(&Value) -> Option<f64>| Some((middle(earlier, of)?, of(now)?));
    let of_average = both(|value| value.percentiles.average)
        .map(|(old, new)| (new - old) / (now.number - before));
    let of_p90 = both(|value| value.percentiles.p90)
        .map(|(old, new)| (log(new) - log(old)) / (log(now.number) - log(before)));
    let shares: Vec<_> = of_average.into_iter().chain(of_p90).collect();
    !is_median(now) || shares.is_empty() || shares.iter().any(|share| *share >= SHARE_TO_FOLLOW)
}

/// Few samples leave much to chance, but not a median that lies far beyond all samples of the other side.
pub fn has_jumped(now: &Value, earlier: &[&Value]) -> bool {
    let before = middle(earlier, |value| Some(value.number)).unwrap_or_default();
    let lies_above =
        |one: &Value, other: &Value| other.percentiles.max.is_some_and(|max| one.number > max);
    let is_beyond_all = earlier.iter().all(|old| lies_above(now, old))
        || earlier.iter().all(|old| lies_above(old, now));
    is_median(now) && Margin::JUMP.separates(before, now.number) && is_beyond_all
}

/// For a main time, whose margin ignores how widely its samples are spread. True for a statistic that is no percentile.
pub fn is_beyond_sampling(now: &Value, earlier: &[&Value]) -> bool {
    let Some(share) = share_below(&now.name.statistic) else {
        return true;
    };
    let samples = fewest_samples(now, earlier);
    let variance = sampling_variance(&all_percentiles(now, earlier), share, samples, Tail::Ignored);
    let step =
        log(now.number) - middle(earlier, |value| Some(log(value.number))).unwrap_or_default();
    step.abs() > ERRORS_OF_GAIN * (variance * (1.0 + 1.0 / earlier.len() as f64)).sqrt()
}

/// With few samples, chance can put a p(95) anywhere between the p(90) and the p(99). So it jumps if a few more samples
/// happen to be slow, such as cache misses. Then several earlier runs have such samples too, and the p(90) does not jump.
pub fn is_tail_within_sampling(now: &Value, earlier: &[&Value]) -> bool {
    let slowest = earlier
        .iter()
        .filter_map(|old| old.percentiles.p99.or(old.percentiles.max));
    let has_p90_jumped = middle(earlier, |old| old.percentiles.p90)
        .zip(now.percentiles.p90)
        .is_some_and(|(old, new)| new >= Margin::JUMP.factor * old);
    slowest.filter(|time| *time >= now.number).count() > 1 && !has_p90_jumped
}

/// By the median distance between two runs, because one bad night must not hide the next ten.
fn variance_between(runs: &[&Value]) -> f64 {
    let logs: Vec<_> = runs.iter().map(|run| log(run.number)).collect();
    let mut distances = Vec::new();
    for (position, one) in logs.iter().enumerate() {
        distances.extend(logs[position + 1..].iter().map(|other| (one - other).abs()));
    }
    if distances.is_empty() {
        0.0
    } else {
        (median(&distances) / MEDIAN_DISTANCE).powi(2)
    }
}

/// Infinite if no run has a count.
fn fewest_samples(now: &Value, earlier: &[&Value]) -> f64 {
    earlier
        .iter()
        .map(|value| value.samples)
        .fold(now.samples, f64::min)
}

fn all_percentiles(now: &Value, earlier: &[&Value]) -> Vec<Percentiles> {
    earlier
        .iter()
        .chain([&now])
        .map(|value| value.percentiles)
        .collect()
}

/// The median over the runs. None unless each has the number.
fn middle(runs: &[&Value], number: fn(&Value) -> Option<f64>) -> Option<f64> {
    let numbers: Option<Vec<_>> = runs.iter().map(|run| number(run)).collect();
    Some(median(&numbers?))
}

fn is_median(value: &Value) -> bool {
    value.name.statistic == "med"
}
