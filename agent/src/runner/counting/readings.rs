//! Turns readings of k6's counters, which may come late or not at all, into a count for each second.
//!
//! Times are in seconds since the start time.

use protocol::{Work, WorkOverTime};

/// A reading that is at most this late still tells what had happened within its second.
const USUAL_LATENESS: f64 = 0.1;

/// What k6 has counted since it was started.
pub struct Reading {
    pub work: Work,
    /// None if they were not read.
    pub messages: Option<u64>,
}

#[derive(Default)]
pub struct Readings {
    /// What k6 counted in setup(). If that is unknown, the requests of the first reading take its place.
    before_load: Option<Work>,
    /// The last reading, without `before_load`.
    last: Work,
    last_time: f64,
    last_messages: u64,
    counters: WorkOverTime,
}

impl Readings {
    pub fn new(before_load: Option<Work>) -> Self {
        Self { before_load, ..Self::default() }
    }

    pub fn counters(&self) -> &WorkOverTime {
        &self.counters
    }

    pub fn leave_out(&mut self, before_load: Work) {
        self.before_load = Some(before_load);
    }

    /// There is no load before this time.
    pub fn set_resume(&mut self, time: f64) {
        self.last_time = time;
    }

    /// Whether a request or an iteration has finished since the last reading.
    pub fn has_finished_more(&self, work: Work) -> bool {
        let new = work
            .minus(self.before_load.unwrap_or(work))
            .minus(self.last);
        new.requests > 0 || new.iterations > 0
    }

    /// k6 has not answered during its load.
    pub fn miss(&mut self, time: f64) {
        self.counters.mark_unread(time as u32);
    }

    /// Spreads what is new evenly over the time since the last reading.
    pub fn add(&mut self, time: f64, Reading { work, messages }: Reading) {
        // A late reading leaves the seconds before it without one.
        self.counters.mark_unread(time as u32);
        if let Some(messages) = messages.filter(|messages| *messages > self.last_messages) {
            self.last_messages = messages;
            self.counters.last_message = Some(time as u32);
        }
        // setup() has no iterations.
        let maybe_of_setup = Work { iterations: 0, dropped: 0, ..work };
        let of_load = work.minus(*self.before_load.get_or_insert(maybe_of_setup));
        let mut counted = self.counters.total();
        for end_of_second in self.counters.seconds() + 1..=time as u32 {
            let share = (f64::from(end_of_second) - self.last_time) / (time - self.last_time);
            let by_then = self
                .last
                .combine(of_load, |from, to| interpolate(from, to, share));
            let second = by_then.minus(counted);
            self.counters.push(second);
            counted = counted.plus(second);
        }
        if of_load.requests > of_load.failed {
            let seconds = (time - USUAL_LATENESS).ceil() as u32;
            self.counters.responded_within.get_or_insert(seconds);
        }
        self.last = of_load;
        self.last_time = time;
    }
}

fn interpolate(from: u64, to: u64, share: f64) -> u64 {
    from + (share.max(0.0) * to.saturating_sub(from) as f64).round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requests(requests: u64) -> Work {
        Work { requests, ..Work::default() }
    }

    fn reading(work: Work) -> Reading {
        Reading { work, messages: None }
    }

    #[test]
    fn three_seconds_without_a_reading_are_noted() {
        // Each character is a second with a reading, without an answer, or without a try.
        for (seconds, expected) in [
            ("rrr?rr", vec![]),
            ("rr??rr", vec![(2, 5)]),
            ("----rr??????", vec![(0, 5), (6, 12)]),
            ("----r??????r", vec![(0, 12)]),
            ("rrr??", vec![]),
        ] {
            let mut readings = Readings::new(Some(Work::default()));
            for (time, what) in (1..).map(f64::from).zip(seconds.chars()) {
                match what {
                    'r' => readings.add(time, reading(requests(1))),
                    '?' => readings.miss(time),
                    _ => {}
                }
            }
            let unread: Vec<_> = readings
                .counters
                .unread()
                .iter()
                .map(|time| (time.start, time.end))
                .collect();
            assert_eq!(unread, expected, "{seconds}");
        }
    }

    #[test]
    fn each_second_gets_its_share_of_the_load() {
        for (case, in_setup, resume, read, expected, responded_within) in [
            ("on time", Some(0), 0.0, [(1.001, 10), (2.001, 30)], &[10, 20][..], Some(1)),
            ("late", Some(0), 0.0, [(1.5, 15), (2.0, 20)], &[10, 10], Some(2)),
            ("missing", Some(0), 0.0, [(1.0, 10), (4.0, 70)], &[10, 20, 20, 20], Some(1)),
            ("setup()", Some(500), 0.0, [(1.0, 500), (2.0, 510)], &[0, 10], Some(2)),
            ("unknown setup()", None, 0.0, [(2.0, 505), (3.0, 515)], &[0, 0, 10], Some(3)),
            ("joined", Some(0), 2.5, [(4.0, 15), (5.0, 25)], &[0, 0, 5, 10, 10], Some(4)),
            ("hung target", Some(0), 0.0, [(1.0, 0), (2.0, 0)], &[0, 0], None),
        ] {
            let mut readings = Readings::new(in_setup.map(requests));
            readings.set_resume(resume);
            for (time, count) in read {
                readings.add(time, reading(requests(count)));
            }
            let intervals = readings.counters.timeline().intervals;
            let seconds: Vec<_> = intervals.iter().map(|second| second.requests).collect();
            assert_eq!(seconds, expected, "{case}");
            assert_eq!(readings.counters.responded_within, responded_within, "{case}");
        }
    }

    #[test]
    fn a_refused_connection_is_no_response() {
        let mut readings = Readings::new(Some(Work::default()));
        readings.add(1.0, reading(Work { failed: 9, ..requests(9) }));
        assert_eq!(readings.counters.responded_within, None);
    }
}
