//! Percentiles over all samples, calculated from the percentiles that each runner reports.
//!
//! For example, two runners have five samples each, and report the first, the third and the fifth of them: the minimum,
//! the median and the maximum. The first runner reports 10, 20 and 60 ms, and the second one 15, 40 and 90 ms.
//!
//! The first runner has 1 or 2 samples below 20 ms, because its third is 20 ms. Likewise:
//!
//! | samples  | first runner | second runner | together |
//! |----------|--------------|---------------|----------|
//! | < 20 ms  | 1 or 2       | 1 or 2        | 2 to 4   |
//! | <= 40 ms | 3 or 4       | 3 or 4        | 6 to 8   |
//!
//! The median of all ten samples is between the 5th and the 6th. The 5th is at least 20 ms, because only 4 samples can
//! be smaller. The 6th is at most 40 ms, because at least 6 samples are not larger. So the median is 20 to 40 ms.
//!
//! Real runners report about 250 percentiles, so the bounds are tight. A runner with few samples reports the samples
//! too.

use protocol::measurements::quantiles;
use protocol::{Condition, Metric};
use record::Estimate;

/// The largest relative error of a reported percentile. A runner measures it to within 0.1%, and rounding it to four
/// significant digits adds up to 0.05%.
const MAX_REPORTING_ERROR: f64 = 1.5e-3;
/// Neighbouring percentiles that differ by this factor are taken to have a gap between them.
const GAP_FACTOR: f64 = 2.0;
/// How many reported values on each side of the wanted percentile are searched for a gap.
const NEIGHBOURS: usize = 2;
/// The binary search for a value ends when its error is at most this share of the value.
const PRECISION: f64 = 1e-5;
/// The binary search also ends after this many steps, because it never reaches [`PRECISION`] if the value is 0.
const MAX_STEPS: usize = 40;

/// The samples of all runners.
struct Samples<'a> {
    runners: Vec<Distribution<'a>>,
    min: f64,
    max: f64,
}

/// What one runner reported about its samples.
struct Distribution<'a> {
    /// The number of samples.
    count: f64,
    /// The minimum, some percentiles, and the maximum.
    values: &'a [f64],
    /// The quantile of each of these values: 0 for the minimum, 0.5 for the median, 1 for the maximum.
    quantiles: &'static [f64],
    /// The gap in the samples at the wanted percentile. None unless the samples jump there.
    gap: Option<Gap>,
}

/// Two neighbouring samples that are far apart, as where fast requests end and slow ones begin. k6 puts a percentile
/// between them, where there is no sample.
#[derive(Clone, Copy)]
struct Gap {
    /// The position of the sample `below` among the runner's sorted samples.
    position: f64,
    below: f64,
    above: f64,
}

/// How many samples are less than or equal to a value. The exact number is unknown.
#[derive(Default)]
struct Count {
    at_least: f64,
    likely: f64,
    at_most: f64,
}

/// A percentile of all samples. `by_runner`: the metric as each runner measured it.
pub fn percentile(by_runner: &[&Metric], percent: f64) -> Estimate {
    if by_runner.iter().all(|metric| !metric.samples.is_empty()) {
        let samples = by_runner.iter().flat_map(|metric| metric.samples.clone());
        return Estimate::exact(exact_percentile(samples.collect(), percent));
    }
    let mut runners = Vec::new();
    let mut total = 0.0;
    for metric in by_runner {
        if let Some(count) = metric.get("count") {
            let values = &metric.distribution;
            // A runner reports one of a few fixed lists of percentiles. The list's length shows which one it is.
            let quantiles = quantiles(values.len());
            let mut runner = Distribution { count, values, quantiles, gap: None };
            runner.gap = runner.gap_at(percent / 100.0);
            runners.push(runner);
            total += count;
        }
    }
    let samples = Samples { runners, min: min(by_runner, "min"), max: max(by_runner, "max") };
    let quantile = percent / 100.0;
    samples.value_at(position(quantile, total))
}

/// Keeps an estimate on that side of each threshold's limit on which the runners' exact counts put the percentile.
pub fn decided_by_counts(estimate: Estimate, by_runner: &[&Metric], percent: f64) -> Estimate {
    let mut floor = f64::NEG_INFINITY;
    let mut ceiling = f64::INFINITY;
    let mut is_on_wrong_side = false;
    for expression in by_runner
        .iter()
        .take(1)
        .flat_map(|metric| metric.misses.keys())
    {
        if let Some(condition) = Condition::parse(expression)
            && condition.percent() == Some(percent)
            && let Some(holds) = holds_by_counts(by_runner, expression, &condition)
        {
            if holds == condition.holds(f64::NEG_INFINITY) {
                ceiling = ceiling.min(condition.limit);
            } else {
                floor = floor.max(condition.limit);
            }
            is_on_wrong_side |= holds != condition.holds(estimate.value);
        }
    }
    if !is_on_wrong_side {
        return Estimate {
            low: estimate.low.max(floor),
            high: estimate.high.min(ceiling),
            ..estimate
        };
    }
    // Even a single runner's own percentile is not quite exact.
    let error = MAX_REPORTING_ERROR * estimate.value.abs();
    let low = estimate.low.min(estimate.value - error).max(floor);
    let high = estimate
        .high
        .max(estimate.value + error)
        .min(ceiling)
        .max(low);
    Estimate { low, value: low.midpoint(high), high }
}

/// None if a runner has not counted its misses, or if the limit lies between the two samples around the percentile.
fn holds_by_counts(by_runner: &[&Metric], expression: &str, condition: &Condition) -> Option<bool> {
    let mut count = 0.0;
    let mut misses = 0.0;
    for metric in by_runner {
        count += metric.get("count")?;
        misses += *metric.misses.get(expression)? as f64;
    }
    let is_upper_limit = condition.holds(f64::NEG_INFINITY);
    let below_limit = if is_upper_limit { count - misses } else { misses };
    let position = position(condition.percent()? / 100.0, count);
    let is_below = position.ceil() <= below_limit;
    let is_above = position.floor() > below_limit;
    (is_below || is_above).then_some(is_below == is_upper_limit)
}

/// A percentile as k6 calculates it: between the two nearest samples. 0 if there are none.
pub fn exact_percentile(mut samples: Vec<f64>, percent: f64) -> f64 {
    samples.sort_by(f64::total_cmp);
    let index = percent / 100.0 * (samples.len() as f64 - 1.0);
    let sample = |index: f64| samples.get(index as usize).or(samples.last());
    match (sample(index.floor()), sample(index.ceil())) {
        (Some(below), Some(above)) => below + (above - below) * index.fract(),
        _ => 0.0,
    }
}

/// The lowest value of a field over all runners. As in k6, it is 0 if there are no samples.
pub fn min(by_runner: &[&Metric], field: &str) -> f64 {
    let values = by_runner.iter().filter_map(|metric| metric.get(field));
    values.reduce(f64::min).unwrap_or(0.0)
}

/// The highest value of a field over all runners. As in k6, it is 0 if there are no samples.
pub fn max(by_runner: &[&Metric], field: &str) -> f64 {
    let values = by_runner.iter().filter_map(|metric| metric.get(field));
    values.reduce(f64::max).unwrap_or(0.0)
}

/// The position of a quantile among `count` sorted samples. The first sample has the position 1. The position 2.5 is
/// halfway between the second and the third sample.
fn position(quantile: f64, count: f64) -> f64 {
    1.0 + quantile * (count - 1.0)
}

impl Samples<'_> {
    /// The value at a position among the sorted samples of all runners.
    fn value_at(&self, position: f64) -> Estimate {
        // Take the position 5.5 as an example. Its value lies between the 5th sample and the 6th.
        let lower_sample = position.floor();
        let upper_sample = position.ceil();
        // Lower bound: below this value, there cannot be 5 samples yet, even by the highest possible count.
        let lowest = self.smallest_value(|count| count.at_most >= lower_sample);
        // Upper bound: up to this value, there are certainly 6 samples, even by the lowest possible count.
        let highest = self.smallest_value(|count| count.at_least >= upper_sample);
        // The reported values are rounded, so the exact bounds may be slightly further out.
        let low = (lowest - MAX_REPORTING_ERROR * lowest.abs()).max(self.min);
        let high = (highest + MAX_REPORTING_ERROR * highest.abs()).min(self.max);

        // As k6 does, go from the 5th sample halfway to the 6th.
        let below = self.likely_sample(lower_sample);
        let likely = below + (self.likely_sample(upper_sample) - below) * position.fract();
        Estimate { low, value: likely.max(low).min(high), high }
    }

    fn likely_sample(&self, position: f64) -> f64 {
        let likely = self.smallest_value(|count| count.likely >= position);
        // Snap the estimate to a value that a runner reported. This matters if all samples are whole numbers: an
        // estimate of 3.01 would fail the threshold `p(95)<=3`, although the true percentile is 3.
        self.nearest_reported_value(likely)
    }

    /// Finds the smallest value for which [`count_up_to`](Self::count_up_to) returns enough samples. Each step halves
    /// the range in which the value lies.
    fn smallest_value(&self, is_enough: impl Fn(Count) -> bool) -> f64 {
        if is_enough(self.count_up_to(self.min)) {
            return self.min;
        }
        let mut too_small = self.min;
        // No sample is larger than the maximum.
        let mut large_enough = self.max;
        for _ in 0..MAX_STEPS {
            if large_enough - too_small <= PRECISION * large_enough.abs() {
                break;
            }
            let middle = (too_small + large_enough) / 2.0;
            if is_enough(self.count_up_to(middle)) {
                large_enough = middle;
            } else {
                too_small = middle;
            }
        }
        large_enough
    }

    /// How many samples of all runners are less than or equal to a value.
    fn count_up_to(&self, value: f64) -> Count {
        let mut sum = Count::default();
        for runner in &self.runners {
            let count = runner.count_up_to(value);
            sum.at_least += count.at_least;
            sum.likely += count.likely;
            sum.at_most += count.at_most;
        }
        sum
    }

    /// The reported value nearest to this one.
    fn nearest_reported_value(&self, value: f64) -> f64 {
        let mut nearest = value;
        let mut least_distance = f64::INFINITY;
        for runner in &self.runners {
            // A runner's values are sorted, so only the two neighbours of this value can be the nearest.
            let next = runner.values.partition_point(|reported| *reported < value);
            let previous = next.saturating_sub(1);
            for index in [previous, next] {
                if let Some(reported) = runner.values.get(index) {
                    let sample = runner
                        .gap
                        .map_or(*reported, |gap| gap.sample_for(*reported, value));
                    let distance = (sample - value).abs();
                    if distance < least_distance {
                        least_distance = distance;
                        nearest = sample;
                    }
                }
            }
        }
        nearest
    }
}

fn is_gap(below: f64, above: f64) -> bool {
    above > GAP_FACTOR * below.abs()
}

impl Gap {
    /// `count`: how many samples would be up to `value` if they were spread evenly.
    fn correct_count(self, count: f64, value: f64) -> f64 {
        if value < self.below {
            count.min(self.position - 1.0)
        } else if value < self.above {
            self.position
        } else {
            count.max(self.position + 1.0)
        }
    }

    /// A `reported` value inside the gap stands for the sample that is nearer to `value`.
    fn sample_for(self, reported: f64, value: f64) -> f64 {
        if reported < self.below || reported > self.above {
            reported
        } else if value - self.below < self.above - value {
            self.below
        } else {
            self.above
        }
    }
}

impl Distribution<'_> {
    /// The widest gap that one of the reported values around this quantile shows.
    fn gap_at(&self, quantile: f64) -> Option<Gap> {
        let index = self
            .quantiles
            .partition_point(|reported| *reported < quantile);
        let gaps = (index.saturating_sub(NEIGHBOURS)..=index + NEIGHBOURS)
            .filter_map(|index| self.gap_around(index));
        gaps.max_by(|one, other| (one.above - one.below).total_cmp(&(other.above - other.below)))
    }

    /// Finds the two samples that a reported value was calculated from, if they can be far apart.
    fn gap_around(&self, index: usize) -> Option<Gap> {
        let position_of = |quantile: &f64| position(*quantile, self.count);
        let exact_position = position_of(self.quantiles.get(index)?);
        let position = exact_position.floor();
        let weight = exact_position.fract();
        let value = self.values[index];
        // The reported values around the two samples bound those samples. Assume that the samples are as far apart as
        // these bounds allow.
        let before = self
            .quantiles
            .partition_point(|it| position_of(it) <= position);
        let after = self
            .quantiles
            .partition_point(|it| position_of(it) < position + 1.0);
        let lowest = self.values[before.checked_sub(1)?];
        let highest = *self.values.get(after)?;
        let below = lowest.max((value - weight * highest) / (1.0 - weight));
        let above = highest.min(below + (value - below) / weight);
        (weight > 0.0 && is_gap(below, above)).then_some(Gap { position, below, above })
    }

    /// How many samples of this runner are less than or equal to a value.
    fn count_up_to(&self, value: f64) -> Count {
        // The index of the first reported value that is larger than this one.
        let next = self.values.partition_point(|reported| *reported <= value);
        if next == 0 {
            // This value is less than the minimum.
            return Count::default();
        }
        if next == self.values.len() {
            // This value is the maximum or larger.
            return Count { at_least: self.count, likely: self.count, at_most: self.count };
        }
        let previous = next - 1;
        let previous_position = position(self.quantiles[previous], self.count);
        let next_position = position(self.quantiles[next], self.count);
        // Most likely, the samples between two reported values are spread evenly. Across a gap, half are on each side.
        let (below, above) = (self.values[previous], self.values[next]);
        let share = if is_gap(below, above) {
            0.5
        } else {
            (value - below) / (above - below)
        };
        let likely_position = previous_position + (next_position - previous_position) * share;
        let likely = likely_position.floor();
        // If the previous position is 3.5, the 3rd sample is certainly not larger than this value.
        let last_not_larger = previous_position.floor();
        // If the next position is 8.5, the 9th sample is certainly larger than this value.
        let first_larger = next_position.ceil();
        Count {
            at_least: last_not_larger,
            likely: self
                .gap
                .map_or(likely, |gap| gap.correct_count(likely, value)),
            at_most: first_larger - 1.0,
        }
    }
}

/// The median of some values. 0 if there are no values.
pub fn median(values: &[f64]) -> f64 {
    exact_percentile(values.to_vec(), 50.0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::RunnerResult;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::merge::merge_metrics::merged_value;

    #[test]
    fn the_median_of_the_example_lies_between_20_and_40() {
        static QUANTILES: [f64; 3] = [0.0, 0.5, 1.0];
        let first = Distribution {
            count: 5.0,
            values: &[10.0, 20.0, 60.0],
            quantiles: &QUANTILES,
            gap: None,
        };
        let second = Distribution {
            count: 5.0,
            values: &[15.0, 40.0, 90.0],
            quantiles: &QUANTILES,
            gap: None,
        };
        let samples = Samples { runners: vec![first, second], min: 10.0, max: 90.0 };
        let median = samples.value_at(position(0.5, 10.0));
        assert_eq!((median.low.round(), median.high.round()), (20.0, 40.0));
    }

    /// A percentile as k6 calculates it from all samples.
    fn exact_percentile(sorted: &[f64], percent: f64) -> f64 {
        let index = percent / 100.0 * (sorted.len() - 1) as f64;
        let below = sorted[index.floor() as usize];
        let above = sorted[index.ceil() as usize];
        below + (above - below) * index.fract()
    }

    /// The result of a runner with these samples, as `tminus` gets it.
    fn runner_with(mut samples: Vec<f64>) -> RunnerResult {
        samples.sort_by(f64::total_cmp);
        let count = samples.len();
        let sum: f64 = samples.iter().sum();
        let exact = [95.0];
        let trend = Metric::trend(
            count as u64,
            sum / count as f64,
            |percent| exact_percentile(&samples, percent),
            &exact,
        );
        let metrics = BTreeMap::from([("latency".to_owned(), trend)]);
        let result = RunnerResult { metrics, ..RunnerResult::default() };
        let packed = result.pack().unwrap();
        RunnerResult::unpack(&packed).unwrap()
    }

    fn estimate(runners: &[RunnerResult], percent: f64) -> Estimate {
        let statistic = format!("p({percent})");
        let results: Vec<_> = runners.iter().collect();
        merged_value(&results, "latency", &statistic).unwrap()
    }

    #[test]
    fn a_percentile_of_whole_numbers_is_a_whole_number() {
        let mut exact_estimates = 0;
        let mut all_estimates = 0;
        for seed in 0..100 {
            let random = &mut StdRng::seed_from_u64(seed);
            let highest = random.random_range(2..9);
            let mut runners = Vec::new();
            let mut all_samples = Vec::new();
            for _ in 0..random.random_range(1..6) {
                let most_frequent = random.random_range(0..=highest);
                let mut samples = Vec::new();
                for _ in 0..1000 {
                    let mut sample = most_frequent;
                    if !random.random_bool(0.7) {
                        sample = random.random_range(0..=highest);
                    }
                    samples.push(f64::from(sample));
                }
                all_samples.extend(&samples);
                runners.push(runner_with(samples));
            }
            all_samples.sort_by(f64::total_cmp);
            for percent in [50.0, 90.0, 95.0, 99.0] {
                let exact = exact_percentile(&all_samples, percent);
                if estimate(&runners, percent).value == exact {
                    exact_estimates += 1;
                }
                all_estimates += 1;
            }
        }
        // If a percentile lies between two samples that differ, the estimate may be either of them.
        let percent = 100 * exact_estimates / all_estimates;
        assert!(percent >= 97, "{percent}% are exact");
    }

    #[test]
    fn the_exact_percentile_lies_within_the_bounds() {
        for seed in 0..40 {
            let random = &mut StdRng::seed_from_u64(seed);
            let mut runners = Vec::new();
            let mut all_samples = Vec::new();
            for _ in 0..random.random_range(1..20) {
                let median = random.random_range(1.0..200.0);
                let share_of_slow_ones = random.random_range(0.0..0.2);
                let mut samples = Vec::new();
                let number_of_samples = 1 + 37 * seed;
                for _ in 0..number_of_samples {
                    let mut sample = 1000.0;
                    if !random.random_bool(share_of_slow_ones) {
                        let milliseconds = median * random.random_range(-1.0..1.0_f64).exp();
                        // k6 counts in nanoseconds.
                        sample = (milliseconds * 1e6).round() / 1e6;
                    }
                    samples.push(sample);
                }
                all_samples.extend(&samples);
                runners.push(runner_with(samples));
            }
            all_samples.sort_by(f64::total_cmp);
            for percent in [0.0, 1.0, 25.0, 50.0, 90.0, 95.0, 97.3, 99.0, 99.9, 100.0] {
                let Estimate { low, value, high } = estimate(&runners, percent);
                let exact = exact_percentile(&all_samples, percent);
                assert!(low <= value && value <= high, "seed {seed}, p({percent})");
                let is_within = low <= exact && exact <= high;
                assert!(is_within, "seed {seed}, p({percent}): {exact}, not {low} to {high}");
            }
        }
    }

    #[test]
    fn exact_counts_decide_on_which_side_of_a_limit_a_percentile_lies() {
        let mut corrected = 0;
        for seed in 0..200 {
            let mut random = StdRng::seed_from_u64(seed);
            let mut all: Vec<_> = (0..6000)
                .map(|_| -100.0 * random.random_range(0.001..1.0_f64).ln())
                .collect();
            let parts: Vec<_> = all.chunks(2000).map(<[f64]>::to_vec).collect();
            all.sort_by(f64::total_cmp);
            // The p(95) lies between the samples 5699 and 5700.
            let limit = all[[5697, 5698, 5701, 5702][random.random_range(0..4)]];
            let operator = ["<", "<=", ">", ">="][random.random_range(0..4)];
            let expression = format!("p(95){operator}{limit}");
            let condition = Condition::parse(&expression).unwrap();
            let mut runners: Vec<_> = parts.iter().cloned().map(runner_with).collect();
            let without_counts = estimate(&runners, 95.0);
            for (runner, samples) in runners.iter_mut().zip(&parts) {
                let misses = samples.iter().filter(|sample| !condition.holds(**sample));
                let metric = runner.metrics.get_mut("latency").unwrap();
                metric
                    .misses
                    .insert(expression.clone(), misses.count() as u64);
            }
            let Estimate { low, value, high } = estimate(&runners, 95.0);
            let exact = exact_percentile(&all, 95.0);
            assert_eq!(condition.holds(value), condition.holds(exact), "seed {seed}");
            assert!((low..=high).contains(&exact) && (low..=high).contains(&value), "seed {seed}");
            corrected += usize::from(value != without_counts.value);
        }
        assert!(corrected > 20, "{corrected}");
    }

    /// With just too many samples to report them all, neighbouring samples are furthest apart.
    #[test]
    fn an_estimate_from_few_samples_is_unbiased_and_usually_within_one_percent() {
        let mut errors = Vec::new();
        for seed in 0..300 {
            let mut random = StdRng::seed_from_u64(seed);
            // As on a busy machine: 10 ms, and a wait with a long tail.
            let mut all: Vec<_> = (0..720)
                .map(|_| 10.0 + random.random_range(0.001..1.0_f64).powf(-0.85))
                .collect();
            let runners: Vec<_> = all
                .chunks(240)
                .map(|own| runner_with(own.to_vec()))
                .collect();
            all.sort_by(f64::total_cmp);
            for percent in [50.0, 90.0, 95.0] {
                let exact = exact_percentile(&all, percent);
                let Estimate { low, value, high } = estimate(&runners, percent);
                assert!((low..=high).contains(&exact), "seed {seed}, p({percent})");
                errors.push(value / exact - 1.0);
            }
        }
        let bias = errors.iter().sum::<f64>() / errors.len() as f64;
        assert!(bias.abs() < 0.001, "{bias}");
        let close = errors.iter().filter(|error| error.abs() < 0.01).count();
        assert!(100 * close >= 95 * errors.len(), "{close} of {}", errors.len());
    }

    #[test]
    fn a_percentile_at_a_gap_is_where_k6_puts_it() {
        for seed in 0..400 {
            let mut random = StdRng::seed_from_u64(seed);
            // Each journey ends with its one slow request.
            let steps = [2, 10, 20, 100][random.random_range(0..4)];
            let percent = 100.0 - 100.0 / steps as f64;
            let is_cut_off = random.random_bool(0.3);
            let slow = random.random_range(1000.0..30_000.0);
            let mut all = Vec::new();
            let mut runners = Vec::new();
            for _ in 0..random.random_range(2..8) {
                let most_requests = [800, 8000][random.random_range(0..2)];
                let mut requests = random.random_range(300..most_requests);
                if !is_cut_off {
                    requests -= requests % steps;
                }
                let time = |number| if number % steps == 0 { slow } else { 100.0 };
                let samples: Vec<_> = (1..=requests)
                    .map(|number| time(number) * random.random_range(1.0..1.1))
                    .collect();
                all.extend_from_slice(&samples);
                runners.push(runner_with(samples));
            }
            all.sort_by(f64::total_cmp);
            let exact = exact_percentile(&all, percent);
            let latencies: Vec<_> = runners
                .iter()
                .map(|runner| &runner.metrics["latency"])
                .collect();
            let estimate = percentile(&latencies, percent);
            assert!(
                (estimate.low..=estimate.high).contains(&exact),
                "{seed}: {exact} {estimate:?}"
            );
            assert!((estimate.value / exact - 1.0).abs() < 0.1, "{seed}: {exact} {estimate:?}");
        }
    }
}
