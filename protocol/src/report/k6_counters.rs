//! The load over time that a runner reads from k6's own counters, with `--start-only`.
//!
//! Each report has all of it, in a few kB at most. So the last report of a killed runner is enough, and so is the
//! first one that a restarted `tminus` sees.

use std::iter::Sum;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::clean::clean_count;
use crate::live::timeline::{IMPOSSIBLE_STEP, step_to_hold};
use crate::{Interval, Timeline};

/// Runners report up to 12 s apart, and a rate needs a few seconds that all of their reports have.
const RECENT_SECONDS: usize = 20;
/// A single reading can be late or missing without harm.
const MIN_UNREAD_SECONDS: u32 = 3;
/// Further times without readings extend the last one.
const MAX_UNREAD_TIMES: usize = 10;

/// What has finished or was dropped in some time. In JSON, it is an array, because a report has hundreds of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u64; 4]", into = "[u64; 4]")]
pub struct Work {
    pub requests: u64,
    pub failed: u64,
    pub iterations: u64,
    pub dropped: u64,
}

/// One runner's counts since the start time, without setup() and teardown().
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct WorkOverTime {
    seconds: u32,
    /// They grow longer with the test, as those of a [`Timeline`] do.
    intervals: Vec<Work>,
    /// Each of the last seconds.
    recent: Vec<Work>,
    /// A request had succeeded within this many seconds of the start time. A failed one may have had no response.
    pub responded_within: Option<u32>,
    /// The seconds without readings, such as those before the runner joined. What finished in them is spread evenly, or
    /// is unknown if no reading has followed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unread: Vec<Range<u32>>,
    /// When a reading in which nothing had finished last found new messages, of WebSockets or gRPC streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_message: Option<u32>,
}

impl WorkOverTime {
    /// Adds the next second.
    pub fn push(&mut self, second: Work) {
        let step_before = self.step();
        self.seconds += 1;
        if self.step() > step_before {
            let pairs = self.intervals.chunks(2);
            self.intervals = pairs.map(|pair| pair.iter().copied().sum()).collect();
        }
        let count = self.interval_count();
        self.intervals.resize(count, Work::default());
        self.intervals[count - 1] = self.intervals[count - 1].plus(second);

        self.recent.push(second);
        if self.recent.len() > RECENT_SECONDS {
            self.recent.remove(0);
        }
    }

    /// Notes that there was no reading between the last counted second and this time.
    pub fn mark_unread(&mut self, until: u32) {
        if until < self.seconds + MIN_UNREAD_SECONDS {
            return;
        }
        let is_full = self.unread.len() == MAX_UNREAD_TIMES;
        match self.unread.last_mut() {
            Some(last) if is_full || last.end >= self.seconds => last.end = until,
            _ => self.unread.push(self.seconds..until),
        }
    }

    pub fn unread(&self) -> &[Range<u32>] {
        &self.unread
    }

    /// How many seconds have been counted.
    pub fn seconds(&self) -> u32 {
        self.seconds
    }

    /// Zero after the last counted second, and None if it is too long before that. The first second has the number 0.
    pub fn second(&self, number: u32) -> Option<Work> {
        if number >= self.seconds {
            return Some(Work::default());
        }
        let later_seconds = (self.seconds - 1 - number) as usize;
        self.recent.iter().rev().nth(later_seconds).copied()
    }

    pub fn total(&self) -> Work {
        self.intervals.iter().copied().sum()
    }

    pub fn timeline(&self) -> Timeline {
        let intervals = self.intervals.iter().copied().map(Interval::from).collect();
        Timeline { step: self.step(), intervals, ..Timeline::default() }
    }

    /// In bytes.
    pub(crate) fn memory(&self) -> usize {
        (self.intervals.len() + self.recent.len()) * size_of::<Work>()
    }

    /// Whether counters that a runner has reported are small, and safe to calculate with.
    pub(super) fn is_sound(&self) -> bool {
        self.step() < IMPOSSIBLE_STEP
            && self.intervals.len() == self.interval_count()
            && self.recent.len() <= RECENT_SECONDS
            && self.unread.len() <= MAX_UNREAD_TIMES
    }

    fn step(&self) -> usize {
        step_to_hold(self.seconds.saturating_sub(1) as usize)
    }

    fn interval_count(&self) -> usize {
        (self.seconds as usize).div_ceil(self.step())
    }
}

impl FromIterator<Work> for WorkOverTime {
    fn from_iter<T: IntoIterator<Item = Work>>(seconds: T) -> Self {
        let mut counters = Self::default();
        seconds.into_iter().for_each(|second| counters.push(second));
        counters
    }
}

impl Work {
    /// Combines each count with the same one of `other`.
    pub fn combine(self, other: Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            requests: combine(self.requests, other.requests),
            failed: combine(self.failed, other.failed),
            iterations: combine(self.iterations, other.iterations),
            dropped: combine(self.dropped, other.dropped),
        }
    }

    pub fn plus(self, other: Self) -> Self {
        self.combine(other, |a, b| clean_count(a.saturating_add(b)))
    }

    pub fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    /// The iterations that k6 has completed or dropped.
    pub fn due_iterations(self) -> u64 {
        self.iterations + self.dropped
    }

    /// From 0 to 1.
    pub fn dropped_share(self) -> f64 {
        self.dropped as f64 / self.due_iterations().max(1) as f64
    }
}

impl Sum for Work {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Self::plus)
    }
}

impl From<[u64; 4]> for Work {
    fn from(reported: [u64; 4]) -> Self {
        let [requests, failed, iterations, dropped] = reported.map(clean_count);
        Self { requests, failed, iterations, dropped }
    }
}

impl From<Work> for [u64; 4] {
    fn from(Work { requests, failed, iterations, dropped }: Work) -> Self {
        [requests, failed, iterations, dropped]
    }
}

impl From<Work> for Interval {
    fn from(Work { requests, failed, iterations, dropped }: Work) -> Self {
        Self { requests, failed, iterations, dropped, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn second(number: u32) -> Work {
        let requests = 20_000 + u64::from(number);
        Work { requests, failed: 3, iterations: requests, dropped: 0 }
    }

    #[test]
    fn a_test_of_any_length_has_the_intervals_of_a_timeline_and_a_small_report() {
        for seconds in [0, 1, 240, 241, 480, 481, 1000, 30_000] {
            let counters: WorkOverTime = (0..seconds).map(second).collect();
            let mut timeline = Timeline::default();
            for number in 0..seconds {
                timeline.add(number as usize, &second(number).into());
            }
            assert_eq!(counters.timeline().step, timeline.step, "{seconds}");
            assert_eq!(counters.timeline().intervals, timeline.intervals, "{seconds}");
            assert!(counters.is_sound(), "{seconds}");
            assert!(json!(counters).to_string().len() < 7000, "{seconds}");
        }
    }

    #[test]
    fn only_the_last_seconds_are_known_one_by_one() {
        let counters: WorkOverTime = (0..300).map(second).collect();
        assert_eq!(counters.second(279), None);
        assert_eq!(counters.second(280), Some(second(280)));
        assert_eq!(counters.second(299), Some(second(299)));
        assert_eq!(counters.second(300), Some(Work::default()));
    }

    #[test]
    fn forged_counters_are_not_sound() {
        for forged in [
            json!({"seconds": 9}),
            json!({"seconds": u32::MAX, "intervals": vec![[1; 4]; 128]}),
            json!({"seconds": 900, "intervals": vec![[1; 4]; 900]}),
            json!({"recent": vec![[1; 4]; 900]}),
            json!({"unread": vec![0..1; 900]}),
        ] {
            let counters: WorkOverTime = serde_json::from_value(forged).unwrap();
            assert!(!counters.is_sound(), "{}", counters.seconds);
        }
    }
}
