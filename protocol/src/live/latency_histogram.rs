//! How long requests took, counted in buckets. Unlike percentiles, these counts can be added up over several runners.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The latency doubles every 8 buckets, so each bucket is about 9% wider than the one before.
const BUCKETS_PER_DOUBLING: f64 = 8.0;

/// The number of requests in each bucket, by bucket number.
///
/// Bucket n contains the requests that took more than 2^((n-1)/8) s and at most 2^(n/8) s. Bucket 0, for instance, is
/// for 917 ms to 1 s, and bucket 8 for 1.83 s to 2 s.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LatencyHistogram(pub BTreeMap<i16, u64>);

impl LatencyHistogram {
    /// The bucket for requests with a duration of 0, such as those that failed to connect.
    pub const NO_TIME: i16 = i16::MIN;

    /// The bucket for a request that took this long, in ms.
    pub fn bucket_of(milliseconds: f64) -> i16 {
        if milliseconds <= 0.0 {
            return Self::NO_TIME;
        }
        let seconds = milliseconds / 1000.0;
        (BUCKETS_PER_DOUBLING * seconds.log2()).ceil() as i16
    }

    /// The latency in ms at a point in a bucket. `fraction` is 0 for the bucket's lower end, and 1 for its upper end.
    fn latency_in(bucket: i16, fraction: f64) -> f64 {
        // This is the inverse of `bucket_of`. That rounds up, so bucket n reaches from n - 1 to n.
        let lower_end = f64::from(bucket) - 1.0;
        let doublings = (lower_end + fraction) / BUCKETS_PER_DOUBLING;
        let seconds = doublings.exp2();
        1000.0 * seconds
    }

    /// The latency in ms in the middle of a bucket.
    pub fn middle_of(bucket: i16) -> f64 {
        Self::latency_in(bucket, 0.5)
    }

    /// How many requests certainly took longer than this.
    pub fn count_above(&self, milliseconds: f64) -> u64 {
        let first_bucket = Self::bucket_of(milliseconds).saturating_add(1);
        let counts = self.0.range(first_bucket..).map(|(_bucket, count)| *count);
        counts.fold(0, u64::saturating_add)
    }

    /// Adds a request to a bucket.
    pub fn count_in(&mut self, bucket: i16) {
        *self.0.entry(bucket).or_default() += 1;
    }

    pub fn add(&mut self, other: &Self) {
        for (bucket, count) in &other.0 {
            let sum = self.0.entry(*bucket).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    /// The number of all requests.
    pub fn count(&self) -> u64 {
        let mut sum: u64 = 0;
        for count in self.0.values() {
            sum = sum.saturating_add(*count);
        }
        sum
    }

    /// The mean latency in ms, as if each request had the latency in the middle of its bucket. None if there are no
    /// requests.
    pub fn mean(&self) -> Option<f64> {
        let mut sum = 0.0;
        for (bucket, count) in &self.0 {
            if *bucket != Self::NO_TIME {
                sum += Self::middle_of(*bucket) * *count as f64;
            }
        }
        let count = self.count();
        if count == 0 { None } else { Some(sum / count as f64) }
    }

    /// The time in ms within which this percentage of the requests finished. None if there are no requests.
    ///
    /// For example, if the slowest 10 of 100 requests are in bucket 0 (917 ms to 1 s), the 95th percentile is in the
    /// middle of that bucket, at 958 ms.
    pub fn percentile(&self, percent: f64) -> Option<f64> {
        // The position of the wanted request if all requests were sorted from the fastest to the slowest.
        let wanted_rank = percent / 100.0 * self.count() as f64;
        let mut in_lower_buckets = 0.0;
        for (bucket, count) in &self.0 {
            let in_this_bucket = *count as f64;
            if in_lower_buckets + in_this_bucket < wanted_rank {
                in_lower_buckets += in_this_bucket;
                continue;
            }
            if *bucket == Self::NO_TIME {
                return Some(0.0);
            }
            // Assume that the requests are spread evenly over the bucket, because their exact times are unknown.
            let fraction = (wanted_rank - in_lower_buckets) / in_this_bucket;
            return Some(Self::latency_in(*bucket, fraction));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_in_the_bucket_of_its_latency() {
        for (milliseconds, bucket) in
            [(0.0, LatencyHistogram::NO_TIME), (918.0, 0), (1000.0, 0), (1001.0, 1)]
        {
            assert_eq!(LatencyHistogram::bucket_of(milliseconds), bucket, "{milliseconds} ms");
        }
    }

    #[test]
    fn a_percentile_lies_within_its_bucket() {
        let buckets = [(LatencyHistogram::NO_TIME, 10), (-56, 80), (0, 10)];
        let histogram = LatencyHistogram(BTreeMap::from(buckets));
        for (percent, expected) in [
            (5.0, 0.0..=0.0),
            // From 2^(-57/8) s to 2^(-56/8) s.
            (50.0, 7.16..=7.82),
            // From 2^(-1/8) s to 1 s.
            (95.0, 917.0..=1000.0),
        ] {
            let percentile = histogram.percentile(percent).unwrap();
            assert!(expected.contains(&percentile), "{percent}%: {percentile}");
        }
        assert_eq!(LatencyHistogram::default().percentile(50.0), None);
    }
}
