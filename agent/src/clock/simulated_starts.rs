//! Runners wait for their start in simulated time. The server and the network are models. When to ask, and what the
//! answers add up to, is decided by the agent's own [`Pace`] and [`Measurement`].

use std::ops::Range;
use std::time::{Duration, Instant};

use chrono::{DateTime, TimeDelta, Utc};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::error_parts::ErrorParts;
use super::ntp::MOST_REQUESTS;
use super::pacing::{NoTime, Occasion, Pace, time_until_stale};
use super::{DEFAULT_MAX_ERROR, Measurement, RETRY_DELAY, SERVER_TIMEOUT, USEFUL_GAIN_AT_START};

const STARTS: u64 = 2000;

#[derive(Debug, Clone, Copy)]
enum Network {
    LosesOneInTen,
    /// For 10 s, within the last two minutes.
    HasOutage,
    /// All runners have one address, and the server has NTPsec's default limit.
    LimitsRate,
}

/// All times are true seconds since the first runner came up.
struct Server {
    network: Network,
    /// What it admits to.
    error: f64,
    /// How far it really is ahead.
    offset: f64,
    outage: Range<f64>,
    /// NTPsec's count of recent requests.
    score: f64,
    asked_at: f64,
}

impl Server {
    fn receive_request(&mut self, now: f64, random: &mut StdRng) -> Result<(), NoTime> {
        self.score = 1.0 + self.score * ((self.asked_at - now) / 20.0).exp();
        self.asked_at = now;
        match self.network {
            Network::LosesOneInTen if random.random_bool(0.1) => Err(NoTime::TimedOut),
            Network::HasOutage if self.outage.contains(&now) => Err(NoTime::TimedOut),
            Network::LimitsRate if self.score >= 30.0 => Err(NoTime::TimedOut),
            Network::LimitsRate if self.score >= 20.0 => Err(NoTime::RateLimited),
            _ => Ok(()),
        }
    }
}

struct Runner {
    pace: Pace,
    measurement: Option<Measurement>,
    /// The second 0, for [`Pace`].
    origin: Instant,
    /// Of its raw clock.
    speed: f64,
    regular_at: f64,
    /// Infinite once the last measurement is made.
    last_at: f64,
}

impl Runner {
    fn new(start_at: f64, random: &mut StdRng) -> Self {
        Self {
            pace: Pace::default(),
            measurement: None,
            origin: Instant::now(),
            speed: 1.0 + random.random_range(-499e-6..499e-6),
            regular_at: random.random_range(0.0..5.0),
            last_at: start_at - random.random_range(1.5..2.2),
        }
    }

    fn next_measurement_at(&self) -> f64 {
        self.regular_at.min(self.last_at)
    }

    fn make_next_measurement(&mut self, server: &mut Server, random: &mut StdRng) {
        let now = self.next_measurement_at();
        if now == self.last_at {
            self.measure(now, Occasion::LastBeforeStart, server, random);
            self.last_at = f64::INFINITY;
            // The trigger keeps this measurement.
            self.regular_at = f64::INFINITY;
            return;
        }
        let previous = self.measurement.clone();
        let took = self.measure(now, Occasion::Regular, server, random);
        let pause = if self.measurement == previous {
            RETRY_DELAY.mul_f64(random.random_range(0.5..1.0))
        } else {
            time_until_stale(DEFAULT_MAX_ERROR.saturating_sub(self.error_at(now)), random)
        };
        self.regular_at = now + (took + pause).as_secs_f64();
    }

    /// Returns how long it waited for a reply that never came.
    fn measure(
        &mut self,
        now: f64,
        occasion: Occasion,
        server: &mut Server,
        random: &mut StdRng,
    ) -> Duration {
        let instant = self.origin + Duration::from_secs_f64(now);
        if self.pace.check(instant, occasion).is_err() {
            return Duration::ZERO;
        }
        let useful_gain = match occasion {
            Occasion::Regular => DEFAULT_MAX_ERROR / 2,
            Occasion::LastBeforeStart => USEFUL_GAIN_AT_START,
        };
        for _ in 0..MOST_REQUESTS {
            if let Err(why) = server.receive_request(now, random) {
                let waited = if why == NoTime::TimedOut { SERVER_TIMEOUT } else { Duration::ZERO };
                self.pace.note_failure(&why, instant + waited, random);
                return waited;
            }
            let delay = random.random_range(0.0002..0.0004);
            self.add_answer(now, server.offset, server.error + delay);
            if self.pace.note_answer(seconds(delay)).as_seconds_f64() <= useful_gain.as_secs_f64() {
                break;
            }
        }
        Duration::ZERO
    }

    fn add_answer(&mut self, now: f64, offset: f64, error: f64) {
        let middle = self.true_zero_time(now) + seconds(offset);
        let latest = Measurement {
            made_at: seconds(now * self.speed),
            zero_time: middle - seconds(error)..=middle + seconds(error),
            is_error_known: true,
            is_of_minority: false,
            is_machine_exact: false,
            error_parts: ErrorParts::default(),
        };
        self.measurement = Some(match &self.measurement {
            Some(previous) => latest.combined_with(previous),
            None => latest,
        });
    }

    fn true_zero_time(&self, now: f64) -> DateTime<Utc> {
        DateTime::UNIX_EPOCH + seconds(now - now * self.speed)
    }

    /// Also checks that the bounds contain the true time.
    fn error_at(&self, now: f64) -> Duration {
        let Some(measurement) = &self.measurement else {
            return Duration::MAX;
        };
        let bounds = measurement.zero_time_at(seconds(now * self.speed));
        assert!(bounds.contains(&self.true_zero_time(now)), "{bounds:?} at {now}");
        let width = *bounds.end() - *bounds.start();
        width.to_std().expect("it contains a time") / 2
    }
}

fn seconds(seconds: f64) -> TimeDelta {
    TimeDelta::nanoseconds((seconds * 1e9) as i64)
}

fn does_start_fail(runners: usize, error: f64, network: Network, seed: u64) -> bool {
    let random = &mut StdRng::seed_from_u64(seed);
    let start_at = random.random_range(60.0..420.0);
    let outage_from = start_at - random.random_range(0.0..120.0);
    let mut server = Server {
        network,
        error,
        offset: random.random_range(-error..error),
        outage: outage_from..outage_from + 10.0,
        score: 0.0,
        asked_at: 0.0,
    };
    let mut all: Vec<_> = (0..runners)
        .map(|_| Runner::new(start_at, random))
        .collect();
    loop {
        all.sort_by(|a, b| a.next_measurement_at().total_cmp(&b.next_measurement_at()));
        if all[0].next_measurement_at() > start_at {
            break;
        }
        all[0].make_next_measurement(&mut server, random);
    }
    let largest_error = all.iter().map(|runner| runner.error_at(start_at)).max();
    largest_error > Some(DEFAULT_MAX_ERROR)
}

#[test]
fn a_start_survives_lost_packets_and_a_rate_limit() {
    let mut too_many_failures = Vec::new();
    for (runners, server_error, network, allowed_percent) in [
        (10, 0.001, Network::LosesOneInTen, 1.0),
        (10, 0.030, Network::LosesOneInTen, 1.0),
        (10, 0.030, Network::HasOutage, 3.0),
        (15, 0.025, Network::LimitsRate, 1.0),
    ] {
        let failed =
            (0..STARTS).filter(|seed| does_start_fail(runners, server_error, network, *seed));
        let percent = 100.0 * failed.count() as f64 / STARTS as f64;
        let row = format!("{runners} runners, {server_error} s, {network:?}: {percent}% fail");
        println!("{row}");
        if percent > allowed_percent {
            too_many_failures.push(row);
        }
    }
    assert!(too_many_failures.is_empty(), "{too_many_failures:#?}");
}
