//! Finds runners that have started by clocks that are far apart, however slow the store is.
//!
//! To [`runners_time`](super::runners_time), a delayed report looks like a clock that is behind. A warning needs proof,
//! and the order of events gives it. A report was written before it was found here, so its clock is at least so far
//! ahead. A runner was armed after the start plan was sent, so its clock is at most so far ahead. Any delay only widens
//! that range.
//!
//! Runners that have compared their clocks through the API server have a closer proof: their last measurements.

use std::collections::HashMap;

use chrono::{DateTime, TimeDelta, Utc};
use model::{ClocksApart, RunnerState};
use protocol::{NodeOffset, Phase, RunnerName, StartPlan};

use super::runners_time::MAX_CORRECTION_MILLISECONDS;

const MAX_DISTANCE: TimeDelta = TimeDelta::milliseconds(500);
const MAX_MEASURED_DISTANCE: TimeDelta = TimeDelta::milliseconds(100);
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
    range: NodeOffset,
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
            self.range.at_least = self.range.at_least.max(new.range.at_least);
            self.range.at_most = self.range.at_most.min(new.range.at_most);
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
                    range: NodeOffset {
                        at_least: written_at - now,
                        at_most: written_at - report.clock.armed_for - sent_at,
                    },
                    clock_moved_milliseconds: report.clock.moved_milliseconds.unwrap_or(0),
                };
                self.offsets
                    .entry(runner.name.clone())
                    .and_modify(|known| known.narrow(new))
                    .or_insert(new);
            }
        }
    }

    /// The largest distance that is proven, if it is worth a warning.
    pub fn clocks_apart(&self, runners: &[RunnerState], plan: &StartPlan) -> Option<ClocksApart> {
        let proofs = [self.apart_by_order_of_events(runners), apart_by_measurements(runners, plan)];
        proofs
            .into_iter()
            .flatten()
            .max_by_key(|apart| apart.at_least)
    }

    fn apart_by_order_of_events(&self, runners: &[RunnerState]) -> Option<ClocksApart> {
        let offsets = started(runners)
            .filter_map(|runner| Some((&runner.name, self.offsets.get(&runner.name)?.range)))
            // A range is empty if this machine's clock has stood still, as on a laptop that was asleep.
            .filter(|(_runner, offset)| offset.at_least <= offset.at_most);
        furthest_apart(offsets).filter(|apart| apart.at_least > MAX_DISTANCE)
    }
}

fn apart_by_measurements(runners: &[RunnerState], plan: &StartPlan) -> Option<ClocksApart> {
    let offsets = started(runners).filter_map(|runner| {
        let offset = runner.report.as_ref()?.clock.corrected_offset?;
        // The two runners may have measured different servers.
        Some((&runner.name, offset.widened_by(plan.server_distance() / 2)))
    });
    furthest_apart(offsets).filter(|apart| apart.at_least > MAX_MEASURED_DISTANCE)
}

/// Without the latecomers with wrong clocks, which have their own warning.
fn started(runners: &[RunnerState]) -> impl Iterator<Item = &RunnerState> + Clone {
    runners
        .iter()
        .filter(|runner| runner.reported_start().is_some() && runner.clock_ahead.is_none())
}

/// `offsets`: how far each runner's clock is ahead of one and the same clock.
fn furthest_apart<'a>(
    offsets: impl Iterator<Item = (&'a RunnerName, NodeOffset)> + Clone,
) -> Option<ClocksApart> {
    let (ahead, highest) = offsets
        .clone()
        .max_by_key(|(_runner, offset)| offset.at_least)?;
    let (behind, lowest) = offsets.min_by_key(|(_runner, offset)| offset.at_most)?;
    Some(ClocksApart {
        ahead: ahead.clone(),
        behind: behind.clone(),
        at_least: highest.at_least - lowest.at_most,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use model::{Status, fixtures};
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
        let apart = proven.apart_by_order_of_events(&runners)?;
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
    fn last_measurements_prove_a_distance_of_over_100_ms() {
        // In milliseconds: each runner's offset, to within 10 on each side.
        for (offsets, are_servers_apart, expected) in [
            ([0, 120, -120], false, Some(220)),
            ([0, 120, -120], true, Some(170)),
            ([2_000, 2_120, 2_060], false, None),
            ([0, 170, 0], true, None),
        ] {
            let runners = offsets.map(|ahead| {
                let mut report = Report::new(&StageName::main(), &"a".into());
                report.start = Some(Start::default());
                let microseconds = (1000 * (ahead - 10), 1000 * (ahead + 10));
                report.clock.corrected_offset = Some(microseconds.into());
                RunnerState::new(&"a".into(), Some(Arc::new(report)), Status::Running)
            });
            let plan = StartPlan { are_servers_apart, ..fixtures::plan() };
            let apart = ProvenOffsets::default().clocks_apart(&runners, &plan);
            assert_eq!(
                apart.map(|apart| apart.at_least.num_milliseconds()),
                expected,
                "{offsets:?}"
            );
        }
    }

    #[test]
    fn a_scheduler_whose_clock_stood_still_names_none() {
        assert_eq!(distance([0, 0], [-2_000, 10]), None);
    }
}
