//! When a runner polls the messages in addition to watching them. Without polls, it could miss the start time if the
//! watch's connection dies unnoticed.

use std::time::Duration;

use super::connection::SILENT_FOR;
use crate::store::jitter::with_jitter;

/// This and the time limits of [`IDLE_CONNECTIONS`] polls must add up to less than the default `--lead`.
const INTERVAL_BEFORE_PLAN: Duration = Duration::from_millis(2500);
const MAX_PAUSE_AFTER_PLAN: Duration = Duration::from_secs(20);
const MIN_TIME_LIMIT: Duration = Duration::from_secs(1);
/// A runner has at most one for its polls and one for its reports. They may have died together with the watch's, and
/// each costs a poll before the client opens a new one.
const IDLE_CONNECTIONS: u32 = 2;

pub(super) struct NextPoll {
    pub after: Duration,
    pub time_limit: Duration,
}

/// How the polls have gone so far.
#[derive(Default)]
pub(super) struct PollHistory {
    unanswered_in_a_row: u32,
    last_response_took: Duration,
}

impl PollHistory {
    pub fn record_response(&mut self, took: Duration) {
        self.unanswered_in_a_row = 0;
        self.last_response_took = took;
    }

    /// Call this if a poll timed out, or its connection broke.
    pub fn record_no_response(&mut self) {
        self.unanswered_in_a_row = self.unanswered_in_a_row.saturating_add(1);
    }

    pub fn next_poll(&self, has_plan: bool) -> NextPoll {
        if has_plan {
            // No message after the start time is as urgent. All runners learn that time at once, so only a random wait
            // keeps their later polls apart.
            let after = with_jitter(MAX_PAUSE_AFTER_PLAN);
            return NextPoll { after, time_limit: SILENT_FOR };
        }
        let may_be_dead_connection = (1..=IDLE_CONNECTIONS).contains(&self.unanswered_in_a_row);
        let after = if may_be_dead_connection {
            Duration::ZERO
        } else {
            INTERVAL_BEFORE_PLAN
        };
        NextPoll { after, time_limit: self.time_limit() }
    }

    /// Each timeout forces a new connection, and with a thousand runners, those reconnects alone can overload the API
    /// server. So a slow server gets more time, which doubles once dead connections no longer explain the timeouts.
    fn time_limit(&self) -> Duration {
        let usual = MIN_TIME_LIMIT.max(self.last_response_took * 3);
        let doublings = self
            .unanswered_in_a_row
            .saturating_sub(IDLE_CONNECTIONS - 1);
        let doubled = usual.saturating_mul(2_u32.saturating_pow(doublings));
        doubled.min(SILENT_FOR)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_new_connection_is_tried_within_the_default_lead() {
        let mut history = PollHistory::default();
        // An earlier outage must not slow this down.
        for _poll in 0..10 {
            history.record_no_response();
        }
        history.record_response(Duration::from_millis(20));

        let mut passed = Duration::ZERO;
        for _dead_connection in 0..IDLE_CONNECTIONS {
            let next = history.next_poll(false);
            passed += next.after + next.time_limit;
            history.record_no_response();
        }
        passed += history.next_poll(false).after;
        assert!(passed <= Duration::from_millis(4500), "{passed:?}");
    }

    #[test]
    fn a_slow_or_absent_server_gets_more_time_and_pauses() {
        // The seconds that the last response took, the unanswered polls, and the next pause in ms and time limit in s.
        for (took, unanswered_in_a_row, pause, time_limit) in [
            (0, 0, 2500, 1),
            (0, 2, 0, 2),
            (0, 3, 2500, 4),
            (0, u32::MAX, 2500, 12),
            (2, 0, 2500, 6),
        ] {
            let last_response_took = Duration::from_secs(took);
            let next = PollHistory { unanswered_in_a_row, last_response_took }.next_poll(false);
            let found = (next.after.as_millis(), next.time_limit.as_secs());
            assert_eq!(found, (pause, time_limit), "{took} s, {unanswered_in_a_row}");
        }
    }

    #[test]
    fn runners_that_have_the_plan_do_not_poll_together() {
        let pause = |_runner| PollHistory::default().next_poll(true).after;
        let pauses: BTreeSet<_> = (0..100).map(pause).collect();
        assert!(pauses.len() > 20, "{pauses:?}");
        let allowed = Duration::from_secs(10)..=Duration::from_secs(20);
        assert!(pauses.iter().all(|pause| allowed.contains(pause)));
    }
}
