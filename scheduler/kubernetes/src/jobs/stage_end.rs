//! A stage is over when its containers have ended. An entrypoint script may go on after k6, and fail there.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
use kube::ResourceExt;
use model::{AfterK6, GroupedRunners, Outcome};
use program::signs_of_life::with_signs_of_life;
use protocol::RunnerName;
use tokio::time::{sleep, timeout};

use super::{Jobs, Member};
use crate::job_objects::containers_of_job;
use crate::runner_status::{after_k6, after_k6_without_pod};

/// How long the steps after k6 may take, such as an upload.
pub const CONTAINERS_END_WITHIN: Duration = Duration::from_secs(120);
/// The same before a final `sleep`. Nothing shows when that begins, and the pipeline wants to copy files meanwhile.
const STEPS_BEFORE_SLEEP_WITHIN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Jobs {
    pub(super) async fn wait_for_stage_containers(&self, outcome: &Outcome) {
        let all_ended = join_all(
            self.members
                .iter()
                .map(|member| member.wait_for_containers(outcome)),
        );
        let line = || outcome.with_stage(&self.running_containers(outcome).join("; "));
        with_signs_of_life(all_ended, line).await;
    }

    pub(super) fn after_k6(&self, outcome: &Outcome) -> Vec<(RunnerName, AfterK6)> {
        Vec::from_iter(
            self.members
                .iter()
                .flat_map(|member| member.after_k6(outcome)),
        )
    }

    /// A line for each name of a container that is still running, with its runners.
    fn running_containers(&self, outcome: &Outcome) -> Vec<String> {
        let minutes = CONTAINERS_END_WITHIN.as_secs() / 60;
        let mut running = GroupedRunners::default();
        for (runner, after) in self.after_k6(outcome) {
            if let AfterK6::StillRunning(name) = after {
                let text = format!(
                    "k6 has finished, waiting up to {minutes} min for the container {name} to end"
                );
                running.add_by_name(&runner, None, text);
            }
        }
        running.lines()
    }
}

impl Member {
    async fn wait_for_containers(&self, outcome: &Outcome) {
        let all_ended = async {
            while self.has_running_steps(outcome) {
                sleep(POLL_INTERVAL).await;
            }
        };
        let limit = if self.sleeps_after(outcome) {
            STEPS_BEFORE_SLEEP_WITHIN
        } else {
            CONTAINERS_END_WITHIN
        };
        // A container that takes longer is left alone, and the result names it.
        let _ = timeout(limit, all_ended).await;
    }

    pub fn has_running_steps(&self, outcome: &Outcome) -> bool {
        let all = self.after_k6(outcome);
        all.iter()
            .any(|(_runner, after)| matches!(after, AfterK6::StillRunning(_)))
    }

    /// Whether this Job's shell line keeps its pods alive after this stage.
    pub fn sleeps_after(&self, outcome: &Outcome) -> bool {
        let containers = containers_of_job(&self.watched.job);
        outcome.is_main_test()
            && containers
                .iter()
                .any(|container| container.final_sleep().is_some())
    }

    /// This Job's runners whose containers have not ended as their k6 did.
    pub fn after_k6(&self, outcome: &Outcome) -> Vec<(RunnerName, AfterK6)> {
        let Ok((job, pods)) = self.watched.job_and_pods() else {
            return Vec::new();
        };
        let pods = HashMap::<_, _>::from_iter(
            pods.iter()
                .map(|pod| (RunnerName::new(pod.name_any()), pod)),
        );
        let mut all = Vec::new();
        for runner in &outcome.runners {
            let is_of_this_job = runner
                .script
                .as_ref()
                .is_none_or(|script| *script == self.script());
            let Some(name) = self.pod_of(&runner.name).filter(|_| is_of_this_job) else {
                continue;
            };
            let pod = pods
                .get(&name)
                .copied()
                .or(self.watched.known_pods.finished(&name));
            let after = match pod {
                Some(pod) => after_k6(runner, pod, &outcome.stage),
                None => after_k6_without_pod(runner, &name, &job, outcome),
            };
            all.extend(after.map(|after| (runner.name.clone(), after)));
        }
        all
    }
}
