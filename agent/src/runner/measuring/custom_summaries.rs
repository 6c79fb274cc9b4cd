//! Each k6 process calls the script's handleSummary() with its own metrics only. So when all runners have finished, one
//! of them calls it again, with the metrics of all. The scheduler chooses that runner.
//!
//! In a long test, k6 does not call the function at all, so each agent first calls it with its own runner's metrics.

use std::pin::pin;
use std::time::Duration;

use anyhow::Result;
use program::Signals;
use protocol::store::{DataKey, DataOf};
use protocol::{EndedK6, Published, Report, ScriptSummary};
use tokio::time::timeout;
use tracing::{info, warn};

use super::Measuring;
use crate::runner::Runner;
use crate::runner::after_load::wait_for_verdict::wait_for_return;

/// How long to wait for the other runners' work after the test, such as teardown(). Without this timeout, the Job would
/// never end if the scheduler was killed.
const OTHERS_FINISH_TIMEOUT: Duration = Duration::from_mins(1);
/// How long to wait for the merged metrics once the run has ended or was aborted. This leaves enough time for aborted
/// runners to stop k6 and report their results.
const METRICS_TIMEOUT: Duration = Duration::from_mins(1);
/// How long to try to report to the scheduler that handleSummary() has finished.
const REPORT_TIMEOUT: Duration = Duration::from_secs(20);
/// The same for a runner that leaves without that call, perhaps after a signal.
const DECLINE_TIMEOUT: Duration = Duration::from_secs(2);

impl Runner<'_> {
    /// Returns the agent's exit code. Call this after the last report.
    pub async fn summarize_and_return(
        &self,
        measuring: &Measuring<'_>,
        ended: EndedK6,
        has_setup_failed: bool,
        signals: &mut Signals,
    ) -> u8 {
        let do_others_start = self.messages.borrow().plan.is_some();
        if has_setup_failed && !do_others_start {
            tokio::select! {
                () = measuring.summarize_failed_setup() => {}
                _signal = signals.next() => {}
            }
        }
        let exit_code = tokio::select! {
            exit_code = self.summarize_until_return(measuring, ended) => exit_code,
            // Kubernetes kills the pod soon after a signal.
            _signal = signals.next() => {
                wait_for_return(EndedK6 { has_got_signal: true, ..ended }, self.messages.clone()).await
            }
        };
        self.decline_owed_summary().await;
        exit_code
    }

    async fn summarize_until_return(&self, measuring: &Measuring<'_>, ended: EndedK6) -> u8 {
        measuring.summarize_own_metrics(&self.setup.data()).await;
        let mut returning = pin!(wait_for_return(ended, self.messages.clone()));
        if self.reporter.owes_summary() && !ended.has_got_signal {
            let needs_verdict = ended.needs_verdict(&self.messages.borrow());
            let metrics = tokio::select! {
                biased;
                metrics = self.wait_for_merged_metrics() => metrics,
                // The metrics come before the verdict, or never.
                exit_code = &mut returning, if needs_verdict => return exit_code,
            };
            self.summarize_whole_test(measuring, metrics).await;
        }
        returning.await
    }

    /// Keeps the scheduler from waiting for a summary that will not come. It cannot see an agent exit behind a script.
    async fn decline_owed_summary(&self) {
        if self.reporter.owes_summary() {
            let reason =
                format!("{} ended before it had the metrics of all runners", self.options.runner);
            let _ = timeout(DECLINE_TIMEOUT, self.publish_summary(&ScriptSummary::Failed(reason)))
                .await;
        }
    }

    /// Makes k6 call handleSummary() with the metrics of all runners, if those have arrived.
    async fn summarize_whole_test(&self, measuring: &Measuring<'_>, metrics: Option<String>) {
        let Some(metrics) = metrics else {
            warn!(
                "handleSummary() does not run for the whole test, because tminus did not send the metrics"
            );
            return;
        };
        info!("handleSummary() runs with the metrics of all runners");
        let summary = match measuring
            .summarize_merged(&self.setup.data(), &metrics)
            .await
        {
            Ok(summary) => summary,
            Err(error) => ScriptSummary::Failed(format!("{error:#}")),
        };
        if let Err(error) = self.publish_summary(&summary).await {
            let reason = format!("what it returned cannot be sent: {error:#}");
            warn!("handleSummary() failed: {reason}");
            // The reason is small, so it may still get through.
            let _ = self.publish_summary(&ScriptSummary::Failed(reason)).await;
        }
    }

    /// Waits for the scheduler to publish the merged metrics, which are compressed. None if they do not arrive in time.
    async fn wait_for_merged_metrics(&self) -> Option<String> {
        // First wait for the other runners to finish. The scheduler cannot merge their metrics before that.
        let run_ended = self.wait_until(|messages| {
            let has_metrics = self.merged_metrics(messages).is_some();
            messages.is_over || messages.abort.is_some() || has_metrics
        });
        let time_for_others = self
            .longest_time_left()
            .saturating_add(OTHERS_FINISH_TIMEOUT);
        timeout(time_for_others, run_ended).await.ok()?;

        // Then give the scheduler time to merge the metrics. This returns at once if they have already arrived.
        let metrics = self.wait_for_message(|messages| self.merged_metrics(messages));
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

    async fn publish_summary(&self, summary: &ScriptSummary) -> Result<()> {
        let json = serde_json::to_vec(summary)?;
        let options = self.options;
        let key = DataKey { of: DataOf::Summary, stage: &options.stage, runner: &options.runner };
        let parts = self.store.write_data(key, json).await?;
        // The summary is stored in parts. Repeat the last status report with their number, so the scheduler reads them.
        let add_part_count = |report: &mut Report| report.end.summary_parts = Some(parts);
        self.reporter
            .publish_end(add_part_count, REPORT_TIMEOUT)
            .await;
        Ok(())
    }
}
