//! The quorum: how many runners must be ready before a test stage (a warm-up or the main test) starts.

use std::time::Duration;

use model::{Error, RunnerState, Status, Waiting, check};

use crate::StageOptions;

#[derive(Debug, Clone)]
pub struct Quorum {
    /// The number of runners wanted. The stage starts at once when this many are ready.
    pub wanted: usize,
    /// How many runners are enough if the rest are not ready in time: `--min-runners`.
    pub minimum: usize,
    /// How long to wait for the rest once the minimum is ready.
    pub wait_for_others: Duration,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum QuorumDecision {
    #[default]
    Wait,
    Start,
    /// Too few runners are left for the minimum, because the others have ended.
    Impossible,
    /// Enough runners are left, but too many of them are stuck, for example because their containers cannot start.
    Stuck,
}

impl Quorum {
    /// Fails if the user's minimum makes no sense.
    pub fn new(options: &StageOptions, wanted: usize) -> Result<Self, Error> {
        check(wanted > 0, "the Job has no runners: set `parallelism` to how many you want")?;
        let minimum = options.min_runners.unwrap_or(wanted);
        let mistake =
            format!("--min-runners must be between 1 and {wanted}, the number of runners");
        check((1..=wanted).contains(&minimum), mistake)?;
        Ok(Self { wanted, minimum, wait_for_others: options.wait_for_others })
    }

    /// Decides whether the stage can start with these runners. Those that only have setup() left to run count as ready.
    ///
    /// `minimum_ready_for`: how long at least `minimum` runners have been ready.
    pub fn decide(&self, runners: &[RunnerState], minimum_ready_for: Duration) -> QuorumDecision {
        let ready = count_ready(runners) + count_awaiting_setup(runners);
        if ready >= self.wanted {
            return QuorumDecision::Start;
        }
        if ready >= self.minimum && minimum_ready_for >= self.wait_for_others {
            return QuorumDecision::Start;
        }

        let mut ended = 0;
        let mut stuck = 0;
        for runner in runners {
            match runner.status {
                Status::Ended(_) | Status::Lost(_) => ended += 1,
                // This report belongs to none of the test's runners, so it cannot count towards the minimum either.
                Status::Unexpected => ended += 1,
                Status::Stuck(_) => stuck += 1,
                Status::Waiting(_) | Status::Ready | Status::Armed | Status::Running => {}
            }
        }
        // Some pods may not exist yet. And there may be more runners than wanted, because a pod that the Job has
        // replaced remains next to the new one.
        let total = self.wanted.max(runners.len());
        let not_ended = total - ended;
        if not_ended < self.minimum {
            QuorumDecision::Impossible
        } else if not_ended - stuck < self.minimum {
            QuorumDecision::Stuck
        } else {
            QuorumDecision::Wait
        }
    }
}

pub fn count_ready(runners: &[RunnerState]) -> usize {
    count_with_status(&Status::Ready, runners)
}

/// How many runners are ready except for setup().
pub fn count_awaiting_setup(runners: &[RunnerState]) -> usize {
    count_with_status(&Status::Waiting(Waiting::Setup), runners)
}

pub fn count_with_status(status: &Status, runners: &[RunnerState]) -> usize {
    runners
        .iter()
        .filter(|runner| runner.status == *status)
        .count()
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use model::{RunnerEnd, Stuck};

    use super::*;

    #[derive(Parser)]
    struct Options {
        #[command(flatten)]
        stage: StageOptions,
    }

    #[test]
    fn a_minimum_that_makes_no_sense_is_refused() {
        for (minimum, wanted, mistake) in [
            (None, 3, None),
            (Some("1"), 3, None),
            (Some("3"), 3, None),
            (
                Some("0"),
                3,
                Some("--min-runners must be between 1 and 3, the number of runners"),
            ),
            (
                Some("4"),
                3,
                Some("--min-runners must be between 1 and 3, the number of runners"),
            ),
            (None, 0, Some("the Job has no runners: set `parallelism` to how many you want")),
        ] {
            let option = minimum.map(|minimum| format!("--min-runners={minimum}"));
            let options = Options::parse_from(["tminus".to_owned()].into_iter().chain(option));
            let error = Quorum::new(&options.stage, wanted).err();
            assert_eq!(error.map(|error| error.to_string()).as_deref(), mistake);
        }
    }

    #[test]
    fn all_are_waited_for_and_then_the_minimum_is_enough() {
        let quorum = Quorum { wanted: 3, minimum: 2, wait_for_others: Duration::from_secs(30) };
        let ready = || Status::Ready;
        let ended = || Status::Ended(RunnerEnd { code: 107, ..RunnerEnd::killed(None) });
        let stuck = || Status::Stuck(Stuck::NeedsChange(String::new()));
        for (statuses, seconds, decision) in [
            (vec![], 99, QuorumDecision::Wait),
            (vec![ready(), ready(), ready()], 0, QuorumDecision::Start),
            (
                vec![ready(), Status::Waiting(Waiting::Setup), ready()],
                0,
                QuorumDecision::Start,
            ),
            // One runner, or one second, too few.
            (vec![ready(), ready()], 29, QuorumDecision::Wait),
            (vec![ready(), ready()], 30, QuorumDecision::Start),
            (vec![ready()], 99, QuorumDecision::Wait),
            (vec![ready(), Status::Unexpected], 99, QuorumDecision::Wait),
            (vec![ready(), Status::Unexpected, ended()], 0, QuorumDecision::Impossible),
            (vec![ready(), stuck()], 99, QuorumDecision::Wait),
            (vec![ready(), stuck(), stuck()], 0, QuorumDecision::Stuck),
            (vec![ready(), Status::Armed], 29, QuorumDecision::Wait),
            (vec![ready(), ready(), ended()], 30, QuorumDecision::Start),
            (vec![ready(), ended()], 99, QuorumDecision::Wait),
            (vec![ended(), ended()], 0, QuorumDecision::Impossible),
            // One was replaced.
            (vec![ended(), ended(), ready(), Status::Armed], 0, QuorumDecision::Wait),
            (vec![ready(), stuck(), ended()], 0, QuorumDecision::Stuck),
        ] {
            let runners: Vec<_> = statuses
                .into_iter()
                .map(|it| RunnerState::new(&"a".into(), None, it))
                .collect();
            let decided = quorum.decide(&runners, Duration::from_secs(seconds));
            assert_eq!(decided, decision, "{runners:?}");
        }
    }
}
