//! One quantity of the target over the time of a test, such as the CPU use of a container in each of its pods.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::Reading;

/// From this share of its limit on, a container counts as being at the limit. CPU use is an average over some seconds,
/// and a container that averages 90% is already throttled in about a quarter of the kernel's periods.
const AT_LIMIT: f64 = 0.9;

/// The times of its readings are seconds after the start of the test.
#[derive(Debug, Default)]
pub struct Series {
    by_pod: BTreeMap<String, Vec<Reading>>,
}

impl Reading {
    /// `None` if there was no limit.
    pub fn share_of_limit(&self) -> Option<f64> {
        Some(self.value / self.limit?)
    }

    pub fn is_at_limit(&self) -> bool {
        self.share_of_limit().is_some_and(|share| share >= AT_LIMIT)
    }

    /// The value times the seconds for which it was measured.
    fn total(&self) -> f64 {
        self.value * (self.to - self.from) as f64
    }

    /// Orders readings by how close they are to their limit. Those without a limit come first, ordered by value.
    fn rank(&self) -> Rank {
        (self.share_of_limit(), self.value)
    }
}

pub type Rank = (Option<f64>, f64);

impl Series {
    /// Adds a pod's readings from the time of the test. Both are in Unix time.
    pub fn add(&mut self, pod: &str, readings: &[Reading], test: &Range<i64>) {
        let mut during_test = Vec::new();
        for reading in readings {
            if Self::is_during(reading, test) {
                let from = reading.from.max(test.start) - test.start;
                let to = reading.to.min(test.end) - test.start;
                during_test.push(Reading { from, to, ..*reading });
            }
        }
        if !during_test.is_empty() {
            self.by_pod.insert(pod.to_owned(), during_test);
        }
    }

    /// Whether a reading shows the test, although some of its time may be before or after it.
    pub fn is_during(reading: &Reading, test: &Range<i64>) -> bool {
        let seconds_within = reading.to.min(test.end) - reading.from.max(test.start);
        let share_within = seconds_within as f64 / (reading.to - reading.from).max(1) as f64;
        // Idle time outside the test lowers an average. A reading at the limit contains no such time.
        let required_share = if reading.is_at_limit() { 0.5 } else { 0.8 };
        share_within >= required_share
    }

    pub fn is_empty(&self) -> bool {
        self.by_pod.is_empty()
    }

    /// The readings of all pods.
    pub fn readings(&self) -> impl Iterator<Item = &Reading> {
        self.by_pod.values().flatten()
    }

    /// The reading that is closest to its limit, or the highest one if there is no limit.
    pub fn highest(&self) -> Option<&Reading> {
        self.readings()
            .reduce(|one, other| if other.rank() > one.rank() { other } else { one })
    }

    pub fn highest_rank(&self) -> Option<Rank> {
        self.highest().map(Reading::rank)
    }

    pub fn count_pods(&self) -> usize {
        self.by_pod.len()
    }

    /// How many pods were at their limit at some time.
    pub fn count_pods_at_limit(&self) -> usize {
        let pods = self.by_pod.values();
        pods.filter(|readings| readings.iter().any(Reading::is_at_limit))
            .count()
    }

    /// How many pods have a reading for some of the time from `from` to `to`.
    pub fn count_pods_between(&self, from: i64, to: i64) -> usize {
        let overlaps = |reading: &Reading| reading.from < to && from < reading.to;
        self.by_pod
            .values()
            .filter(|readings| readings.iter().any(overlaps))
            .count()
    }

    /// The pod with the most readings at its limit, or else the one that used the most over the whole test.
    pub fn busiest_pod(&self) -> Option<&str> {
        let mut busiest = None;
        let mut highest_rank = (0, f64::NEG_INFINITY);
        for (pod, readings) in &self.by_pod {
            let at_limit = readings
                .iter()
                .filter(|reading| reading.is_at_limit())
                .count();
            let total: f64 = readings.iter().map(Reading::total).sum();
            if (at_limit, total) > highest_rank {
                busiest = Some(pod.as_str());
                highest_rank = (at_limit, total);
            }
        }
        busiest
    }

    /// Empty if there is no such pod.
    pub fn of_pod(&self, pod: &str) -> &[Reading] {
        self.by_pod.get(pod).map_or(&[], Vec::as_slice)
    }
}
