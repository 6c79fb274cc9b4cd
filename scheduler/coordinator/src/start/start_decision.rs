//! When a stage starts, and when tminus gives up. Nothing here does I/O, or reads a clock.

use std::time::Duration;

use model::{RunnerState, Status, Stuck};

use crate::start::quorum::{Quorum, QuorumDecision, count_awaiting_setup, count_ready};

/// For the messages before and after setup(), and for the init code that k6 runs first.
pub const TIME_AROUND_SETUP: Duration = Duration::from_secs(5);

// If too few runners can become ready, the scheduler gives up after one of these times.

/// Too many runners have ended, and nothing replaces them. They may have finished a test that an earlier scheduler
/// started, so this leaves time to read its plan.
const GIVE_UP_ENDED_AFTER: Duration = Duration::from_secs(2);
/// Too many runners have ended, but the Job may replace their pods. This covers the 30 s that an evicted pod has to
/// end, plus the Job's back-off of 20 s after a second failure.
const GIVE_UP_REPLACEABLE_AFTER: Duration = Duration::from_secs(55);
/// Too many runners are stuck, but Kubernetes retries. In this time, it tries three times to pull an image.
const GIVE_UP_STUCK_AFTER: Duration = Duration::from_secs(45);
/// A runner is stuck because something is missing, such as a ConfigMap that is created right after the Job.
const GIVE_UP_MISSING_OBJECT_AFTER: Duration = Duration::from_secs(10);

/// What is known after a poll of the runners.
#[derive(Debug)]
pub struct Situation<'a> {
    pub runners: &'a [RunnerState],
    pub quorum: &'a Quorum,
    /// How long `--min-runners` have been ready, except for setup().
    pub minimum_ready_for: Duration,
    /// How long too many runners have been ended or stuck for `--min-runners`. Zero while the Job is in a queue.
    pub hopeless_for: Duration,
    /// Whether `--max-wait` is over. Time in a queue does not count, nor the wait for `--at`.
    pub is_time_up: bool,
    /// How long ago a poll first found that it is over.
    pub overtime: Duration,
    /// Whether this is a further test of a suite, and all runners that are not ready for it have ended for good.
    pub have_all_others_ended: bool,
    /// Whether the Job may replace a runner that has ended, unless its k6 failed.
    pub may_get_replacement: bool,
    /// Whether setup() has called exec.test.abort(), without `--on-failure continue`.
    pub is_aborted_by_script: bool,
    /// Whether `--at` is so far ahead that the data of setup() might expire.
    pub is_too_early_for_setup: bool,
    /// Whether the stage's stored messages have arrived.
    pub has_read_messages: bool,
}

/// What to do next. A stage that starts goes through these from the top, and skips those that it does not need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// There is no quorum yet.
    WaitForRunners,
    /// There is one, but setup() runs only shortly before `--at`.
    WaitForSetupTime,
    /// Have the runners run setup(), or let them finish it.
    RunSetup,
    /// The stored messages may hold an abort, or an earlier scheduler's settings.
    WaitForMessages,
    /// Publish the start time: that of `--at`, or else `--lead` from now.
    Publish,
    /// There will be no quorum.
    GiveUp(Shortfall),
    /// `--max-wait` is over. There is no quorum, or it has used up its time for setup() too.
    TimeOut,
}

/// What has become of the runners that the quorum lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortfall {
    Ended,
    Stuck,
}

pub fn decide(situation: &Situation) -> Decision {
    match situation.quorum_decision() {
        QuorumDecision::Wait => wait_or_time_out(situation),
        QuorumDecision::Start => next_step_to_start(situation),
        QuorumDecision::Impossible => wait_or_give_up(situation, Shortfall::Ended),
        QuorumDecision::Stuck => wait_or_give_up(situation, Shortfall::Stuck),
    }
}

fn next_step_to_start(situation: &Situation) -> Decision {
    if situation.overtime > max_overtime(situation.runners) {
        Decision::TimeOut
    } else if situation.needs_setup() {
        if situation.is_too_early_for_setup {
            Decision::WaitForSetupTime
        } else {
            Decision::RunSetup
        }
    } else if situation.has_read_messages {
        Decision::Publish
    } else {
        Decision::WaitForMessages
    }
}

fn wait_or_give_up(situation: &Situation, shortfall: Shortfall) -> Decision {
    let runners = situation.runners;
    let patience = match shortfall {
        Shortfall::Ended => patience_with_ended(runners, situation.may_get_replacement),
        Shortfall::Stuck => patience_with_stuck(runners),
    };
    // The runners may have ended after a test, whose start time is in the messages.
    if situation.hopeless_for > patience && situation.has_read_messages {
        Decision::GiveUp(shortfall)
    } else {
        wait_or_time_out(situation)
    }
}

fn wait_or_time_out(situation: &Situation) -> Decision {
    if situation.is_time_up {
        Decision::TimeOut
    } else {
        Decision::WaitForRunners
    }
}

/// How long after `--max-wait` a quorum may take to finish setup(), and to get its start time.
fn max_overtime(runners: &[RunnerState]) -> Duration {
    let timeouts = runners
        .iter()
        .filter_map(|runner| runner.report.as_ref()?.setup.timeout);
    let longest_setup = timeouts.max().unwrap_or_default();
    longest_setup.saturating_add(TIME_AROUND_SETUP)
}

impl Situation<'_> {
    /// There is a quorum once all runners are ready, or `--min-runners` have been for `--wait-for-others`. A runner that
    /// lacks only setup() counts as ready.
    pub fn quorum_decision(&self) -> QuorumDecision {
        if self.is_aborted_by_script {
            // One big k6 would end, so it does not matter whether the other runners are enough.
            QuorumDecision::Impossible
        } else if self.is_time_up || self.have_all_others_ended {
            // Nobody else will come, so the wait for the others is over.
            self.quorum.decide(self.runners, Duration::MAX)
        } else {
            self.quorum.decide(self.runners, self.minimum_ready_for)
        }
    }

    /// All runners of the quorum must finish setup(). Once `--max-wait` is over, `--min-runners` of them are enough.
    fn needs_setup(&self) -> bool {
        let is_minimum_enough = self.is_time_up && count_ready(self.runners) >= self.quorum.minimum;
        count_awaiting_setup(self.runners) > 0 && !is_minimum_enough
    }
}

fn patience_with_ended(runners: &[RunnerState], may_get_replacement: bool) -> Duration {
    if may_get_replacement {
        GIVE_UP_REPLACEABLE_AFTER
    } else if runners.iter().all(has_ended_without_report) {
        // No earlier scheduler can have started these runners, so there is no plan to wait for.
        Duration::ZERO
    } else {
        GIVE_UP_ENDED_AFTER
    }
}

fn patience_with_stuck(runners: &[RunnerState]) -> Duration {
    let is_object_missing = runners
        .iter()
        .any(|runner| matches!(runner.status, Status::Stuck(Stuck::NeedsChange(_))));
    if is_object_missing {
        GIVE_UP_MISSING_OBJECT_AFTER
    } else {
        GIVE_UP_STUCK_AFTER
    }
}

/// Whether a runner ended before its first report, for example because of an error in the script.
fn has_ended_without_report(runner: &RunnerState) -> bool {
    matches!(runner.status, Status::Ended(_)) && runner.report.is_none()
}

#[cfg(test)]
mod tests {
    use model::{RunnerEnd, Waiting, fixtures};

    use super::Decision::{
        GiveUp, Publish, RunSetup, TimeOut, WaitForMessages, WaitForRunners, WaitForSetupTime,
    };
    use super::*;

    const TWO_OF_THREE: Quorum =
        Quorum { wanted: 3, minimum: 2, wait_for_others: Duration::from_secs(30) };

    #[derive(Debug, PartialEq)]
    enum Fact {
        TimeUp,
        OthersEnded,
        Replaceable,
        ScriptAbort,
        TooEarly,
        NoMessages,
    }

    fn runner(state: &str) -> RunnerState {
        let status = match state {
            "ready" => Status::Ready,
            "setup" => Status::Waiting(Waiting::Setup),
            "slow" => Status::Waiting(Waiting::Starting),
            "ended" => Status::Ended(RunnerEnd::killed(None)),
            "stuck" => Status::Stuck(Stuck::MayRecover(String::new())),
            "no-secret" => Status::Stuck(Stuck::NeedsChange(String::new())),
            _ => panic!("{state} is no state"),
        };
        fixtures::with_status("a", status)
    }

    /// `seconds`: how long the runners have been as they are.
    fn situation<'a>(runners: &'a [RunnerState], seconds: u64, facts: &[Fact]) -> Situation<'a> {
        let is_time_up = facts.contains(&Fact::TimeUp);
        Situation {
            runners,
            quorum: &TWO_OF_THREE,
            minimum_ready_for: Duration::from_secs(seconds),
            hopeless_for: Duration::from_secs(seconds),
            is_time_up,
            overtime: Duration::from_secs(if is_time_up { seconds } else { 0 }),
            have_all_others_ended: facts.contains(&Fact::OthersEnded),
            may_get_replacement: facts.contains(&Fact::Replaceable),
            is_aborted_by_script: facts.contains(&Fact::ScriptAbort),
            is_too_early_for_setup: facts.contains(&Fact::TooEarly),
            has_read_messages: !facts.contains(&Fact::NoMessages),
        }
    }

    #[test]
    fn a_stage_starts_with_a_quorum_and_is_given_up_without_hope_of_one() {
        for (states, seconds, facts, expected) in [
            ("ready ready ready", 0, &[][..], Publish),
            ("ready ready ready", 0, &[Fact::NoMessages], WaitForMessages),
            // The minimum waits for the others, as long as they can come.
            ("ready ready slow", 29, &[], WaitForRunners),
            ("ready ready slow", 30, &[], Publish),
            ("ready ready slow", 0, &[Fact::TimeUp], Publish),
            ("ready ready ended", 0, &[Fact::OthersEnded], Publish),
            // setup() comes between the quorum and the plan.
            ("setup setup slow", 0, &[], WaitForRunners),
            ("setup setup setup", 0, &[], RunSetup),
            ("setup setup setup", 0, &[Fact::TooEarly], WaitForSetupTime),
            ("ready ready ready", 0, &[Fact::TooEarly], Publish),
            ("ready ready setup", 99, &[], RunSetup),
            ("ready ready setup", 0, &[Fact::TimeUp], Publish),
            ("ready setup setup", 0, &[Fact::TimeUp], RunSetup),
            ("ready ready ended", 30, &[Fact::ScriptAbort], GiveUp(Shortfall::Ended)),
            // Only a quorum gets time beyond `--max-wait`. These runners report no setupTimeout.
            ("ready slow slow", 0, &[Fact::TimeUp], TimeOut),
            ("ready stuck stuck", 0, &[Fact::TimeUp], TimeOut),
            ("setup setup slow", 0, &[Fact::TimeUp, Fact::TooEarly], WaitForSetupTime),
            ("setup setup slow", 5, &[Fact::TimeUp], RunSetup),
            ("setup setup slow", 6, &[Fact::TimeUp], TimeOut),
            ("ready ready slow", 6, &[Fact::TimeUp], TimeOut),
            ("ready ready slow", 6, &[Fact::TimeUp, Fact::NoMessages], TimeOut),
            // Each obstacle gets the time in which it may go away.
            ("ended ended ended", 0, &[], WaitForRunners),
            ("ended ended ended", 1, &[], GiveUp(Shortfall::Ended)),
            ("ready ended ended", 2, &[], WaitForRunners),
            ("ready ended ended", 3, &[], GiveUp(Shortfall::Ended)),
            ("ready ended ended", 55, &[Fact::Replaceable], WaitForRunners),
            ("ready ended ended", 56, &[Fact::Replaceable], GiveUp(Shortfall::Ended)),
            ("ready stuck stuck", 45, &[], WaitForRunners),
            ("ready stuck stuck", 46, &[], GiveUp(Shortfall::Stuck)),
            ("ready stuck no-secret", 10, &[], WaitForRunners),
            ("ready stuck no-secret", 11, &[], GiveUp(Shortfall::Stuck)),
        ] {
            let runners: Vec<_> = states.split(' ').map(runner).collect();
            let decision = decide(&situation(&runners, seconds, facts));
            assert_eq!(decision, expected, "{states} for {seconds} s, {facts:?}");
        }
    }
}
