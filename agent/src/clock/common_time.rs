//! What a runner knows about the API server's time, and the time of the run that follows from it.

use chrono::{DateTime, TimeDelta, Utc};
use protocol::{NodeClock, NodeOffset};

use super::measurement::Measurement;
use super::ticks::{Sample, narrowest_width};

/// What the raw clock and this machine's own clock show at the same moment.
pub type BothClocks = (TimeDelta, DateTime<Utc>);

#[derive(Debug, Default)]
pub struct CommonTime {
    /// What all samples together prove.
    server_time: Option<Measurement>,
    /// The shortest one of the latest samples. It follows the server's load, so that a busy one gets few requests.
    round_trip: TimeDelta,
    /// Whether a sample has contradicted `server_time`.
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

    /// Takes in all of these samples, or none of them if they are not from the clock of the earlier ones.
    pub fn take_in(&mut self, samples: &[Sample], now: BothClocks) {
        let mut combined = self.server_time.clone();
        for sample in samples {
            combined = match &combined {
                Some(earlier) => sample.measurement().overlap_with(earlier),
                None => Some(sample.measurement()),
            };
            self.is_contradicted |= combined.is_none();
        }
        if self.is_contradicted {
            return;
        }
        self.server_time = combined;
        let shortest = samples.iter().map(Sample::round_trip).min();
        self.round_trip = shortest.unwrap_or(self.round_trip);
        self.update_run_time(now);
    }

    /// Such a sample has a handshake in its round trip, and may be from another server. So it narrows no range.
    pub fn take_in_first_of_connection(&mut self, sample: Sample, now: BothClocks) {
        match &self.server_time {
            Some(known) => {
                self.is_contradicted |= sample.measurement().overlap_with(known).is_none()
            }
            None => self.take_in(&[sample], now),
        }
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
            Some(NodeClock::Offset(node_offset(self.server_time.as_ref()?, now)))
        }
    }

    /// Whether further requests can narrow the range, unless it is within `sufficient` already.
    pub fn can_gain(&self, sufficient: TimeDelta, raw: TimeDelta) -> bool {
        let Some(server_time) = &self.server_time else {
            return false;
        };
        let zero_time = server_time.zero_time_at(raw);
        let width = *zero_time.end() - *zero_time.start();
        width > sufficient.max(narrowest_width(self.round_trip))
    }

    fn update_run_time(&mut self, now: BothClocks) {
        if let (Some(server_time), Some(common_offset)) = (&self.server_time, self.common_offset) {
            self.run_time = Some(run_time(server_time, common_offset, now));
        }
    }
}

fn node_offset(server_time: &Measurement, (raw, machine_time): BothClocks) -> NodeOffset {
    let server = server_time.zero_time_at(raw);
    let machine = machine_time - raw;
    NodeOffset { at_least: machine - *server.end(), at_most: machine - *server.start() }
}

/// The run's time is the server's, plus the middle of the common offset. All runners count their errors from it.
fn run_time(server_time: &Measurement, common_offset: NodeOffset, now: BothClocks) -> Measurement {
    let (raw, machine_time) = now;
    let server = server_time.zero_time_at(raw);
    let mut earliest = *server.start() + common_offset.middle();
    let mut latest = *server.end() + common_offset.middle();
    let correction = node_offset(server_time, now).correction_to(common_offset);
    let keeps_clock = correction.is_zero();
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
