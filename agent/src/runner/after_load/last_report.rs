//! After k6 exits, the runner sends its last status report to the scheduler, with the test's result. This module
//! creates that report.

use std::time::Duration;

use measure::health::cpu_use_of_k6;
use measure::metrics::TestTime;
use measure::{SteadyTime, TENTH_OF_SECOND};
use program::Signals;
use protocol::measurements::PlannedLoad;
use protocol::{EndedK6, ExitMeaning, Report, RunnerResult, Timeline, exit};
use tokio::time::Instant;
use tracing::{info, warn};

use super::wait_for_verdict::is_behind_script;
use crate::end::EndReason;
use crate::end::decision::{End, EndFacts, decide_end};
use crate::k6::K6Exit;
use crate::k6::results::{failed_thresholds, runner_result};
use crate::runner::Runner;
use crate::runner::during_load::abort_on_fail::remove_thresholds_that_cannot_abort;

/// How long to try to publish the last report after the test. The API server may be unreachable at that moment.
const TIMEOUT_AFTER_TEST: Duration = Duration::from_secs(120);
/// How long to try to publish the last report of a runner that was stopped. If Kubernetes stopped the pod, it kills it
/// after 30 s, of which k6 may have used 20 s (`--grace`).
const TIMEOUT_AFTER_STOP: Duration = Duration::from_secs(5);

impl Runner<'_> {
    /// Reports to the scheduler how this runner ended, with its result.
    ///
    /// [`EndFacts`] explains the arguments.
    pub async fn report_end(
        &self,
        trigger: EndReason,
        k6_exit: K6Exit,
        has_k6_died: bool,
        signals: &mut Signals,
    ) -> EndedK6 {
        let last_sample_at = self.samples.finish();
        // There is no result if there was no test.
        let result = self
            .has_started()
            .then(|| self.result(&k6_exit, last_sample_at));
        if let Some(result) = &result {
            self.keep_metrics_for_own_summary(result);
        }
        let End { reason: end, exit_code, mut reason_in_report, k6_errors } =
            decide_end(EndFacts {
                trigger,
                k6_exit,
                has_k6_died,
                has_k6_failed: self.has_k6_failed.get(),
                teardown: self.teardown.end(),
                reads_log: self.test.reads_log(),
                failed_aborting_thresholds: result
                    .as_ref()
                    .map(failed_aborting_thresholds)
                    .unwrap_or_default(),
                agent_finds_failed_threshold: result
                    .as_ref()
                    .is_some_and(|result| self.agent_finds_failed_threshold(result)),
            });
        let meaning = ExitMeaning::of(exit_code);
        end.log_reason(&k6_errors, &self.options.termination_log);
        info!("exit code {exit_code}");
        let signal = self.summarize_before_report(&end, signals).await;
        let ended = EndedK6 {
            own_code: exit_code,
            is_behind_script: is_behind_script(self.options),
            is_warm_up: self.options.settings.is_warm_up,
            is_independent: self.options.settings.script.is_some()
                && self.test.thresholds.is_empty(),
            has_sent_result: false,
            has_got_signal: signal.is_some(),
        };
        let awaits_verdict = signal.is_none() && ended.needs_verdict(&self.messages.borrow());

        // Compress the result, so that it fits into the report.
        let mut packed_result = None;
        match result.map(RunnerResult::pack) {
            Some(Ok(packed)) => packed_result = Some(packed),
            Some(Err(error)) => {
                warn!("{error:#}");
                // The report has only one reason. If the runner failed, that is more important than this error.
                if meaning == ExitMeaning::Passed {
                    reason_in_report = Some(format!("{error:#}"));
                }
            }
            None => {}
        }

        // One runner calls the script's handleSummary() for the whole test, and needs the metrics of all for that.
        let awaits_merged_metrics = packed_result.is_some() && self.is_chosen_for_summary();
        let add_end = |report: &mut Report| {
            report.end.exit_code = Some(exit_code);
            report.reason = reason_in_report;
            report.end.ended_by_threshold = Some(matches!(end, EndReason::Threshold(_)));
            report.end.has_setup_failed = self.has_setup_failed(&end, exit_code);
            report.end.awaits_metrics = awaits_merged_metrics;
            report.end.awaits_verdict = awaits_verdict;
            report.result = packed_result;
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

    fn has_setup_failed(&self, end: &EndReason, exit_code: u8) -> bool {
        // k6 does not say that its own setup() failed, but an exception in an iteration would not make it exit.
        let has_failed_in_k6 = self.test.k6_runs_setup()
            && self.has_started()
            && matches!(exit_code, exit::SCRIPT_THREW | exit::SETUP_TIMED_OUT)
            && self.samples.metrics().iterations == 0;
        has_failed_in_k6 || matches!(end, EndReason::Setup(_))
    }

    /// What k6 measured, in total and over time, and what the scheduler needs to show it.
    ///
    /// `last_sample_at`: when k6 had written its last samples.
    fn result(&self, k6_exit: &K6Exit, last_sample_at: Instant) -> RunnerResult {
        let time = self.test_time(last_sample_at);
        let script_options = &self.test.script.options;
        let mut result = runner_result(
            &mut self.samples.metrics(),
            &self.known_metrics.borrow(),
            &self.test.thresholds,
            script_options,
            time,
        );
        for scenario in result.scenarios.values_mut() {
            // A runner that started after the others (`--late join`) stops with them, and so completes less.
            scenario.planned = scenario
                .planned
                .map(|planned| planned * self.share_of_time());
        }
        result.planned = PlannedLoad::of(&result.scenarios);
        result.load_shape = self.test.load_shape(self.options, &result.scenarios);
        result.repeated_thresholds = self.test.repeated_thresholds(self.options);
        result.time_unit = script_options["summaryTimeUnit"]
            .as_str()
            .map(str::to_owned);
        if self.can_count_exceptions() {
            result.exceptions = k6_exit.exceptions;
        }
        if let Some(live) = &mut result.live {
            live.errors = k6_exit.logged_errors.clone();
            let over_time = &self.samples.metrics().over_time;
            for error in &mut live.errors.most_frequent {
                let first_at = SteadyTime::from_seconds_since_1970(error.first_at);
                error.first_at = over_time.seconds_after_start(first_at);
            }
            let Timeline { step, intervals, .. } = &mut live.timeline;
            for (time, count) in &k6_exit.exceptions_by_time {
                if let Some(second) = over_time.number_of_second(*time)
                    && let Some(interval) = intervals.get_mut(second as usize / *step)
                {
                    interval.exceptions += count;
                }
            }
        }
        result.thresholds_unknown = self.reporter.thresholds_unknown();
        // The k6 version, the names of the `--env` variables, and the container's limits.
        result.made_with = Some(self.test.made_with());
        result.cpu_use = self.time_since_start().and_then(cpu_use_of_k6);
        // Despite its name, this field includes the time of teardown().
        result.setup_seconds = (self.setup_took.get() + self.teardown.took()).as_secs_f64();
        if !self.test.agent_runs_teardown() {
            let end_of_teardown = self.samples.metrics().scenarios.end_of_teardown(time);
            result.setup_seconds += (end_of_teardown - result.load_seconds()).max(0.0);
        }
        self.leave_out_skipped_part(&mut result, k6_exit);
        if self.options.settings.is_warm_up {
            remove_thresholds_that_cannot_abort(&mut result, &self.test.thresholds);
        }
        result
    }

    /// Applies `--skip-first` to what does not come from k6's samples.
    fn leave_out_skipped_part(&self, result: &mut RunnerResult, k6_exit: &K6Exit) {
        let metrics = self.samples.metrics();
        let (Some(skipped), Some(judged)) = (self.options.settings.skipped(), &metrics.judged)
        else {
            return;
        };
        result.live.get_or_insert_default().timeline.skipped = skipped;
        // setup() ran before the cut, and teardown() after it.
        result.setup_seconds -= self.setup_took.get().as_secs_f64();
        let judged_exceptions = k6_exit
            .exceptions_by_time
            .range(judged.cut.truncated_to(TENTH_OF_SECOND)..);
        let exceptions: u64 = judged_exceptions.map(|(_, count)| count).sum();
        // An iteration that began before the cut may have thrown after it.
        let exceptions = exceptions.min(judged.metrics.iterations);
        result.exceptions = result.exceptions.map(|_of_whole_test| exceptions);
    }

    fn test_time(&self, last_sample_at: Instant) -> TestTime {
        let resumed_at = self.reporter.resumed_at.get().map(|at| at.steady_time);
        let seen_over_at = last_sample_at.min(*self.load_ended_at.get().unwrap_or(&last_sample_at));
        // The start is a UTC time and the end is an `Instant`, so compare how long ago each of them was.
        let time_since_start = self.time_since_start().unwrap_or_default();
        let seen_over_after = time_since_start.saturating_sub(seen_over_at.elapsed());
        TestTime {
            resumed_at: resumed_at.map_or(SteadyTime::EPOCH, SteadyTime::from_date_time),
            seen_over_after: seen_over_after.as_secs_f64(),
        }
    }

    /// Whether the agent evaluates the thresholds instead of k6, and one of them failed or cannot be evaluated.
    fn agent_finds_failed_threshold(&self, result: &RunnerResult) -> bool {
        if !self.test.agent_evaluates_thresholds {
            return false;
        }
        has_failed_threshold(result)
            || self.has_failed_threshold_on_infinity(result)
            || result
                .missing_metrics
                .iter()
                .any(|metric| result.is_type_unknown(metric))
    }

    /// Whether a threshold failed on a metric that is missing in the result, because one of its samples is `Infinity`.
    fn has_failed_threshold_on_infinity(&self, result: &RunnerResult) -> bool {
        let thresholds = self.test.thresholds.iter();
        let not_in_result = thresholds
            .filter(|threshold| result.missing_metrics.contains(&threshold.selection.name));
        let load_took = Duration::from_secs_f64(result.load_seconds());
        // Unlike the result, the agent's own totals of the samples still contain these metrics.
        let metrics = self.samples.metrics();
        let known_metrics = self.known_metrics.borrow();
        let failed = failed_thresholds(not_in_result, &metrics, &known_metrics, load_took);
        !failed.is_empty()
    }

    /// Whether the agent can count the exceptions in k6's log: it reads the log, and can recognize them there.
    fn can_count_exceptions(&self) -> bool {
        // With the log format `raw`, an exception looks like a message from the script.
        let has_only_messages = self.test.command.setting("log-format").as_deref() == Some("raw");
        self.test.reads_log() && !has_only_messages
    }
}

/// The thresholds with abortOnFail that fail for this runner's samples, such as `checks rate>0.9`.
fn failed_aborting_thresholds(result: &RunnerResult) -> Vec<String> {
    let mut failed = Vec::new();
    for (metric, expressions) in &result.aborting_thresholds {
        for expression in expressions {
            let of_metric = result.metrics.get(metric);
            if of_metric.is_some_and(|metric| metric.thresholds.get(expression) == Some(&true)) {
                failed.push(format!("{metric} {expression}"));
            }
        }
    }
    failed
}

/// Whether a threshold failed according to this runner's samples.
fn has_failed_threshold(result: &RunnerResult) -> bool {
    for metric in result.metrics.values() {
        if metric.thresholds.values().any(|has_failed| *has_failed) {
            return true;
        }
    }
    false
}
