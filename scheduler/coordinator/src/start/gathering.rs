//! Turns the polls before a start into a [`Situation`]. This takes timers and the backend, which the decision lacks.

use std::collections::HashSet;
use std::time::Duration;

use model::{RunnerState, Status, Waiting};
use tracing::info;

use crate::start::quorum::{QuorumDecision, count_awaiting_setup, count_ready};
use crate::start::start_decision::{Decision, Situation};
use crate::{Backend, ConditionTimer, Others, StageRun};

/// An agent cannot report before a scheduler is there, however long its pod has been running.
const FIRST_REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// What is kept from one poll to the next while the runners get ready.
#[derive(Default)]
pub struct Gathering {
    /// How long the runners have had to become ready. A queue, or the wait for `--at`, sets this back to zero.
    pub waited: Duration,
    /// How long Kueue has kept the Job suspended in its queue.
    pub queued_for: Duration,
    pub last_decision: Option<Decision>,
    /// The reasons already shown to the user why runners cannot become ready.
    pub shown_obstacles: HashSet<String>,
    has_read_messages: bool,
    is_time_up: bool,
    overtime: Duration,
    minimum_ready_for: Duration,
    hopeless_for: Duration,
    waiting_timer: ConditionTimer,
    overtime_timer: ConditionTimer,
    queue_timer: ConditionTimer,
    minimum_ready_timer: ConditionTimer,
    hopeless_timer: ConditionTimer,
    /// Only changes are logged.
    logged_decision: QuorumDecision,
}

impl<P: Backend> StageRun<'_, P> {
    /// Advances all timers. Call this once after each poll.
    pub(super) fn record_poll(&mut self, gathering: &mut Gathering) {
        // Every scheduler sends `MaxWait`. Remember having seen it, because the ConfigMap may be deleted.
        gathering.has_read_messages |= self.published.max_wait.is_some();
        let is_held_back =
            self.is_queued || gathering.last_decision == Some(Decision::WaitForSetupTime);
        gathering.waited = gathering.waiting_timer.update(!is_held_back);
        gathering.is_time_up = gathering.waited > self.run.settings.options.max_wait;
        gathering.overtime = gathering.overtime_timer.update(gathering.is_time_up);
        gathering.queued_for = gathering.queue_timer.update(self.is_queued);
        if gathering.waited < FIRST_REPORT_TIMEOUT {
            excuse_missing_reports(&mut self.outcome.runners);
        }
        self.update_quorum_timers(gathering);
    }

    fn update_quorum_timers(&self, gathering: &mut Gathering) {
        let quorum = &self.run.settings.quorum;
        let ready = self.count_ready_except_for_setup();
        gathering.minimum_ready_for = gathering
            .minimum_ready_timer
            .update(ready >= quorum.minimum);
        let decision = self.situation(gathering).quorum_decision();
        if decision != gathering.logged_decision {
            info!(verdict = ?decision, ready, wanted = quorum.wanted, "quorum");
            gathering.logged_decision = decision;
        }
        // There is still hope while the Job is queued: Kueue may remove its pods, and admit it again later.
        let is_hopeless = matches!(decision, QuorumDecision::Impossible | QuorumDecision::Stuck)
            && !self.is_queued;
        gathering.hopeless_for = gathering.hopeless_timer.update(is_hopeless);
    }

    pub(super) fn situation(&self, gathering: &Gathering) -> Situation<'_> {
        let runners = &self.outcome.runners;
        Situation {
            runners,
            quorum: &self.run.settings.quorum,
            minimum_ready_for: gathering.minimum_ready_for,
            hopeless_for: gathering.hopeless_for,
            is_time_up: gathering.is_time_up,
            overtime: gathering.overtime,
            have_all_others_ended: self.have_all_others_ended(),
            may_get_replacement: self.may_get_replacement(),
            is_aborted_by_script: runners.iter().any(RunnerState::ended_by_script_abort)
                && self.on_failure() != Some(Others::Continue),
            is_too_early_for_setup: self.is_too_early_for_setup(),
            has_read_messages: gathering.has_read_messages,
        }
    }

    fn count_ready_except_for_setup(&self) -> usize {
        count_ready(&self.outcome.runners) + count_awaiting_setup(&self.outcome.runners)
    }

    fn have_all_others_ended(&self) -> bool {
        let ready = self.count_ready_except_for_setup();
        let runners = &self.outcome.runners;
        let is_gone = |runner: &&RunnerState| {
            matches!(runner.status, Status::Ended(_)) && !self.run.backend.may_replace(&runner.name)
        };
        self.outcome.stage.is_further_test()
            && ready + runners.iter().filter(is_gone).count() == runners.len()
    }

    pub(super) fn may_get_replacement(&self) -> bool {
        self.outcome
            .runners
            .iter()
            .filter(|runner| has_vanished(runner))
            .any(|runner| {
                runner.reason_comes_within.is_some() || self.run.backend.may_replace(&runner.name)
            })
    }
}

/// Whether a runner has ended without reporting that itself. If it did, k6 failed, and would fail again in another pod.
fn has_vanished(runner: &RunnerState) -> bool {
    let has_ended = matches!(runner.status, Status::Ended(_) | Status::Lost(_));
    has_ended && (runner.report.is_none() || runner.status.is_lost())
}

fn excuse_missing_reports(runners: &mut [RunnerState]) {
    for runner in runners {
        if let Status::Waiting(Waiting::RunningWithoutReport(_)) = runner.status {
            runner.status = Status::Waiting(Waiting::Starting);
        }
    }
}
