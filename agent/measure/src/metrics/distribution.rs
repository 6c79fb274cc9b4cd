//! How a metric's samples are distributed, for percentiles.
//!
//! Equal samples share a bucket, so a distribution is exact until it holds thousands of different values. From then on,
//! nearly equal samples share a bucket as well. The 95th percentile of millions of latencies is then still accurate to
//! 0.1%.

use std::mem;

use protocol::Metric;
use protocol::measurements::FEW_SAMPLES;

/// How many buckets of samples a metric can have. They take up about 200 kB.
const MAX_BUCKETS_OF_METRIC: usize = 8192;
/// A row of a table has fewer, because there are hundreds of rows.
const MAX_BUCKETS_OF_ROW: usize = 4096;
/// How many new samples to collect before sorting them into the buckets, which takes a pass over all buckets.
const MAX_UNSORTED: usize = 2048;
/// Samples share a bucket if they differ only in the lowest bits of their `f64`. At first, this many bits are ignored.
/// That still leaves 11 decimal digits, and k6 rarely writes more.
const IGNORED_BITS_AT_FIRST: u32 = 16;

#[derive(Debug, Clone)]
pub struct Distribution {
    pub count: u64,
    /// The exact sum of all samples.
    pub sum: f64,
    /// In ascending order.
    buckets: Vec<Bucket>,
    /// The samples that are in no bucket yet, each as its [`sort_key`].
    unsorted: Vec<i64>,
    max_buckets: usize,
    /// The samples in a bucket differ only in this many of their lowest bits.
    ignored_bits: u32,
}

/// Equal or nearly equal samples.
#[derive(Debug, Clone, Copy)]
struct Bucket {
    count: u64,
    /// The [`sort_key`] of the lowest sample, and of the highest.
    min: i64,
    max: i64,
}

impl Default for Distribution {
    /// For a row of a table.
    fn default() -> Self {
        Self {
            count: 0,
            sum: 0.0,
            buckets: Vec::new(),
            unsorted: Vec::new(),
            max_buckets: MAX_BUCKETS_OF_ROW,
            ignored_bits: IGNORED_BITS_AT_FIRST,
        }
    }
}

/// A whole number that sorts like the sample, but several times faster. Nearly equal samples have the same high bits.
fn sort_key(sample: f64) -> i64 {
    flip_if_negative(sample.to_bits() as i64)
}

fn sample_of(sort_key: i64) -> f64 {
    f64::from_bits(flip_if_negative(sort_key) as u64)
}

/// The bits of a negative `f64` grow as it falls, so all but its sign must be flipped.
fn flip_if_negative(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

impl Distribution {
    /// For a metric, which thresholds may use.
    pub fn precise() -> Self {
        Self { max_buckets: MAX_BUCKETS_OF_METRIC, ..Self::default() }
    }

    pub fn add(&mut self, sample: f64) {
        self.count += 1;
        self.sum += sample;
        self.unsorted.push(sort_key(sample));
        if self.unsorted.len() >= MAX_UNSORTED {
            self.sort_new_samples();
        }
    }

    pub fn add_all(&mut self, other: &Self) {
        self.count += other.count;
        self.sum += other.sum;
        if !other.buckets.is_empty() {
            self.ignored_bits = self.ignored_bits.max(other.ignored_bits);
            self.merge(&other.buckets);
        }
        self.unsorted.extend(&other.unsorted);
        if self.unsorted.len() >= MAX_UNSORTED {
            self.sort_new_samples();
        }
    }

    /// 0 without samples.
    pub fn average(&self) -> f64 {
        self.sum / self.count.max(1) as f64
    }

    fn sort_new_samples(&mut self) {
        self.unsorted.sort_unstable();
        let ignored_bits = self.ignored_bits;
        let new_buckets: Vec<_> = self
            .unsorted
            .chunk_by(|a, b| a >> ignored_bits == b >> ignored_bits)
            .map(|keys| {
                let count = keys.len();
                Bucket { count: count as u64, min: keys[0], max: keys[count - 1] }
            })
            .collect();
        self.unsorted.clear();
        self.merge(&new_buckets);
    }

    /// Adds sorted buckets, and gives up as much precision as it takes to stay within `max_buckets`.
    fn merge(&mut self, new_buckets: &[Bucket]) {
        let old_buckets = mem::take(&mut self.buckets);
        self.buckets.reserve(old_buckets.len() + new_buckets.len());
        let mut old = old_buckets.into_iter().peekable();
        for new in new_buckets {
            while let Some(lower) = old.next_if(|bucket| bucket.min <= new.min) {
                self.append(lower);
            }
            self.append(*new);
        }
        for higher in old {
            self.append(higher);
        }
        if self.buckets.len() > self.max_buckets {
            self.ignored_bits += 1;
            self.merge(&[]);
        }
    }

    /// Adds a bucket that is not below the last one. They become one if they differ only in the ignored bits.
    fn append(&mut self, bucket: Bucket) {
        if let Some(last) = self.buckets.last_mut()
            && last.min >> self.ignored_bits == bucket.min >> self.ignored_bits
        {
            last.count += bucket.count;
            last.max = last.max.max(bucket.max);
        } else {
            self.buckets.push(bucket);
        }
    }

    /// A Trend as a runner reports it. `exact_percentiles`: those that must not be rounded.
    pub fn trend(&self, exact_percentiles: &[f64]) -> Metric {
        let samples = self.sorted();
        // `Metric::trend` also gets the minimum, median and maximum from this, as the percentiles 0, 50 and 100.
        let percentile = |percent| samples.percentile(percent);
        let mut trend = Metric::trend(self.count, self.average(), percentile, exact_percentiles);
        if self.count <= FEW_SAMPLES {
            trend.samples = (0..self.count)
                .map(|position| samples.sample_at(position))
                .collect();
        }
        trend
    }

    /// Sorts the samples, so that their percentiles can be looked up.
    fn sorted(&self) -> SortedSamples {
        let mut copy = self.clone();
        copy.sort_new_samples();
        let mut count_so_far = 0;
        let mut cumulative_counts = Vec::new();
        for bucket in &copy.buckets {
            count_so_far += bucket.count;
            cumulative_counts.push(count_so_far);
        }
        SortedSamples { buckets: copy.buckets, cumulative_counts }
    }
}

/// The samples of a [`Distribution`] in ascending order.
struct SortedSamples {
    buckets: Vec<Bucket>,
    /// For each bucket: the number of samples in it and in all buckets before it.
    cumulative_counts: Vec<u64>,
}

impl SortedSamples {
    /// A percentile as k6 calculates it. It interpolates between the two nearest samples: the 90th percentile of 10, 20
    /// and 1000 is 804. Without samples, it is 0.
    fn percentile(&self, percent: f64) -> f64 {
        let Some(total_count) = self.cumulative_counts.last() else {
            return 0.0;
        };
        // The first sample has the position 0.
        let position = percent / 100.0 * (total_count - 1) as f64;
        let below = self.sample_at(position.floor() as u64);
        let above = self.sample_at(position.ceil() as u64);
        below + (above - below) * position.fract()
    }

    /// The sample at this position in ascending order, starting at 0.
    fn sample_at(&self, position: u64) -> f64 {
        // The sample is in the first bucket whose cumulative count is greater than its position.
        let index = self
            .cumulative_counts
            .partition_point(|count| *count <= position);
        let bucket = &self.buckets[index];
        let min = sample_of(bucket.min);
        if bucket.min == bucket.max {
            return min;
        }
        // Assume that the samples are spread evenly over the bucket, because their exact values are not kept.
        let first_position = self.cumulative_counts[index] - bucket.count;
        let fraction = (position - first_position) as f64 / (bucket.count - 1) as f64;
        min + (sample_of(bucket.max) - min) * fraction
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    fn distribution(samples: &[f64]) -> SortedSamples {
        let mut distribution = Distribution::precise();
        for sample in samples {
            distribution.add(*sample);
        }
        distribution.sorted()
    }

    #[test]
    fn a_percentile_of_few_samples_is_that_of_k6() {
        for (samples, percent, expected) in [
            (&[][..], 95.0, 0.0),
            (&[7.5], 95.0, 7.5),
            (&[1000.0, 10.0, 20.0], 90.0, 804.0),
            (&[3.0, 3.0, 3.0, 4.0], 50.0, 3.0),
            (&[-2.0, 0.0, -1.0, 3.0, 1.0], 25.0, -1.0),
        ] {
            assert_eq!(distribution(samples).percentile(percent), expected, "{samples:?}");
        }
    }

    #[test]
    fn a_percentile_of_many_samples_is_right_to_a_thousandth() {
        let random = &mut StdRng::seed_from_u64(1);
        let mut samples = Vec::new();
        for _ in 0..200_000 {
            // From 1 ms to 10 s.
            samples.push(10_f64.powf(random.random_range(0.0..4.0)));
        }
        let measured = distribution(&samples);
        samples.sort_by(f64::total_cmp);
        for percent in [0.0, 1.0, 50.0, 90.0, 99.0, 99.9, 100.0] {
            let position = percent / 100.0 * (samples.len() - 1) as f64;
            let exact = samples[position.round() as usize];
            let ratio = measured.percentile(percent) / exact;
            assert!((0.999..1.001).contains(&ratio), "{percent}%: {ratio}");
        }
    }
}
