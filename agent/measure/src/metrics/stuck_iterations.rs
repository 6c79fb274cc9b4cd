//! Tells the iterations that hung from those that k6 cut off in the middle of their normal work.
//!
//! No sample shows how old an interrupted iteration was, or what it was waiting for. So a scenario's interruptions are
//! compared with its own past, and a `sleep()` that is far longer than usual looks like a request without a response.
//!
//! All of a scenario's interrupted iterations count as hung if there is one of these signs:
//!
//! - **Silence.** Before the last interruption, there was no sign of life for far longer than ever before.
//! - **Too old.** An arrival rate had more interruptions than it can have iterations under way, if each takes a little
//!   more than the longest completed one, or if the latest took twice as long. Both get `LEEWAY_SECONDS` on top.
//! - **Too many.** Too few iterations came near the grace time to explain the interruptions. That time is
//!   `gracefulStop`, or a shorter `gracefulRampDown` if a stage lowers the VUs. Without one, the sign is a pile-up.

use std::collections::{BTreeMap, VecDeque};

use super::scenario_event::ScenarioEvent;
use crate::steady_time::{SECOND, SteadyTime};

/// This many completed iterations show what is normal.
const ENOUGH_COMPLETED: u64 = 5;
/// An iteration is *long* if it takes over this share of the grace time. Another like it may well be cut off.
const LONG_SHARE_OF_GRACE: f64 = 0.9;
/// One long iteration explains this many interruptions.
const INTERRUPTIONS_PER_LONG_ITERATION: u64 = 10;
const MIN_SILENCE_SECONDS: f64 = 3.0;
/// "Far longer" and "far more" mean this many times as much.
const MARGIN: f64 = 2.0;
/// Once enough iterations have completed, hardly any takes this many times as long as the longest of them.
const MARGIN_OF_LONGEST: f64 = 1.1;
/// A busy machine can delay an iteration's start or end by this much.
const LEEWAY_SECONDS: f64 = 1.0;
/// The latest durations may lack a rare long kind by chance, so the longest is added this many times.
const ADDED_LONGEST: f64 = 3.0;
/// Chance adds this many standard deviations to an expected count, and a few more, because a small count varies the most.
const DEVIATIONS_BY_CHANCE: f64 = 3.0;
const ITERATIONS_BY_CHANCE: f64 = 5.0;
/// Only this many of the latest seconds with samples are kept.
const MAX_SECONDS: usize = 1000;
/// The same for the durations of completed iterations.
const MAX_DURATIONS: usize = 500;

/// How a scenario's iterations have been getting on.
#[derive(Debug, Default)]
pub struct Progress {
    /// The least time that k6 gives an iteration before it cuts it off.
    grace_seconds: f64,
    /// By the beginning of the second.
    seconds: BTreeMap<SteadyTime, EndsInSecond>,
    life: SignsOfLife,
    /// Iterations that ended in any way.
    ended: u64,
    completed: u64,
    long_iterations: u64,
    longest_iteration_seconds: f64,
    latest_iteration_seconds: VecDeque<f64>,
    last_completed_at: SteadyTime,
    /// When the latest WebSocket or gRPC stream was opened.
    last_session_at: Option<SteadyTime>,
    refused_sessions: u64,
    last_message_at: SteadyTime,
}

/// When responses and messages arrived, and iterations completed.
#[derive(Debug, Clone, Copy, Default)]
struct SignsOfLife {
    first_at: Option<SteadyTime>,
    last_at: Option<SteadyTime>,
    longest_gap_seconds: f64,
}

#[derive(Debug, Default)]
struct EndsInSecond {
    /// Including the interrupted ones.
    iterations: u64,
    completed: u64,
    signs_of_life: u64,
    last_end: IterationEnd,
}

#[derive(Debug, Clone, Copy, Default)]
struct IterationEnd {
    at: SteadyTime,
    life_before: SignsOfLife,
}

impl Progress {
    pub fn new(grace_seconds: f64) -> Self {
        Self { grace_seconds, ..Self::default() }
    }

    pub fn add(&mut self, event: ScenarioEvent, time: SteadyTime) {
        let second = self.seconds.entry(time.truncated_to(SECOND)).or_default();
        if event.is_sign_of_life() {
            second.signs_of_life += 1;
            self.life.add(time);
        }
        match event {
            ScenarioEvent::Ended => {
                self.ended += 1;
                second.iterations += 1;
                second.last_end = IterationEnd { at: time, life_before: self.life };
            }
            ScenarioEvent::IterationCompleted { milliseconds } => {
                second.completed += 1;
                self.add_completed(milliseconds / 1e3, time);
            }
            ScenarioEvent::SessionOpened => self.last_session_at = Some(time),
            ScenarioEvent::SessionRefused => self.refused_sessions += 1,
            ScenarioEvent::MessageReceived => self.last_message_at = time,
            ScenarioEvent::Request | ScenarioEvent::IterationsDropped(_) => {}
        }
        if self.seconds.len() > MAX_SECONDS {
            self.seconds.pop_first();
        }
    }

    fn add_completed(&mut self, seconds: f64, time: SteadyTime) {
        self.completed += 1;
        self.long_iterations += u64::from(seconds > LONG_SHARE_OF_GRACE * self.grace_seconds);
        self.longest_iteration_seconds = self.longest_iteration_seconds.max(seconds);
        self.last_completed_at = time;
        if self.latest_iteration_seconds.len() == MAX_DURATIONS {
            self.latest_iteration_seconds.pop_front();
        }
        self.latest_iteration_seconds.push_back(seconds);
    }

    pub fn completed(&self) -> u64 {
        self.completed
    }

    pub fn interrupted(&self) -> u64 {
        self.ended.saturating_sub(self.completed)
    }

    /// Whether the interrupted iterations hung.
    ///
    /// - `started_at`: when the scenario began.
    /// - `was_stopped`: whether the test ended before its time, which cuts off iterations without any grace time.
    /// - `arrivals_within`: how many iterations were due in its first seconds. None without an arrival rate.
    pub fn has_hung(
        &self,
        started_at: SteadyTime,
        was_stopped: bool,
        arrivals_within: impl Fn(f64) -> Option<f64>,
    ) -> bool {
        if self.holds_quiet_sessions() {
            return false;
        }
        let last_cut = self.last_cut();
        if last_cut.is_some_and(|cut| cut.follows_silence(started_at)) {
            return true;
        }
        let was_listening = last_cut.is_some_and(|cut| self.was_listening_until(cut));
        if was_listening || self.completed == 0 {
            return false;
        }
        let cut_after = last_cut.map(|cut| cut.at.seconds_since(started_at));
        let most = cut_after.and_then(|seconds| self.most_under_way(seconds, arrivals_within));
        if most.is_some_and(|most| self.interrupted() as f64 > most.ceil()) {
            return true;
        }
        if self.completed < ENOUGH_COMPLETED {
            return false;
        }
        if self.grace_seconds > 0.0 && !was_stopped {
            INTERRUPTIONS_PER_LONG_ITERATION * self.long_iterations < self.interrupted()
        } else {
            last_cut.is_some_and(|cut| self.have_piled_up(cut))
        }
    }

    fn last_cut(&self) -> Option<IterationEnd> {
        let second = self.seconds.values().rfind(|ends| ends.interrupted() > 0)?;
        Some(second.last_end)
    }

    /// How many iterations an arrival rate can have under way at this second, if none hangs.
    fn most_under_way(
        &self,
        second: f64,
        arrivals_within: impl Fn(f64) -> Option<f64>,
    ) -> Option<f64> {
        let if_all_take = |seconds: f64| {
            let from = (second - seconds - LEEWAY_SECONDS).max(0.0);
            Some(arrivals_within(second)? - arrivals_within(from)?)
        };
        let by_longest = self.bound_by_longest(if_all_take)?;
        if self.completed < ENOUGH_COMPLETED {
            return Some(by_longest);
        }
        Some(by_longest.min(self.bound_by_latest(if_all_take)?))
    }

    /// `if_all_take`: how many iterations are under way if each takes the given number of seconds.
    fn bound_by_longest(&self, if_all_take: impl Fn(f64) -> Option<f64>) -> Option<f64> {
        let margin = if self.completed < ENOUGH_COMPLETED {
            MARGIN
        } else {
            MARGIN_OF_LONGEST
        };
        if_all_take(margin * self.longest_iteration_seconds)
    }

    /// This is the closer bound if only a few iterations are long. Many hung ones would then fit under the other.
    fn bound_by_latest(&self, if_all_take: impl Fn(f64) -> Option<f64>) -> Option<f64> {
        let mut sum = ADDED_LONGEST * self.bound_by_longest(&if_all_take)?;
        for seconds in &self.latest_iteration_seconds {
            sum += if_all_take(MARGIN * seconds)?;
        }
        let expected = sum / self.latest_iteration_seconds.len() as f64;
        Some(expected + DEVIATIONS_BY_CHANCE * expected.sqrt() + ITERATIONS_BY_CHANCE)
    }

    /// Whether the scenario is there to keep connections open, on which at most a greeting arrives.
    fn holds_quiet_sessions(&self) -> bool {
        let Some(last_session_at) = self.last_session_at else {
            return false;
        };
        let ended_sessions = self.completed.saturating_sub(self.refused_sessions);
        let do_sessions_end = ended_sessions >= ENOUGH_COMPLETED.min(self.interrupted());
        let have_messages_flowed =
            self.last_message_at.seconds_since(last_session_at) > MIN_SILENCE_SECONDS;
        !do_sessions_end && !have_messages_flowed
    }

    /// Whether the iterations that were left until the cut still received messages.
    fn was_listening_until(&self, cut: IterationEnd) -> bool {
        let second_half_of_grace = cut.at.minus_milliseconds(1e3 * self.grace_seconds / 2.0);
        self.last_session_at.is_some()
            && self.last_message_at > self.last_completed_at.min(second_half_of_grace)
    }

    /// Without a grace time, young iterations are cut off too. But each of those began when another ended, or has just
    /// had a response, so they cannot be far more than the recent signs of life.
    fn have_piled_up(&self, cut: IterationEnd) -> bool {
        let usual_seconds = self
            .longest_iteration_seconds
            .max(cut.life_before.longest_gap_seconds);
        let recent_seconds = (MARGIN * usual_seconds).max(1.0);
        let recent_from = cut
            .at
            .minus_milliseconds(1e3 * recent_seconds)
            .truncated_to(SECOND);
        let mut interrupted = 0;
        let mut signs_of_life = 0;
        for (_second, ends) in self.seconds.range(recent_from..=cut.at) {
            interrupted += ends.interrupted();
            signs_of_life += ends.signs_of_life;
        }
        interrupted as f64 > MARGIN * signs_of_life as f64
    }
}

impl SignsOfLife {
    fn add(&mut self, time: SteadyTime) {
        let gap_seconds = time.seconds_since(self.last_at.unwrap_or(time));
        self.longest_gap_seconds = self.longest_gap_seconds.max(gap_seconds);
        self.first_at.get_or_insert(time);
        // The samples of different VUs are not quite in the order of time.
        self.last_at = self.last_at.max(Some(time));
    }
}

impl IterationEnd {
    /// Whether there had been no sign of life for far longer than ever before.
    fn follows_silence(self, started_at: SteadyTime) -> bool {
        let life = self.life_before;
        let first_gap = life
            .first_at
            .unwrap_or(started_at)
            .seconds_since(started_at);
        let longest_gap = life.longest_gap_seconds.max(first_gap);
        let silence = self.at.seconds_since(life.last_at.unwrap_or(started_at));
        silence > MIN_SILENCE_SECONDS && silence > MARGIN * longest_gap
    }
}

impl EndsInSecond {
    fn interrupted(&self) -> u64 {
        self.iterations.saturating_sub(self.completed)
    }
}

#[cfg(test)]
mod tests {
    use super::ScenarioEvent::{MessageReceived, Request, SessionOpened, SessionRefused};
    use super::*;

    /// An event that happens this often, evenly spread over these seconds.
    type Repeated = (ScenarioEvent, u32, f64, f64);

    fn completed(seconds: f64, count: u32, from: f64, to: f64) -> Vec<Repeated> {
        let completed = ScenarioEvent::IterationCompleted { milliseconds: 1e3 * seconds };
        vec![(ScenarioEvent::Ended, count, from, to), (completed, count, from, to)]
    }

    fn at(event: ScenarioEvent, count: u32, second: f64) -> Vec<Repeated> {
        vec![(event, count, second, second)]
    }

    fn cut(count: u32, second: f64) -> Vec<Repeated> {
        at(ScenarioEvent::Ended, count, second)
    }

    fn progress(grace_seconds: f64, events: &[Vec<Repeated>]) -> Progress {
        let mut samples = Vec::new();
        for (event, count, from, to) in events.concat() {
            for number in 1..=count {
                let second = from + (to - from) * f64::from(number) / f64::from(count);
                samples.push((event, SteadyTime::after_1970((1e9 * second) as i64)));
            }
        }
        samples.sort_by_key(|(_event, time)| *time);
        let mut progress = Progress::new(grace_seconds);
        for (event, time) in samples {
            progress.add(event, time);
        }
        progress
    }

    #[test]
    fn iterations_hung_if_hardly_any_needs_the_grace_time_or_all_was_silent() {
        let responses = |to| vec![(Request, 200, 0.0, to)];
        let messages = |to| vec![(MessageReceived, 200, 0.0, to)];
        let sessions = || at(SessionOpened, 20, 0.1);
        let quick = |count, to| completed(0.1, count, 0.0, to);
        // k6 cuts off 20 iterations after 32 s, of which the last 2 s are the grace time.
        for (what, mut events, has_hung) in [
            ("every fifth hangs", vec![quick(80, 30.0)], true),
            ("too few to tell", vec![quick(4, 30.0)], false),
            ("just enough to tell", vec![quick(5, 30.0)], true),
            ("one was cold", vec![quick(80, 30.0), completed(18.0, 1, 18.0, 18.0)], true),
            ("some think long", vec![quick(80, 30.0), completed(1.9, 2, 5.0, 25.0)], false),
            ("long journeys", vec![responses(32.0), completed(20.0, 20, 19.0, 21.0)], false),
            (
                "they meet a dead target",
                vec![responses(22.0), completed(20.0, 20, 19.0, 21.0)],
                true,
            ),
            ("a short silence", vec![responses(29.5)], false),
            ("the target is always slow", vec![at(Request, 20, 20.0)], false),
            ("another ramp follows", vec![responses(20.0), at(Request, 9, 40.0)], true),
            (
                "one listener reconnected",
                vec![sessions(), quick(1, 1.0), messages(32.0)],
                false,
            ),
            ("many reconnected", vec![sessions(), quick(50, 31.9), messages(31.8)], false),
            ("a quiet one reconnected", vec![sessions(), quick(1, 1.0)], false),
            ("there is only a greeting", vec![sessions(), messages(0.2)], false),
            ("the messages stop", vec![sessions(), messages(20.0)], true),
            ("some get no reply", vec![sessions(), messages(29.9), quick(200, 30.0)], true),
        ] {
            events.push(cut(20, 32.0));
            assert_eq!(
                progress(2.0, &events).has_hung(SteadyTime::EPOCH, false, |_| None),
                has_hung,
                "{what}"
            );
        }
    }

    #[test]
    fn without_a_grace_time_iterations_hung_if_they_piled_up_or_all_was_silent() {
        for (what, events, stuck) in [
            ("cut off at once", vec![completed(0.2, 600, 0.0, 30.0), cut(4, 30.0)], 0),
            ("all hang", vec![completed(0.2, 400, 0.0, 20.0), cut(4, 30.0)], 4),
            (
                "one outlasts gracefulStop",
                vec![completed(0.2, 600, 0.0, 30.0), cut(1, 60.0)],
                1,
            ),
            ("a tenth hangs", vec![completed(0.2, 1080, 0.0, 60.0), cut(120, 60.0)], 120),
            ("they take long", vec![completed(50.0, 40, 50.0, 150.0), cut(9, 150.0)], 0),
            ("a low rate", vec![completed(0.2, 6, 0.0, 50.0), cut(1, 60.0)], 0),
            (
                "a ramp takes hanging VUs away",
                vec![completed(0.2, 400, 0.0, 20.0), vec![(ScenarioEvent::Ended, 8, 30.0, 40.0)]],
                8,
            ),
            (
                "a spike has just begun",
                vec![completed(5.0, 12, 5.0, 30.0), at(Request, 99, 28.0), cut(99, 30.0)],
                0,
            ),
            ("no response ever", vec![cut(4, 30.0)], 4),
            ("the second request hangs", vec![at(Request, 4, 0.1), cut(4, 30.0)], 4),
            (
                "a journey outlasts the test",
                vec![[(Request, 4, 0.0, 24.0)].repeat(4), cut(4, 30.0)],
                0,
            ),
            ("sessions stay open", vec![at(SessionOpened, 4, 0.1), cut(4, 30.0)], 0),
            (
                "one session was refused",
                vec![
                    at(SessionRefused, 1, 0.1),
                    completed(0.1, 1, 0.1, 0.1),
                    at(SessionOpened, 4, 0.2),
                    cut(4, 30.0),
                ],
                0,
            ),
            (
                "sessions used to end",
                vec![at(SessionOpened, 44, 0.1), completed(0.1, 40, 0.0, 1.0), cut(4, 30.0)],
                4,
            ),
        ] {
            for (grace_seconds, was_stopped) in [(0.0, false), (30.0, true)] {
                let progress = progress(grace_seconds, &events);
                let has_hung = progress.has_hung(SteadyTime::EPOCH, was_stopped, |_| None);
                assert_eq!(u64::from(has_hung) * progress.interrupted(), stuck, "{what}");
            }
        }
    }

    #[test]
    fn under_a_rate_iterations_hung_if_more_were_cut_off_than_had_just_begun() {
        let ten_per_second = |seconds: f64| Some(10.0 * seconds.min(30.0));
        for (what, grace_seconds, seconds, interrupted, has_hung) in [
            ("long journeys", 0.0, 3.0, 30, false),
            ("they got slower at the end", 0.0, 3.0, 42, false),
            ("every tenth hangs", 0.0, 3.0, 57, true),
            ("every fifth hangs", 0.0, 3.0, 84, true),
            ("journeys outlast the grace time", 2.0, 3.0, 10, false),
            ("every fifth of these hangs", 2.0, 3.0, 68, true),
            ("quick ones", 0.0, 0.01, 1, false),
            ("every tenth of these hangs", 0.0, 0.01, 30, true),
        ] {
            let end = 30.0 + grace_seconds;
            let events =
                [completed(seconds, 300 - interrupted, seconds, end), cut(interrupted, end)];
            let progress = progress(grace_seconds, &events);
            assert_eq!(
                progress.has_hung(SteadyTime::EPOCH, false, ten_per_second),
                has_hung,
                "{what}"
            );
        }
    }

    #[test]
    fn a_few_long_iterations_do_not_hide_hung_ones() {
        let ten_per_second = |seconds: f64| Some(10.0 * seconds.min(100.0));
        // One in twenty takes 20 s and the others 1 s, so about 20 are under way.
        for (interrupted, has_hung) in [(20, false), (40, false), (120, true)] {
            let events = [
                completed(1.0, 850, 1.0, 100.0),
                completed(20.0, 40, 20.0, 100.0),
                cut(interrupted, 100.0),
            ];
            let found = progress(0.0, &events).has_hung(SteadyTime::EPOCH, false, ten_per_second);
            assert_eq!(found, has_hung, "{interrupted}");
        }
    }
}
