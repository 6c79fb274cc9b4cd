//! Chooses the start time, by the runners' clocks.

use std::time::Duration;

use chrono::{DateTime, SubsecRound, Utc};
use model::Error;

use crate::{Backend, StageRun, machine_now};

/// The start time is at least this far ahead. Runners receive it within milliseconds, and then measure their clocks
/// again.
pub const MIN_LEAD: Duration = Duration::from_secs(1);

impl<P: Backend> StageRun<'_, P> {
    /// The current time on the runners' clocks. `None` if it is not known yet.
    pub fn now_for_runners(&self) -> Option<DateTime<Utc>> {
        let is_in_doubt = self.time.is_in_doubt(&self.outcome.runners);
        let by_reports = if is_in_doubt { None } else { self.time.runners_now(machine_now()) };
        if by_reports.is_none() && P::IS_ONE_MACHINE && self.run.settings.quorum.wanted == 1 {
            // A runner that is alone on this machine waits for its start time without having measured its clock.
            return Some(machine_now());
        }
        by_reports
    }

    /// The time from `--at`, or else `lead` after `now`. Fails if it is too late for `--at`.
    pub fn choose_start_time(
        &self,
        now: DateTime<Utc>,
        lead: Duration,
    ) -> Result<DateTime<Utc>, Error> {
        if let Some(at) = self.start.at {
            if at < now + MIN_LEAD {
                return Err(Error::TooSoon(at, MIN_LEAD));
            }
            return Ok(at);
        }
        if self.run.backend.has_single_runner() {
            // There are no other runners to start together with.
            return Ok(now);
        }
        // Use whole milliseconds, so that the time is exactly what the user is shown.
        Ok((now + lead).trunc_subsecs(3))
    }
}
