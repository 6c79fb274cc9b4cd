//! Decides when `--stop-if-missed` stops a test.
//!
//! In: what all runners measured in each second. Out: a [`Stop`], once a threshold has not held for long enough.

pub mod stop_condition;

use protocol::Stop;

use model::SummedSeconds;
use stop_condition::StopCondition;

/// Each second is judged together with those before it, so that a crash loop's few good responses do not hold.
const WINDOW_SECONDS: u32 = 10;

pub struct Brake {
    watches: Vec<Watch>,
    /// The end of the last window that was judged, in seconds after the start.
    judged_until: u32,
}

struct Watch {
    condition: StopCondition,
    /// None while it holds.
    misses: Option<Misses>,
}

/// The ends of the windows that missed a threshold since it last held.
#[derive(Clone, Copy)]
struct Misses {
    first: u32,
    last: u32,
}

impl Brake {
    pub fn new(conditions: &[StopCondition]) -> Self {
        let watch =
            |condition: &StopCondition| Watch { condition: condition.clone(), misses: None };
        Self { watches: conditions.iter().map(watch).collect(), judged_until: 0 }
    }

    /// Judges the seconds that are new. Only the newest can stop the test, because the target may have recovered while
    /// no reports arrived.
    ///
    /// `now`: in seconds after the start.
    pub fn update(&mut self, seconds: &SummedSeconds, now: u32) -> Option<Stop> {
        let oldest = *seconds.by_second.keys().next()?;
        if oldest > self.judged_until {
            self.forget_misses();
        }
        for end in self.judged_until.max(oldest) + 1..=seconds.end() {
            self.judge_window(seconds, end);
        }
        self.judged_until = seconds.end();
        for Watch { condition, misses } in &self.watches {
            if let Some(Misses { first, last }) = *misses
                && last == self.judged_until
                && last - first >= condition.seconds
            {
                return Some(Stop {
                    threshold: condition.name(),
                    missed_from: first,
                    at: now.max(last),
                });
            }
        }
        None
    }

    fn judge_window(&mut self, seconds: &SummedSeconds, end: u32) {
        let window = seconds
            .by_second
            .range(end.saturating_sub(WINDOW_SECONDS)..end);
        let known: Vec<_> = window.map(|(_second, interval)| interval).collect();
        if known.is_empty() {
            self.forget_misses();
            return;
        }
        for Watch { condition, misses } in &mut self.watches {
            match condition.holds_in(&known, WINDOW_SECONDS) {
                Some(true) => *misses = None,
                Some(false) => misses.get_or_insert(Misses { first: end, last: end }).last = end,
                None => {}
            }
        }
    }

    /// Call this after a gap in the reports, because the thresholds may have held during it.
    fn forget_misses(&mut self) {
        for watch in &mut self.watches {
            watch.misses = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Interval, LatencyHistogram};

    use super::*;

    /// What 5 VUs measure in a second, by a letter: `o` is ok, `f` fails, `s` is slow, `h` hangs, `t` times out,
    /// `p` is a pause without VUs, and `?` is never reported.
    fn second(state: char) -> Option<Interval> {
        let mut interval = Interval { vus: 5, ..Interval::default() };
        let milliseconds = match state {
            '?' => return None,
            'p' => return Some(Interval::default()),
            'h' => return Some(interval),
            's' => 3000.0,
            _ => 20.0,
        };
        for _request in 0..10 {
            interval.count_request(milliseconds, LatencyHistogram::bucket_of(milliseconds));
        }
        interval.failed = if "ft".contains(state) { 10 } else { 0 };
        interval.unanswered = if state == 't' { 10 } else { 0 };
        Some(interval)
    }

    /// Plays a test such as `o300 f60`, and returns when it is stopped. `every`: the seconds between two reports.
    fn play(condition: &str, test: &str, every: u32) -> Option<(u32, u32)> {
        let mut brake = Brake::new(&[condition.parse().unwrap()]);
        let mut seconds = SummedSeconds::default();
        let mut now = 0;
        for word in test.split(' ') {
            let (state, count) = word.split_at(1);
            for _second in 0..count.parse().unwrap() {
                let interval = state.chars().next().and_then(second);
                seconds
                    .by_second
                    .extend(interval.map(|interval| (now, interval)));
                now += 1;
                if now % every == 0
                    && let Some(stop) = brake.update(&seconds, now)
                {
                    return Some((stop.missed_from, stop.at));
                }
            }
        }
        None
    }

    #[test]
    fn a_collapse_stops_the_test_and_a_blip_does_not() {
        let failures = "http_req_failed: rate<0.1";
        let latency = "http_req_duration: p(95)<1000";
        let requests = "http_reqs: count>0";
        for (condition, test, expected) in [
            (failures, "o300 f100", Some((301, 331))),
            (failures, "f100", Some((1, 31))),
            ("http_req_failed: rate<0.1 for 5s", "o60 f100", Some((61, 66))),
            (failures, "o60 f21 o100", None),
            (failures, "o60 f15 o20 f15 o20 f15 o20", None),
            // A crash loop.
            (failures, "o60 f8 o4 f8 o4 f8 o4 f8", Some((61, 91))),
            // Requests that hang neither hold nor miss, until they time out.
            (failures, "o60 h200", None),
            (failures, "o60 f2 h58 f1", Some((61, 121))),
            (failures, "o60 f25 h100", Some((61, 91))),
            (failures, "o60 f15 h100 o9", None),
            (failures, "o60 f15 ?3 f30", Some((61, 91))),
            (failures, "o60 f15 ?40 f15 o30", None),
            (latency, "o300 s100", Some((301, 331))),
            (latency, "o300 f100", None),
            (requests, "o300 h100", Some((310, 340))),
            (requests, "o60 h19 t1 h19 t1 h19", Some((70, 100))),
            (requests, "o60 f100", None),
            (requests, "o60 h35 o60", None),
            (requests, "o60 p100 o60", None),
            (requests, "o60 ?100 o60", None),
            ("http_reqs: rate>9 for 0s", "o60", None),
            ("http_reqs: rate>10 for 0s", "o60", Some((10, 10))),
        ] {
            assert_eq!(play(condition, test, 1), expected, "{condition}: {test}");
        }
    }

    #[test]
    fn late_reports_stop_only_a_target_that_is_still_broken() {
        let condition = "http_req_failed: rate<0.1";
        assert_eq!(play(condition, "o10 f90", 100), Some((11, 100)));
        assert_eq!(play(condition, "o10 f60 o30", 100), None);
    }
}
