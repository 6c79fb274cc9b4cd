//! What runners measured over time.
//!
//! All runners start at the same instant, so their seconds line up, and their metrics for each second can be added up.

pub mod names_over_time;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{LatencyHistogram, MessageCounts};
use names_over_time::{MAX_FOLLOWED_NAMES, most_frequent_names};

/// A timeline has the metrics of this many request names: the most frequent. More would be too large for a report.
pub const FEW_NAMES: usize = 20;

/// A timeline has at most 240 intervals. Each is 1 s long. If the test takes more than 4 minutes, each becomes 2 s
/// long, after 8 minutes 4 s, and so on.
pub(crate) const MAX_INTERVALS: usize = 240;
/// An interval length of about 12 days, in seconds. No real test gets intervals this long.
pub(crate) const IMPOSSIBLE_STEP: usize = 1 << 20;
/// With longer intervals, which a test gets after 8.5 hours, a number for each second would make the result too large.
const MAX_STEP_WITH_SECONDS: usize = 128;

/// The shortest length of intervals with which this second falls within the first [`MAX_INTERVALS`] of them.
pub(crate) fn step_to_hold(second: usize) -> usize {
    (second / MAX_INTERVALS + 1).next_power_of_two()
}

/// What happened in one interval of a timeline.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Interval {
    /// How many requests finished.
    pub requests: u64,
    /// How long these requests took.
    #[serde(rename = "took")]
    pub latency: LatencyHistogram,
    /// The shortest and the longest of these times, in µs. None without requests.
    #[serde(rename = "range", skip_serializing_if = "Option::is_none")]
    pub latency_range: Option<(u64, u64)>,
    /// The latencies for each request name, such as `GET /orders`. A result has only the [`FEW_NAMES`].
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub by_name: BTreeMap<String, LatencyHistogram>,
    /// How many of the requests failed.
    pub failed: u64,
    /// How many of those got no response, as after a timeout.
    #[serde(skip_serializing_if = "is_zero")]
    pub unanswered: u64,
    /// How many of the requests in `by_name` failed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_by_name: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "MessageCounts::is_empty")]
    pub messages: MessageCounts,
    /// How many VUs were active.
    pub vus: u64,
    /// How many iterations finished.
    #[serde(skip_serializing_if = "is_zero")]
    pub iterations: u64,
    /// How many of them threw an exception. Only a result has this and the checks.
    #[serde(skip_serializing_if = "is_zero")]
    pub exceptions: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub checks: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub failed_checks: u64,
    /// The iterations that k6 dropped, because no VU was free to run them.
    pub dropped: u64,
    /// How many ms the runner spent waiting for a CPU.
    #[serde(rename = "stalled")]
    pub milliseconds_without_cpu: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Interval {
    /// Counts a request that took this long. `bucket`: its [`LatencyHistogram::bucket_of`].
    pub fn count_request(&mut self, milliseconds: f64, bucket: i16) {
        let microseconds = (1e3 * milliseconds) as u64;
        let (min, max) = self.latency_range.unwrap_or((u64::MAX, 0));
        self.latency_range = Some((min.min(microseconds), max.max(microseconds)));
        self.requests += 1;
        self.latency.count_in(bucket);
    }

    /// Counts a request under its name too.
    pub fn count_name(&mut self, name: &str, bucket: i16) {
        // `entry` would copy the name for each request.
        match self.by_name.get_mut(name) {
            Some(latency) => latency.count_in(bucket),
            None => self
                .by_name
                .entry(name.to_owned())
                .or_default()
                .count_in(bucket),
        }
    }

    /// Counts that a request from [`count_name`](Self::count_name) failed.
    pub fn count_failure_of(&mut self, name: &str) {
        *self.failed_by_name.entry(name.to_owned()).or_default() += 1;
    }

    /// Leaves only the numbers of all requests together.
    pub fn forget_names(&mut self) {
        self.by_name.clear();
        self.failed_by_name.clear();
    }

    /// How many requests got a response that counts as a success.
    pub fn successes(&self) -> u64 {
        self.requests.saturating_sub(self.failed)
    }

    /// How many requests finished and messages arrived.
    pub fn responses(&self) -> u64 {
        self.requests.saturating_add(self.messages.received)
    }

    /// The time in ms within which this percentage of the requests finished. None if there are no requests.
    pub fn percentile(&self, percent: f64) -> Option<f64> {
        let in_bucket = self.latency.percentile(percent)?;
        match self.latency_range {
            // The first and the last bucket reach beyond the samples.
            Some((min, max)) => Some(in_bucket.clamp(min as f64 / 1e3, max as f64 / 1e3)),
            None => Some(in_bucket),
        }
    }

    /// The share of the requests that failed, from 0 to 1.
    pub fn failed_share(&self) -> f64 {
        let requests_or_1 = self.requests.max(1);
        self.failed as f64 / requests_or_1 as f64
    }

    /// Adds another runner's metrics for the same time. The VUs of both runners add up.
    pub fn add_other_runner(&mut self, other: &Self) {
        self.add_all_but_vus(other);
        self.vus = self.vus.saturating_add(other.vus);
    }

    /// Adds more of this runner's metrics, for another time or for other requests. Both come from the same VUs, so this
    /// keeps the larger number of VUs instead of the sum.
    pub fn add_same_runner(&mut self, other: &Self) {
        self.add_all_but_vus(other);
        self.vus = self.vus.max(other.vus);
    }

    fn add_all_but_vus(&mut self, other: &Self) {
        if self.requests == 0 {
            self.latency_range = other.latency_range;
        } else if other.requests > 0 {
            let both = self.latency_range.zip(other.latency_range);
            self.latency_range = both.map(|(a, b)| (a.0.min(b.0), a.1.max(b.1)));
        }
        self.requests = self.requests.saturating_add(other.requests);
        self.latency.add(&other.latency);
        for (name, latency) in &other.by_name {
            let has_room =
                self.by_name.len() < MAX_FOLLOWED_NAMES || self.by_name.contains_key(name);
            if has_room {
                self.by_name.entry(name.clone()).or_default().add(latency);
            }
        }
        for (name, failed) in &other.failed_by_name {
            if self.by_name.contains_key(name) {
                let sum = self.failed_by_name.entry(name.clone()).or_default();
                *sum = sum.saturating_add(*failed);
            }
        }
        self.failed = self.failed.saturating_add(other.failed);
        self.unanswered = self.unanswered.saturating_add(other.unanswered);
        self.messages.add(other.messages);
        self.iterations = self.iterations.saturating_add(other.iterations);
        self.exceptions = self.exceptions.saturating_add(other.exceptions);
        self.checks = self.checks.saturating_add(other.checks);
        self.failed_checks = self.failed_checks.saturating_add(other.failed_checks);
        self.dropped = self.dropped.saturating_add(other.dropped);
        self.milliseconds_without_cpu = self
            .milliseconds_without_cpu
            .saturating_add(other.milliseconds_without_cpu);
    }
}

/// The time since the start of the test, in intervals of equal length.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The length of each interval in seconds. It is always a power of two, so that short intervals can be merged to
    /// match the longer ones in another runner's timeline.
    pub step: usize,
    #[serde(rename = "moments")]
    pub intervals: Vec<Interval>,
    /// How much of its beginning is in no total (`--skip-first`).
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub skipped: Duration,
    /// The [`Interval::successes`] of each second, because longer intervals hide a short stall. Empty if the intervals
    /// are seconds, or longer than `MAX_STEP_WITH_SECONDS`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub successes_by_second: Vec<u32>,
    /// The same for [`Interval::failed`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures_by_second: Vec<u32>,
}

impl Default for Timeline {
    fn default() -> Self {
        Self {
            step: 1,
            intervals: Vec::new(),
            skipped: Duration::ZERO,
            successes_by_second: Vec::new(),
            failures_by_second: Vec::new(),
        }
    }
}

impl Timeline {
    /// Adds what the runner did in one second. The first second after the start has the number 0.
    pub fn add(&mut self, second: usize, interval: &Interval) {
        if step_to_hold(second) > self.step {
            *self = self.with_step(step_to_hold(second));
        }
        let index = second / self.step;
        self.extend_to(index + 1);
        self.intervals[index].add_same_runner(interval);
        if has_successes_by_second(self.step) {
            self.count_second(second, interval);
        }
    }

    fn count_second(&mut self, second: usize, interval: &Interval) {
        add_at(&mut self.successes_by_second, second, interval.successes());
        add_at(&mut self.failures_by_second, second, interval.failed);
    }

    /// Returns this timeline with longer intervals. `step` is their length in seconds. It must be a power of two, and
    /// at least the old length.
    pub fn with_step(&self, step: usize) -> Self {
        // With intervals of 2 s and a `step` of 8, for instance, every 4 of them become one.
        let group_size = step / self.step;
        let mut intervals = Vec::new();
        for group in self.intervals.chunks(group_size) {
            let mut sum = Interval::default();
            for interval in group {
                sum.add_same_runner(interval);
            }
            intervals.push(sum);
        }
        let mut longer = Self { step, intervals, skipped: self.skipped, ..Self::default() };
        if !has_successes_by_second(step) {
            return longer;
        }
        if self.step == 1 {
            for (second, interval) in self.intervals.iter().enumerate() {
                longer.count_second(second, interval);
            }
        } else {
            longer
                .successes_by_second
                .clone_from(&self.successes_by_second);
            longer
                .failures_by_second
                .clone_from(&self.failures_by_second);
        }
        longer
    }

    /// Adds up the timelines of several runners.
    pub fn from_runners(runners: &[&Self]) -> Self {
        // Use the longest interval length of any runner, because intervals can be merged, but not split.
        let mut all = Self::default();
        for timeline in runners {
            all.step = all.step.max(timeline.step);
            all.skipped = all.skipped.max(timeline.skipped);
        }
        let frequent_names = most_frequent_names(runners);
        let mut successes = Some(Vec::new());
        let mut failures = Some(Vec::new());
        for timeline in runners
            .iter()
            .filter(|timeline| !timeline.intervals.is_empty())
        {
            let mut own = timeline.with_step(all.step);
            own.keep_names(&frequent_names);
            all.extend_to(own.intervals.len());
            for (sum, interval) in all.intervals.iter_mut().zip(&own.intervals) {
                sum.add_other_runner(interval);
            }
            successes = successes.and_then(|sums| add_seconds(sums, &own.successes_by_second));
            failures = failures.and_then(|sums| add_seconds(sums, &own.failures_by_second));
        }
        all.successes_by_second = successes.unwrap_or_default();
        all.failures_by_second = failures.unwrap_or_default();
        all
    }

    /// How many there were per second in some of this timeline's intervals.
    pub fn rate(&self, intervals: &[Interval], count: fn(&Interval) -> u64) -> f64 {
        let sum: f64 = intervals
            .iter()
            .map(|interval| count(interval) as f64)
            .sum();
        sum / (intervals.len() * self.step) as f64
    }

    /// All intervals as one.
    pub fn total(&self) -> Interval {
        let mut total = Interval::default();
        for interval in &self.intervals {
            total.add_same_runner(interval);
        }
        total
    }

    /// A copy in which the intervals that begin before the judged part are empty.
    pub fn judged_part(&self) -> Self {
        let skipped_intervals = (self.skipped.as_secs_f64() / self.step as f64).ceil() as usize;
        let mut judged = self.clone();
        for interval in judged.intervals.iter_mut().take(skipped_intervals) {
            *interval = Interval::default();
        }
        judged
    }

    /// Whether it is safe to calculate with a timeline that was received from a runner, and may be damaged.
    pub fn is_sound(&self) -> bool {
        self.step.is_power_of_two()
            && self.step < IMPOSSIBLE_STEP
            && self.skipped.as_secs() < u32::MAX.into()
            && self.intervals.len() <= MAX_INTERVALS
    }

    /// Adds empty intervals until there are at least this many.
    fn extend_to(&mut self, count: usize) {
        if self.intervals.len() < count {
            self.intervals.resize(count, Interval::default());
        }
    }
}

/// Adds a runner's count of each second. None if it reports none.
fn add_seconds(mut sums: Vec<u32>, of_runner: &[u32]) -> Option<Vec<u32>> {
    for (second, count) in of_runner.iter().enumerate() {
        add_at(&mut sums, second, u64::from(*count));
    }
    (!of_runner.is_empty()).then_some(sums)
}

fn add_at(by_second: &mut Vec<u32>, second: usize, count: u64) {
    if by_second.len() <= second {
        by_second.resize(second + 1, 0);
    }
    by_second[second] = by_second[second].saturating_add(u32::try_from(count).unwrap_or(u32::MAX));
}

fn has_successes_by_second(step: usize) -> bool {
    (2..=MAX_STEP_WITH_SECONDS).contains(&step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_has_longer_intervals_and_all_requests() {
        let latency = LatencyHistogram(BTreeMap::from([(0, 2)]));
        let second = Interval { latency, vus: 5, ..Interval::default() };
        let mut timeline = Timeline::default();
        for number in 0..1000 {
            timeline.add(number, &second);
        }
        assert_eq!(timeline.step, 8);
        assert_eq!(timeline.intervals.len(), 125);
        for interval in &timeline.intervals {
            assert_eq!(interval.vus, 5);
            assert_eq!(interval.latency.count(), 16);
        }
        let with_idle_runner = Timeline::from_runners(&[&timeline, &Timeline::default()]);
        assert_eq!(with_idle_runner, timeline);
    }

    #[test]
    fn the_successes_of_each_second_are_known_only_if_all_runners_report_them() {
        let timeline_of = |seconds: usize| {
            let mut timeline = Timeline::default();
            for second in 0..seconds {
                timeline.add(second, &Interval { requests: 3, failed: 1, ..Interval::default() });
            }
            timeline
        };
        let of_old_agent = Timeline { successes_by_second: Vec::new(), ..timeline_of(300) };
        for (other, expected) in [
            (timeline_of(100), [vec![4; 100], vec![2; 500]].concat()),
            (timeline_of(300), [vec![4; 300], vec![2; 300]].concat()),
            (of_old_agent, Vec::new()),
            (timeline_of(9 * 3600), Vec::new()),
        ] {
            let all = Timeline::from_runners(&[&timeline_of(600), &other]);
            assert_eq!(all.successes_by_second, expected);
        }
    }

    #[test]
    fn only_the_vus_of_other_runners_add_up() {
        let interval = |requests, vus| Interval { requests, vus, ..Interval::default() };
        let mut same = interval(10, 5);
        same.add_same_runner(&interval(20, 4));
        assert_eq!(same, interval(30, 5));
        let mut other = interval(10, 5);
        other.add_other_runner(&interval(20, 4));
        assert_eq!(other, interval(30, 9));
    }
}
