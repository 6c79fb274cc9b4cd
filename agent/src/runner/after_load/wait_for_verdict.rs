//! A script such as `k6 run a.js && promote` acts on k6's exit code. One runner cannot know whether the test has passed,
//! so its `k6` waits for the verdict over all runners, and returns that.

use std::future::pending;
use std::time::Duration;

use program::Signals;
use protocol::{ExitMeaning, Published, exit};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::runner::Runner;
use crate::{in_place_of_k6, pod};

/// How late a heartbeat may be. This leaves time for another `tminus` to take over.
const HEARTBEAT_TOLERANCE: Duration = Duration::from_secs(50);
/// Once all runners have finished, `tminus` fetches the target's last metrics, and waits for handleSummary().
const JUDGED_WITHIN: Duration = Duration::from_secs(300);

impl Runner<'_> {
    /// `own_end`: how this runner has ended by itself.
    pub fn needs_verdict(&self, own_end: ExitMeaning) -> bool {
        let messages = self.messages.borrow();
        let is_announced = messages
            .plan
            .as_ref()
            .is_some_and(|plan| plan.announces_verdict);
        let is_behind_script = if self.options.is_local() {
            in_place_of_k6::is_posing()
        } else {
            !pod::is_main_process()
        };
        // Another script's test may go on for hours, and there is no threshold here that it could fail.
        let is_done_alone = self.options.settings.script.is_some()
            && self.test.thresholds.is_empty()
            && own_end == ExitMeaning::Passed;
        is_announced && is_behind_script && !own_end.is_failure() && !is_done_alone
    }

    /// Returns the exit code for the script: the verdict, or `own_code` if `tminus` is gone.
    pub async fn summarize_until_verdict(&self, own_code: u8, signals: &mut Signals) -> u8 {
        info!("waiting for the verdict over all runners");
        // The verdict comes only after the summary of all runners.
        let summarizing = async {
            self.summarize_after_test().await;
            pending().await
        };
        let verdict = tokio::select! {
            verdict = wait_for_verdict(self.messages.clone()) => verdict,
            never = summarizing => never,
            _signal = signals.next() => return exit::INTERRUPTED,
        };
        match verdict {
            Some(code) => info!("exit code {code}, by the verdict over all runners"),
            None => {
                warn!("tminus sent no verdict, so this runner's own exit code {own_code} counts")
            }
        }
        verdict.unwrap_or(own_code)
    }
}

/// None once the scheduler has fallen silent.
async fn wait_for_verdict(mut messages: watch::Receiver<Published>) -> Option<u8> {
    loop {
        let seen = messages.borrow().clone();
        if seen.verdict.is_some() {
            return seen.verdict;
        }
        let patience = if seen.is_over {
            JUDGED_WITHIN
        } else {
            seen.heartbeat_interval() + HEARTBEAT_TOLERANCE
        };
        let news = messages.wait_for(|published| *published != seen);
        timeout(patience, news).await.ok()?.ok()?;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_wait_lasts_as_long_as_the_scheduler_does() {
        for (heartbeats, is_over, verdict, seconds) in [
            (0, false, None, 60),
            (0, true, None, 300),
            (0, true, Some(0), 0),
            (3, false, None, 60 + 90),
            (130, true, Some(99), 85_150),
        ] {
            let (sender, messages) = watch::channel(Published::default());
            let scheduler = async {
                for _ in 0..heartbeats {
                    let interval = sender.borrow().heartbeat_interval();
                    sleep(interval).await;
                    sender.send_modify(|published| published.heartbeats += 1);
                }
                sender.send_modify(|published| published.is_over = is_over);
                sender.send_modify(|published| published.verdict = verdict);
            };
            let began = Instant::now();
            let (received, ()) = tokio::join!(wait_for_verdict(messages), scheduler);
            assert_eq!((received, began.elapsed().as_secs()), (verdict, seconds));
        }
    }
}
