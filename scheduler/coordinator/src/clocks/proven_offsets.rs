//! Finds runners that have started by clocks that are far apart, however slow the store is.
//!
//! To [`runners_time`](super::runners_time), a delayed report looks like a clock that is behind. A warning needs proof,
//! and the order of events gives it. A report was written before it was found here, so its clock is at least so far
//! ahead. A runner was armed after the start plan was sent, so its clock is at most so far ahead. Any delay only widens
//! that range.

use std::collections::HashMap;

use chrono::{DateTime, TimeDelta, Utc};
use model::{ClocksApart, RunnerState};
use protocol::{Phase, RunnerName};

use super::runners_time::MAX_CORRECTION_MILLISECONDS;

const MAX_DISTANCE: TimeDelta = TimeDelta::milliseconds(500);
/// Later reports would add the clocks' drift to what was true of the start.
const OBSERVED_FOR: TimeDelta = TimeDelta::seconds(60);

#[derive(Debug, Default)]
pub struct ProvenOffsets {
    /// By this machine's clock. None if another scheduler has published the plan.
    plan_sent_at: Option<DateTime<Utc>>,
    offsets: HashMap<RunnerName, ProvenOffset>,
}

/// How far a runner's clock is ahead of this machine's.
#[derive(Debug, Clone, Copy)]
struct ProvenOffset {
    at_least: TimeDelta,
    at_most: TimeDelta,
    clock_moved_milliseconds: i64,
}

impl ProvenOffset {
    fn narrow(&mut self, new: Self) {
        let moved = new
            .clock_moved_milliseconds
            .abs_diff(self.clock_moved_milliseconds);
        if moved > MAX_CORRECTION_MILLISECONDS {
            *self = new;
        } else {
            self.at_least = self.at_least.max(new.at_least);
            self.at_most = self.at_most.min(new.at_most);
        }
    }
}

impl ProvenOffsets {
    /// Call this before each attempt to publish the plan. The first one may have arrived without a response.
    pub fn note_plan_sent(&mut self, now: DateTime<Utc>) {
        self.plan_sent_at.get_or_insert(now);
    }

    /// `now`: the time of this poll, by this machine's clock.
    pub fn observe(&mut self, runners: &[RunnerState], now: DateTime<Utc>) {
        let Some(sent_at) = self.plan_sent_at.filter(|time| now - *time < OBSERVED_FOR) else {
            return;
        };
        for runner in runners {
            if let Some(report) = &runner.report
                && let Some(written_at) = report.clock.written_at
                && report.phase >= Phase::Armed
            {
                let new = ProvenOffset {
                    at_least: written_at - now,
                    at_most: written_at - report.clock.armed_for - sent_at,
                    clock_moved_milliseconds: report.clock.moved_milliseconds.unwrap_or(0),
                };
                self.offsets
                    .entry(runner.name.clone())
                    .and_modify(|known| known.narrow(new))
                    .or_insert(new);
            }
        }
    }

    pub fn clocks_apart(&self, runners: &[RunnerState]) -> Option<ClocksApart> {
        let offsets = runners
            .iter()
            // A latecomer with a wrong clock has its own warning.
            .filter(|runner| runner.reported_start().is_some() && runner.clock_ahead.is_none())
            .filter_map(|runner| self.offsets.get_key_value(&runner.name))
            // A range is empty if this machine's clock has stood still, as on a laptop that was asleep.
            .filter(|(_runner, offset)| offset.at_least <= offset.at_most);
        let (ahead, highest) = offsets
            .clone()
            .max_by_key(|(_runner, offset)| offset.at_least)?;
        let (behind, lowest) = offsets.min_by_key(|(_runner, offset)| offset.at_most)?;
        let at_least = highest.at_least - lowest.at_most;
        (at_least > MAX_DISTANCE).then(|| ClocksApart {
            ahead: ahead.clone(),
            behind: behind.clone(),
            at_least,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use model::Status;
    use protocol::{Report, StageName, Start};

    use super::*;

    fn at(milliseconds: i64) -> DateTime<Utc> {
        DateTime::from_timestamp_millis(milliseconds).unwrap()
    }

    /// The plan is sent at 0, and takes as long to reach a runner as the report that it writes at 6 s takes back.
    fn distance(clocks: [i64; 2], delays: [i64; 2]) -> Option<i64> {
        let mut proven = ProvenOffsets::default();
        proven.note_plan_sent(at(0));
        let mut runners = Vec::new();
        for (position, name) in ["a", "b"].into_iter().enumerate() {
            let mut report = Report::new(&StageName::main(), &name.into());
            report.phase = Phase::Running;
            report.clock.written_at = Some(at(6_000 + clocks[position]));
            report.clock.armed_for = Duration::from_millis((6_000 - delays[position]) as u64);
            report.start = Some(Start::default());
            runners.push(RunnerState::new(&name.into(), Some(Arc::new(report)), Status::Running));
            proven.observe(&runners[position..], at(6_000 + delays[position]));
        }
        let apart = proven.clocks_apart(&runners)?;
        assert_eq!((&*apart.ahead, &*apart.behind), ("a", "b"));
        Some(apart.at_least.num_milliseconds())
    }

    #[test]
    fn only_clocks_that_are_proven_to_be_far_apart_are_named() {
        assert_eq!(distance([350, -450], [100, 20]), Some(680));
        assert_eq!(distance([9_350, 8_550], [100, 20]), Some(680));
        assert_eq!(distance([200, -250], [0, 0]), None);
        for delays in [[0, 900], [900, 0], [3_000, 3_000]] {
            assert_eq!(distance([0, 0], delays), None, "{delays:?}");
        }
    }

    #[test]
    fn a_scheduler_whose_clock_stood_still_names_none() {
        assert_eq!(distance([0, 0], [-2_000, 10]), None);
    }
}
