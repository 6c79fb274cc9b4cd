//! When a runner polls the messages in addition to watching them. Without polls, it could miss the start time if the
//! watch's connection dies unnoticed.

use std::time::Duration;

use super::connection::SILENT_FOR;
use crate::store::retry::with_jitter;

const PAUSE_BEFORE_PLAN: Duration = Duration::from_secs(3);
const LONGEST_PAUSE_AFTER_PLAN: Duration = Duration::from_secs(20);
const FIRST_TIME_LIMIT: Duration = Duration::from_secs(1);

pub(super) struct NextPoll {
    pub after: Duration,
    pub time_limit: Duration,
}

pub(super) fn next_poll(has_plan: bool, timed_out_polls: u32) -> NextPoll {
    if has_plan {
        // No message after the start time is as urgent. All runners learn that time at once, so only a random wait
        // keeps their later polls apart.
        let after = with_jitter(LONGEST_PAUSE_AFTER_PLAN);
        return NextPoll { after, time_limit: SILENT_FOR };
    }
    // Each timeout forces a new connection, and with a thousand runners, those reconnects alone can overload the API
    // server. So each one doubles the limit.
    let doubled = FIRST_TIME_LIMIT.saturating_mul(2_u32.saturating_pow(timed_out_polls));
    NextPoll { after: PAUSE_BEFORE_PLAN, time_limit: doubled.min(SILENT_FOR) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_time_limit_doubles_until_the_connection_would_count_as_dead() {
        for (timed_out_polls, seconds) in [(0, 1), (1, 2), (3, 8), (4, 12), (u32::MAX, 12)] {
            let next = next_poll(false, timed_out_polls);
            assert_eq!(next.time_limit, Duration::from_secs(seconds), "{timed_out_polls}");
            assert_eq!(next.after, Duration::from_secs(3));
        }
    }

    #[test]
    fn runners_that_have_the_plan_do_not_poll_together() {
        let pauses = BTreeSet::from_iter((0..100).map(|_runner| next_poll(true, 0).after));
        assert!(pauses.len() > 20, "{pauses:?}");
        let allowed = Duration::from_secs(10)..=Duration::from_secs(20);
        assert!(pauses.iter().all(|pause| allowed.contains(pause)));
    }
}
