//! Tells the runners the verdict, if a script around their k6 waits for it.

use model::RunnerState;
use program::warn_once;
use protocol::Message;
use tokio::time::{Instant, timeout};

use crate::{ANSWER_TIMEOUT, Backend, StageRun};

/// How often to try to publish the verdict. The result must not wait long for an API server that is unreachable.
const ATTEMPTS: usize = 5;

impl<P: Backend> StageRun<'_, P> {
    /// Call this after each poll. Without heartbeats, runners that finish early take this program for gone.
    ///
    /// `sent_at`: None if a heartbeat may be overdue, because another scheduler sent the last one.
    pub(super) async fn send_heartbeat_if_due(&mut self, sent_at: &mut Option<Instant>) {
        if !self.is_verdict_awaited() {
            *sent_at = Some(Instant::now());
        }
        let is_due =
            sent_at.is_none_or(|sent_at| sent_at.elapsed() > self.published.heartbeat_interval());
        if is_due {
            *sent_at = Some(Instant::now());
            // A missing heartbeat does not affect the result.
            let _ = self
                .publish(Message::Heartbeat { number: self.published.heartbeats })
                .await;
        }
    }

    /// Call this when nothing more is needed from any runner: if a pod fails now, its Job may delete the others.
    pub(super) async fn announce_verdict(&self, exit_code: u8) {
        // A runner that was lost, or that comes late, may ask for it afterwards.
        let is_promised = self
            .outcome
            .plan
            .as_ref()
            .is_some_and(|plan| plan.announces_verdict);
        let is_needed = self.is_verdict_awaited() || (is_promised && self.outcome.error.is_none());
        if is_needed
            && !self.publish_patiently(Message::Verdict(exit_code)).await
            && self.is_verdict_awaited()
        {
            warn_once(
                "the verdict did not reach the runners, so each `k6` returns its own exit code to its script",
            );
        }
    }

    /// Returns whether the message has arrived.
    pub(super) async fn publish_patiently(&self, message: Message) -> bool {
        let is_user_waiting = self.run.is_cancelled || self.run.stopped_at.is_some();
        let attempts = if is_user_waiting { 1 } else { ATTEMPTS };
        for _ in 0..attempts {
            let publishing = self
                .run
                .backend
                .publish(&self.outcome.stage, message.clone());
            if let Ok(Ok(_published)) = timeout(ANSWER_TIMEOUT, publishing).await {
                return true;
            }
        }
        false
    }

    pub(super) fn is_verdict_awaited(&self) -> bool {
        let awaits_verdict = |runner: &RunnerState| {
            runner
                .report
                .as_ref()
                .is_some_and(|report| report.end.awaits_verdict)
        };
        self.published.verdict.is_none() && self.outcome.runners.iter().any(awaits_verdict)
    }
}
