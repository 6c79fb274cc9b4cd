//! A single NTP request, and what its answer says about the time (RFC 5905).

use std::io;
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use tokio::net::UdpSocket;

use super::error_parts::ErrorParts;
use super::measurement::{ZeroTime, raw_now};
use super::pacing::NoTime;

/// The size of a packet, without extensions.
const PACKET_SIZE: usize = 48;
// The positions of the fields in a packet (RFC 5905, figure 8), or of their first bytes. Byte 0 contains three fields:
// the leap indicator, the version and the mode.
const STRATUM: usize = 1;
const PRECISION: usize = 3;
const ROOT_DELAY: usize = 4;
const ROOT_DISPERSION: usize = 8;
const REFERENCE_ID: Range<usize> = 12..16;
const ORIGIN_TIME: Range<usize> = 24..32;
const RECEIVE_TIME: usize = 32;
const TRANSMIT_TIME: usize = 40;

/// The mode of a reply, as opposed to a request.
const SERVER_MODE: u8 = 4;
/// The leap indicator of a server that does not know the time.
const NOT_SYNCHRONISED: u8 = 3;
/// How much a server can understate its error by rounding: 1.5 units of 1/65536 s. The error is the sum of one field
/// (root dispersion) and half of another (root delay), and each field can be one unit too small.
const ROUNDING_ERROR: TimeDelta = TimeDelta::microseconds(23);
/// NTP counts seconds from 1900.
const SECONDS_TO_1970: i64 = 2_208_988_800;
/// The NTP time at the start of 2026. No real reply is older, which lets `read_time` detect an overflow.
const SECONDS_TO_2026: i64 = SECONDS_TO_1970 + 1_767_225_600;

/// What a server's reply says about the time.
#[derive(Debug)]
pub struct Answer {
    /// The range of UTC times at which the raw clock can have been at zero.
    pub zero_time: ZeroTime,
    pub error_parts: ErrorParts,
}

pub fn width(range: &ZeroTime) -> TimeDelta {
    *range.end() - *range.start()
}

/// Explains the range that a majority agrees on with the answer whose error is most like it. That need not be the best
/// answer, because one exact server cannot outvote two inexact ones.
pub fn error_parts_of(agreed: &ZeroTime, answers: &[Answer]) -> ErrorParts {
    let difference = |answer: &&Answer| (width(&answer.zero_time) - width(agreed)).abs();
    match answers.iter().min_by_key(difference) {
        Some(answer) => answer.error_parts,
        None => ErrorParts::default(),
    }
}

impl From<io::Error> for NoTime {
    fn from(error: io::Error) -> Self {
        Self::Unreachable(error.to_string())
    }
}

/// Sends one request, and waits for the reply.
pub async fn ask_once(socket: &UdpSocket) -> Result<Answer, NoTime> {
    let mut packet = [0; PACKET_SIZE];
    packet[0] = 0b00_100_011; // No leap second, version 4, mode 3 for a request.
    // A client may send any number in place of its own time. The server returns it, so a reply can only be forged by
    // someone who knows the number.
    let cookie: [u8; 8] = rand::random();
    packet[TRANSMIT_TIME..].copy_from_slice(&cookie);
    let request_sent = raw_now();
    socket.send(&packet).await?;
    loop {
        let length = socket.recv(&mut packet).await?;
        let reply_received = raw_now();
        if length != PACKET_SIZE || packet[ORIGIN_TIME] != cookie {
            // This is a late reply to an earlier request, or a forged one.
            continue;
        }
        // Stratum 0 marks a refusal, with a code in the ID field (RFC 5905, section 7.4).
        return match (packet[STRATUM], &packet[REFERENCE_ID]) {
            (0, b"RATE") => Err(NoTime::RateLimited),
            (0, code @ (b"DENY" | b"RSTR")) => Err(NoTime::Denied(code.escape_ascii().to_string())),
            _ => read_answer(&packet, request_sent, reply_received).map_err(NoTime::Other),
        };
    }
}

/// Calculates from a reply what time it was in UTC when the raw clock was at zero.
///
/// `request_sent` and `reply_received` are times of the raw clock, such as 5.00 s and 5.03 s. Say the server received
/// the request at 12:00:05.01, and replied at once. If the request took no time, the raw clock was at zero at
/// 12:00:00.01. If the reply took no time, it was at zero at 11:59:59.98. The truth lies in between. The server's own
/// error is added on both sides.
fn read_answer(
    packet: &[u8; PACKET_SIZE],
    request_sent: TimeDelta,
    reply_received: TimeDelta,
) -> Result<Answer, String> {
    // Byte 0 contains the leap indicator in its top two bits, and the mode in its bottom three.
    let leap_indicator = packet[0] >> 6;
    let mode = packet[0] & 0b111;
    let stratum = packet[STRATUM];
    if stratum == 0 && packet[REFERENCE_ID] != [0; 4] {
        // Stratum 0 marks a refusal, with a code such as `INIT` in the ID field.
        let code = packet[REFERENCE_ID].escape_ascii();
        return Err(format!("it refuses requests ({code})"));
    }
    // The stratum is the server's distance from a reference clock. 16 means that it has none.
    let knows_time = leap_indicator != NOT_SYNCHRONISED && (1..16).contains(&stratum);
    if !knows_time || mode != SERVER_MODE {
        return Err("it is not synchronised".to_owned());
    }

    let precision = read_precision(packet);
    let request_received = read_time(packet, RECEIVE_TIME);
    let reply_sent = read_time(packet, TRANSMIT_TIME);
    let earliest = reply_sent - reply_received;
    let latest = request_received - request_sent;
    let replied_before_request = reply_sent < request_received;
    // The server cannot have taken longer than the whole round trip, apart from the imprecision of its times.
    let took_longer_than_round_trip = latest < earliest - precision;
    if replied_before_request || took_longer_than_round_trip {
        return Err("its clock jumped during the request".to_owned());
    }

    // Root delay and root dispersion describe how far the server can be from its reference clock (RFC 5905).
    let half_root_delay = read_duration(packet, ROOT_DELAY) / 2;
    let root_dispersion = read_duration(packet, ROOT_DISPERSION);
    let server_error = half_root_delay + root_dispersion + ROUNDING_ERROR + precision;
    Ok(Answer {
        zero_time: earliest - server_error..=latest + server_error,
        error_parts: ErrorParts {
            round_trip: (latest - earliest) / 2,
            root_delay: half_root_delay,
            root_dispersion,
            server_precision: precision,
            ..ErrorParts::default()
        },
    })
}

/// Reads how precisely the server can read its own clock. It sends that as a power of two: -20 means 2^-20 s.
fn read_precision(packet: &[u8; PACKET_SIZE]) -> TimeDelta {
    let exponent = packet[PRECISION].cast_signed();
    if exponent > 0 {
        // Cap the exponent to avoid an overflow. Such a server is too imprecise to be of use anyway.
        return TimeDelta::seconds(1 << exponent.min(20));
    }
    // After 30 halvings, less than a nanosecond is left of a second.
    let halvings = exponent.unsigned_abs().min(30);
    TimeDelta::nanoseconds(1_000_000_000 >> halvings)
}

/// Reads a time: the seconds since 1900 and their fraction, with 32 bits each.
fn read_time(packet: &[u8; PACKET_SIZE], position: usize) -> DateTime<Utc> {
    let mut seconds = i64::from(read_u32(packet, position));
    // In 2036, the 32 bits overflow, and the seconds start again at 0. So a number that seems to be before 2026 is a
    // time after 2036.
    if seconds < SECONDS_TO_2026 {
        seconds += 1 << 32;
    }
    // The fraction is in units of 2^-32 s.
    let fraction = i64::from(read_u32(packet, position + 4));
    let nanoseconds = (fraction * 1_000_000_000) >> 32;
    DateTime::UNIX_EPOCH
        + TimeDelta::seconds(seconds - SECONDS_TO_1970)
        + TimeDelta::nanoseconds(nanoseconds)
}

/// Reads a duration, which is in units of 2^-16 s.
fn read_duration(packet: &[u8; PACKET_SIZE], position: usize) -> TimeDelta {
    let units = i64::from(read_u32(packet, position));
    TimeDelta::nanoseconds((units * 1_000_000_000) >> 16)
}

fn read_u32(packet: &[u8; PACKET_SIZE], position: usize) -> u32 {
    let mut bytes = [0; 4];
    bytes.copy_from_slice(&packet[position..position + 4]);
    u32::from_be_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::error_parts::Cause;
    use crate::clock::majority::majority;

    const REQUEST_SENT: TimeDelta = TimeDelta::seconds(5);

    const REPLY_RECEIVED: TimeDelta = TimeDelta::milliseconds(5_011);

    /// The reply of a server whose clock puts the raw clock's zero at `zero`, and which took `within` to reply. The
    /// request took 10 ms to arrive.
    fn reply(zero: DateTime<Utc>, within: TimeDelta) -> [u8; PACKET_SIZE] {
        let request_received = REQUEST_SENT + TimeDelta::milliseconds(10);
        let mut packet = [0; PACKET_SIZE];
        packet[0] = 0b00_100_100; // No leap second, version 4, mode 4 for an answer.
        packet[STRATUM] = 1;
        packet[PRECISION] = 236; // -20
        for (position, raw) in
            [(RECEIVE_TIME, request_received), (TRANSMIT_TIME, request_received + within)]
        {
            let time = zero + raw;
            let seconds = time.timestamp() + SECONDS_TO_1970;
            let fraction = (i64::from(time.timestamp_subsec_nanos()) << 32) / 1_000_000_000;
            packet[position..position + 8]
                .copy_from_slice(&(seconds << 32 | fraction).to_be_bytes());
        }
        packet
    }

    fn answer(zero: DateTime<Utc>, within: TimeDelta) -> Result<Answer, String> {
        read_answer(&reply(zero, within), REQUEST_SENT, REPLY_RECEIVED)
    }

    /// The answer of a server that has the right time, and one byte of whose reply is changed.
    fn answer_with((position, byte): (usize, u8)) -> Answer {
        let mut packet = reply(some_time(), TimeDelta::zero());
        packet[position] = byte;
        read_answer(&packet, REQUEST_SENT, REPLY_RECEIVED).unwrap()
    }

    #[test]
    fn the_largest_part_of_the_error_is_named() {
        let exact = (STRATUM, 1);
        // The second byte of a duration is its seconds.
        let far_from_reference = (ROOT_DELAY + 1, 1);
        let windows = (ROOT_DISPERSION + 1, 10);
        let coarse = (PRECISION, 250); // -6
        for (servers, cause, milliseconds) in [
            (vec![exact], Cause::RoundTrip, 5),
            (vec![far_from_reference], Cause::RootDelay, 500),
            (vec![windows], Cause::RootDispersion, 10_000),
            (vec![coarse], Cause::ServerPrecision, 15),
            (vec![exact, windows, windows], Cause::RootDispersion, 10_000),
            (vec![windows, exact, exact], Cause::RoundTrip, 5),
        ] {
            let answers: Vec<Answer> = servers.into_iter().map(answer_with).collect();
            let ranges: Vec<ZeroTime> = answers
                .iter()
                .map(|answer| answer.zero_time.clone())
                .collect();
            let agreed = majority(&ranges).unwrap();
            let largest = error_parts_of(&agreed, &answers).largest();
            assert_eq!((largest.cause, largest.size.as_millis()), (cause, milliseconds));
        }
    }

    fn some_time() -> DateTime<Utc> {
        DateTime::from_timestamp_secs(1_800_000_000).unwrap()
    }

    #[test]
    fn the_bound_covers_a_one_sided_delay() {
        let zero = some_time();
        let answer = answer(zero, TimeDelta::milliseconds(1)).unwrap();
        let range = answer.zero_time;
        assert!(range.contains(&zero), "{range:?}");
        assert!(*range.end() - *range.start() < TimeDelta::microseconds(10_100));
    }

    #[test]
    fn any_answer_is_read_or_refused() {
        let reply_received = REQUEST_SENT + TimeDelta::milliseconds(1);
        bolero::check!()
            .with_type()
            .for_each(|packet: &[u8; PACKET_SIZE]| {
                if let Ok(answer) = read_answer(packet, REQUEST_SENT, reply_received) {
                    assert!(!answer.zero_time.is_empty());
                }
            });
    }

    #[test]
    fn a_server_that_answers_before_it_is_asked_is_wrong() {
        for within in [-1, 500] {
            assert!(answer(some_time(), TimeDelta::milliseconds(within)).is_err());
        }
    }
}
