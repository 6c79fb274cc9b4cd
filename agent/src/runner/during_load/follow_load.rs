//! Follows k6 from the request to resume until its load has ended.

use std::future::pending;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::end::EndReason;
use crate::k6::{ExecutionStatus, K6News};
use crate::runner::Runner;

/// How long k6 may take to resume. It usually takes a few milliseconds.
const RESUME_TIMEOUT: Duration = Duration::from_secs(10);
/// Nothing is watched for this long after the resume, while other runners on this machine may still be resuming.
const QUIET_TIME: Duration = Duration::from_millis(500);

impl Runner<'_> {
    /// Waits until k6 has resumed. Only its status shows that, because k6 confirms the request before it acts on it.
    pub async fn wait_until_k6_runs(&self) -> Result<(), EndReason> {
        let until_running = self.k6.wait_for_status(ExecutionStatus::has_started);
        let has_timed_out = timeout(RESUME_TIMEOUT, until_running).await.is_err();
        // A timeout alone is not a failure, because k6 may be too busy with the test to respond.
        if has_timed_out && self.k6.api().status().await == Some(ExecutionStatus::PausedBeforeRun) {
            return Err(EndReason::NotResumed("it is still paused".to_owned()));
        }
        Ok(())
    }

    /// Waits for the test to end. Fails if it takes longer than `--max-run`, if k6 hangs or is overloaded, or if a
    /// threshold that the agent evaluates stops the test.
    pub async fn wait_until_load_has_ended(&self) -> Result<(), EndReason> {
        let limit = self.options.max_run.unwrap_or(Duration::MAX);
        tokio::select! {
            () = self.k6.follow_load(|news| self.take_news(news)) => Ok(()),
            never = self.watch_resources() => match never {},
            end = self.numbers.follow_load(self.k6.api(), &self.reporter) => Err(end),
            () = sleep(limit) => Err(EndReason::RanTooLong(limit)),
            () = sleep(self.options.settings.stop_after.unwrap_or(Duration::MAX)) => Err(EndReason::TimeOver),
            hung = self.wait_for_hung_load() => Err(hung),
            // A runner that started late (`--late join`) stops when the others do.
            () = self.wait_for_end_of_joined_test() => Err(EndReason::TimeOver),
        }
    }

    async fn watch_resources(&self) -> ! {
        sleep(QUIET_TIME).await;
        self.resources.start(QUIET_TIME);
        pending().await
    }

    fn take_news(&self, news: K6News) {
        if news == K6News::PastLoad {
            self.resources.end_load();
        }
        self.reporter.add_news(news);
    }
}
