//! Learns a server's time to about one round trip, from the whole seconds of its `Date`.
//!
//! A response proves that the server's clock was within that second at some moment between sending and receiving. So
//! a request just before the server's next second, its *tick*, and one just after it enclose that tick. The requests
//! around one tick cut the range to an eighth: from a second to 125 ms, 16 ms and 2 ms.

use chrono::{DateTime, SubsecRound, TimeDelta, Utc};
use protocol::{ClockReference, MAX_SERVER_DISTANCE};

use super::error_parts::ErrorParts;
use super::measurement::{BothClocks, Measurement, largest_drift};

const SECOND: TimeDelta = TimeDelta::seconds(1);
/// tokio wakes a task up to this late.
const TIMER_RESOLUTION: TimeDelta = TimeDelta::milliseconds(1);
/// More parts would save a second, but need twice the requests.
const MAX_PARTS: usize = 8;
/// Two on each side of a range.
pub const REQUESTS_OF_CHECK: usize = 4;
/// Besides one request for each part: one at the end of the last part, and those of the check.
const REQUESTS_BESIDE_PARTS: usize = 1 + REQUESTS_OF_CHECK;
/// With fewer, the requests at a tick cannot narrow a range.
pub const MIN_REQUESTS: usize = REQUESTS_BESIDE_PARTS + 1;
/// A real clock drifts by about a tenth of what it could.
const DRIFT_MARGIN: i32 = 10;
/// A node's clock that is this close to the server's counts as right.
const OWN_CLOCK_MARGIN: TimeDelta = TimeDelta::milliseconds(3);
/// How long a request may be held up while all runners ask at once, and k6 loads beside them.
const USUAL_HOLD_UP: TimeDelta = TimeDelta::milliseconds(15);
/// A range that allows the node's own clock is narrow enough if it is this wide, with a hold-up on each side.
pub const CLOSELY_CONFIRMED: TimeDelta = TimeDelta::milliseconds(40);

/// One response of the server.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    /// By the raw clock, like `received_at`.
    pub sent_at: TimeDelta,
    pub received_at: TimeDelta,
    pub date: DateTime<Utc>,
}

impl Sample {
    pub fn round_trip(&self) -> TimeDelta {
        self.received_at - self.sent_at
    }

    /// What this response alone proves about the server's time.
    pub fn measurement(&self) -> Measurement {
        let drift = largest_drift(self.round_trip());
        let earliest = self.date - self.received_at - drift;
        let latest = self.date + SECOND - self.sent_at + drift;
        Measurement {
            made_at: self.received_at,
            zero_time: earliest..=latest,
            reference: Some(ClockReference::ApiServer),
            is_machine_exact: false,
            error_parts: ErrorParts::default(),
        }
    }
}

/// A coming tick of the server, and when to ask for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tick {
    /// What the server's clock shows from then on. No further request is needed once a response has it.
    pub date: DateTime<Utc>,
    /// When to send each request, by the raw clock.
    pub aims: Vec<TimeDelta>,
}

/// The next whole second of this machine's own clock, with one request on each side. Most nodes have the server's time,
/// and these two prove it. A third request goes out earlier, in case the first is delayed past the tick.
pub fn own_tick((raw, machine_time): BothClocks, round_trip: TimeDelta) -> Tick {
    let lead = round_trip + OWN_CLOCK_MARGIN;
    let date = (machine_time + lead + USUAL_HOLD_UP).trunc_subsecs(0) + SECOND;
    let at = raw + (date - machine_time);
    Tick {
        date,
        aims: vec![at - lead - USUAL_HOLD_UP, at - lead, at + OWN_CLOCK_MARGIN],
    }
}

/// The requests of [`own_tick`] leave a range of two round trips and margins. A third allows for their variation.
pub fn confirmed_width(round_trip: TimeDelta) -> TimeDelta {
    CLOSELY_CONFIRMED.max((round_trip + OWN_CLOCK_MARGIN) * 3)
}

/// The next tick that at most `requests` requests can enclose. With fewer than [`MIN_REQUESTS`], they only check the range.
///
/// The requests of the check lie outside the range. They narrow nothing, but miss it if it is that of another clock. A
/// miss just outside does not say how far off that clock is, so each side has a second request further out.
///
/// `now`: what the raw clock shows.
pub fn next_tick(
    server_time: &Measurement,
    now: TimeDelta,
    round_trip: TimeDelta,
    requests: usize,
) -> Tick {
    let gap = round_trip + TIMER_RESOLUTION;
    let date = next_date(server_time, now, gap * 2 + MAX_SERVER_DISTANCE);
    // The later the server's clock was at the raw clock's zero, the sooner it ticks.
    let measured_first = date - *server_time.zero_time.end();
    let measured_last = date - *server_time.zero_time.start();
    let drift = largest_drift(measured_last - server_time.made_at);
    let first = measured_first - drift;
    let last = measured_last + drift;

    // An old range has grown wide, but the tick is most likely still where it was.
    let likely_margin = (drift / DRIFT_MARGIN + gap).min(drift);
    let likely = (measured_first - likely_margin, measured_last + likely_margin);
    let max_parts = requests.saturating_sub(REQUESTS_BESIDE_PARTS);
    let useful_cuts = cuts(likely, round_trip, max_parts)
        .into_iter()
        .filter(|cut| *cut - first > gap / 2 && last - *cut > gap / 2);

    let before = first - gap * 2;
    let mut aims = vec![before - MAX_SERVER_DISTANCE, before];
    // The server most likely reads its clock in the middle of a round trip.
    aims.extend(useful_cuts.map(|cut| cut - round_trip / 2));
    aims.retain(|aim| *aim >= now);
    aims.extend([last + TIMER_RESOLUTION, last + MAX_SERVER_DISTANCE]);
    Tick { date, aims }
}

/// The first whole second that the server cannot reach within `lead`. If its time is not yet known to a second, that
/// wait would gain nothing, and this is the first one that it has probably not reached.
fn next_date(server_time: &Measurement, now: TimeDelta, lead: TimeDelta) -> DateTime<Utc> {
    let zero_time = server_time.zero_time_at(now);
    let earliest = *zero_time.start() + now;
    let latest = *zero_time.end() + now;
    let width = latest - earliest;
    let after = if width >= SECOND { earliest + width / 2 } else { latest + lead };
    after.trunc_subsecs(0) + SECOND
}

/// The ends of up to `max_parts` equal parts. A request must not have to wait for the one before it.
fn cuts(
    (from, to): (TimeDelta, TimeDelta),
    round_trip: TimeDelta,
    max_parts: usize,
) -> Vec<TimeDelta> {
    if max_parts == 0 {
        return Vec::new();
    }
    let shortest_part = round_trip.max(TIMER_RESOLUTION);
    let fitting = ((to - from).as_seconds_f64() / shortest_part.as_seconds_f64()) as usize;
    let parts = fitting.clamp(2, MAX_PARTS).min(max_parts) as i32;
    (0..=parts)
        .map(|part| from + (to - from) * part / parts)
        .collect()
}

/// Requests gain nothing on a range that is this narrow.
pub fn narrowest_width(round_trip: TimeDelta) -> TimeDelta {
    round_trip * 3 / 2 + TIMER_RESOLUTION * 2
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(milliseconds: i64) -> TimeDelta {
        TimeDelta::milliseconds(milliseconds)
    }

    fn date(seconds: i64) -> DateTime<Utc> {
        DateTime::from_timestamp_secs(seconds).unwrap()
    }

    /// The server ticks between `first` and `last` ms after each whole second of the raw clock.
    fn ticks_between(first: i64, last: i64) -> Measurement {
        let sample = Sample { sent_at: ms(0), received_at: ms(0), date: date(100) };
        Measurement {
            zero_time: date(100) - ms(last)..=date(100) - ms(first),
            ..sample.measurement()
        }
    }

    fn aims_in_ms(server_time: &Measurement, now: i64, requests: usize) -> Vec<i64> {
        let tick = next_tick(server_time, ms(now), ms(2), requests);
        tick.aims.iter().map(TimeDelta::num_milliseconds).collect()
    }

    #[test]
    fn a_response_proves_its_second_at_some_moment_of_the_request() {
        let sample = Sample { sent_at: ms(5_000), received_at: ms(7_000), date: date(100) };
        assert_eq!(sample.measurement().zero_time, date(93) - ms(1)..=date(96) + ms(1));
    }

    #[test]
    fn the_requests_cut_a_range_evenly_and_check_both_sides() {
        let aims = aims_in_ms(&ticks_between(400, 560), 0, 40);
        assert_eq!(aims, [343, 393, 418, 438, 458, 479, 499, 519, 539, 561, 610]);
        assert_eq!(aims_in_ms(&ticks_between(400, 560), 0, 7), [343, 393, 479, 561, 610]);
        assert_eq!(aims_in_ms(&ticks_between(400, 560), 0, 4), [343, 393, 561, 610]);
    }

    #[test]
    fn a_tick_that_may_have_begun_is_left_for_the_next_one() {
        assert_eq!(aims_in_ms(&ticks_between(400, 404), 350, 4), [1343, 1393, 1405, 1454]);
    }

    #[test]
    fn the_first_response_is_followed_by_requests_within_the_same_second() {
        let sample = Sample { sent_at: ms(0), received_at: ms(2), date: date(100) };
        let tick = next_tick(&sample.measurement(), ms(2), ms(2), 40);
        assert_eq!((tick.date, tick.aims.len()), (date(101), 9));
    }

    #[test]
    fn the_requests_enclose_the_next_second_of_the_own_clock_that_they_can_reach() {
        for (milliseconds, second, aims) in
            [(900, 101, [5_080, 5_095, 5_103]), (996, 102, [5_984, 5_999, 6_007])]
        {
            let tick = own_tick((ms(5_000), date(100) + ms(milliseconds)), ms(2));
            assert_eq!(tick, Tick { date: date(second), aims: aims.map(ms).into() });
        }
    }

    #[test]
    fn an_old_range_is_asked_for_where_it_was() {
        let aims = aims_in_ms(&ticks_between(400, 404), 80_000, 7);
        assert_eq!(aims, [80_303, 80_353, 80_391, 80_401, 80_410, 80_445, 80_494]);
    }
}
