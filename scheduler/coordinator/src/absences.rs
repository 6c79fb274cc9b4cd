//! Remembers the runners that were lost and came back. Their requests of that time probably failed or hung, which would
//! otherwise look like the target's fault.

use std::collections::HashMap;
use std::ops::Range;

use chrono::{DateTime, Utc};
use model::{LOST_AFTER, RunnerState, Status};
use protocol::RunnerName;

/// All times are by the runners' clocks.
#[derive(Debug, Default)]
pub struct Absences {
    /// When each runner that is still absent last reported.
    absent_since: HashMap<RunnerName, DateTime<Utc>>,
    ended: HashMap<RunnerName, Vec<Range<DateTime<Utc>>>>,
}

impl Absences {
    /// Call this after each poll. Sets each runner's `absences`.
    pub fn update(&mut self, runners: &mut [RunnerState]) {
        let with_right_clocks = runners.iter().filter(|runner| runner.clock_ahead.is_none());
        let newest_report = with_right_clocks.filter_map(RunnerState::reported_at).max();
        for runner in runners {
            // Only a new report ends an absence. The status also changes if the API server becomes unreachable.
            if let Some(&since) = self.absent_since.get(&runner.name)
                && let Some(back_at) = runner.reported_at().filter(|time| *time > since)
            {
                self.absent_since.remove(&runner.name);
                self.ended
                    .entry(runner.name.clone())
                    .or_default()
                    .push(since..back_at);
            }
            // If all runners fell silent together, the fault was the API server's.
            if let Status::Lost(since) = runner.status
                && newest_report.is_some_and(|newest| newest > since + LOST_AFTER / 2)
            {
                self.absent_since.insert(runner.name.clone(), since);
            }
            runner.absences = self.ended.get(&runner.name).cloned().unwrap_or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::fixtures;
    use protocol::{Phase, Report, StageName};

    use super::*;

    fn at(second: u64) -> DateTime<Utc> {
        fixtures::start_at() + Duration::from_secs(second)
    }

    fn runner(name: &str, reported_at: u64, now: u64) -> RunnerState {
        let mut report = Report::new(&StageName::main(), &name.into());
        report.phase = Phase::Running;
        report.clock.written_at = Some(at(reported_at));
        let mut runner = fixtures::from_report(report);
        runner.update_status(Some(at(now) - LOST_AFTER));
        runner
    }

    #[test]
    fn a_runner_was_absent_only_if_it_was_lost_while_another_one_reported() {
        // For each poll: its time, and when the two runners last reported.
        for (polls, expected) in [
            ([(10, 10, 10), (45, 10, 45), (55, 55, 55), (60, 60, 60)], Some(at(10)..at(55))),
            // It has not come back.
            ([(10, 10, 10), (45, 10, 45), (55, 10, 55), (60, 10, 60)], None),
            // It was never lost.
            ([(10, 10, 10), (30, 10, 30), (35, 35, 35), (60, 60, 60)], None),
            // Both were silent.
            ([(10, 10, 10), (42, 10, 14), (55, 55, 55), (60, 60, 60)], None),
        ] {
            let mut absences = Absences::default();
            let mut runners = Vec::new();
            for (now, first, second) in polls {
                runners = vec![runner("a", first, now), runner("b", second, now)];
                absences.update(&mut runners);
            }
            assert_eq!(runners[0].absences, expected.into_iter().collect::<Vec<_>>(), "{polls:?}");
            assert!(runners[1].absences.is_empty(), "{polls:?}");
        }
    }
}
