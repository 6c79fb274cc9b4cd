//! A stage is over when its containers have ended. An entrypoint script may go on after k6, and fail there.

use std::time::Duration;

use model::{AfterK6, RunnerState, StageOutcome};
use program::guessed_k6::{FinalSleep, shows_more_tests_than};
use protocol::RunnerName;

use super::Member;
use crate::runner_status::{after_k6, after_k6_without_pod};

impl Member {
    /// See [`coordinator::Backend::awaited_containers`].
    pub(super) fn awaited_containers(
        &self,
        outcome: &StageOutcome,
        waited: Duration,
    ) -> Vec<(RunnerName, String)> {
        if let Some(FinalSleep::AfterSteps(limit)) = self.sleep_after(outcome)
            && waited > limit
        {
            return Vec::new();
        }
        self.after_k6(outcome)
            .into_iter()
            .filter_map(AfterK6::running)
            .collect()
    }

    pub fn has_running_steps(&self, outcome: &StageOutcome) -> bool {
        !self.awaited_containers(outcome, Duration::ZERO).is_empty()
    }

    /// The sleep with which this Job's shell line keeps its pods alive after this test.
    pub fn sleep_after(&self, outcome: &StageOutcome) -> Option<FinalSleep> {
        let container = self.stage_containers().pop()?;
        let is_last_test = outcome.is_main_test()
            && !outcome.expects_further_test
            && !shows_more_tests_than(outcome.stage.test_number(), &container.users_words());
        container.final_sleep().filter(|_| is_last_test)
    }

    /// This Job's runners whose containers had not ended as their k6 did at the last poll.
    pub fn after_k6(&self, outcome: &StageOutcome) -> Vec<(RunnerName, AfterK6)> {
        let own_script = self.script();
        outcome
            .runners
            .iter()
            .filter(|runner| {
                runner
                    .script
                    .as_ref()
                    .is_none_or(|script| *script == own_script)
            })
            .filter(|runner| outcome.has_taken_part(runner))
            .filter_map(|runner| Some((runner.name.clone(), self.after_k6_of(runner, outcome)?)))
            .collect()
    }

    fn after_k6_of(&self, runner: &RunnerState, outcome: &StageOutcome) -> Option<AfterK6> {
        let name = self.pod_of(&runner.name)?;
        let known_pods = &self.watched.known_pods;
        let job = self.watched.current_job();
        if let Some(pod) = known_pods.last_seen(&name) {
            let last_seen = after_k6(runner, pod, &outcome.stage, outcome.expects_further_test)?;
            let is_gone = !known_pods.exists(&name) || job.is_err();
            if !is_gone || !matches!(last_seen, AfterK6::StillRunning(_)) {
                return Some(last_seen);
            }
        }
        match (job, &runner.removal_reason) {
            (Err(deleted), _) => Some(AfterK6::Removed(deleted.to_string())),
            (Ok(_), Some(reason)) => Some(AfterK6::Removed(reason.clone())),
            (Ok(job), None) => after_k6_without_pod(runner, &name, &job, outcome),
        }
    }
}
