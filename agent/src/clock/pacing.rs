//! When to ask an NTP server, so that many runners behind one address stay within its limit.
//!
//! By default, NTPsec answers an address 20 times at once, and then once a second. It counts the requests that it refuses
//! too, and above 30 it no longer says `RATE`. So runners that retry soon would keep each other out for good.

use std::time::Duration;

use chrono::TimeDelta;
use rand::RngExt;
use tokio::time::Instant;

use super::measurement::DRIFT_PPM;

/// The shortest poll interval of RFC 5905.
const MIN_INTERVAL: Duration = Duration::from_secs(16);
/// After the start, only the times of the status reports need the clock.
pub const MAX_INTERVAL: Duration = Duration::from_secs(256);
/// After a lost packet. Each further loss doubles it.
const FIRST_BACKOFF: Duration = Duration::from_secs(2);
/// A server that has ever said `RATE` gets this at once.
const MAX_BACKOFF: Duration = Duration::from_secs(48);

/// Why a server gave no time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoTime {
    #[error("it limits the rate of requests (RATE)")]
    RateLimited,
    /// With the code `DENY` or `RSTR`.
    #[error("it refuses requests ({0})")]
    Denied(String),
    #[error("timed out")]
    TimedOut,
    /// The request has reached no server.
    #[error("{0}")]
    Unreachable(String),
    #[error("{0}")]
    Other(String),
}

impl NoTime {
    /// Whether the server may only have too many requests.
    pub fn may_be_busy(&self) -> bool {
        matches!(self, Self::RateLimited | Self::TimedOut)
    }
}

/// Why a server is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// Another measurement will follow, so this one can wait for the end of a pause.
    Regular,
    LastBeforeStart,
}

/// What this agent has learned about one server.
#[derive(Debug, Default)]
pub struct Pace {
    /// The last failure, and when the server may be asked again.
    pause: Option<(NoTime, Instant)>,
    backoff: Duration,
    has_limited_rate: bool,
    /// Half of the shortest round trip so far.
    shortest_delay: Option<TimeDelta>,
}

impl Pace {
    /// Fails if the server must not be asked now.
    pub fn check(&self, now: Instant, occasion: Occasion) -> Result<(), NoTime> {
        let Some((why, until)) = &self.pause else {
            return Ok(());
        };
        let is_denied = matches!(why, NoTime::Denied(_));
        let must_wait = now < *until && occasion == Occasion::Regular;
        if is_denied || must_wait { Err(why.clone()) } else { Ok(()) }
    }

    pub fn note_failure(&mut self, why: &NoTime, now: Instant, random: &mut impl RngExt) {
        self.has_limited_rate |= *why == NoTime::RateLimited;
        self.backoff = if !why.may_be_busy() {
            Duration::ZERO
        } else if self.has_limited_rate {
            MAX_BACKOFF
        } else {
            (2 * self.backoff).clamp(FIRST_BACKOFF, MAX_BACKOFF)
        };
        self.pause = Some((why.clone(), now + self.backoff.mul_f64(random.random_range(1.0..1.5))));
    }

    /// Returns by how much another request could make the error smaller.
    ///
    /// `delay`: half of the answer's round trip. Once two answers agree on it, it is the server's distance, and not chance.
    pub fn note_answer(&mut self, delay: TimeDelta) -> TimeDelta {
        let by_chance = self
            .shortest_delay
            .map_or(delay, |shortest| (delay - shortest).abs().min(delay));
        self.shortest_delay = Some(
            self.shortest_delay
                .map_or(delay, |shortest| shortest.min(delay)),
        );
        self.backoff = Duration::ZERO;
        if self.has_limited_rate { TimeDelta::zero() } else { by_chance }
    }
}

/// How long a measurement will do whose error may still grow by `headroom`.
pub fn time_until_stale(headroom: Duration, random: &mut impl RngExt) -> Duration {
    let lasts = headroom.saturating_mul(1_000_000 / DRIFT_PPM.unsigned_abs());
    lasts
        .clamp(2 * MIN_INTERVAL, MAX_INTERVAL)
        .mul_f64(random.random_range(0.6..0.9))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;

    use super::*;

    #[test]
    fn a_refusal_decides_for_how_long_a_server_is_left_alone() {
        let now = Instant::now();
        // Whether it is asked after 0, 15 and 72 s, and right before the start.
        for (failures, is_asked_after, is_asked_last) in [
            (vec![NoTime::Other(String::new())], [true; 3], true),
            (vec![NoTime::TimedOut; 3], [false, true, true], true),
            (vec![NoTime::TimedOut; 9], [false, false, true], true),
            (vec![NoTime::RateLimited], [false, false, true], true),
            (vec![NoTime::RateLimited, NoTime::TimedOut], [false, false, true], true),
            (vec![NoTime::Denied("RSTR".to_owned())], [false; 3], false),
        ] {
            let mut pace = Pace::default();
            for why in &failures {
                pace.note_failure(why, now, &mut rand::rng());
            }
            let is_asked = |seconds| {
                pace.check(now + Duration::from_secs(seconds), Occasion::Regular)
                    .is_ok()
            };
            assert_eq!([0, 15, 72].map(is_asked), is_asked_after, "{failures:?}");
            assert_eq!(
                pace.check(now, Occasion::LastBeforeStart).is_ok(),
                is_asked_last,
                "{failures:?}"
            );
        }
    }

    #[test]
    fn only_a_delay_by_chance_is_worth_another_request() {
        let mut pace = Pace::default();
        let gains = [30, 10, 10, 14].map(|delay| {
            pace.note_answer(TimeDelta::milliseconds(delay))
                .num_milliseconds()
        });
        assert_eq!(gains, [30, 10, 0, 4]);
        pace.note_failure(&NoTime::RateLimited, Instant::now(), &mut rand::rng());
        assert!(pace.note_answer(TimeDelta::seconds(1)).is_zero());
    }

    /// How long it takes until all runners have had an answer from a model of NTPsec's default limit.
    fn seconds_until_all_know_the_time(runners: usize, random: &mut StdRng) -> Option<u64> {
        let began = Instant::now();
        let mut all: Vec<(Pace, Option<Instant>)> =
            (0..runners).map(|_| (Pace::default(), None)).collect();
        let mut score = 0.0;
        for second in 0..180 {
            let now = began + Duration::from_secs(second);
            score *= (-1.0_f64 / 20.0).exp();
            for (pace, stale_at) in &mut all {
                let is_fresh = stale_at.is_some_and(|at| at > now);
                if is_fresh || pace.check(now, Occasion::Regular).is_err() {
                    continue;
                }
                score += 1.0;
                if score < 20.0 {
                    pace.note_answer(TimeDelta::zero());
                    *stale_at = Some(now + time_until_stale(Duration::from_millis(49), random));
                } else {
                    let why = if score < 30.0 { NoTime::RateLimited } else { NoTime::TimedOut };
                    pace.note_failure(&why, now, random);
                }
            }
            if all.iter().all(|(_pace, stale_at)| stale_at.is_some()) {
                return Some(second);
            }
        }
        None
    }

    #[test]
    fn forty_runners_share_one_address() {
        for seed in 0..200 {
            let random = &mut StdRng::seed_from_u64(seed);
            assert_eq!(seconds_until_all_know_the_time(15, random), Some(0));
            assert!(seconds_until_all_know_the_time(40, random).is_some(), "{seed}");
        }
    }
}
