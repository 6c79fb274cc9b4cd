//! A running test's rate and counts with `--start-only`, from k6's own counters.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use model::{CountingRunners, Coverage, KEPT_SECONDS, RunnerState, SMOOTHED_SECONDS};
use program::units::clock_text;
use protocol::Work;

use crate::wording::counted_text::{partial_suffix, rough_rate_text};
use crate::wording::totals_text::count_text;

pub struct CountedRates {
    /// For each of the last seconds, the sum of its [`smoothed_seconds`].
    sums: BTreeMap<u32, Work>,
    pub so_far: Work,
    pub coverage: Coverage,
}

impl CountedRates {
    /// Continues `earlier` with the runners' newest reports. None if no runner counts.
    pub fn new(earlier: Option<Self>, runners: &[RunnerState], elapsed: Duration) -> Option<Self> {
        let counting = CountingRunners::new(runners)?;
        let mut sums = earlier.map(|earlier| earlier.sums).unwrap_or_default();
        // A forged report must not move the seconds into the future.
        let end = counting
            .complete_seconds()
            .min((elapsed.as_secs() as u32).saturating_add(2));
        let oldest_kept = end.saturating_sub(KEPT_SECONDS);
        let known = sums.keys().next_back().map_or(0, |newest| newest + 1);
        for second in known.max(oldest_kept)..end {
            if let Some(sum) = counting.sum_of(smoothed_seconds(second)) {
                sums.insert(second, sum);
            }
        }
        sums.retain(|second, _| *second >= oldest_kept);
        Some(Self { sums, so_far: counting.total(), coverage: counting.coverage })
    }

    pub fn newest_second(&self) -> Option<u32> {
        self.sums.keys().next_back().copied()
    }

    /// Whether the numbers are about iterations, because the test has no HTTP requests.
    pub fn is_about_iterations(&self) -> bool {
        self.so_far.requests == 0 && self.so_far.iterations > 0
    }

    pub fn rate(&self, second: u32) -> Option<f64> {
        let count = self.work(*self.sums.get(&second)?);
        Some(count as f64 / smoothed_seconds(second).len() as f64)
    }

    /// `72,000 requests/s`
    pub fn rate_text(&self) -> Option<String> {
        let rate = rough_rate_text(self.rate(self.newest_second()?)?);
        let noun = self.noun();
        Some(format!("{rate} {noun}/s{}", partial_suffix(self.coverage)))
    }

    /// `1,656,000 so far, 3 failed, 40 dropped`
    pub fn so_far_text(&self) -> String {
        let mut text = format!("{} so far", count_text(self.work(self.so_far)));
        if !self.is_about_iterations() {
            text += &format!(", {} failed", count_text(self.so_far.failed));
        }
        if self.so_far.dropped > 0 {
            text += &format!(", {} dropped", count_text(self.so_far.dropped));
        }
        text
    }

    fn noun(&self) -> &'static str {
        if self.is_about_iterations() { "iterations" } else { "requests" }
    }

    fn work(&self, counts: Work) -> u64 {
        if self.is_about_iterations() {
            counts.iterations
        } else {
            counts.requests
        }
    }
}

/// `at 0:23, 72,000 requests/s, 1,656,000 so far, 3 failed`. None unless runners are counting their load.
pub fn counted_status(runners: &[RunnerState]) -> Option<String> {
    let counting = CountingRunners::new(runners)?;
    if !counting.is_any_in_load() || counting.complete_seconds() == 0 {
        return None;
    }
    let unknown_elapsed = Duration::MAX;
    let rates = CountedRates::new(None, runners, unknown_elapsed)?;
    let Some(second) = rates.newest_second() else {
        // A runner is so far behind that the reports have no second in common.
        return Some(format!(
            "{}{}: {}",
            rates.noun(),
            partial_suffix(rates.coverage),
            rates.so_far_text()
        ));
    };
    let time = clock_text(i64::from(second) + 1);
    Some(format!("at {time}, {}, {}", rates.rate_text()?, rates.so_far_text()))
}

/// A second, and the few before it.
fn smoothed_seconds(second: u32) -> Range<u32> {
    (second + 1).saturating_sub(SMOOTHED_SECONDS)..second + 1
}
