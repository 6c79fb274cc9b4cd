//! Gets a runner ready for the start: k6 has its VUs, the clock is accurate enough, and setup() has run.

use std::future::pending;

use protocol::{Phase, Setup, StartPlan};
use tokio::time::timeout;

use crate::end::EndReason;
use crate::k6::ExecutionStatus;
use crate::runner::Runner;

impl Runner<'_> {
    /// Does everything that must be done before the test.
    pub async fn get_ready(&self) -> Result<(), EndReason> {
        let plan_arrival = self.wait_until(|messages| messages.plan.is_some());
        self.clock
            .wait_until_ready(plan_arrival, |reason| self.reporter.set_reason(reason))
            .await?;
        self.run_setup().await?;
        self.reporter.set_phase(Phase::Ready);
        Ok(())
    }

    /// Run this beside the wait for the start, which must not depend on it.
    pub async fn leave_setup_uncounted(&self) -> ! {
        if self.test.setup != Setup::K6 {
            self.numbers.leave_out_setup(self.k6.api()).await;
        }
        pending().await
    }

    /// Returns the start plan, which the scheduler publishes once enough runners are ready.
    pub async fn get_armed(&self) -> Result<StartPlan, EndReason> {
        let plan = self.wait_for_plan().await?;
        let offset = self.choose_offset(&plan);
        self.reporter.change(|report| report.offset = offset);
        // An armed runner knows its start time, and starts even if it can no longer reach the store.
        self.reporter.set_phase(Phase::Armed);
        Ok(plan)
    }

    /// Waits until k6 has created its VUs. k6 then stays paused until the start time.
    pub async fn wait_until_k6_is_paused(&self) -> Result<(), EndReason> {
        self.reporter.set_reason("k6 is creating its VUs");
        let limit = self.options.ready_timeout;
        let until_paused = self
            .k6
            .wait_for_status(|status| status == ExecutionStatus::PausedBeforeRun);
        if timeout(limit, until_paused).await.is_err() {
            return Err(EndReason::NotReady(limit));
        }
        self.numbers.learn_from_paused_k6(self.k6.api()).await;
        Ok(())
    }
}
