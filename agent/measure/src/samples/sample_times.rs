//! Converts the time of each sample to the steady time, and finds out how late the samples arrive.
//!
//! k6 stamps its samples with the machine's clock, which a time daemon may set at any moment. Between two such steps
//! lies a *period*, in which that clock is a constant time ahead of the steady one. After a step back, the clock shows
//! the same times again, so a stamp may fit two periods. But samples arrive nearly in order, which tells them apart.

use std::time::Duration;

use protocol::ClockSteps;

use crate::steady_time::{Nanoseconds, SECOND, SteadyTime};

/// Smaller steps are ignored until they add up to this.
const MIN_STEP_IN_NANOSECONDS: u64 = 10_000_000;
/// How far the time of a sample is at most from that of the samples that arrive with it.
const USUAL_DISORDER_IN_NANOSECONDS: u64 = 500_000_000;
/// A gap between two batches adds at most this to the lasting lag. A longer one may be a pause of the whole runner.
const MAX_COUNTED_GAP: Nanoseconds = 500_000_000;
/// Only this many periods are kept, in case the clock is set again and again.
const MAX_PERIODS: usize = 32;

pub struct SampleTimes {
    /// The oldest first, and never empty.
    periods: Vec<Period>,
    /// When the last batch of samples arrived.
    now: SteadyTime,
    /// The time of the newest sample, and what it was before the last batch.
    latest: SteadyTime,
    latest_before_batch: SteadyTime,
    /// How old the newest sample was when it arrived.
    lag: Nanoseconds,
    /// The part of `lag` that has built up while samples kept arriving, and the most that it can be after this batch.
    lasting_lag: Nanoseconds,
    lasting_lag_limit: Nanoseconds,
    /// The start time of the test. Until it is known, all samples are before it.
    start: SteadyTime,
    longest_lag: Nanoseconds,
    steps: u64,
    largest_step: ClockStep,
    unplaced_samples: u64,
}

/// The agent looks at the clock only when samples arrive, so each period overlaps the next by up to a second.
#[derive(Debug, Clone, Copy)]
struct Period {
    /// How far the machine's clock is ahead of the steady one.
    ahead: Nanoseconds,
    from: SteadyTime,
    until: SteadyTime,
}

impl Period {
    fn time_of(&self, stamp: Nanoseconds) -> SteadyTime {
        SteadyTime::after_1970(stamp).minus(self.ahead)
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct ClockStep {
    /// Negative if the clock was set back.
    size: Nanoseconds,
    noticed_at: SteadyTime,
}

impl SampleTimes {
    /// `ahead`: how far the machine's clock is ahead of the steady one, before k6 starts.
    pub fn new(ahead: Nanoseconds) -> Self {
        Self {
            periods: vec![Period { ahead, from: SteadyTime::MIN, until: SteadyTime::MAX }],
            now: SteadyTime::EPOCH,
            latest: SteadyTime::EPOCH,
            latest_before_batch: SteadyTime::EPOCH,
            lag: 0,
            lasting_lag: 0,
            lasting_lag_limit: 0,
            start: SteadyTime::MAX,
            longest_lag: 0,
            steps: 0,
            largest_step: ClockStep::default(),
            unplaced_samples: 0,
        }
    }

    pub fn set_start(&mut self, start: SteadyTime) {
        self.start = start;
    }

    /// Call this when samples have arrived. `ahead`: how far the machine's clock is ahead of the steady one now.
    pub fn begin_batch(&mut self, now: SteadyTime, ahead: Nanoseconds) {
        let period = self.periods.last_mut().expect("it is never empty");
        period.until = now;
        let size = ahead - period.ahead;
        if size.unsigned_abs() >= MIN_STEP_IN_NANOSECONDS {
            self.periods
                .push(Period { ahead, from: self.now, until: now });
            self.count_step(ClockStep { size, noticed_at: now });
        }
        if self.periods.len() > MAX_PERIODS {
            self.periods.remove(0);
        }
        self.lasting_lag_limit += now.nanoseconds_since(self.now).clamp(0, MAX_COUNTED_GAP);
        self.now = now;
        self.latest_before_batch = self.latest;
    }

    fn count_step(&mut self, step: ClockStep) {
        self.steps += 1;
        // Any step during the test matters more than those before it.
        let weight = |step: ClockStep| (step.noticed_at > self.start, step.size.abs());
        if weight(step) > weight(self.largest_step) {
            self.largest_step = step;
        }
    }

    /// The steady time of a sample that has this stamp, which counts from 1970 by the machine's clock.
    pub fn place(&mut self, stamp: Nanoseconds) -> SteadyTime {
        let time = match self.periods[..] {
            [only_period] => only_period.time_of(stamp),
            _ => self.place_in_likeliest_period(stamp),
        };
        self.latest = self.latest.max(time);
        time
    }

    fn place_in_likeliest_period(&mut self, stamp: Nanoseconds) -> SteadyTime {
        let expected = self.now.minus(self.lag);
        let time_in = |period: &Period| period.time_of(stamp);
        let distance = |time: &SteadyTime| time.nanoseconds_apart(expected);
        let fitting_periods = self
            .periods
            .iter()
            .filter(|period| (period.from..=period.until).contains(&time_in(period)));
        let has_one_fit = fitting_periods.clone().count() == 1;
        let closest_fit = fitting_periods.map(time_in).min_by_key(distance);
        let closest_of_all = self.periods.iter().map(time_in).min_by_key(distance);
        let likeliest = closest_fit.or(closest_of_all).expect("it is never empty");
        let is_certain = has_one_fit || distance(&likeliest) <= USUAL_DISORDER_IN_NANOSECONDS;
        if !is_certain {
            self.unplaced_samples += 1;
        }
        likeliest.min(self.now)
    }

    /// Whether the clock has been set during the test. k6 measures the phases of an HTTP request with that clock too.
    pub fn has_step_since_start(&self) -> bool {
        self.largest_step.noticed_at > self.start
    }

    /// Call this after the samples that arrived together have been placed.
    pub fn end_batch(&mut self) {
        // k6 stamps some samples with the beginning of what they measure, such as a WebSocket session. Those alone
        // tell nothing about the lag.
        if self.latest == self.latest_before_batch {
            return;
        }
        self.lag = self.now.nanoseconds_since(self.latest).max(0);
        self.lasting_lag = self.lag.min(self.lasting_lag_limit);
        self.lasting_lag_limit = self.lasting_lag;
        if self.latest >= self.start {
            self.longest_lag = self.longest_lag.max(self.lasting_lag);
        }
    }

    /// The steady time of the newest sample.
    pub fn latest(&self) -> SteadyTime {
        self.latest
    }

    /// How far k6 is behind with writing its samples. It holds all that it has not written in its memory.
    pub fn lag(&self) -> Duration {
        Duration::from_nanos(self.lag.unsigned_abs())
    }

    /// The lag that shows an overload. After a pause, the first samples are old too, but k6 catches up at once.
    pub fn lasting_lag(&self) -> Duration {
        Duration::from_nanos(self.lasting_lag.unsigned_abs())
    }

    /// The longest lasting lag since the start time.
    pub fn longest_lag(&self) -> Duration {
        Duration::from_nanos(self.longest_lag.unsigned_abs())
    }

    /// None if the clock was never set.
    pub fn clock_steps(&self) -> Option<ClockSteps> {
        let ClockStep { size, noticed_at } = self.largest_step;
        let since_start = noticed_at.nanoseconds_since(self.start);
        let steps = ClockSteps {
            count: self.steps,
            largest_milliseconds: (size as f64 / 1e6).round() as i64,
            largest_at_second: since_start.div_euclid(SECOND),
            unplaced_samples: self.unplaced_samples,
        };
        (self.steps > 0).then_some(steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steady_time::MILLISECOND;

    const START_SINCE_1970: Nanoseconds = 5_000_000 * MILLISECOND;
    const START: SteadyTime = SteadyTime::after_1970(START_SINCE_1970);

    /// How far a clock with these steps is ahead at a time. All in ms, and times count from the start.
    fn ahead_at(time: i64, steps: &[(i64, i64)]) -> i64 {
        let so_far = steps.iter().filter(|(at, _size)| *at <= time);
        so_far.map(|(_at, size)| size * MILLISECOND).sum()
    }

    /// Delivers a sample that k6 measured at one time and that arrives at another. Returns where it is placed.
    fn deliver(times: &mut SampleTimes, measured: i64, arrives: i64, steps: &[(i64, i64)]) -> i64 {
        times.begin_batch(START.plus(arrives * MILLISECOND), ahead_at(arrives, steps));
        let stamp = START_SINCE_1970 + measured * MILLISECOND + ahead_at(measured, steps);
        let placed = times.place(stamp);
        times.end_batch();
        placed.nanoseconds_since(START) / MILLISECOND
    }

    fn at_start() -> SampleTimes {
        let mut times = SampleTimes::new(0);
        times.set_start(START);
        deliver(&mut times, -100, -50, &[]);
        times
    }

    #[test]
    fn each_sample_gets_its_true_time() {
        let clocks: [&[(i64, i64)]; 7] = [
            &[],
            &[(10_123, 3_600_000)],
            &[(10_123, -30_000)],
            &[(10_123, -1_500)],
            &[(10_123, 700)],
            &[(10_123, -4_000), (12_500, 4_000)],
            &[(10_123, -3_000), (12_500, -3_000), (40_000, 86_400_000)],
        ];
        // The time between samples in ms, and by how many percent of the time k6 falls behind.
        let loads = [(10, 0), (1000, 0), (10, 50)];
        for steps in clocks {
            for (interval, falls_behind) in loads {
                let mut times = at_start();
                for measured in (0..60_000).step_by(interval) {
                    let arrives = measured + 50 + measured * falls_behind / 100;
                    let placed = deliver(&mut times, measured, arrives, steps);
                    assert_eq!(placed, measured, "{steps:?}, {interval} ms, {falls_behind}%");
                }
                let seen = times.clock_steps().unwrap_or_default();
                assert_eq!((seen.count, seen.unplaced_samples), (steps.len() as u64, 0));
                assert_eq!(times.longest_lag().as_secs(), 60 * falls_behind as u64 / 100);
            }
        }
    }

    #[test]
    fn only_a_lag_that_lasts_counts() {
        // For how many ms the samples are 4 s late after a pause, and the longest lag in seconds.
        for (late_for, expected) in [(50, 0), (300, 0), (5_000, 4)] {
            let mut times = at_start();
            for measured in (0..late_for).step_by(50) {
                deliver(&mut times, measured, measured + 4_000, &[]);
                assert_eq!(times.lag(), Duration::from_secs(4));
            }
            deliver(&mut times, late_for + 4_000, late_for + 4_050, &[]);
            assert_eq!(times.lasting_lag(), Duration::from_millis(50));
            assert_eq!(times.longest_lag().as_secs(), expected, "{late_for} ms");
        }
    }

    #[test]
    fn an_old_sample_that_fits_two_periods_is_counted_as_unplaced() {
        for (size, unplaced) in [(-5_000, 1), (-50_000, 0), (5_000, 0)] {
            let steps = [(10_000, size)];
            let mut times = at_start();
            for measured in (0..20_000).step_by(100) {
                deliver(&mut times, measured, measured + 50, &steps);
            }
            // A WebSocket session that began at 0:07 ends.
            deliver(&mut times, 7_000, 20_000, &steps);
            let seen = times.clock_steps().unwrap();
            assert_eq!(seen.unplaced_samples, unplaced, "{size}");
            assert_eq!((seen.largest_milliseconds, seen.largest_at_second), (size, 10));
            assert_eq!(times.longest_lag(), Duration::from_millis(50));
        }
    }
}
