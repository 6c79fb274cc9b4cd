//! Tells the runners the verdict, if a script around their k6 waits for it.

use model::Runner;
use program::warn_once;
use protocol::Message;
use tokio::time::timeout;

use crate::{ANSWER_WITHIN, Backend, ConditionTimer, Run};

/// How often to try to publish the verdict. The result must not wait long for an API server that is unreachable.
const ATTEMPTS: usize = 5;

impl<P: Backend> Run<P> {
    /// Call this after each poll. Without heartbeats, runners that finish early take this program for gone.
    pub(super) async fn send_heartbeat_if_due(&mut self, since_last: &mut ConditionTimer) {
        if since_last.update(self.is_verdict_awaited()) > self.published.heartbeat_interval() {
            *since_last = ConditionTimer::default();
            // A missing heartbeat does not affect the result.
            let _ = self
                .publish(Message::Heartbeat { number: self.published.heartbeats })
                .await;
        }
    }

    /// Call this when nothing more is needed from any runner: if a pod fails now, its Job may delete the others.
    pub async fn announce_verdict(&self, exit_code: u8) {
        if !self.is_verdict_awaited() {
            return;
        }
        for _ in 0..ATTEMPTS {
            let publishing = self
                .backend
                .publish(&self.outcome.stage, Message::Verdict(exit_code));
            if let Ok(Ok(_published)) = timeout(ANSWER_WITHIN, publishing).await {
                return;
            }
        }
        warn_once(
            "the verdict did not reach the runners, so each `k6` returns its own exit code to its script",
        );
    }

    fn is_verdict_awaited(&self) -> bool {
        let awaits_verdict = |runner: &Runner| {
            runner
                .report
                .as_ref()
                .is_some_and(|report| report.awaits_verdict)
        };
        self.published.verdict.is_none() && self.outcome.runners.iter().any(awaits_verdict)
    }
}
