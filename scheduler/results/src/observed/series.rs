//! One quantity of the target over the time of a test, such as the CPU use of each pod of a Deployment.

use std::collections::BTreeMap;
use std::ops::Range;

/// From this share of its limit on, a container counts as being at the limit. CPU use is an average over some seconds,
/// and a container that averages 90% is already throttled in about a quarter of the kernel's periods.
const AT_LIMIT: f64 = 0.9;
/// A pod counts as busy from this many cores on, or if it is at its limit.
const BUSY_CORES: f64 = 0.1;
/// A pod counts as idle while it uses less than this share of the highest reading of any pod.
const IDLE_SHARE: f64 = 0.1;
/// A pod that was idle for less time may only have been starting.
const IDLE_SECONDS: i64 = 30;

/// Times are in seconds after the start of the test.
#[derive(Debug, Clone, Default)]
pub struct UsageSeries {
    /// Each pod's readings during the test, and the last one before it.
    pub by_pod: BTreeMap<String, Vec<Reading>>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Allowance {
    pub request: Option<f64>,
    pub limit: Option<f64>,
}

/// A value that was measured at the time `to`. It stands for the time since `from`, usually the previous reading.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Reading {
    pub from: i64,
    pub to: i64,
    pub value: f64,
    pub allowance: Allowance,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum AtLimit {
    /// A pod reached its limit during the test. This is the first reading that shows it.
    Reached(Reading),
    /// Only pods that were at their limit before the test were at it. This is a reading from then.
    Already(Reading),
}

impl Reading {
    pub fn overlaps(&self, time: &Range<i64>) -> bool {
        self.from < time.end && time.start < self.to
    }

    fn is_at_limit(&self) -> bool {
        let limit = self.allowance.limit;
        limit.is_some_and(|limit| self.value >= AT_LIMIT * limit)
    }

    fn is_mostly_before_test(&self) -> bool {
        self.from + self.to < 0
    }
}

impl UsageSeries {
    /// Adds a pod's readings. Their times and `test` are in Unix time.
    pub fn add(&mut self, pod: &str, readings: &[Reading], test: &Range<i64>) {
        let last_before = readings.iter().rfind(|reading| reading.to <= test.start);
        let during = readings.iter().filter(|reading| reading.overlaps(test));
        for reading in last_before.into_iter().chain(during) {
            let from = reading.from - test.start;
            let to = reading.to.min(test.end) - test.start;
            let of_pod = self.by_pod.entry(pod.to_owned()).or_default();
            of_pod.push(Reading { from, to, ..*reading });
        }
    }

    /// The readings of all pods during the test.
    pub fn readings(&self) -> impl Iterator<Item = &Reading> {
        let all = self.by_pod.values().flatten();
        all.filter(|reading| reading.to > 0)
    }

    pub fn peak(&self) -> Option<&Reading> {
        self.readings()
            .reduce(|one, other| if other.value > one.value { other } else { one })
    }

    /// All readings of the pod that had the peak.
    pub fn for_busiest_pod(&self) -> Option<&Vec<Reading>> {
        let peak = self.peak()?;
        self.by_pod
            .values()
            .find(|readings| readings.contains(peak))
    }

    /// `None` if no pod was at its limit.
    pub fn at_limit(&self) -> Option<AtLimit> {
        let mut already = None;
        let mut reached = Vec::new();
        for readings in self.by_pod.values() {
            let (before, during) =
                readings.split_at(readings.partition_point(Reading::is_mostly_before_test));
            if let Some(last_before) = before.last()
                && last_before.is_at_limit()
                && during.first().is_none_or(Reading::is_at_limit)
            {
                already = Some(AtLimit::Already(*last_before));
            } else {
                reached.extend(during.iter().copied().find(Reading::is_at_limit));
            }
        }
        let first = reached.into_iter().min_by_key(|reading| reading.to);
        first.map(AtLimit::Reached).or(already)
    }

    /// The times that readings at the limit cover, in any pod.
    pub fn times_at_limit(&self) -> Vec<Range<i64>> {
        let mut readings: Vec<_> = self
            .readings()
            .filter(|reading| reading.is_at_limit() && !reading.is_mostly_before_test())
            .collect();
        readings.sort_by_key(|reading| reading.from);
        let mut times: Vec<Range<i64>> = Vec::new();
        for reading in readings {
            match times.last_mut() {
                Some(last) if reading.from <= last.end => last.end = last.end.max(reading.to),
                _ => times.push(reading.from.max(0)..reading.to),
            }
        }
        times
    }

    /// For CPU: how many pods stayed idle while the busiest one used more than half of its peak.
    pub fn count_idle_pods(&self) -> Option<usize> {
        let peak = self
            .peak()
            .filter(|peak| peak.value >= BUSY_CORES || peak.is_at_limit())?;
        let is_busy = |reading: &&Reading| reading.value > peak.value / 2.0;
        let busy_from = self.for_busiest_pod()?.iter().find(is_busy)?.from.max(0);
        let busy_to = self.for_busiest_pod()?.iter().rfind(is_busy)?.to;
        let mut idle = 0;
        for readings in self.by_pod.values() {
            let mut seconds = 0;
            let mut highest: f64 = 0.0;
            for reading in readings
                .iter()
                .filter(|reading| reading.overlaps(&(busy_from..busy_to)))
            {
                seconds += reading.to.min(busy_to) - reading.from.max(busy_from);
                highest = highest.max(reading.value);
            }
            if seconds >= IDLE_SECONDS && highest < IDLE_SHARE * peak.value {
                idle += 1;
            }
        }
        (idle > 0).then_some(idle)
    }
}
