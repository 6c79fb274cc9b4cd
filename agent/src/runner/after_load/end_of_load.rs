//! Tells the scheduler that this runner's load is over, long before its result may be ready. The other runners must not
//! go on after an abort, and teardown() waits for the load of all.

use std::future::pending;

use protocol::{ExitMeaning, Published, Report, exit};

use crate::end::EndReason;
use crate::k6::ExecutionStatus;
use crate::runner::Runner;

impl Runner<'_> {
    /// Reports that k6 has ended the load by itself with this `status`.
    pub async fn report_ended_load(&self, status: ExecutionStatus) {
        if let Some(end) = self.threshold_that_ended_load(status).await {
            self.report_stopped_load(&end, self.tears_down_after_load());
            return;
        }
        self.report_load(self.tears_down_after_load(), |report| {
            if status.has_failed() {
                report.end.failed_before_teardown = true;
                report.reason = Some("the script failed the test".to_owned());
            }
            // Neither a threshold nor the agent has interrupted k6, so the script has.
            if status == ExecutionStatus::Interrupted {
                report.end.exit_code = Some(exit::SCRIPT_ABORTED);
                report.reason = Some("the script aborted the test".to_owned());
            }
        });
    }

    /// Reports that this runner generates no more load because of `end`.
    pub fn report_stopped_load(&self, end: &EndReason, awaits_teardown: bool) {
        // The exit code of k6 is not known yet, and matters only after a signal.
        let meaning = ExitMeaning::from_code(end.exit_code(0));
        self.report_load(awaits_teardown, |report| {
            report.end.failed_before_teardown = meaning.is_failure();
            report.end.ended_by_threshold = matches!(end, EndReason::Threshold(_));
            report.reason = end.explanation();
            if matches!(end, EndReason::Overloaded) {
                report.end.exit_code = Some(exit::OVERLOADED);
            }
        });
    }

    fn report_load(&self, awaits_teardown: bool, add_reason: impl FnOnce(&mut Report)) {
        let concerns_anyone = awaits_teardown || self.has_others();
        if !concerns_anyone {
            return;
        }
        self.reporter.change(|report| {
            // The load may have ended before, for another reason.
            if !report.has_ended_load() {
                report.end.awaits_teardown = awaits_teardown;
                add_reason(report);
            }
        });
    }

    /// Returns if a threshold with abortOnFail ends the test before its start. A lingering k6 would still confirm the
    /// resume. A measuring agent keeps such thresholds from k6.
    pub async fn wait_for_abort_while_paused(&self) -> EndReason {
        let mut thresholds = self.test.thresholds.iter();
        if self.test.is_start_only && thresholds.any(|threshold| threshold.may_fail_before_load()) {
            let status = self.k6.wait_for_status(ExecutionStatus::has_started).await;
            // A setup() that is under way still needs its teardown().
            self.setup.wait_while_running().await;
            if !self.has_started()
                && let Some(end) = self.threshold_that_ended_load(status).await
            {
                return end;
            }
        }
        pending().await
    }

    /// Finds out why k6 ended its load early by itself, if a threshold with abortOnFail was the reason. k6 says so only
    /// when it exits.
    ///
    /// `status`: k6's status after the load.
    async fn threshold_that_ended_load(&self, status: ExecutionStatus) -> Option<EndReason> {
        if status != ExecutionStatus::Interrupted || !self.k6.api().has_failed_threshold().await {
            return None;
        }
        let aborting: Vec<_> = self
            .test
            .thresholds
            .iter()
            .filter(|threshold| threshold.aborts_after.is_some())
            .map(|threshold| format!("{} {}", threshold.selection.name, threshold.expression))
            .collect();
        if aborting.is_empty() {
            return None;
        }
        // The agent may have no samples, and they may lag behind k6's, or already pass again.
        let best_guess = aborting.join(" or ");
        let known = self.numbers.failed_aborting_thresholds(&self.reporter);
        Some(EndReason::Threshold(known.unwrap_or(best_guess)))
    }

    /// Why the scheduler wants this runner to stop. None if it does not.
    ///
    /// An abort that answers this k6's own failure does not count: k6 ends as it would without tminus.
    pub fn reason_to_abort(&self, messages: &Published) -> Option<String> {
        let is_left_alone = self.k6.has_failed() && !messages.kill;
        messages.abort.clone().filter(|_| !is_left_alone)
    }

    /// Whether other runners have started with this one.
    pub fn has_others(&self) -> bool {
        let messages = self.messages.borrow();
        messages.plan.as_ref().is_some_and(|plan| plan.runners > 1)
    }
}
