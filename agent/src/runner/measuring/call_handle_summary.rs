//! Each k6 process calls the script's handleSummary() with its own metrics only. So when all runners have finished, one
//! of them calls it again, with the metrics of all. The scheduler chooses that runner.
//!
//! In a long test, k6 does not call the function at all, so each agent first calls it with its own runner's metrics.

use std::io::{self, Write};
use std::pin::pin;
use std::time::Duration;

use anyhow::Result;
use nix::sys::signal::Signal;
use program::Signals;
use protocol::measurements::inflate;
use protocol::store::{DataKey, DataOf};
use protocol::{EndedK6, Published, Report, RunnerResult, ScriptSummary};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Measuring;
use super::own_metrics::metrics_for_script;
use crate::end::EndReason;
use crate::k6::named_files::name_in_files;
use crate::k6::script::script_facts::with_variables;
use crate::k6::summary_export::users_export;
use crate::k6::whole_test::{self, SummaryOf, WholeTest};
use crate::runner::Runner;
use crate::runner::after_load::wait_for_verdict::wait_for_return;

/// How long to wait for the other runners' work after the test, such as teardown(). Without this timeout, the Job would
/// never end if the scheduler was killed.
const OTHERS_FINISH_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the merged metrics once the run has ended or was aborted. This leaves enough time for aborted
/// runners to stop k6 and report their results.
const METRICS_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of the metrics of all runners, in bytes. Most are about 10 kB.
const MAX_METRICS_BYTES: u64 = 10 << 20;
/// How long to try to report to the scheduler that handleSummary() has finished.
const REPORT_TIMEOUT: Duration = Duration::from_secs(20);
/// The same for a runner that leaves without that call, perhaps after a signal.
const DECLINE_TIMEOUT: Duration = Duration::from_secs(2);

impl Measuring<'_> {
    /// Returns the agent's exit code. Call this after the last report.
    pub async fn summarize_and_return(
        &self,
        runner: &Runner<'_>,
        ended: EndedK6,
        signals: &mut Signals,
    ) -> u8 {
        let exit_code = tokio::select! {
            exit_code = self.summarize_until_return(runner, ended) => exit_code,
            // Kubernetes kills the pod soon after a signal.
            _signal = signals.next() => {
                wait_for_return(EndedK6 { has_got_signal: true, ..ended }, runner.messages.clone()).await
            }
        };
        self.decline_owed_summary(runner).await;
        exit_code
    }

    async fn summarize_until_return(&self, runner: &Runner<'_>, ended: EndedK6) -> u8 {
        self.summarize_own_metrics(runner).await;
        let mut returning = pin!(wait_for_return(ended, runner.messages.clone()));
        if runner.reporter.owes_summary() && !ended.has_got_signal {
            let needs_verdict = ended.needs_verdict(&runner.messages.borrow());
            let metrics = tokio::select! {
                biased;
                metrics = self.wait_for_merged_metrics(runner) => metrics,
                // The metrics come before the verdict, or never.
                exit_code = &mut returning, if needs_verdict => return exit_code,
            };
            self.summarize_whole_test(runner, metrics).await;
        }
        returning.await
    }

    /// Whether this runner should call handleSummary() for the whole test: the scheduler chose it, and the script has
    /// such a function or the user wants `--summary-export`. Call this after k6 exits.
    pub(super) fn is_chosen_for_summary(&self, runner: &Runner<'_>) -> bool {
        let is_chosen = match &runner.messages.borrow().plan {
            Some(plan) => plan.is_chosen_for_summary(&self.options.runner),
            None => false,
        };
        let writes_export =
            self.writes_files_of_whole_test() && users_export(&self.test.command).is_some();
        is_chosen && (self.test.script.has_handle_summary || writes_export)
    }

    /// Whether to write the summary's files for the whole test at the paths that the user named. These are free if each
    /// runner adds its name to its own files, unless several scripts compete for them.
    fn writes_files_of_whole_test(&self) -> bool {
        name_in_files().is_some() && !self.options.settings.is_warm_up && self.has_one_summary()
    }

    /// Whether the user wants a summary, and no other script has one.
    pub(super) fn has_one_summary(&self) -> bool {
        self.options.settings.script.is_none() && !self.test.is_summary_off()
    }

    /// Keeps this runner's metrics if only the agent's care for memory has kept k6 from calling handleSummary().
    pub(super) fn keep_metrics_for_own_summary(&self, result: &RunnerResult) {
        // A warm-up and a trial of `--find-limit` have a part of the load, and are not meant to be reported.
        let is_whole_load = self.options.settings.load.is_none();
        if self.plan.has_no_summary && self.test.script.has_handle_summary && is_whole_load {
            let load_seconds = result.load_seconds() - result.skipped().as_secs_f64();
            let metrics = metrics_for_script(result, load_seconds + result.setup_seconds);
            self.own_metrics.set(Some(metrics.to_string()));
        }
    }

    /// Writes this runner's own summary before its last report, as k6 does in a short test, because a pipeline may fetch
    /// the files as soon as it has the result. Returns a signal that has cut this short.
    pub async fn summarize_before_report(
        &self,
        runner: &Runner<'_>,
        end: &EndReason,
        signals: &mut Signals,
    ) -> Option<Signal> {
        tokio::select! {
            biased;
            () = self.summarize_own_metrics(runner) => None,
            never = runner.keep_reporting() => match never {},
            () = sleep(self.options.grace), if matches!(end, EndReason::Aborted(_)) => None,
            () = runner.wait_until(|messages| messages.kill) => None,
            signal = signals.next() => Some(signal),
        }
    }

    /// Keeps the scheduler from waiting for a summary that will not come. It cannot see an agent exit behind a script.
    async fn decline_owed_summary(&self, runner: &Runner<'_>) {
        if runner.reporter.owes_summary() {
            let reason =
                format!("{} ended before it had the metrics of all runners", self.options.runner);
            let _ = timeout(
                DECLINE_TIMEOUT,
                self.publish_summary(runner, &ScriptSummary::Failed(reason)),
            )
            .await;
        }
    }

    /// Calls handleSummary() as this runner's k6 would have, if it has not.
    async fn summarize_own_metrics(&self, runner: &Runner<'_>) {
        let Some(metrics) = self.own_metrics.take() else {
            return;
        };
        let writes_files = true;
        match self
            .call_handle_summary(runner, SummaryOf::ThisRunner, &metrics, writes_files)
            .await
        {
            Ok(summary) => print_streams(&summary),
            Err(error) => warn!("handleSummary() failed: {error:#}"),
        }
    }

    /// Makes k6 call handleSummary() with the metrics of all runners, if those have arrived.
    async fn summarize_whole_test(&self, runner: &Runner<'_>, metrics: Option<String>) {
        let Some(metrics) = metrics else {
            warn!(
                "handleSummary() does not run for the whole test, because tminus did not send the metrics"
            );
            return;
        };
        info!("handleSummary() runs with the metrics of all runners");
        let summary = match self.summarize_merged(runner, &metrics).await {
            Ok(summary) => summary,
            Err(error) => ScriptSummary::Failed(format!("{error:#}")),
        };
        if let Err(error) = self.publish_summary(runner, &summary).await {
            warn!("what handleSummary() returned cannot be sent: {error:#}");
        }
    }

    /// Waits for the scheduler to publish the merged metrics, which are compressed. None if they do not arrive in time.
    async fn wait_for_merged_metrics(&self, runner: &Runner<'_>) -> Option<String> {
        // First wait for the other runners to finish. The scheduler cannot merge their metrics before that.
        let run_ended = runner.wait_until(|messages| {
            let has_metrics = self.merged_metrics(messages).is_some();
            messages.is_over || messages.abort.is_some() || has_metrics
        });
        let time_for_others = runner
            .longest_time_left()
            .saturating_add(OTHERS_FINISH_TIMEOUT);
        timeout(time_for_others, run_ended).await.ok()?;

        // Then give the scheduler time to merge the metrics. This returns at once if they have already arrived.
        let metrics = runner.wait_for_message(|messages| self.merged_metrics(messages));
        timeout(METRICS_TIMEOUT, metrics).await.ok()
    }

    /// Finds the merged metrics in the scheduler's messages. With several scripts, they cover only the runners that
    /// have the same script as this one.
    fn merged_metrics(&self, messages: &Published) -> Option<String> {
        match messages.metrics_by_runner.get(&self.options.runner) {
            Some(of_this_script) => Some(of_this_script.clone()),
            None => messages.metrics_of_all.clone(),
        }
    }

    async fn summarize_merged(
        &self,
        runner: &Runner<'_>,
        compressed_metrics: &str,
    ) -> Result<ScriptSummary> {
        let metrics_bytes = inflate(compressed_metrics, MAX_METRICS_BYTES)?;
        let metrics_json = String::from_utf8(metrics_bytes)?;
        self.call_handle_summary(
            runner,
            SummaryOf::AllRunners,
            &metrics_json,
            self.writes_files_of_whole_test(),
        )
        .await
    }

    /// Starts k6 again, only to call the script's handleSummary() with these metrics.
    ///
    /// `writes_files`: whether k6 writes that function's files and `--summary-export`, at the paths that the user named.
    pub(super) async fn call_handle_summary(
        &self,
        runner: &Runner<'_>,
        summary_of: SummaryOf,
        metrics_json: &str,
        writes_files: bool,
    ) -> Result<ScriptSummary> {
        // What setup() returned, as JSON.
        let setup_data = String::from_utf8(runner.setup.data().to_vec())?;
        let input = WholeTest {
            summary_of,
            metrics_of_all: metrics_json,
            // The script's groups and checks, in the order in which it reached them.
            paths_in_order: self.samples.metrics().groups.paths_in_order(),
            setup_data: &setup_data,
            is_on_terminal: self.options.is_on_terminal(),
            shows_log: self.test.reads_log(),
            writes_files,
            writes_users_names: self.test.writes_users_names(self.options),
            summary_export: users_export(&self.test.command).filter(|_| writes_files),
        };
        let mut variables = self.options.variables();
        for (name, value) in &mut variables {
            if *name == "TMINUS_RUNNER" && summary_of == SummaryOf::AllRunners {
                // This lets the script distinguish this call from the one for a single runner.
                *value = "all".to_owned();
            }
        }
        let archive = self.test.script.require_archive()?;
        // This adds the variables as `--env` flags if the user has hidden the environment from the script.
        let k6 = with_variables(&self.test.command, &variables);
        let scratch_directory = self.test.directory();
        let time_limit = runner.longest_summary();
        whole_test::summarize(input, &k6, archive, variables, scratch_directory, time_limit).await
    }

    async fn publish_summary(&self, runner: &Runner<'_>, summary: &ScriptSummary) -> Result<()> {
        let json = serde_json::to_vec(summary)?;
        let options = self.options;
        let key = DataKey { of: DataOf::Summary, stage: &options.stage, runner: &options.runner };
        let parts = runner.store.write_data(key, &json).await?;
        // The summary is stored in parts. Repeat the last status report with their number, so the scheduler reads them.
        let add_part_count = |report: &mut Report| report.end.summary_parts = Some(parts);
        runner
            .reporter
            .publish_end(add_part_count, REPORT_TIMEOUT)
            .await;
        Ok(())
    }
}

/// Prints what handleSummary() has returned for `stdout` and `stderr`. k6 has logged any exception.
fn print_streams(summary: &ScriptSummary) {
    let ScriptSummary::Files(files) = summary else {
        return;
    };
    for (path, content) in files {
        let bytes = content.bytes().unwrap_or_default();
        // An error means that nobody reads the stream.
        let _ = match path.as_str() {
            "stdout" | "/dev/stdout" => io::stdout().write_all(&bytes),
            "stderr" | "/dev/stderr" => io::stderr().write_all(&bytes),
            _ => Ok(()),
        };
    }
}
