//! Stops k6 if it still runs when its runner must end, for example after a signal. k6 then has the time set by
//! `--grace` to run teardown() and to write its summary.

use std::convert::Infallible;
use std::future::pending;

use nix::sys::signal::Signal;
use program::Signals;
use tokio::time::sleep;

use protocol::Setup;

use super::Runner;
use super::after_load::run_teardown::OTHERS_STOP_WITHIN;
use crate::end::EndReason;
use crate::k6::api::is_load_over;
use crate::k6::{K6Exit, Process};

impl Runner<'_> {
    /// Stops k6 gracefully. Kills it if that takes longer than `--grace`, or if the scheduler tells the runners to
    /// kill k6.
    ///
    /// `end`: why the runner ends.
    pub(super) async fn stop_k6(
        &self,
        end: &EndReason,
        process: &mut Process,
        signals: &mut Signals,
    ) -> K6Exit {
        if self.owes_teardown(end) {
            tokio::select! {
                () = self.stop_load_and_wait_for_others(end) => {}
                // Keep reporting that this runner waits. This returns only after an error.
                _ = self.reporter.keep_publishing(self.messages.clone()) => {}
                () = self.wait_until(|messages| messages.kill) => {}
                _ = signals.next() => {}
                k6_exit = process.wait_for_end() => return k6_exit,
            }
        }
        tokio::select! {
            k6_exit = self.stop_gracefully(end, process, signals) => return k6_exit,
            never = self.tell_others_to_stop(end) => match never {},
            () = self.wait_until(|messages| messages.kill) => {}
            () = self.wait_out_grace(end) => {}
        }
        self.k6.group.signal(Signal::SIGKILL);
        process.wait_for_end().await
    }

    /// If `end` also stops the other runners, reports it now, because k6's summary may take long.
    async fn tell_others_to_stop(&self, end: &EndReason) -> Infallible {
        if matches!(end, EndReason::Threshold(_) | EndReason::Overloaded) {
            let awaits_teardown = false;
            self.report_stopped_load(end, awaits_teardown);
            // This returns only after an error, which the last report will meet too.
            self.reporter.keep_publishing(self.messages.clone()).await;
        }
        pending().await
    }

    async fn wait_out_grace(&self, end: &EndReason) {
        match end {
            // Kubernetes kills the pod soon after its signal, and the result has to be reported before that.
            EndReason::Signal(_) => sleep(self.options.grace).await,
            _ => {
                self.sleep_except_while_catching_up(self.options.grace)
                    .await
            }
        }
    }

    /// Ends this runner's load, and waits until that of the others is over, as far as `end` leaves time for it.
    async fn stop_load_and_wait_for_others(&self, end: &EndReason) {
        let stopping = async {
            self.stop_load().await;
            let awaits_teardown = true;
            self.report_stopped_load(end, awaits_teardown);
            pending().await
        };
        // After a signal, the pod is about to be killed. Without the store, no announcement can arrive. And a hung k6
        // is unlikely to run teardown() at all.
        let is_urgent =
            matches!(end, EndReason::Signal(_) | EndReason::Store(_) | EndReason::Hung(_));
        tokio::select! {
            () = stopping => {}
            () = self.wait_for_others() => {}
            () = sleep(OTHERS_STOP_WITHIN), if is_urgent => {}
        }
    }

    /// Lets k6 run teardown() and write its summary, and waits for it to exit.
    async fn stop_gracefully(
        &self,
        end: &EndReason,
        process: &mut Process,
        signals: &mut Signals,
    ) -> K6Exit {
        if self.owes_teardown(end) {
            let tearing_down = async {
                // The wait for the others may have ended before k6 had stopped.
                self.stop_load().await;
                self.run_teardown().await;
            };
            tokio::select! {
                () = tearing_down => {}
                // A user who sends a signal now does not want to wait for teardown().
                _ = signals.next() => {}
            }
        }

        // Leave k6 alone if it was already told to finish, because another signal would cut its summary short.
        let is_writing_summary = self.k6.is_finishing.get();
        if !is_writing_summary {
            match end {
                // k6 gets the user's signal, and exits as it would without an agent.
                EndReason::Signal(signal) => self.k6.group.signal(*signal),
                _ => self.end_load(process).await,
            }
        }

        loop {
            tokio::select! {
                k6_exit = process.wait_for_end() => return k6_exit,
                // Pass further signals on, because a second one makes k6 exit at once, without its summary.
                signal = signals.next() => self.k6.group.signal(signal),
            }
        }
    }

    async fn stop_load(&self) {
        if self.has_started() && self.k6.api.stop().await {
            self.k6.wait_for_status(is_load_over).await;
        }
    }

    /// Makes k6 stop the test, write its summary, and exit.
    async fn end_load(&self, process: &mut Process) {
        let has_answered = self.k6.api.stop().await;
        if !has_answered {
            // k6's API is not up while k6 still reads the script, so use a signal instead.
            self.k6.group.signal(Signal::SIGTERM);
            return;
        }
        tokio::select! {
            _ = self.k6.wait_for_status(is_load_over) => self.finish_k6(),
            // Without the flag `--linger`, k6 exits by itself after the test.
            _ = process.wait_for_end() => {}
        }
    }

    /// Whether the agent still has to run teardown(), because k6 will not.
    fn owes_teardown(&self, end: &EndReason) -> bool {
        if self.has_started() {
            return self.tears_down_after_load() && !self.k6.is_finishing.get();
        }
        // There was no test here, but setup() may have run.
        if !self.has_run_setup.get() {
            return false;
        }
        // If the other runners have setup()'s data, they can run the test without this one, and one of them then runs
        // teardown() for all. But they run no test if the run was aborted, or if no start time was published.
        let others_have_data = self.messages.borrow().setup_data.is_some();
        let others_run_no_test = matches!(end, EndReason::Aborted(_) | EndReason::NoPlan(_));
        let has_something_to_do = self.test.script.has_teardown || self.test.setup == Setup::Once;
        has_something_to_do && (!others_have_data || others_run_no_test)
    }
}
