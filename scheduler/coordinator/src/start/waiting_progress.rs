//! The progress line while the runners get ready.

use std::collections::HashSet;
use std::time::Duration;

use model::{RunnerState, Status, Waiting};

use crate::start::gathering::Gathering;
use crate::start::quorum::QuorumDecision;
use crate::{Backend, Event, StageRun, progress};

/// The progress line appears only after this time, because it is not needed if all runners are ready at once.
const SHOW_PROGRESS_AFTER: Duration = Duration::from_secs(1);
/// After this time, the progress line also shows how much longer the wait can take.
const SHOW_TIME_LEFT_AFTER: Duration = Duration::from_secs(10);
/// How often the progress line is printed if the output is a log. On a terminal, it is redrawn in place.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

impl<P: Backend> StageRun<'_, P> {
    /// Shows how many runners are ready, and what the others are waiting for.
    pub(super) fn show_waiting_progress(&mut self, gathering: &mut Gathering) {
        if gathering.waited <= SHOW_PROGRESS_AFTER && !self.is_queued {
            return;
        }
        let runners = &self.outcome.runners;
        // Ask as if the wait for the last runners had just begun, so that `Wait` means that more may become ready.
        let minimum_ready_for = Duration::ZERO;
        let decision = self.run.settings.quorum.decide(runners, minimum_ready_for);
        // The result then says why.
        let gives_up_soon = decision == QuorumDecision::Impossible && !self.may_get_replacement();
        if gives_up_soon {
            return;
        }
        let may_become_ready = decision == QuorumDecision::Wait;
        let mut times = String::new();
        // A log gets a new line only if the text has changed, so add a time that changes every minute. Some build
        // servers end a job that prints nothing for ten minutes.
        if gathering.waited > SHOW_TIME_LEFT_AFTER && may_become_ready {
            let left = self
                .run
                .settings
                .options
                .max_wait
                .saturating_sub(gathering.waited);
            times += &format!("; waiting {}", progress::time_left(left));
        }
        if self.is_queued {
            times += &format!("; {} min so far", gathering.queued_for.as_secs() / 60);
        }
        let wanted = self.run.settings.quorum.wanted;
        let line = progress::line_before_plan(runners, wanted, &HashSet::new()) + &times;
        let for_log =
            progress::line_before_plan(runners, wanted, &gathering.shown_obstacles) + &times;
        // Log a new obstacle at once, because the user may have to fix it.
        let has_new_obstacle = gathering.note_obstacles(runners);
        let log_every = if has_new_obstacle { Duration::ZERO } else { LOG_INTERVAL };
        self.tell(Event::Waiting { line: &line, line_for_log: &for_log, log_every });
    }
}

impl Gathering {
    /// Records why runners have ended, are stuck, or do not report. Returns whether any of these reasons is new.
    fn note_obstacles(&mut self, runners: &[RunnerState]) -> bool {
        let mut has_new_obstacle = false;
        for runner in runners {
            if let Status::Ended(_)
            | Status::Stuck(_)
            | Status::Waiting(Waiting::RunningWithoutReport(_)) = runner.status
            {
                let is_new = self.shown_obstacles.insert(runner.status.to_string());
                has_new_obstacle |= is_new;
            }
        }
        has_new_obstacle
    }
}
