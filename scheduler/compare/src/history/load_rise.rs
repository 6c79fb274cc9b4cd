//! What a higher load has cost: how far the time of each test rose. That is shown, and never judged.

use std::collections::BTreeSet;

use protocol::{Protocol, without_tags};
use record::RunRecord;

use super::changes::WEIGHT_OF_COLUMN;
use super::time_thresholds::time_thresholds;
use super::{PastRun, Peak};
use crate::margin::MIN_TIME_DISTANCE;

/// The rest of a total may be the requests of `setup()`.
const SHARE_OF_ALL_PARTS: f64 = 0.9;

pub struct LoadRise<'a> {
    pub from: Peak,
    pub to: Peak,
    /// The last run with the lower load.
    pub before: &'a PastRun,
    /// None if no time rose clearly.
    pub largest: Option<TimeRise<'a>>,
    /// The times of the other tests.
    pub others: Vec<TimeRise<'a>>,
}

/// It may also have fallen.
#[derive(Clone, Copy)]
pub struct TimeRise<'a> {
    pub metric: &'a str,
    pub statistic: &'a str,
    pub before: f64,
    pub now: f64,
}

impl<'a> LoadRise<'a> {
    /// None if the runs have no time in common.
    pub(super) fn new(
        (from, before): (Peak, &'a PastRun),
        (to, now): (Peak, &'a PastRun),
    ) -> Option<Self> {
        let times: Vec<_> = times_of_tests(&now.file)
            .into_iter()
            .filter_map(|(metric, statistic)| {
                let number = |run: &PastRun| run.file.metrics.value(metric, statistic);
                let before = number(before).filter(|time| *time > 0.0)?;
                Some(TimeRise { metric, statistic, before, now: number(now)? })
            })
            .collect();
        if times.is_empty() {
            return None;
        }
        let slowed_most = times
            .iter()
            .filter(|time| time.is_clear())
            .max_by(|one, other| one.factor().total_cmp(&other.factor()))
            .map(|time| time.metric);
        let (own, others) = times
            .into_iter()
            .partition(|time| Some(time.metric) == slowed_most);
        let mut rise = Self { from, to, before, largest: None, others };
        rise.largest = speaker(own, rise.factor_of_others());
        Some(rise)
    }

    /// The most that any other time rose clearly. 1 if none did.
    pub fn factor_of_others(&self) -> f64 {
        let clear = self.others.iter().filter(|time| time.is_clear());
        clear.map(TimeRise::factor).fold(1.0, f64::max)
    }
}

impl TimeRise<'_> {
    pub fn factor(&self) -> f64 {
        self.now / self.before
    }

    /// A time of under a millisecond doubles by chance.
    fn is_clear(&self) -> bool {
        self.now - self.before > MIN_TIME_DISTANCE
    }
}

/// The threshold's value speaks for its test, unless the median rose far more, or only that rose more than the others.
fn speaker(mut own: Vec<TimeRise<'_>>, factor_of_others: f64) -> Option<TimeRise<'_>> {
    let weight = |time: &TimeRise| {
        time.factor() * if time.statistic == "med" { 1.0 } else { WEIGHT_OF_COLUMN }
    };
    own.retain(|time| time.is_clear() && time.factor() >= factor_of_others);
    own.into_iter()
        .max_by(|one, other| weight(one).total_cmp(&weight(other)))
}

/// Each metric with the statistics of its thresholds, and with its median. Without such a threshold, the main time.
fn times_of_tests(run: &RunRecord) -> BTreeSet<(&str, &str)> {
    let mut times: Vec<_> = time_thresholds(run)
        .filter(|threshold| threshold.sees_queue())
        .map(|threshold| (threshold.metric, threshold.statistic))
        .collect();
    let metrics: BTreeSet<_> = times.iter().map(|&(metric, _statistic)| metric).collect();
    times.retain(|(metric, _statistic)| !is_covered_by_parts(metric, &metrics, run));
    if times.is_empty() {
        let main = Protocol::ALL
            .iter()
            .map(|protocol| protocol.duration_metric())
            .chain(["iteration_duration"])
            .find(|metric| run.metrics.has_samples(metric));
        times.extend(main.map(|metric| (metric, "p(95)")));
    }
    times
        .into_iter()
        .flat_map(|(metric, statistic)| [(metric, statistic), (metric, "med")])
        .collect()
}

/// Such a total is not one more test. Any other has requests that no part shows.
fn is_covered_by_parts(total: &str, metrics: &BTreeSet<&str>, run: &RunRecord) -> bool {
    let samples = |metric: &str| run.metrics.samples(metric).unwrap_or(0.0);
    let parts: Vec<_> = metrics
        .iter()
        .filter(|metric| **metric != total && without_tags(metric) == total)
        .map(|part| samples(part))
        .collect();
    !parts.is_empty() && parts.iter().sum::<f64>() >= SHARE_OF_ALL_PARTS * samples(total)
}
