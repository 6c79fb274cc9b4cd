//! Finds the times in which a script went on sending messages, but no longer received any.
//!
//! No sample ties a reply to its message, and many messages rightly get none. So only a silence counts that follows a
//! time in which each sending was answered.
//!
//! - In each of the last `ANSWERED_INTERVALS` in which the script sent, a message arrived at once or in the next one.
//! - Then none arrived, apart from one greeting for each new connection, while the script went on sending.
//! - No scenario ended just as the replies did.
//!
//! In a test of over 4 minutes, an interval is longer than a second, and the silence must fill at least two.

use std::ops::Range;

use protocol::measurements::Scenario;
use protocol::{MessageCounts, Timeline};

use super::{TestEvent, Trouble, seconds_of};

/// Before a silence, messages were sent and answered in this many intervals.
const ANSWERED_INTERVALS: usize = 5;
/// In the silence, this many messages were sent, in this many different seconds.
const MIN_UNANSWERED: u64 = 5;
const MIN_SENDING_SECONDS: usize = 3;
/// The script *goes on* if it keeps this share of its rate of messages, or opens this many new sessions.
const SHARE_OF_RATE: f64 = 0.5;
const MIN_NEW_SESSIONS: u64 = 3;
/// A scenario may take its replies with it if it ends within this time after the first unanswered message.
const END_OF_SCENARIO_SECONDS: f64 = 3.0;

/// A time in which messages were sent, and none arrived.
#[derive(Debug, PartialEq, Eq)]
pub struct Unanswered {
    /// From the first of these messages until messages arrived again, or else to the last one.
    pub intervals: Range<usize>,
    pub sent: u64,
    /// Whether messages arrived again.
    pub has_ended: bool,
}

pub fn find_message_stalls(timeline: &Timeline, scenarios: &[Scenario]) -> Vec<TestEvent> {
    let counts: Vec<_> = timeline
        .intervals
        .iter()
        .map(|interval| interval.messages)
        .collect();
    let is_end_of_scenario = |intervals: &Range<usize>| {
        let last_reply = counts[..intervals.start]
            .iter()
            .rposition(|messages| messages.received > 0);
        let onset = seconds_of(&(last_reply.unwrap_or(0)..intervals.start), timeline.step);
        scenarios.iter().any(|scenario| ends_in(scenario, &onset))
    };
    unanswered_times(&counts, timeline.step)
        .into_iter()
        .filter(|unanswered| !is_end_of_scenario(&unanswered.intervals))
        .map(|Unanswered { intervals, sent, .. }| TestEvent {
            trouble: Trouble::Unanswered { sent, script: None },
            time: seconds_of(&intervals, timeline.step),
            request: None,
        })
        .collect()
}

/// The messages that go on may be those of another scenario, which never got replies.
fn ends_in(scenario: &Scenario, seconds: &Range<i64>) -> bool {
    let planned_end = scenario.planned_end().unwrap_or(scenario.end);
    planned_end < seconds.end as f64 + END_OF_SCENARIO_SECONDS
        && scenario.end >= seconds.start as f64
}

/// `counts`: those of consecutive intervals of `step` seconds.
pub fn unanswered_times(counts: &[MessageCounts], step: usize) -> Vec<Unanswered> {
    let has_replies = has_replies(counts);
    let mut times = Vec::new();
    let mut end = 0;
    for run in has_replies.chunk_by(|one, next| one == next) {
        let silence = end..end + run.len();
        end = silence.end;
        if !run[0]
            && let Some(flow_start) = start_of_flow(counts, &has_replies, silence.start)
        {
            times.extend(unanswered_in(counts, silence, flow_start, step));
        }
    }
    times
}

/// For each interval, whether a message arrived. A gateway greets new sessions even if all behind it is dead, so one
/// message for each is left out, unless the sessions are too short to tell it from a reply.
fn has_replies(counts: &[MessageCounts]) -> Vec<bool> {
    let are_sessions_long = MessageCounts::sum(counts).has_more_than_greetings();
    counts
        .iter()
        .map(|messages| {
            let greetings = if are_sessions_long { messages.sessions } else { 0 };
            messages.received > greetings
        })
        .collect()
}

/// The first of the last [`ANSWERED_INTERVALS`] before `end` in which the script sent. None unless all were answered.
fn start_of_flow(counts: &[MessageCounts], has_replies: &[bool], end: usize) -> Option<usize> {
    let mut answered = 0;
    for index in (0..end).rev().filter(|index| counts[*index].sent > 0) {
        // A reply may arrive in the next interval.
        let is_answered = counts[index].received > 0 || has_replies[index + 1];
        if !is_answered {
            return None;
        }
        answered += 1;
        if answered == ANSWERED_INTERVALS {
            return Some(index);
        }
    }
    None
}

/// None if the script sent too little in these intervals without replies.
fn unanswered_in(
    counts: &[MessageCounts],
    silence: Range<usize>,
    flow_start: usize,
    step: usize,
) -> Option<Unanswered> {
    let sending: Vec<_> = silence
        .clone()
        .filter(|index| counts[*index].sent > 0)
        .collect();
    // The replies to the last interval may be on their way.
    let overdue: Vec<_> = sending
        .iter()
        .filter(|index| **index + 1 < silence.end)
        .collect();
    let first = *sending.first()?;
    let after_last = sending.last()? + 1;
    let before = MessageCounts::sum(&counts[flow_start..silence.start]);
    let during = MessageCounts::sum(&counts[silence.clone()]);

    let rate_before = before.sent as f64 / (first - flow_start) as f64;
    let rate = during.sent as f64 / (after_last - first) as f64;
    // Idle sessions may send heartbeats, which only seemed answered while other sessions got their greetings.
    let keeps_rate = rate >= SHARE_OF_RATE * rate_before && before.has_more_than_greetings();
    // A script that waits for each reply sends only once in each new session.
    let keeps_connecting = during.sessions >= MIN_NEW_SESSIONS;
    let has_sent_enough =
        overdue.len() * step >= MIN_SENDING_SECONDS && during.sent >= MIN_UNANSWERED;
    if !has_sent_enough || !(keeps_rate || keeps_connecting) {
        return None;
    }
    let has_ended = silence.end < counts.len();
    let end = if has_ended { silence.end } else { after_last };
    Some(Unanswered { intervals: first..end, sent: during.sent, has_ended })
}

#[cfg(test)]
mod tests {
    use protocol::Interval;

    use super::*;

    /// For each second: how many sessions were opened, and how many messages sent and received.
    fn timeline(parts: &[(usize, &[[u64; 3]])]) -> Timeline {
        let mut timeline = Timeline::default();
        let seconds = parts.iter().flat_map(|(times, part)| part.repeat(*times));
        for (second, [sessions, sent, received]) in seconds.enumerate() {
            let messages = MessageCounts { sessions, sent, received };
            timeline.add(second, &Interval { messages, ..Interval::default() });
        }
        timeline
    }

    fn times(timeline: &Timeline, scenarios: &[Scenario]) -> Vec<(i64, i64)> {
        let stalls = find_message_stalls(timeline, scenarios);
        stalls
            .iter()
            .map(|stall| (stall.time.start, stall.time.end))
            .collect()
    }

    const CHAT: &[[u64; 3]] = &[[0, 8, 8]];
    const NO_REPLY: &[[u64; 3]] = &[[0, 8, 0]];
    const IDLE: &[[u64; 3]] = &[[0, 0, 0]];

    #[test]
    fn replies_that_stop_are_a_stall() {
        let greeted = [[4, 8, 4], [0, 8, 0], [0, 8, 0], [0, 8, 0]];
        let in_step = |received| [[0, 4, received], [0, 0, 0], [0, 0, 0]];
        for (what, parts, expected) in [
            ("for good", &[(10, CHAT), (20, NO_REPLY), (3, IDLE)][..], (10, 30)),
            ("for a while", &[(10, CHAT), (4, NO_REPLY), (9, CHAT)], (10, 14)),
            ("a gateway still greets", &[(20, CHAT), (3, &greeted)], (20, 32)),
            ("all VUs send at once", &[(5, &in_step(4)), (4, &in_step(0))], (15, 25)),
            (
                "each message waits for a reply",
                &[(9, &[[2, 90, 90]]), (9, &[[2, 2, 0]])],
                (9, 18),
            ),
            ("one message in each session", &[(9, &[[5, 5, 5]]), (9, &[[5, 5, 0]])], (9, 18)),
            ("in a long test", &[(800, CHAT), (24, NO_REPLY), (800, CHAT)], (800, 824)),
        ] {
            assert_eq!(times(&timeline(parts), &[]), [expected], "{what}");
        }
    }

    #[test]
    fn messages_that_need_no_reply_are_no_stall() {
        let slow_reply = [[4, 4, 0], [1, 1, 0], [1, 1, 0], [0, 0, 0], [0, 0, 90], [0, 0, 90]];
        for (what, parts) in [
            ("idle sessions", &[(10, &[[5, 0, 5]][..]), (20, IDLE)][..]),
            ("idle after a chat", &[(10, CHAT), (20, IDLE)]),
            ("heartbeats after a chat", &[(10, CHAT), (20, &[[0, 1, 0]])]),
            (
                "heartbeats after a ramp with greetings",
                &[(10, &[[5, 20, 15]]), (20, &[[0, 30, 0]])],
            ),
            ("never a reply", &[(30, &[[1, 8, 0]])]),
            ("listening, then uploading", &[(10, &[[0, 0, 8]]), (10, NO_REPLY)]),
            ("replies always take long", &[(9, &slow_reply)]),
            ("a goodbye", &[(10, CHAT), (9, IDLE), (2, NO_REPLY)]),
            ("a short delay", &[(10, CHAT), (3, NO_REPLY), (9, CHAT)]),
        ] {
            assert_eq!(times(&timeline(parts), &[]), [], "{what}");
        }
    }

    #[test]
    fn the_replies_may_end_with_their_scenario() {
        let timeline = timeline(&[(10, CHAT), (20, NO_REPLY)]);
        for (end, stalls) in [(4.0, 1), (10.0, 0), (30.0, 1)] {
            let scenario = Scenario { planned_seconds: Some(end), end, ..Scenario::default() };
            assert_eq!(times(&timeline, &[scenario]).len(), stalls, "{end}");
        }
    }
}
