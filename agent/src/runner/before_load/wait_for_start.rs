//! Waits for the start plan, and resumes k6 at the start time.

use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, Utc};
use protocol::{LatePolicy, Published, StartPlan};
use rand::random_range;
use tokio::time::{Instant, sleep, timeout};

use crate::agent_options::RunOptions;
use crate::clock::ClockError;
use crate::end::EndReason;
use crate::runner::Runner;
use crate::trigger::{Trigger, check_start};

/// How long before the start time to measure the clock once more. The clock error grows from then on. Each runner picks
/// another moment, so that no request waits for the others at the server.
const LAST_MEASUREMENT_LEAD: Range<Duration> =
    Duration::from_millis(1500)..Duration::from_millis(2200);
/// That measurement ends at least this long before the start time, to leave time for connecting to k6.
const TIME_TO_CONNECT: Duration = Duration::from_millis(300);
/// The shortest time that this runner sleeps before it looks at the clock again.
const MIN_SLEEP: Duration = Duration::from_millis(250);

impl Runner<'_> {
    /// Waits for the start plan, and returns it as it applies to this runner.
    pub async fn wait_for_plan(&self) -> Result<StartPlan, EndReason> {
        let ready_since = Instant::now();
        let mut plan = self.adopt(self.wait_for_published_plan().await?);
        // The clock has an error, so `now` returns a range. `best_guess` is the likeliest time in it.
        let ready_at = self.clock.now()?.best_guess() - ready_since.elapsed();
        if is_for_this_runner_alone(plan.runners, plan.start_at, ready_at) {
            // There are no other runners that this one could be late for.
            plan.late_tolerance = Duration::MAX;
        }
        // The scheduler compares the runners' clocks, and lists those that contradict the others.
        let messages = self.messages.borrow();
        let runner = &self.options.runner;
        if plan.wrong_clocks.contains(runner) || messages.wrong_clock_of(runner).is_some() {
            return Err(ClockError::Contradicted.into());
        }
        end_if_not_needed(&messages, self.options)?;
        Ok(plan)
    }

    /// Fails if this runner can no longer take part in the test. Its setup() would then only disturb the others.
    pub fn end_if_too_late(&self) -> Result<(), EndReason> {
        let Some(published_plan) = self.messages.borrow().plan.clone() else {
            return Ok(());
        };
        let mut plan = self.adopt(published_plan);
        end_if_not_needed(&self.messages.borrow(), self.options)?;
        // The runner's offset is not chosen yet.
        plan.late_tolerance = plan.late_tolerance.saturating_add(plan.offsets.largest());
        check_start(&plan, &self.clock.now()?, self.clock.max_error())
    }

    /// Sets this runner's clock by the start plan, and returns the plan with this runner's own `--late`.
    fn adopt(&self, published_plan: StartPlan) -> StartPlan {
        self.clock.adopt(&published_plan);
        self.options.own_plan(published_plan)
    }

    /// Waits until the scheduler says that this runner must no longer start, although it has the start plan: its clock
    /// has turned out to be wrong, or the others have finished.
    async fn wait_until_start_is_called_off(&self) -> EndReason {
        let runner = &self.options.runner;
        let called_off = |messages: &Published| {
            if messages.wrong_clock_of(runner).is_some() {
                return Some(ClockError::Contradicted.into());
            }
            messages.is_over.then_some(EndReason::Over)
        };
        self.wait_for_message(called_off).await
    }

    async fn wait_for_published_plan(&self) -> Result<StartPlan, EndReason> {
        self.wait_for_scheduler(|messages| messages.plan.clone())
            .await
    }

    /// Waits until `find` finds something in the scheduler's messages. Gives up after `--deadline`, plus the time that
    /// the scheduler itself waits for runners, if it has published that.
    pub async fn wait_for_scheduler<T>(
        &self,
        find: impl Fn(&Published) -> Option<T>,
    ) -> Result<T, EndReason> {
        let deadline = self.options.deadline;
        if let Ok(found) = timeout(deadline, self.wait_for_message(&find)).await {
            return Ok(found);
        }
        // The scheduler may still be waiting for other runners, for up to `max_wait`. Do not give up before it does.
        let Some(max_wait) = self.messages.borrow().max_wait else {
            return Err(EndReason::NoPlan(deadline));
        };
        match timeout(max_wait, self.wait_for_message(&find)).await {
            Ok(found) => Ok(found),
            Err(_too_late) => Err(EndReason::NoPlan(deadline.saturating_add(max_wait))),
        }
    }

    /// How long after the start time this runner resumes k6, so that its arrivals fall between those of the others.
    pub fn choose_offset(&self, plan: &StartPlan) -> Duration {
        if let Some(offset) = plan.offsets.get(&self.options.runner) {
            return offset;
        }
        match self.test.arrivals(self.options).offset_range() {
            // The others interleave, but this runner became ready too late to get an offset. With a random one, at
            // least it does not keep the same beat as all other latecomers.
            Some(range) if !plan.offsets.is_empty() => range.mul_f64(random_range(0.0..1.0)),
            _ => Duration::ZERO,
        }
    }

    /// Measures the clock once more, and resumes k6 at the start time, plus this runner's offset.
    pub async fn resume_k6_at_start_time(&self, plan: StartPlan) -> Result<(), EndReason> {
        let measure_at = plan.start_at - random_range(LAST_MEASUREMENT_LEAD);
        tokio::select! {
            // If the time is up as well, the rules for late runners apply.
            biased;
            slept = self.sleep_until(measure_at) => slept?,
            end = self.wait_until_start_is_called_off() => return Err(end),
        }
        let time_left = self.time_until(plan.start_at - TIME_TO_CONNECT)?;
        self.clock.measure_before_start(time_left).await;
        let offset = self.reporter.offset();
        self.numbers
            .set_start(plan.start_at, &self.clock.now()?, offset);
        let resume_at = plan.start_at + offset;
        let trigger = Trigger {
            k6: self.k6.api().address,
            clock: self.clock.measurement()?,
            max_error: self.clock.max_error(),
            plan: StartPlan { start_at: resume_at, ..plan },
            spin: self.options.spin,
            marker: self.test.marker.clone(),
            is_marker_shared: self.options.is_store_shared(),
            requested_at: self.reporter.requested_at.clone(),
            resumed_at: self.reporter.resumed_at.clone(),
            confirmed_at: self.reporter.confirmed_at.clone(),
        };
        // The trigger waits out the remaining time on its own thread, and then resumes k6.
        trigger.fire().await
    }

    /// Sleeps until the clock shows `time`, or up to 250 ms longer.
    ///
    /// The system's clock for sleeping may run too slowly, and a new measurement may show that less time is left than
    /// expected. So this runner sleeps for only half of the remaining time, and then checks again.
    async fn sleep_until(&self, time: DateTime<Utc>) -> Result<(), EndReason> {
        loop {
            let left = self.time_until(time)?;
            if left.is_zero() {
                return Ok(());
            }
            // Without the added minimum, the sleeps would get ever shorter, and never reach `time`.
            sleep(left / 2 + MIN_SLEEP).await;
        }
    }

    /// How much time is left until `time`. Zero if that has passed.
    fn time_until(&self, time: DateTime<Utc>) -> Result<Duration, EndReason> {
        let left = time - self.clock.now()?.best_guess();
        // A negative time cannot be converted.
        Ok(left.to_std().unwrap_or(Duration::ZERO))
    }
}

/// `--late join` and `--late-tolerance` let a runner start during the others' test, but not after it. It may be the
/// replacement of a pod that has failed with that test.
pub fn end_if_not_needed(messages: &Published, options: &RunOptions) -> Result<(), EndReason> {
    let Some(plan) = &messages.plan else {
        return Ok(());
    };
    if plan.left_out.contains(&options.runner) {
        Err(EndReason::LeftOut)
    } else if !messages.is_load_over() {
        Ok(())
    } else if options.own_plan(plan.clone()).late == LatePolicy::Skip {
        Err(EndReason::Skipped)
    } else {
        Err(EndReason::Over)
    }
}

/// Whether the plan is for a single runner, and that runner is this one. It cannot be this one if it became ready
/// (`ready_at`) only after the start time.
fn is_for_this_runner_alone(
    runners: usize,
    start_at: DateTime<Utc>,
    ready_at: DateTime<Utc>,
) -> bool {
    runners == 1 && ready_at < start_at
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runner_that_was_ready_can_be_late_unless_it_is_alone() {
        let at = |second| DateTime::UNIX_EPOCH + Duration::from_secs(second);
        for (runners, ready_at, is_alone) in
            [(1, 9, true), (1, 11, false), (2, 9, false), (2, 11, false)]
        {
            assert_eq!(
                is_for_this_runner_alone(runners, at(10), at(ready_at)),
                is_alone,
                "{runners} {ready_at}"
            );
        }
    }
}
