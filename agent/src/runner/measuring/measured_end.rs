//! What k6 has measured when it exits, and what that says about how the runner ended.

use std::collections::BTreeSet;
use std::env;
use std::time::Duration;

use measure::health::{Cgroup, cpu_use_of_k6};
use measure::metrics::TestTime;
use measure::{SteadyTime, TENTH_OF_SECOND};
use program::k6_command::NAMES_OF_ENV_FLAGS;
use program::steady_clock::steady_now;
use protocol::measurements::MadeWith;
use protocol::{Kind, Metric, ReportedNumbers, RunnerResult, StartPlan, Timeline, has_failed};
use tokio::time::Instant;

use super::Measuring;
use super::abort_on_fail::remove_thresholds_that_cannot_abort;
use super::results::{failed_thresholds, runner_result};
use crate::runner::final_numbers::{EndedLoad, FinalNumbers};

impl EndedLoad<'_> {
    fn time_since_start(&self) -> Option<Duration> {
        (steady_now() - self.resumed_at).to_std().ok()
    }

    fn test_time(&self, last_sample_at: Instant) -> TestTime {
        let seen_over_at = last_sample_at.min(self.ended_at.unwrap_or(last_sample_at));
        // The start is a UTC time and the end is an `Instant`, so compare how long ago each of them was.
        let time_since_start = self.time_since_start().unwrap_or_default();
        let seen_over_after = time_since_start.saturating_sub(seen_over_at.elapsed());
        TestTime {
            resumed_at: SteadyTime::from_date_time(self.resumed_at),
            seen_over_after: seen_over_after.as_secs_f64(),
        }
    }
}

impl Measuring<'_> {
    /// Call this once, after k6 exits. `load`: None if k6 was never resumed.
    pub fn finish(&self, load: Option<&EndedLoad>, plan: Option<&StartPlan>) -> FinalNumbers {
        let last_sample_at = self.samples.finish();
        let Some(load) = load else {
            return FinalNumbers::default();
        };
        let mut result = self.result(load, last_sample_at);
        let has_k6_missed = has_failed_threshold(&result);
        if !self.test.may_have_aborted(load.k6_exit) {
            judge_rates_with_setup_time(&mut result);
        }
        self.keep_metrics_for_own_summary(&result);
        let iterations = self.samples.metrics().iterations;
        let was_any_interrupted = self
            .samples
            .metrics()
            .scenarios
            .has_interrupted_iterations();
        let shortage_of_connections = self.samples.metrics().shortage_of_connections();
        let mut numbers = FinalNumbers {
            failed_aborting_thresholds: failed_aborting_thresholds(&result),
            agent_finds_failed_threshold: self.agent_finds_failed_threshold(&result),
            has_iterations: Some(iterations > 0 || was_any_interrupted),
            is_chosen_for_summary: self.is_chosen_for_summary(plan),
            has_k6_missed_wrongly: has_k6_missed && !has_failed_threshold(&result),
            shortage_of_connections,
            ..FinalNumbers::default()
        };
        let mut measured = self.lasting_numbers();
        // Compress the result, so that it fits into the report.
        match result.pack() {
            Ok(packed) => measured.result = Some(packed),
            Err(error) => numbers.packing_error = Some(format!("{error:#}")),
        }
        numbers.reported = ReportedNumbers::Measured(Box::new(measured));
        numbers
    }

    /// What k6 measured, in total and over time, and what the scheduler needs to show it.
    ///
    /// `last_sample_at`: when k6 had written its last samples.
    fn result(&self, load: &EndedLoad, last_sample_at: Instant) -> RunnerResult {
        let time = load.test_time(last_sample_at);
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
            scenario.planned = scenario.planned.map(|planned| planned * load.share_of_time);
        }
        result.load_shape = self.test.load_shape(self.options, &result.scenarios);
        let scenarios = self.test.script.load.scenarios.iter();
        result.functions = scenarios
            .filter_map(|scenario| Some((scenario.name.clone(), scenario.function.clone()?)))
            .collect();
        result.repeated_thresholds = self.test.repeated_thresholds(self.options);
        result.time_unit = script_options["summaryTimeUnit"]
            .as_str()
            .map(str::to_owned);
        if self.test.can_count_exceptions() {
            result.exceptions = load.k6_exit.exceptions;
        }
        if let Some(live) = &mut result.live {
            live.errors = load.k6_exit.logged_errors.clone();
            let over_time = &self.samples.metrics().over_time;
            for error in &mut live.errors.most_frequent {
                let first_at = SteadyTime::from_seconds_since_1970(error.first_at);
                error.first_at = over_time.seconds_after_start(first_at);
            }
            let Timeline { step, intervals, .. } = &mut live.timeline;
            for (time, count) in &load.k6_exit.exceptions_by_time {
                if let Some(second) = over_time.number_of_second(*time)
                    && let Some(interval) = intervals.get_mut(second as usize / *step)
                {
                    interval.exceptions += count;
                }
            }
        }
        result.thresholds_unknown = self.thresholds_unknown.borrow().clone();
        // The k6 version, the names of the `--env` variables, and the container's limits.
        result.made_with = Some(self.made_with());
        result.cpu_use = load.time_since_start().and_then(cpu_use_of_k6);
        // Despite its name, this field includes the time of teardown().
        result.setup_seconds = (load.setup_took + load.teardown_took).as_secs_f64();
        if !self.test.agent_runs_teardown() {
            let end_of_teardown = self.samples.metrics().scenarios.end_of_teardown(time);
            result.setup_seconds += (end_of_teardown - result.load_seconds()).max(0.0);
        }
        self.leave_out_skipped_part(load, &mut result);
        if self.options.settings.is_warm_up {
            remove_thresholds_that_cannot_abort(&mut result, &self.test.thresholds);
        }
        result
    }

    /// Applies `--skip-first` to what does not come from k6's samples.
    fn leave_out_skipped_part(&self, load: &EndedLoad, result: &mut RunnerResult) {
        let metrics = self.samples.metrics();
        let (Some(skipped), Some(judged)) = (self.options.settings.skipped(), &metrics.judged)
        else {
            return;
        };
        result.live.get_or_insert_default().timeline.skipped = skipped;
        // setup() ran before the cut, and teardown() after it.
        result.setup_seconds -= load.setup_took.as_secs_f64();
        let judged_exceptions = load
            .k6_exit
            .exceptions_by_time
            .range(judged.cut.truncated_to(TENTH_OF_SECOND)..);
        let exceptions: u64 = judged_exceptions.map(|(_, count)| count).sum();
        // An iteration that began before the cut may have thrown after it.
        let exceptions = exceptions.min(judged.metrics.iterations);
        result.exceptions = result.exceptions.map(|_of_whole_test| exceptions);
    }

    /// Whether the agent evaluates the thresholds instead of k6, and one of them failed or cannot be evaluated.
    fn agent_finds_failed_threshold(&self, result: &RunnerResult) -> bool {
        if !self.plan.agent_evaluates_thresholds {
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

    /// The k6 version, the variables and the CPU and memory limits that this runner uses. The result shows them.
    fn made_with(&self) -> MadeWith {
        let env_flags = self.test.command.values("env");
        // Keep only the name of each `--env NAME=VALUE`, because the value may be a secret.
        let mut variables: BTreeSet<_> = env_flags
            .iter()
            .map(|variable| variable.split('=').next().unwrap_or_default().to_owned())
            .collect();
        let passed = env::var(NAMES_OF_ENV_FLAGS).unwrap_or_default();
        variables.extend(passed.split_terminator(',').map(str::to_owned));
        let container = Cgroup::for_this_container();
        MadeWith {
            k6_version: self.test.script.k6_version.clone(),
            script: self.test.script.file_name.clone(),
            variables: variables.into_iter().collect(),
            cpu_limit: container.cpu_limit(),
            memory_limit: container.memory_limit(),
        }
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

/// Judges the Counters again, because k6 divides them only by the time of what it runs itself.
fn judge_rates_with_setup_time(result: &mut RunnerResult) {
    let seconds = result.seconds_of_counters();
    for metric in result.metrics.values_mut() {
        if let (Kind::Counter, Some(count)) = (metric.kind(), metric.get("count")) {
            let counter = Metric::counter(count, seconds);
            for (expression, is_failed) in &mut metric.thresholds {
                *is_failed = has_failed(expression, &counter);
            }
        }
    }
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
