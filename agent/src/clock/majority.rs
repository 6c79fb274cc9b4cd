//! Finds the time that NTP servers agree on, even if some of them are wrong.

use super::measurement::ZeroTime;

/// Takes one range of possible times per server, and finds the range that a majority of the `voters` covers. For 1–4, 2–5
/// and 8–9, that is 2–4. None if no majority agrees.
///
/// A [`ZeroTime`] is the range of UTC times at which this machine's raw clock may have been at zero. That moment is
/// fixed, so answers that arrived at different times can be compared.
///
/// The true time is in the common range as long as fewer than half of the servers are wrong. This is Marzullo's
/// algorithm. NTP's variant (RFC 5905) is not used, because it may miss a majority even if all servers are right.
pub fn majority(ranges: &[ZeroTime], voters: usize) -> Option<ZeroTime> {
    // The common range begins and ends where one of the given ranges does, so only these times are checked.
    let edges = ranges
        .iter()
        .flat_map(|range| [*range.start(), *range.end()]);
    let votes_for = |time| ranges.iter().filter(|range| range.contains(&time)).count();
    let times_with_majority: Vec<_> = edges.filter(|time| votes_for(*time) > voters / 2).collect();
    let earliest = times_with_majority.iter().min()?;
    let latest = times_with_majority.iter().max()?;
    Some(*earliest..=*latest)
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::*;

    fn range(from: i64, to: i64) -> ZeroTime {
        let time = |milliseconds| DateTime::UNIX_EPOCH + TimeDelta::milliseconds(milliseconds);
        time(from)..=time(to)
    }

    #[test]
    fn a_majority_outvotes_one_liar() {
        let honest = [range(-2, 3), range(1, 6)];
        let all = [honest[0].clone(), range(500, 501), honest[1].clone()];
        assert_eq!(majority(&all, 3), Some(range(1, 3)));
        assert_eq!(majority(&all[..2], 2), None);
        assert_eq!(majority(&all[..1], 1), Some(range(-2, 3)));
        assert_eq!(majority(&[], 0), None);
        assert_eq!(majority(&all[..1], 3), None);
        assert_eq!(majority(&all, 5), None);
    }
}
