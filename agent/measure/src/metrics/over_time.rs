//! What k6 measured in each second since the start time.

use std::collections::BTreeMap;
use std::ops::Range;

use protocol::{Interval, Timeline};

use crate::health::ResourceWatch;
use crate::steady_time::SteadyTime;

/// How many seconds of metrics a status report contains at most. A runner reports at least every 12 s.
pub const RECENT_SECONDS: u32 = 12;

#[derive(Default)]
pub struct OverTime {
    /// The start time. None before it is known.
    start: Option<SteadyTime>,
    /// The seconds that may still get samples. The key counts the seconds since the start time, from 0.
    open_seconds: BTreeMap<u32, Interval>,
    /// The complete seconds, for the result.
    timeline: Timeline,
    /// The last [`RECENT_SECONDS`] complete seconds, for the next status report.
    recent: BTreeMap<u32, Interval>,
    /// The latest value of the metric `vus`. Each new second starts with it.
    vus: u64,
    /// Tells how long the runner waits for a CPU.
    pub resource_watch: Option<ResourceWatch>,
}

impl OverTime {
    pub fn set_start(&mut self, start: SteadyTime) {
        self.start = Some(start);
    }

    /// How long after the start time this time is, in seconds. Negative if it is earlier. 0 without a start time.
    pub fn seconds_after_start(&self, time: SteadyTime) -> f64 {
        let start = self.start.unwrap_or(time);
        time.whole_milliseconds_since(start) as f64 / 1e3
    }

    /// The second of the test that contains this time, from 0. None if the start time is unknown, or if this time is
    /// before it, as for the samples of setup().
    pub fn number_of_second(&self, time: SteadyTime) -> Option<u32> {
        let milliseconds = time.whole_milliseconds_since(self.start?);
        (milliseconds >= 0).then_some((milliseconds / 1000) as u32)
    }

    /// The totals of the [second that contains this time](Self::number_of_second).
    pub fn second_of(&mut self, time: SteadyTime) -> Option<&mut Interval> {
        let second = self.number_of_second(time)?;
        if !self.open_seconds.contains_key(&second) {
            self.begin_second(second);
        }
        self.open_seconds.get_mut(&second)
    }

    fn begin_second(&mut self, second: u32) {
        // Do this before adding the new second, because any waiting so far belongs to the previous one.
        self.record_cpu_wait();
        // k6 writes its samples a little later than it measures them. So when second 7 begins, second 6 may still get
        // some, and all seconds before it are complete.
        self.complete_seconds_before(second.saturating_sub(1));
        let interval = Interval { vus: self.vus, ..Interval::default() };
        self.open_seconds.insert(second, interval);
    }

    /// Finds out how long the runner waited for a CPU since the last call, and adds that to the latest second.
    fn record_cpu_wait(&mut self) {
        if let Some(watch) = &self.resource_watch
            && let Some(mut latest_second) = self.open_seconds.last_entry()
        {
            let waited = watch.take_waiting_time();
            latest_second.get_mut().milliseconds_without_cpu += waited.as_millis() as u64;
        }
    }

    /// Records a sample of the metric `vus`. Each second keeps its highest value.
    pub fn set_vus(&mut self, time: SteadyTime, vus: u64) {
        self.vus = vus;
        if let Some(totals) = self.second_of(time) {
            totals.vus = totals.vus.max(vus);
        }
    }

    /// Moves the open seconds before `end` to `timeline` and `recent`.
    fn complete_seconds_before(&mut self, end: u32) {
        while let Some(first) = self.open_seconds.first_entry()
            && *first.key() < end
        {
            let (second, interval) = first.remove_entry();
            let is_idle =
                interval.vus == 0 && interval.responses() == 0 && interval.iterations == 0;
            // Skip idle seconds, because k6 may wait for the other runners after its test, and that time is not part of
            // the test. If more load follows, the timeline fills the gap with empty seconds.
            if !is_idle {
                self.timeline.add(second as usize, &interval);
            }
            self.add_to_recent(second, &interval);
        }
    }

    /// Adds a complete second to `recent`, and drops the seconds that are now too old.
    fn add_to_recent(&mut self, second: u32, interval: &Interval) {
        // A late sample can reopen a second, so merge with any existing entry instead of replacing it.
        let entry = self.recent.entry(second).or_default();
        entry.add_same_runner(interval);
        self.recent
            .retain(|kept_second, _| kept_second + RECENT_SECONDS > second);
    }

    /// What is known of these seconds, for a status report. A second without samples is empty.
    pub fn seconds(&self, seconds: Range<u32>) -> BTreeMap<u32, Interval> {
        let mut known = BTreeMap::new();
        for second in seconds {
            let parts = [self.recent.get(&second), self.open_seconds.get(&second)];
            let mut interval = Interval::default();
            if parts == [None, None] {
                interval.vus = self.vus;
            }
            for part in parts.into_iter().flatten() {
                interval.add_same_runner(part);
            }
            // Only the result needs the numbers for each request name, and those of checks.
            interval.forget_names();
            interval.checks = 0;
            interval.failed_checks = 0;
            known.insert(second, interval);
        }
        known
    }

    /// Completes all remaining seconds. Call this when k6 has written its last samples.
    pub fn end(&mut self) {
        self.record_cpu_wait();
        self.complete_seconds_before(u32::MAX);
    }

    /// Returns all seconds of the test, and forgets them. Call this after [`end`](Self::end).
    pub fn take(&mut self) -> Timeline {
        std::mem::take(&mut self.timeline)
    }
}
