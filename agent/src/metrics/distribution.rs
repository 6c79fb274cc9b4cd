//! How a metric's samples are distributed, for percentiles.
//!
//! Equal samples share a bucket, so a distribution is exact until it holds thousands of different values. From then on,
//! nearly equal samples share a bucket as well. The 95th percentile of millions of latencies is then still accurate to
//! 0.1%.

/// How many buckets of samples a distribution can have. They take up about 200 kB.
const MOST_BUCKETS: usize = 8192;
/// How many new samples to collect before sorting them. Sorting one at a time would take ten times as long.
const MOST_UNSORTED: usize = 1024;
/// Samples share a bucket if they differ only in the lowest bits of their `f64`. At first, this many bits are ignored.
/// That still leaves 11 decimal digits, and k6 rarely writes more.
const IGNORED_BITS_AT_FIRST: u32 = 16;

#[derive(Debug, Clone)]
pub struct Distribution {
    /// The exact sum of all samples.
    pub sum: f64,
    /// Sorted buckets in ascending order, followed by one bucket for each sample that was added since the last sort.
    buckets: Vec<Bucket>,
    /// How many of `buckets` are sorted.
    sorted_count: usize,
    /// The samples in a bucket differ only in this many of their lowest bits.
    ignored_bits: u32,
}

/// Equal or nearly equal samples.
#[derive(Debug, Clone, Copy)]
struct Bucket {
    count: u64,
    min: f64,
    max: f64,
}

impl Default for Distribution {
    fn default() -> Self {
        Self {
            sum: 0.0,
            buckets: Vec::new(),
            sorted_count: 0,
            ignored_bits: IGNORED_BITS_AT_FIRST,
        }
    }
}

impl Distribution {
    pub fn add(&mut self, sample: f64) {
        self.sum += sample;
        self.buckets
            .push(Bucket { count: 1, min: sample, max: sample });
        self.sort_if_due();
    }

    pub fn add_all(&mut self, other: &Self) {
        self.sum += other.sum;
        self.ignored_bits = self.ignored_bits.max(other.ignored_bits);
        self.buckets.extend(&other.buckets);
        self.sort_if_due();
    }

    fn sort_if_due(&mut self) {
        let unsorted_count = self.buckets.len() - self.sorted_count;
        if unsorted_count >= MOST_UNSORTED {
            self.sort_and_merge();
        }
    }

    /// Sorts and merges the buckets, and gives up as much precision as it takes to stay within [`MOST_BUCKETS`].
    fn sort_and_merge(&mut self) {
        self.buckets.sort_by(|a, b| a.min.total_cmp(&b.min));
        self.merge_neighbours();
        while self.buckets.len() > MOST_BUCKETS {
            self.ignored_bits += 1;
            self.merge_neighbours();
        }
        self.sorted_count = self.buckets.len();
    }

    /// Merges buckets that differ only in the ignored bits. The buckets must be sorted.
    fn merge_neighbours(&mut self) {
        // The high bits of an `f64` hold its sign, its exponent and its leading digits, so numbers with the same high
        // bits are nearly equal.
        let high_bits = |bucket: &Bucket| bucket.min.to_bits() >> self.ignored_bits;
        let mut merged: Vec<Bucket> = Vec::new();
        for bucket in &self.buckets {
            if let Some(last) = merged.last_mut()
                && high_bits(last) == high_bits(bucket)
            {
                last.count += bucket.count;
                last.max = last.max.max(bucket.max);
            } else {
                merged.push(*bucket);
            }
        }
        self.buckets = merged;
    }

    /// Sorts the samples, so that their percentiles can be looked up.
    pub fn sorted(&self) -> SortedSamples {
        let mut copy = self.clone();
        copy.sort_and_merge();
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
pub struct SortedSamples {
    buckets: Vec<Bucket>,
    /// For each bucket: the number of samples in it and in all buckets before it.
    cumulative_counts: Vec<u64>,
}

impl SortedSamples {
    pub fn count(&self) -> u64 {
        self.cumulative_counts.last().copied().unwrap_or(0)
    }

    pub fn all(&self) -> Vec<f64> {
        let positions = 0..self.count();
        positions.map(|position| self.sample_at(position)).collect()
    }

    /// A percentile as k6 calculates it. It interpolates between the two nearest samples: the 90th percentile of 10, 20
    /// and 1000 is 804. Without samples, it is 0.
    pub fn percentile(&self, percent: f64) -> f64 {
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
        if bucket.count == 1 {
            return bucket.min;
        }
        // Assume that the samples are spread evenly over the bucket, because their exact values are not kept.
        let first_position = self.cumulative_counts[index] - bucket.count;
        let fraction = (position - first_position) as f64 / (bucket.count - 1) as f64;
        bucket.min + (bucket.max - bucket.min) * fraction
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;

    fn distribution(samples: &[f64]) -> SortedSamples {
        let mut distribution = Distribution::default();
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
