//! Stops k6 if it still runs when its runner must end, for example after a signal. k6 then runs teardown(), and
//! has the time set by `--grace` to write its summary. After a signal, `--grace` is all that it has for both.

use std::future::pending;

use nix::sys::signal::Signal;
use program::Signals;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use protocol::{ExitMeaning, Setup};

use super::Runner;
use super::after_load::run_teardown::OTHERS_STOP_TIMEOUT;
use crate::end::EndReason;
use crate::k6::{ExecutionStatus, K6Error, K6Exit, Process};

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
        let signal_count = watch::Sender::new(u32::from(matches!(end, EndReason::Signal(_))));
        if self.owes_teardown(end) {
            tokio::select! {
                () = self.stop_load_and_wait_for_others(end) => {}
                // Keep reporting that this runner waits. This returns only after an error.
                _ = self.reporter.keep_publishing(self.messages.clone()) => {}
                () = self.wait_until(|messages| messages.kill) => {}
                _ = signals.next() => signal_count.send_modify(|count| *count += 1),
                k6_exit = process.wait_for_end() => return k6_exit,
            }
        }
        if matches!(end, EndReason::Threshold(_) | EndReason::Overloaded) {
            // This also stops the other runners, which must not wait for k6's summary.
            let awaits_teardown = false;
            self.report_stopped_load(end, awaits_teardown);
        }
        let following_teardown = self.k6.follow_teardown(|news| self.reporter.add_news(news));
        let why_killed = tokio::select! {
            k6_exit = self.stop_gracefully(end, process, signals, &signal_count) => return k6_exit,
            never = self.keep_reporting() => match never {},
            never = following_teardown, if !self.test.agent_runs_teardown() => match never {},
            () = self.wait_until(|messages| messages.kill) => "k6 was killed, because tminus was stopped twice",
            () = self.wait_out_grace(end, &signal_count) => "k6 was killed, because it did not stop within --grace",
        };
        self.k6.signal(Signal::SIGKILL);
        let mut k6_exit = process.wait_for_end().await;
        *k6_exit.error = K6Error::of_k6(why_killed);
        k6_exit
    }

    async fn wait_out_grace(&self, end: &EndReason, signal_count: &watch::Sender<u32>) {
        let grace = self.options.grace;
        // Kubernetes kills the pod soon after its signal, and the result has to be reported before that.
        let after_signal = async {
            let _ = signal_count.subscribe().wait_for(|count| *count > 0).await;
            sleep(grace).await;
        };
        let after_teardown = async {
            tokio::select! {
                () = self.numbers.wait_out(grace) => return,
                // A hung k6 has had the time for teardown() already.
                () = self.reporter.wait_until(|report| report.end.is_in_teardown), if !end.is_hang() => {}
            }
            let torn_down = self
                .reporter
                .wait_until(|report| !report.end.is_in_teardown);
            let _ = timeout(self.test.longest_teardown(), torn_down).await;
            self.numbers.wait_out(grace).await;
        };
        tokio::select! {
            () = after_signal => {}
            () = after_teardown => {}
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
        let is_urgent = matches!(end, EndReason::Signal(_) | EndReason::Store(_)) || end.is_hang();
        tokio::select! {
            () = stopping => {}
            () = self.wait_for_others() => {}
            () = sleep(OTHERS_STOP_TIMEOUT), if is_urgent => {}
        }
    }

    /// Lets k6 run teardown() and write its summary, and waits for it to exit.
    async fn stop_gracefully(
        &self,
        end: &EndReason,
        process: &mut Process,
        signals: &mut Signals,
        signal_count: &watch::Sender<u32>,
    ) -> K6Exit {
        if self.owes_teardown(end) {
            let tearing_down = async {
                // The wait for the others may have ended before k6 had stopped.
                self.stop_load().await;
                self.run_teardown().await;
            };
            tokio::select! {
                () = tearing_down => {}
                _signal = next_repeated_signal(signals, signal_count) => {}
            }
        }

        let ending = async {
            // Leave k6 alone if it was already told to finish, because another signal would cut its summary short.
            let is_writing_summary = self.k6.is_finishing();
            if !is_writing_summary {
                match end {
                    // k6 gets the user's signal, and exits as it would without an agent.
                    EndReason::Signal(signal) => self.k6.signal(*signal),
                    // k6 would write a summary without data, which a script may upload over that of the real test.
                    EndReason::Late(_)
                    | EndReason::Skipped
                    | EndReason::Over
                    | EndReason::LeftOut => {
                        self.k6.signal(Signal::SIGKILL);
                    }
                    _ => self.end_load(end, process).await,
                }
            }
            process.wait_for_end().await
        };
        let passing_signals_on = async {
            loop {
                self.k6
                    .signal(next_repeated_signal(signals, signal_count).await);
            }
        };
        let k6_exit: K6Exit = tokio::select! {
            k6_exit = ending => k6_exit,
            never = passing_signals_on => never,
        };
        let was_cut_short = *signal_count.borrow() > 1
            || ExitMeaning::from_code(k6_exit.code) == ExitMeaning::Killed;
        if !self.test.agent_runs_teardown() && !was_cut_short {
            // k6 may have exited too soon after its teardown() for its status to show that.
            self.reporter.set_in_teardown(false);
        }
        k6_exit
    }

    async fn stop_load(&self) {
        if self.has_started() {
            self.k6.stop_load(|news| self.reporter.add_news(news)).await;
        }
    }

    /// Makes k6 stop the test, write its summary, and exit.
    async fn end_load(&self, end: &EndReason, process: &mut Process) {
        let has_answered = self.k6.api().stop().await;
        if !has_answered {
            // A k6 that has just finished by itself would die of a signal, and fail a healthy test.
            let has_finished_in_time =
                matches!(end, EndReason::TimeOver) && self.k6.api().is_closed().await;
            if !has_finished_in_time {
                // k6's API is not up while k6 still reads the script, so use a signal instead.
                self.k6.signal(Signal::SIGTERM);
            }
            return;
        }
        tokio::select! {
            _ = self.k6.wait_for_status(ExecutionStatus::has_ended) => self.k6.finish(),
            // Without the flag `--linger`, k6 exits by itself after the test.
            _ = process.wait_for_end() => {}
        }
    }

    /// Whether the agent still has to run teardown(), because k6 will not.
    fn owes_teardown(&self, end: &EndReason) -> bool {
        if self.has_started() {
            return self.tears_down_after_load() && !self.k6.is_finishing();
        }
        // There was no test here, but setup() may have run.
        if !self.setup.has_run_here() {
            return false;
        }
        // If the other runners have setup()'s data, they can run the test without this one, and one of them then runs
        // teardown() for all. But they run no test if the run was aborted, or if no start time was published.
        let others_have_data = self.messages.borrow().setup_data.is_some();
        let others_run_no_test =
            matches!(end, EndReason::Aborted(_) | EndReason::Threshold(_) | EndReason::NoPlan(_));
        let has_something_to_do = self.test.script.has_teardown || self.test.setup == Setup::Once;
        has_something_to_do && (!others_have_data || others_run_no_test)
    }
}

/// As in k6, only a second signal means that the user waits neither for teardown() nor for the summary.
async fn next_repeated_signal(signals: &mut Signals, count: &watch::Sender<u32>) -> Signal {
    loop {
        let signal = signals.next().await;
        count.send_modify(|count| *count += 1);
        if *count.borrow() > 1 {
            return signal;
        }
    }
}
