//! What a runner knows about the API server's time, and the time of the run that follows from it.

use chrono::TimeDelta;
use protocol::{NodeClock, NodeOffset};

use super::measurement::{BothClocks, Measurement};
use super::ticks::{Sample, confirmed_width, narrowest_width};

/// Samples that miss a range by less are from another server of the same name, whose clock is nearly the same.
const MAX_NARROW_MISS: TimeDelta = TimeDelta::milliseconds(40);
/// Between two renewals, a range grows so much that a server this far from the first one may not miss it.
const MAX_UNNOTICED_DISTANCE: TimeDelta = TimeDelta::milliseconds(75);

#[derive(Debug, Default)]
pub struct CommonTime {
    /// What all samples together prove.
    server_time: Option<Measurement>,
    /// The node's offset as it was right after the latest samples.
    measured_offset: Option<NodeOffset>,
    /// The narrowest of those offsets that has confirmed the node's own clock.
    confirmed_offset: Option<NodeOffset>,
    /// The shortest one of the latest samples. It follows the server's load, so that a busy one gets few requests.
    round_trip: TimeDelta,
    /// Whether samples have missed `server_time` narrowly, before the start plan.
    are_servers_apart: bool,
    /// Whether samples have missed it in any other way.
    is_contradicted: bool,
    /// From the start plan.
    common_offset: Option<NodeOffset>,
    /// The time of the run. It changes only with new samples, because a range that merely grows would soon allow any clock.
    run_time: Option<Measurement>,
}

impl CommonTime {
    pub fn server_time(&self) -> Option<&Measurement> {
        self.server_time.as_ref()
    }

    pub fn round_trip(&self) -> TimeDelta {
        self.round_trip
    }

    pub fn has_plan(&self) -> bool {
        self.common_offset.is_some()
    }

    pub fn is_contradicted(&self) -> bool {
        self.is_contradicted
    }

    /// None until both the server's time and the start plan's offset are known.
    pub fn run_time(&self) -> Option<Measurement> {
        let mut run_time = self.run_time.clone()?;
        if self.is_contradicted {
            // The others most likely keep this time too, but nothing proves it any longer.
            run_time.reference = None;
        }
        Some(run_time)
    }

    /// Takes in the samples of one connection at one tick. They count only together, because only the first or the last
    /// one may show that they are from another clock.
    pub fn take_in(&mut self, samples: &[Sample], now: BothClocks) {
        let Some(round_trip) = samples.iter().map(Sample::round_trip).min() else {
            return;
        };
        let Some(combined) = self.combine_with(samples) else {
            return;
        };
        self.measured_offset = Some(node_offset(&combined, now));
        self.server_time = Some(combined);
        self.round_trip = round_trip;
        if self.confirms_own_clock(now) {
            let offsets = [self.confirmed_offset, self.measured_offset].into_iter();
            self.confirmed_offset = offsets.flatten().min_by_key(|offset| offset.width());
        }
        self.update_run_time(now);
    }

    /// Such a sample has a handshake in its round trip, and may be from another server. So it narrows no range.
    pub fn take_in_first_of_connection(&mut self, sample: Sample, now: BothClocks) {
        if self.server_time.is_some() {
            self.combine_with(&[sample]);
            self.round_trip = self.round_trip.min(sample.round_trip());
        } else {
            self.take_in(&[sample], now);
        }
    }

    /// Records a miss, and returns what is known of the server's time with these samples. None after a contradiction.
    fn combine_with(&mut self, samples: &[Sample]) -> Option<Measurement> {
        let combined = match (overlap_of(samples), &self.server_time) {
            (None, _) => None,
            (Some(new), None) => Some(new),
            (Some(new), Some(known)) if let Some(both) = new.overlap_with(known) => Some(both),
            // A server that is set after the plan must not move the run's time.
            (Some(_), Some(_)) if self.has_plan() => None,
            (Some(new), Some(known)) => {
                self.are_servers_apart = true;
                stretched_to_narrow_miss(known, &new)
            }
        };
        self.is_contradicted |= combined.is_none();
        combined.filter(|_| !self.is_contradicted)
    }

    /// Takes the start plan's offset into account.
    pub fn adopt(&mut self, common_offset: NodeOffset, now: BothClocks) {
        if self.common_offset.is_none() && !self.is_contradicted {
            self.common_offset = Some(common_offset);
            self.update_run_time(now);
        }
    }

    /// Goes back to the node's clock if the first range has failed its check. It may be that of another server.
    pub fn end_first_measurement(&mut self) {
        if self.is_contradicted {
            self.run_time = None;
        }
    }

    /// What the scheduler needs in order to choose the common offset, and to foresee this runner's correction.
    pub fn node_clock(&self, now: BothClocks) -> Option<NodeClock> {
        if self.run_time.is_some() {
            None
        } else if self.is_contradicted {
            Some(NodeClock::Contradictory)
        } else {
            let mut offset = self.vote(now)?;
            if self.confirms_own_clock(now) || self.may_be_from_other_server(offset) {
                // Other nodes are corrected to the middle, which a request that was held up must not move.
                offset = around_zero(offset);
            }
            Some(NodeClock::Offset(offset))
        }
    }

    /// The node's offset as it was measured. A range that grows while the runner waits would soon allow any clock.
    fn vote(&self, now: BothClocks) -> Option<NodeOffset> {
        let measured = self.measured_offset?;
        let grown = node_offset(self.server_time.as_ref()?, now);
        // Drift alone cannot move the range away from the measured one.
        let was_node_set = measured.at_least < grown.at_least || grown.at_most < measured.at_most;
        Some(if was_node_set { grown } else { measured })
    }

    /// Whether this offset is just beside the one that has confirmed the node's clock. A confirmed runner checks no other
    /// connection, and a range that has grown during a wait takes in the samples of another server without a miss.
    fn may_be_from_other_server(&self, offset: NodeOffset) -> bool {
        let is_near = offset.middle().abs() < MAX_UNNOTICED_DISTANCE;
        let is_outside = |confirmed: NodeOffset| {
            !(confirmed.at_least..=confirmed.at_most).contains(&offset.middle())
        };
        is_near && self.confirmed_offset.is_some_and(is_outside)
    }

    pub fn are_servers_apart(&self) -> bool {
        self.are_servers_apart
    }

    /// How far the time of the run, as this runner has it, is ahead of the server's. None if nothing proves that.
    pub fn corrected_offset(&self, now: BothClocks) -> Option<NodeOffset> {
        let (raw, machine_time) = now;
        let run_time = self.run_time.as_ref().filter(|_| !self.is_contradicted)?;
        let best_guess = run_time.at(raw, machine_time).best_guess();
        Some(node_offset(self.server_time.as_ref()?, (raw, best_guess)))
    }

    /// Whether the samples allow that this machine's own clock has the server's time.
    pub fn allows_own_clock(&self, now: BothClocks) -> bool {
        let has_zero =
            |offset: NodeOffset| (offset.at_least..=offset.at_most).contains(&TimeDelta::zero());
        !self.is_contradicted && self.vote(now).is_some_and(has_zero)
    }

    /// Whether they prove that, with a range of at most `max_width`.
    pub fn proves_own_clock(&self, max_width: TimeDelta, now: BothClocks) -> bool {
        let is_narrow = self
            .vote(now)
            .is_some_and(|offset| offset.width() <= max_width);
        is_narrow && self.allows_own_clock(now)
    }

    /// Whether they prove it as closely as the latest round trip allows.
    pub fn confirms_own_clock(&self, now: BothClocks) -> bool {
        self.proves_own_clock(confirmed_width(self.round_trip), now)
    }

    /// Whether further requests can narrow the range, unless it is within `sufficient` already.
    pub fn can_gain(&self, sufficient: TimeDelta, raw: TimeDelta) -> bool {
        self.is_wider_than(sufficient.max(narrowest_width(self.round_trip)), raw)
    }

    /// False as long as there is no range.
    pub fn is_wider_than(&self, width: TimeDelta, raw: TimeDelta) -> bool {
        let Some(server_time) = &self.server_time else {
            return false;
        };
        let zero_time = server_time.zero_time_at(raw);
        *zero_time.end() - *zero_time.start() > width
    }

    fn update_run_time(&mut self, now: BothClocks) {
        if let (Some(server_time), Some(common_offset)) = (&self.server_time, self.common_offset) {
            let mut offset = node_offset(server_time, now);
            if self.may_be_from_other_server(offset) {
                offset = around_zero(offset);
            }
            let keeps_clock = offset.correction_to(common_offset).is_zero();
            self.run_time =
                Some(run_time(server_time, common_offset, self.round_trip, keeps_clock, now));
        }
    }
}

/// What all of these samples allow. None if they contradict each other.
fn overlap_of(samples: &[Sample]) -> Option<Measurement> {
    let (first, others) = samples.split_first()?;
    others
        .iter()
        .try_fold(first.measurement(), |earlier, sample| {
            sample.measurement().overlap_with(&earlier)
        })
}

/// The narrower of two ranges that miss each other, stretched until it touches the other. None if that miss is wide.
///
/// A wide range would go on missing the server that is being measured, and no check could show how far off that is.
fn stretched_to_narrow_miss(known: &Measurement, new: &Measurement) -> Option<Measurement> {
    let mut ranges = [known.zero_time_at(new.made_at), new.zero_time.clone()];
    ranges.sort_by_key(|range| *range.end() - *range.start());
    let [narrower, other] = ranges;
    let start = *narrower.start().min(other.end());
    let end = *narrower.end().max(other.start());
    let miss = (*narrower.start() - start).max(end - *narrower.end());
    (miss < MAX_NARROW_MISS).then_some(Measurement { zero_time: start..=end, ..*new })
}

fn node_offset(server_time: &Measurement, (raw, machine_time): BothClocks) -> NodeOffset {
    let server = server_time.zero_time_at(raw);
    let machine = machine_time - raw;
    NodeOffset { at_least: machine - *server.end(), at_most: machine - *server.start() }
}

/// The narrowest range that includes this one, and has zero as its middle.
fn around_zero(offset: NodeOffset) -> NodeOffset {
    let margin = offset.at_most.max(-offset.at_least);
    NodeOffset { at_least: -margin, at_most: margin }
}

/// The run's time is the server's, plus the middle of the common offset. All runners count their errors from it.
///
/// The error includes a `round_trip`, because no check can tell servers of one name apart whose clocks differ by less.
fn run_time(
    server_time: &Measurement,
    common_offset: NodeOffset,
    round_trip: TimeDelta,
    keeps_clock: bool,
    (raw, machine_time): BothClocks,
) -> Measurement {
    let server = server_time.zero_time_at(raw);
    let mut earliest = *server.start() + common_offset.middle() - round_trip;
    let mut latest = *server.end() + common_offset.middle() + round_trip;
    if keeps_clock {
        // A runner uses its machine's clock only while that is within the range.
        earliest = earliest.min(machine_time - raw);
        latest = latest.max(machine_time - raw);
    }
    Measurement {
        made_at: raw,
        zero_time: earliest..=latest,
        is_machine_exact: keeps_clock,
        ..*server_time
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::*;

    fn ms(milliseconds: i64) -> TimeDelta {
        TimeDelta::milliseconds(milliseconds)
    }

    /// The raw clock shows `raw`, and the node's clock is `ahead` of it.
    fn clocks(raw: i64, ahead: i64) -> BothClocks {
        (ms(raw), DateTime::UNIX_EPOCH + ms(raw + ahead))
    }

    /// The samples of a server that is `ahead` of the raw clock, at these times of that clock.
    fn samples(ahead: i64, times: &[i64]) -> Vec<Sample> {
        let sample = |time: &i64| Sample {
            sent_at: ms(*time),
            received_at: ms(*time),
            date: DateTime::from_timestamp_secs((time + ahead) / 1000).unwrap(),
        };
        times.iter().map(sample).collect()
    }

    /// The node has the server's time, to within 2 ms.
    fn measured() -> CommonTime {
        let mut time = CommonTime::default();
        time.take_in(&samples(0, &[998, 1002]), clocks(1002, 0));
        time
    }

    #[test]
    fn only_a_narrow_miss_before_the_plan_is_no_contradiction() {
        for (server_ahead, has_plan, is_apart, is_contradicted) in [
            (0, false, false, false),
            (10, false, true, false),
            (-39, false, true, false),
            (60, false, true, true),
            (-300, false, true, true),
            (10, true, false, true),
        ] {
            let mut time = measured();
            if has_plan {
                time.adopt(NodeOffset::from((-2_000, 2_000)), clocks(1500, 0));
            }
            time.take_in(&samples(server_ahead, &[1945, 1995, 2004, 2053]), clocks(2053, 0));
            let found = (time.are_servers_apart(), time.is_contradicted());
            assert_eq!(found, (is_apart, is_contradicted), "{server_ahead}");
        }
    }

    #[test]
    fn a_wide_range_gives_way_to_the_samples_that_miss_it() {
        let mut time = CommonTime::default();
        time.take_in(&samples(300, &[980]), clocks(980, 0));
        time.take_in(&samples(0, &[1990, 2040]), clocks(2040, 0));
        assert!(time.are_servers_apart());
        assert!(!time.is_wider_than(ms(61), ms(2040)));
    }

    #[test]
    fn a_vote_does_not_grow_but_follows_a_clock_that_is_set() {
        let time = measured();
        for (ahead, expected) in [(0, (-2, 2)), (5, (-2, 2)), (700, (648, 752)), (-60, (-112, -8))]
        {
            let vote = time.vote(clocks(101_002, ahead)).unwrap();
            let rounded = |end: TimeDelta| (end.as_seconds_f64() * 1e3).round() as i64;
            assert_eq!((rounded(vote.at_least), rounded(vote.at_most)), expected, "{ahead}");
        }
    }
}
