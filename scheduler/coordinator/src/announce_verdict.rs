//! Tells the runners the verdict, which their `k6` returns.

use model::{RunnerState, Status};
use program::warn_once;
use protocol::Message;
use tokio::time::Instant;

use crate::{Backend, StageRun};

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
    pub(super) async fn announce_verdict(&mut self, exit_code: u8) {
        // A runner that was lost, or that comes late, may ask for it afterwards.
        let is_needed =
            self.is_verdict_awaited() || (self.is_verdict_owed() && self.outcome.error.is_none());
        if !is_needed {
            return;
        }
        if self.publish_patiently(Message::Verdict(exit_code)).await {
            self.published.verdict = Some(exit_code);
        } else if self.is_verdict_awaited() {
            warn_once("the verdict did not reach the runners, so each `k6` returns 78");
        }
    }

    /// Returns whether the message has arrived.
    pub(super) async fn publish_patiently(&self, message: Message) -> bool {
        self.run
            .publish_patiently(&self.outcome.stage, message)
            .await
    }

    fn is_verdict_owed(&self) -> bool {
        let plan = self.outcome.plan.as_ref();
        plan.is_some_and(|plan| plan.announces_verdict) && self.published.verdict.is_none()
    }

    pub(super) fn is_verdict_awaited(&self) -> bool {
        let waits = |runner: &RunnerState| {
            matches!(runner.status, Status::Ended(_)) && !runner.has_failed()
        };
        self.is_verdict_owed() && self.outcome.runners.iter().any(waits)
    }
}
