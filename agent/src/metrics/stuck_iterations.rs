//! Tells the iterations that hung from those that k6 cut off in the middle of their normal work.
//!
//! No sample shows how old an interrupted iteration was. But a young one began when another ended, or has just had a
//! response. So iterations hung if far more were cut off than iterations and requests ended shortly before.

use std::collections::BTreeMap;

use super::scenario_event::ScenarioEvent;
use crate::clock::{SECOND, SteadyTime};

/// "Far more" is this many times as many, and "shortly before" this many times as long as an iteration may take.
const MARGIN: u64 = 2;
/// Only this many of the latest seconds with samples are kept.
const MOST_SECONDS: usize = 1000;

/// How a scenario's iterations have been getting on.
#[derive(Debug, Default)]
pub struct Progress {
    /// By the beginning of the second.
    seconds: BTreeMap<SteadyTime, EndsInSecond>,
    completed: u64,
    longest_iteration_seconds: f64,
    last_completed_at: Option<SteadyTime>,
    /// The time between the last two iterations that completed. At a low rate, it is longer than they are.
    last_gap_seconds: f64,
    /// Whether a WebSocket or a gRPC stream was opened.
    has_sessions: bool,
    refused_sessions: u64,
}

#[derive(Debug, Default)]
struct EndsInSecond {
    /// Including the interrupted ones.
    iterations: u64,
    completed: u64,
    requests: u64,
}

impl Progress {
    pub fn add(&mut self, event: ScenarioEvent, time: SteadyTime) {
        let second = self.seconds.entry(time.truncated_to(SECOND)).or_default();
        match event {
            ScenarioEvent::Ended => second.iterations += 1,
            ScenarioEvent::Request => second.requests += 1,
            ScenarioEvent::IterationCompleted { milliseconds } => {
                second.completed += 1;
                self.add_completed(milliseconds / 1e3, time);
            }
            ScenarioEvent::SessionOpened => self.has_sessions = true,
            ScenarioEvent::SessionRefused => self.refused_sessions += 1,
            ScenarioEvent::IterationsDropped(_) => {}
        }
        if self.seconds.len() > MOST_SECONDS {
            self.seconds.pop_first();
        }
    }

    fn add_completed(&mut self, seconds: f64, time: SteadyTime) {
        self.completed += 1;
        self.longest_iteration_seconds = self.longest_iteration_seconds.max(seconds);
        if let Some(previous) = self.last_completed_at.replace(time) {
            self.last_gap_seconds = time.seconds_since(previous);
        }
    }

    /// How many of the interrupted iterations hung. `started_at`: when the scenario began.
    pub fn count_stuck(&self, started_at: SteadyTime) -> u64 {
        // Such a scenario is there to hold its connections until the end.
        let have_sessions_never_ended =
            self.has_sessions && self.completed <= self.refused_sessions;
        if have_sessions_never_ended {
            return 0;
        }
        let mut stuck = 0;
        for (second, ends) in &self.seconds {
            if ends.interrupted() > 0 && self.are_too_many_cut_off(*second, started_at) {
                stuck += ends.interrupted();
            }
        }
        stuck
    }

    fn are_too_many_cut_off(&self, second: SteadyTime, started_at: SteadyTime) -> bool {
        let usual_seconds = self.longest_iteration_seconds.max(self.last_gap_seconds);
        let mut recent_seconds = ((MARGIN as f64 * usual_seconds).ceil() as i64).max(1);
        if self.completed < 2 {
            // Nothing is usual yet, so look at the second half of the scenario's time.
            let seconds_so_far = second.nanoseconds_since(started_at.truncated_to(SECOND)) / SECOND;
            recent_seconds = recent_seconds.max(seconds_so_far / 2);
        }
        let first_recent_second = second.minus(recent_seconds.saturating_mul(SECOND));
        let mut interrupted = 0;
        let mut ended_normally = 0;
        for (_second, ends) in self.seconds.range(first_recent_second..=second) {
            interrupted += ends.interrupted();
            ended_normally += ends.completed + ends.requests;
        }
        interrupted > MARGIN * ended_normally
    }
}

impl EndsInSecond {
    fn interrupted(&self) -> u64 {
        self.iterations.saturating_sub(self.completed)
    }
}

#[cfg(test)]
mod tests {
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

    #[test]
    fn iterations_hung_if_far_more_were_cut_off_than_had_just_ended() {
        use ScenarioEvent::{Request, SessionOpened, SessionRefused};
        let cut = |count, second| at(ScenarioEvent::Ended, count, second);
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
                vec![vec![(Request, 16, 0.0, 24.0)], cut(4, 30.0)],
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
            let mut progress = Progress::default();
            for (event, count, from, to) in events.concat() {
                for number in 1..=count {
                    let second = from + (to - from) * f64::from(number) / f64::from(count);
                    progress.add(event, SteadyTime::after_1970((1e9 * second) as i64));
                }
            }
            assert_eq!(progress.count_stuck(SteadyTime::EPOCH), stuck, "{what}");
        }
    }
}
