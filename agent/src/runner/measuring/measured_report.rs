//! What measuring adds to each status report.

use std::time::Duration;

use measure::live_numbers::{add_live_numbers, time_until_next_second};
use protocol::{Phase, Report, Start, StartPlan};

use super::Measuring;
use crate::clock::{Bounds, largest_drift};

impl Measuring<'_> {
    pub fn add_to_report(
        &self,
        report: &mut Report,
        resumed_at: Option<Bounds>,
        plan: Option<&StartPlan>,
        reported_seconds: u32,
    ) {
        if let (Some(start), Some(time)) = (report.start, resumed_at) {
            report.start = Some(self.with_first_load(start, time));
        }
        let numbers = report.numbers.make_measured();
        numbers.samples_may_not_fit = self.plan.samples_may_not_fit;
        numbers.has_no_summary = self.plan.has_no_summary;
        numbers.longest_lag = self.samples.times().longest_lag();
        numbers.has_many_series = self.samples.metrics().series_count.has_many();
        numbers.clock_steps = self.samples.times().clock_steps();
        if report.phase == Phase::Running {
            let is_each_second = plan.is_some_and(|plan| plan.wants_each_second);
            add_live_numbers(numbers, &self.samples, is_each_second, reported_seconds);
        }
    }

    pub fn time_until_next_second(&self) -> Duration {
        time_until_next_second(&self.samples)
    }

    /// Adds when k6 sent its first request, and got its first response.
    fn with_first_load(&self, start: Start, resumed_at: Bounds) -> Start {
        let at = start.at;
        // The samples have the steady time, which may be off. Shift them by the offset at the start.
        let clock_offset = at - resumed_at.steady_time;
        let metrics = self.samples.metrics();
        let first_load = &metrics.first_load;
        let load_began_at = first_load.began_at().map(|time| time + clock_offset);
        let answered_at = first_load.answered_at().map(|time| time + clock_offset);
        // An interrupted iteration may have been the first, and no sample tells when it began.
        let is_first_iteration_known = !metrics.scenarios.has_interrupted_iterations();
        let running_since = first_load
            .running_since()
            .filter(|_| is_first_iteration_known);
        let running_since = running_since.map(|time| time + clock_offset);

        // The error must hold for all these times, so add how far the clock can have drifted until the last one.
        let last_time = answered_at.or(load_began_at).unwrap_or(at);
        let since_resume = last_time - at;
        let drift = largest_drift(since_resume).to_std().unwrap_or_default();
        let clock_error = resumed_at.error().map(|error| error + drift);
        Start { clock_error, load_began_at, answered_at, running_since, ..start }
    }
}
