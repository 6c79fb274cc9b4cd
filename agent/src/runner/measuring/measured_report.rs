//! What measuring adds to each status report.

use std::time::Duration;

use measure::live_numbers::{add_live_numbers, time_until_next_second};
use protocol::{MeasuredNumbers, Phase, ReportedNumbers, Start, StartPlan};

use super::Measuring;
use crate::clock::{Bounds, largest_drift};

impl Measuring<'_> {
    /// Without those of the last seconds, and without the result.
    pub(super) fn lasting_numbers(&self) -> MeasuredNumbers {
        let longest_lag = self.samples.times().longest_lag();
        let clock_steps = self.samples.times().clock_steps();
        MeasuredNumbers {
            thresholds_unknown: self.thresholds_unknown.borrow().clone(),
            samples_may_not_fit: self.plan.samples_may_not_fit,
            has_no_summary: self.plan.has_no_summary,
            has_many_series: self.samples.metrics().series_count.has_many(),
            longest_lag,
            clock_steps,
            ..MeasuredNumbers::default()
        }
    }

    pub fn so_far(
        &self,
        phase: Phase,
        plan: Option<&StartPlan>,
        reported_seconds: u32,
    ) -> ReportedNumbers {
        let mut numbers = self.lasting_numbers();
        if phase == Phase::Running {
            let is_each_second = plan.is_some_and(|plan| plan.wants_each_second);
            add_live_numbers(&mut numbers, &self.samples, is_each_second, reported_seconds);
        }
        ReportedNumbers::Measured(Box::new(numbers))
    }

    pub fn time_until_next_second(&self) -> Duration {
        time_until_next_second(&self.samples)
    }

    /// Adds when k6 sent its first request, and got its first response.
    pub fn with_first_load(&self, start: Start, resumed_at: Bounds) -> Start {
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
