//! Finds the time that NTP servers agree on, even if some of them are wrong.

use chrono::{DateTime, TimeDelta, Utc};
use protocol::ClockReference;

use super::error_parts::ErrorParts;
use super::measurement::{Measurement, ZeroTime, widened_by_drift};

/// A server's last answer. It keeps counting while the server is silent, so that a lost packet changes no majority.
#[derive(Debug, Clone)]
pub struct Vote {
    /// What the raw clock showed at the time of the request.
    pub made_at: TimeDelta,
    pub zero_time: ZeroTime,
}

/// The range that a majority covers, as of the newest vote. It must have at least `quorum` votes.
pub fn majority_of_votes(votes: &[Vote], quorum: usize) -> Option<ZeroTime> {
    let newest = votes.iter().map(|vote| vote.made_at).max()?;
    covered_by(&ranges_at(votes, newest), quorum.max(votes.len() / 2 + 1))
}

/// The range that spans all votes, as of the newest one. It contains the true time if any server is right.
pub fn span_of_votes(votes: &[Vote]) -> Option<Measurement> {
    let newest = votes.iter().map(|vote| vote.made_at).max()?;
    let ranges = ranges_at(votes, newest);
    let earliest = ranges.iter().map(|range| *range.start()).min()?;
    let latest = ranges.iter().map(|range| *range.end()).max()?;
    let server_distance = ranges.iter().map(middle).max()? - ranges.iter().map(middle).min()?;
    Some(Measurement {
        made_at: newest,
        zero_time: earliest..=latest,
        reference: Some(ClockReference::Utc),
        // Whatever this machine's clock shows, at least half of the servers contradict it.
        is_machine_exact: false,
        error_parts: ErrorParts { server_distance, ..ErrorParts::default() },
    })
}

/// What each vote still says at the moment when the raw clock shows `raw`.
fn ranges_at(votes: &[Vote], raw: TimeDelta) -> Vec<ZeroTime> {
    votes
        .iter()
        .map(|vote| widened_by_drift(&vote.zero_time, raw - vote.made_at))
        .collect()
}

fn middle(range: &ZeroTime) -> DateTime<Utc> {
    *range.start() + (*range.end() - *range.start()) / 2
}

pub fn overlaps(one: &ZeroTime, other: &ZeroTime) -> bool {
    one.start() <= other.end() && other.start() <= one.end()
}

/// Takes one range of possible times per server, and finds the range that a majority of them covers. For 1–4, 2–5
/// and 8–9, that is 2–4. None if no majority agrees.
///
/// A [`ZeroTime`] is the range of UTC times at which this machine's raw clock may have been at zero. That moment is
/// fixed, so answers that arrived at different times can be compared.
///
/// The true time is in the common range as long as fewer than half of the servers are wrong. This is Marzullo's
/// algorithm. NTP's variant (RFC 5905) is not used, because it may miss a majority even if all servers are right.
pub fn majority(ranges: &[ZeroTime]) -> Option<ZeroTime> {
    covered_by(ranges, ranges.len() / 2 + 1)
}

fn covered_by(ranges: &[ZeroTime], min_votes: usize) -> Option<ZeroTime> {
    // The common range begins and ends where one of the given ranges does, so only these times are checked.
    let edges = ranges
        .iter()
        .flat_map(|range| [*range.start(), *range.end()]);
    let votes_for = |time| ranges.iter().filter(|range| range.contains(&time)).count();
    let times_with_majority: Vec<_> = edges.filter(|time| votes_for(*time) >= min_votes).collect();
    let earliest = times_with_majority.iter().min()?;
    let latest = times_with_majority.iter().max()?;
    Some(*earliest..=*latest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(from: i64, to: i64) -> ZeroTime {
        let time = |milliseconds| DateTime::UNIX_EPOCH + TimeDelta::milliseconds(milliseconds);
        time(from)..=time(to)
    }

    #[test]
    fn a_majority_outvotes_one_liar() {
        let honest = [range(-2, 3), range(1, 6)];
        let all = [honest[0].clone(), range(500, 501), honest[1].clone()];
        assert_eq!(majority(&all), Some(range(1, 3)));
        assert_eq!(majority(&all[..2]), None);
        assert_eq!(majority(&all[..1]), Some(range(-2, 3)));
        assert_eq!(majority(&[]), None);
    }

    #[test]
    fn an_old_vote_is_widened_by_drift() {
        let vote = |second, zero_time| Vote { made_at: TimeDelta::seconds(second), zero_time };
        for (second, expected) in [(10, None), (20, Some(range(10, 11))), (60, Some(range(10, 12)))]
        {
            let votes = [vote(0, range(-1, 1)), vote(second, range(10, 12))];
            assert_eq!(majority_of_votes(&votes, 1), expected, "{second}");
        }
    }

    #[test]
    fn the_span_covers_old_votes_with_their_drift() {
        let vote = |second, zero_time| Vote { made_at: TimeDelta::seconds(second), zero_time };
        let span = span_of_votes(&[vote(0, range(-1, 1)), vote(10, range(11, 13))]).unwrap();
        assert_eq!(span.zero_time, range(-6, 13));
        assert_eq!(span.made_at, TimeDelta::seconds(10));
        assert_eq!(span.error_parts.server_distance, TimeDelta::milliseconds(12));
    }
}
