//! After k6 exits, the runner sends its last status report to the scheduler, with the test's result. This module
//! creates that report.

use std::time::Duration;

use measure::SteadyTime;
use nix::sys::signal::Signal;
use program::Signals;
use protocol::{EndedK6, ExitMeaning, LoggedErrors, Report, exit};
use tokio::time::sleep;
use tracing::{info, warn};

use super::wait_for_verdict::is_behind_script;
use crate::end::EndReason;
use crate::end::decision::{End, EndFacts, decide_end};
use crate::k6::K6Exit;
use crate::runner::Runner;
use crate::runner::final_numbers::{EndedLoad, FinalNumbers};
use crate::runner::load_test::CollectedFiles;

/// How long to try to publish the last report after the test. The API server may be unreachable at that moment.
const TIMEOUT_AFTER_TEST: Duration = Duration::from_mins(2);
/// How long to try to publish the last report of a runner that was stopped. If Kubernetes stopped the pod, it kills it
/// after 30 s, of which k6 may have used 20 s (`--grace`).
const TIMEOUT_AFTER_STOP: Duration = Duration::from_secs(5);

impl Runner<'_> {
    /// Reports to the scheduler how this runner ended, with its result.
    ///
    /// [`EndFacts`] explains the arguments.
    pub async fn report_end(
        &self,
        cause: EndReason,
        k6_exit: K6Exit,
        has_k6_died: bool,
        signals: &mut Signals,
    ) -> EndedK6 {
        let numbers = self.finish_numbers(&k6_exit, signals).await;
        self.resources
            .set_shortage_of_connections(numbers.shortage_of_connections);
        let is_aborted_by_k6 = k6_exit.code == exit::THRESHOLDS && k6_exit.ended_by_threshold;
        let End { reason: end, exit_code, mut reason_in_report, k6_error } = decide_end(EndFacts {
            cause,
            k6_exit,
            has_k6_died,
            has_k6_failed: self.k6.has_failed(),
            teardown: self.teardown.end(),
            ignores_missed_thresholds: self.options.settings.is_warm_up
                || numbers.has_k6_missed_wrongly,
            reads_log: self.test.reads_log(),
            failed_aborting_thresholds: numbers.failed_aborting_thresholds,
            agent_finds_failed_threshold: numbers.agent_finds_failed_threshold,
        });
        let meaning = ExitMeaning::from_code(exit_code);
        end.log_reason(&k6_error, &self.options.termination_log);
        info!("exit code {exit_code}");
        let files = self.collect_files();
        let signal = match &end {
            // The pod is about to be killed, so the result comes first.
            EndReason::Signal(signal) => Some(*signal),
            _ => self.summarize_before_report(&end, files, signals).await,
        };
        let ended = EndedK6 {
            own_code: exit_code,
            is_behind_script: is_behind_script(self.options),
            is_warm_up: self.options.settings.is_warm_up,
            has_sent_result: false,
            has_got_signal: signal.is_some(),
        };

        if let Some(error) = numbers.packing_error {
            warn!("{error}");
            // The report has only one reason. If the runner failed, that is more important than this error.
            if meaning == ExitMeaning::Passed {
                reason_in_report = Some(error);
            }
        }

        // One runner calls the script's handleSummary() for the whole test, and needs the metrics of all for that.
        let awaits_merged_metrics =
            numbers.reported.result().is_some() && numbers.is_chosen_for_summary;
        let add_end = |report: &mut Report| {
            report.end.exit_code = Some(exit_code);
            report.reason = reason_in_report;
            report.end.error_of_script = k6_error.of_script;
            report.end.ended_by_threshold =
                is_aborted_by_k6 || matches!(end, EndReason::Threshold(_));
            report.end.has_setup_failed = self.has_setup_failed(&end, numbers.has_iterations);
            report.end.awaits_metrics = awaits_merged_metrics;
            report.numbers = numbers.reported;
        };
        // If nothing stopped the runner from outside, there is time to wait for the API server.
        let has_ended_by_itself = matches!(
            end,
            EndReason::K6Exited(_)
                | EndReason::Threshold(_)
                | EndReason::FailedThresholds
                | EndReason::Overloaded
        );
        let timeout = if has_ended_by_itself {
            TIMEOUT_AFTER_TEST
        } else {
            TIMEOUT_AFTER_STOP
        };
        let has_sent_result = self.reporter.publish_end(add_end, timeout).await;
        EndedK6 { has_sent_result, ..ended }
    }

    async fn finish_numbers(&self, k6_exit: &K6Exit, signals: &mut Signals) -> FinalNumbers {
        if self.has_started() {
            tokio::select! {
                biased;
                () = self.numbers.learn_from_script() => {}
                // Keep reporting meanwhile: the script may take long to load, and a silent runner counts as lost.
                _error = self.reporter.keep_publishing(self.messages.clone()) => {}
                _signal = signals.next() => {}
            }
        }
        let load = self
            .reporter
            .requested_at
            .get()
            .map(|requested_at| EndedLoad {
                k6_exit,
                resumed_at: *requested_at,
                ended_at: self.k6.load_ended_at(),
                share_of_time: self.share_of_time(),
                setup_took: self.setup.took().unwrap_or_default(),
                teardown_took: self.teardown.took(),
            });
        let logged_errors = self.with_times_after_start(k6_exit.logged_errors.clone());
        let messages = self.messages.borrow();
        self.numbers.finish(
            self.test,
            self.options,
            load.as_ref(),
            logged_errors,
            messages.plan.as_ref(),
        )
    }

    /// Writes this runner's own summary before its last report, as k6 does in a short test, and sends its `files`, because
    /// both may be fetched as soon as the result is there. Returns a signal that has cut this short.
    async fn summarize_before_report(
        &self,
        end: &EndReason,
        files: CollectedFiles,
        signals: &mut Signals,
    ) -> Option<Signal> {
        let summarizing = async {
            self.numbers.summarize_own_metrics(&self.setup.data()).await;
            self.send_files(files).await;
        };
        tokio::select! {
            biased;
            () = summarizing => None,
            never = self.keep_reporting() => match never {},
            () = sleep(self.options.grace), if matches!(end, EndReason::Aborted(_)) => None,
            () = self.wait_until(|messages| messages.kill) => None,
            signal = signals.next() => Some(signal),
        }
    }

    /// If k6 was never resumed, all errors come before the start.
    fn with_times_after_start(&self, mut errors: LoggedErrors) -> LoggedErrors {
        let resumed_at = self.reporter.resumed_at.get();
        let start = resumed_at
            .map_or_else(SteadyTime::now, |at| SteadyTime::from_date_time(at.steady_time));
        for error in &mut errors.most_frequent {
            error.first_at -= start.to_seconds_since_1970();
        }
        errors
    }

    /// `has_iterations`: None if that is unknown.
    fn has_setup_failed(&self, end: &EndReason, has_iterations: Option<bool>) -> bool {
        let EndReason::K6Exited(K6Exit { code, .. }) = end else {
            return matches!(end, EndReason::Setup(_));
        };
        // k6 has the same codes for a failure after setup().
        let has_function_failed =
            matches!(*code, exit::SCRIPT_THREW | exit::SCRIPT_ABORTED | exit::K6_FAILED);
        let was_past_setup = has_iterations.unwrap_or(self.k6.was_seen_past_setup());
        self.test.k6_runs_setup()
            && (*code == exit::SETUP_TIMED_OUT || (has_function_failed && !was_past_setup))
    }
}
