//! Stops k6 if it still runs when its runner must end, for example after a signal. k6 then has the time set by
//! `--grace` to run teardown() and to write its summary.
//!
//! With `--setup once`, the scheduler chooses one runner to run teardown() for all, after the others have finished.

use nix::sys::signal::Signal;
use program::Signals;
use tokio::time::sleep;

use super::Runner;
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
        tokio::select! {
            k6_exit = self.stop_gracefully(end, process, signals) => return k6_exit,
            () = self.wait_until(|messages| messages.kill) => {}
            () = sleep(self.options.grace) => {}
        }
        self.k6.group.signal(Signal::SIGKILL);
        process.wait_for_end().await
    }

    /// Lets k6 run teardown() and write its summary, and waits for it to exit.
    async fn stop_gracefully(
        &self,
        end: &EndReason,
        process: &mut Process,
        signals: &mut Signals,
    ) -> K6Exit {
        if self.needs_teardown_without_load(end) {
            tokio::select! {
                // Stop k6 even if teardown() fails.
                _ = self.k6.api.tear_down() => {}
                // A user who sends a signal now does not want to wait for teardown().
                _ = signals.next() => {}
            }
            // With `--setup once`, setup()'s data was stored for the other runners. None of them will need it now.
            self.remove_setup_data().await;
        }

        // Leave k6 alone if it was already told to finish, because another signal would cut its summary short.
        let is_writing_summary = self.k6.is_finishing.get();
        if !is_writing_summary {
            match end {
                // k6 gets the user's signal, and exits as it would without an agent.
                EndReason::Signal(signal) if !self.is_chosen_for_teardown() => {
                    self.k6.group.signal(*signal)
                }
                // There was no signal, or this runner first has to run teardown() for all.
                _ => self.end_load(process, signals).await,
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

    /// Makes k6 stop the test, run teardown() for all if this runner was chosen for that, write its summary, and exit.
    async fn end_load(&self, process: &mut Process, signals: &mut Signals) {
        let has_answered = self.k6.api.stop().await;
        if !has_answered {
            // k6's API is not up while k6 still reads the script, so use a signal instead.
            self.k6.group.signal(Signal::SIGTERM);
            return;
        }
        tokio::select! {
            () = self.k6.wait_for_status(is_load_over) => {}
            // Without the flag `--linger`, k6 exits by itself after the test.
            _ = process.wait_for_end() => return,
        }
        // The last quarter of the grace period is left for the summary.
        let time_for_teardown = self.options.grace * 3 / 4;
        tokio::select! {
            () = self.run_teardown_for_all_if_chosen() => {}
            () = sleep(time_for_teardown) => {}
            // Keep reporting to the scheduler that this runner waits for the others. This returns only after an error.
            _ = self.reporter.keep_publishing(self.messages.clone()) => {}
            // A user who sends a signal now does not want to wait for teardown().
            _ = signals.next() => {}
        }
        // Tell k6 to write its summary and exit.
        self.k6.finish();
    }

    /// Whether the agent must request teardown(): setup() ran here, and no test follows after which k6 would run
    /// teardown().
    fn needs_teardown_without_load(&self, end: &EndReason) -> bool {
        let ran_setup_but_no_test = self.has_run_setup.get() && !self.has_started();
        if !ran_setup_but_no_test || !self.test.wants_teardown() {
            return false;
        }
        // If the other runners have setup()'s data, they can run the test without this one, and one of them then runs
        // teardown() for all. But they run no test if the run was aborted, or if no start time was published.
        let others_have_data = self.messages.borrow().setup_data.is_some();
        let others_run_no_test = matches!(end, EndReason::Aborted(_) | EndReason::NoPlan(_));
        !others_have_data || others_run_no_test
    }
}
