//! What `k6` returns in a runner. Its Job acts on that, and so does a script such as `k6 run a.js && promote`. One
//! runner cannot know whether the test has passed, so its `k6` waits for the verdict over all runners.

use std::time::Duration;

use crate::{ExitMeaning, Published, exit};

/// How late a heartbeat may be. `tminus` may be killed just before one is due. Another one then has a minute to begin,
/// and a few seconds to send its first.
const HEARTBEAT_TOLERANCE: Duration = Duration::from_secs(65);
/// The same in a cancelled run, whose Job the next build is about to delete.
const TOLERANCE_IF_CANCELLED: Duration = Duration::from_secs(5);
/// Once all runners have finished, `tminus` fetches the target's last metrics, and waits for handleSummary().
const VERDICT_TIMEOUT: Duration = Duration::from_mins(5);

/// What an agent knows about itself when its k6 has ended.
#[derive(Debug, Clone, Copy, Default)]
pub struct EndedK6 {
    /// The exit code that plain k6 would have had, or one of the agent's.
    pub own_code: u8,
    pub is_behind_script: bool,
    /// Whether this is the stage of `--warm-up`.
    pub is_warm_up: bool,
    pub has_sent_result: bool,
    pub has_got_signal: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum K6Return {
    Now(u8),
    /// Ask again after the next message. If none comes within `patience`, `tminus` is gone, and `k6` returns `code`.
    AfterSilence {
        code: u8,
        patience: Duration,
    },
}

impl EndedK6 {
    pub fn needs_verdict(&self, messages: &Published) -> bool {
        let Some(plan) = &messages.plan else {
            return false;
        };
        // A search expects trials to fail, so their Jobs do not.
        let is_followed = self.is_behind_script || plan.precedes_container;
        let has_failed = ExitMeaning::from_code(self.own_code).is_failure();
        plan.announces_verdict && !has_failed && (is_followed || !plan.is_trial)
    }

    pub fn k6_return(&self, messages: &Published) -> K6Return {
        if !self.needs_verdict(messages) {
            return K6Return::Now(self.code_without_verdict(messages));
        }
        if self.has_got_signal {
            return K6Return::Now(exit::INTERRUPTED);
        }
        match messages.verdict {
            // With `--pass-at-limit`, a test can pass although a threshold has aborted it.
            Some(0) if messages.is_cancelled() => K6Return::Now(exit::ABORTED),
            Some(code) => K6Return::Now(code),
            None => K6Return::AfterSilence {
                code: self.code_after_silence(messages),
                patience: patience(messages),
            },
        }
    }

    /// The container succeeds if only `tminus` can tell what its failure means.
    fn code_without_verdict(&self, messages: &Published) -> u8 {
        let meaning = ExitMeaning::from_code(self.own_code);
        let is_judged = messages
            .plan
            .as_ref()
            .is_some_and(|plan| plan.scheduler_judges_thresholds);
        // A failed init container would end its pod, even with `--on-failure continue`.
        let has_warm_up_failed = self.is_warm_up && meaning.is_failure() && !meaning.was_stopped();
        let is_left_to_scheduler = meaning == ExitMeaning::ThresholdFailed || has_warm_up_failed;
        if is_judged && self.has_sent_result && is_left_to_scheduler {
            0
        } else {
            self.own_code
        }
    }

    fn code_after_silence(&self, messages: &Published) -> u8 {
        if messages.stop.is_some() {
            exit::THRESHOLDS
        } else if messages.abort.is_none() {
            exit::INCOMPLETE
        } else if self.own_code == 0 {
            exit::ABORTED
        } else {
            self.own_code
        }
    }
}

fn patience(messages: &Published) -> Duration {
    if messages.is_cancelled() {
        messages.heartbeat_interval() + TOLERANCE_IF_CANCELLED
    } else if messages.is_over && !messages.is_delivered {
        VERDICT_TIMEOUT
    } else {
        messages.heartbeat_interval() + HEARTBEAT_TOLERANCE
    }
}

#[cfg(test)]
mod tests {
    use super::K6Return::Now;
    use super::*;
    use crate::StageName;
    use crate::store::Entries;

    const PLAN: &str = r#"{"version": "1.0.0", "format": 2, "startAt": "2030-01-01T00:00:00Z", "runners": 2, "late": "refuse",
        "lateTolerance": {"secs": 1, "nanos": 0}, "schedulerJudgesThresholds": true, "announcesVerdict": true, "wrongClocks": []}"#;

    /// `entries`: such as `main.verdict=99 abort`.
    fn messages(entries: &str) -> Published {
        let mut all = Entries::from([("main".to_owned(), PLAN.to_owned())]);
        for entry in entries.split_whitespace() {
            let (key, value) = entry.split_once('=').unwrap_or((entry, ""));
            all.insert(key.to_owned(), value.to_owned());
        }
        Published::from_entries(&all, &StageName::main()).unwrap()
    }

    #[test]
    fn k6_returns_the_verdict_and_never_0_without_it() {
        let passed = EndedK6 { has_sent_result: true, ..EndedK6::default() };
        let with_code = |own_code| EndedK6 { own_code, ..passed };
        let after =
            |seconds, code| K6Return::AfterSilence { code, patience: Duration::from_secs(seconds) };
        for (k6, entries, expected) in [
            (passed, "main.verdict=99", Now(99)),
            (with_code(99), "main.verdict=0", Now(0)),
            (with_code(107), "", Now(107)),
            (passed, "", after(75, 78)),
            (passed, "main.heartbeat-0 main.heartbeat-1", after(95, 78)),
            (with_code(99), "main.over", after(300, 78)),
            // A full disk has room for these empty files, but not for the verdict.
            (passed, "main.over main.delivered", after(75, 78)),
            (with_code(99), "main.abort", after(75, 99)),
            (passed, "main.abort", after(75, 76)),
            (passed, "abort main.heartbeat-0 main.over", after(8, 76)),
            (passed, "abort main.verdict=0", Now(76)),
            (EndedK6 { has_got_signal: true, ..passed }, "main.verdict=0", Now(105)),
        ] {
            assert_eq!(k6.k6_return(&messages(entries)), expected, "{k6:?} {entries}");
        }
    }

    #[test]
    fn a_trial_returns_its_verdict_only_if_something_follows() {
        let k6 = EndedK6 { own_code: 99, has_sent_result: true, ..EndedK6::default() };
        let mut messages = messages("main.verdict=99");
        messages.plan.as_mut().unwrap().is_trial = true;
        assert_eq!(k6.k6_return(&messages), Now(0));
        assert_eq!(EndedK6 { is_behind_script: true, ..k6 }.k6_return(&messages), Now(99));
        messages.plan.as_mut().unwrap().precedes_container = true;
        assert_eq!(k6.k6_return(&messages), Now(99));
    }
}
